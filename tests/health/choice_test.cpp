#include "health/leadership/choice.h"

#include <bit>

#include "conf/limits.h"
#include "tests/catch.h"
#include "tests/health/ballot_answers.h"

namespace azimuth::choice_test {

using test::Answers;
using test::decide;
using test::Report;
using test::Reports;

namespace {

const Electorate kThree{1, 1, {"a1", "b2", "c3"}};
const std::vector<Fork> kForks{{1, "r1", 0}, {3, "r3", 120}, {5, "r5", 300}};

Promise whole(Position at) {
  Promise promise;
  promise.has_redis = promise.alive = promise.intact = promise.known = true;
  promise.position = at;
  return promise;
}

Promise restarted(Position at) {
  Promise promise = whole(at);
  promise.intact = false;
  return promise;
}

Promise dead() {
  Promise promise;
  promise.has_redis = true;
  return promise;
}

Promise empty_one() {
  Promise promise = dead();
  promise.alive = promise.empty = true;
  return promise;
}

// It has followed epoch 5, and has restarted from an AOF.
Promise aof(Position checkpoint) {
  Promise promise = dead();
  promise.alive = promise.restarted = true;
  promise.accepted = 5;
  promise.checkpoint = checkpoint;
  promise.checkpoints_from = {1, 0};
  return promise;
}

Promise leaders_aof(Position checkpoint) {
  Promise promise = aof(checkpoint);
  promise.led = 5;
  return promise;
}

Choice choose_among(const Promises& promises, std::string_view preferred = {},
                    const Electorate& electorate = kThree) {
  return decide({electorate, promises, kForks, preferred, {}, false});
}

}  // namespace

TEST_CASE("only an intact winner is known to keep every quorum write") {
  const Promise intact = whole({5, 310});
  CHECK(choose_among({{"a1", intact}, {"b2", whole({5, 320})}}).keeps_quorum);
  CHECK(choose_among({{"a1", intact}, {"b2", intact}, {"c3", aof({5, 305})}}).keeps_quorum);
  Promise diverged = intact;
  diverged.diverged_at = {5, 305};
  const Promises doubtful = GENERATE_COPY(
      Promises{{"a1", intact}, {"b2", intact}, {"c3", leaders_aof({5, 320})}},
      Promises{{"a1", intact}, {"b2", aof({5, 305})}, {"c3", leaders_aof({5, 305})}},
      Promises{{"a1", aof({5, 305})}, {"b2", aof({5, 305})}, {"c3", leaders_aof({5, 305})}},
      Promises{{"a1", diverged}, {"b2", diverged}});
  CHECK_FALSE(choose_among(doubtful).winner.empty());
  CHECK_FALSE(choose_among(doubtful).keeps_quorum);
}

TEST_CASE(
    "the highest position wins, by lineage first; ties go to who led, then to the lowest id") {
  CHECK(choose_among({{"a1", whole({5, 310})}, {"b2", whole({5, 320})}}).winner == "b2");
  CHECK(choose_among({{"a1", whole({3, 9000})}, {"b2", whole({5, 301})}}).winner == "b2");
  CHECK(choose_among({{"b2", whole({5, 310})}, {"c3", whole({5, 310})}}).winner == "b2");
  Promise led = whole({5, 310});
  led.led = 5;
  CHECK(choose_among({{"b2", whole({5, 310})}, {"c3", led}}).winner == "c3");
  CHECK(choose_among({{"b2", whole({5, 310})}, {"c3", led}}, "b2").winner == "b2");
  CHECK(choose_among({{"b2", whole({5, 309})}, {"c3", led}}, "b2").winner == "c3");
}

TEST_CASE("I3: an old snapshot does not overwrite a winner that died during its promotion") {
  Promise winner = aof({}), snapshot = restarted({1, 50});
  winner.led = winner.accepted = 7;
  snapshot.restarted = true;
  SECTION("whose file has no offset") {}
  SECTION("whose snapshot reaches further") {
    snapshot.restarted = GENERATE(true, false);
    snapshot.position = {5, 310};
    winner.position.offset = 310;
    CHECK(choose_among({{"a1", empty_one()}, {"b2", snapshot}, {"c3", winner}}).winner == "b2");
    winner.position.offset = 311;
  }
  const Choice choice = choose_among({{"a1", empty_one()}, {"b2", snapshot}, {"c3", winner}});
  CHECK(choice.winner.empty());
  CHECK_THAT(choice.why.advice(Spelling::kRedis), Catch::StartsWith("AZIMUTH ELECT FORCE c3"));
}

TEST_CASE("I15: a diverged member's lead counts only against one that lacks much") {
  Promise diverged = whole({5, 900}), clean = whole({5, 400});
  diverged.diverged_at = {5, 400};
  CHECK(choose_among({{"b2", diverged}, {"c3", clean}}).winner == "c3");
  diverged.position.offset += kElectionLagBytesMax;
  diverged.leader_at = diverged.position;
  CHECK(choose_among({{"b2", diverged}, {"c3", clean}}).winner == "b2");
}

TEST_CASE("I3: a diverged member that is passed over does not vouch for the winner") {
  Promise diverged = whole({5, 900}), older = restarted({5, 500});
  diverged.diverged_at = {5, 400};
  older.counted_to = {5, 850};
  CHECK_THAT(choose_among({{"b2", diverged}, {"c3", older}}).why.text(),
             Catch::Contains("waiting for a1"));
}

TEST_CASE("I5: any file beats the last leader's AOF if that ends before it") {
  const Promise file = GENERATE(restarted({5, 500}), aof({5, 500}));
  const auto winner = [&](Position end) {
    return choose_among({{"a1", file}, {"b2", leaders_aof(end)}, {"c3", empty_one()}}).winner;
  };
  CHECK(winner({5, 499}) == "a1");
  CHECK(winner({5, 500}) == "b2");
}

TEST_CASE("I18: a checkpoint in two of three files wins, whichever file is lost") {
  Promises promises{{"a1", aof({5, 400})}, {"b2", leaders_aof({5, 500})}, {"c3", aof({5, 500})}};
  Promise& lost = promises[GENERATE(as<std::string>{}, "a1", "b2", "c3")];
  lost.empty = true;
  lost.checkpoint = {};
  CHECK(promises[choose_among(promises).winner].checkpoint == Position{5, 500});
}

TEST_CASE("I3: checkpoints do not decide if later writes may have gone without one") {
  Promises promises{{"a1", aof({5, 500})}, {"b2", leaders_aof({5, 500})}, {"c3", aof({5, 450})}};
  Promise& leader = promises["b2"];
  leader.checkpoints_from = {5, 500};
  CHECK(choose_among(promises).winner == "b2");
  leader.checkpoints_from = GENERATE(Position{5, 501}, Position{kNoLimit});
  CHECK(choose_among(promises).winner.empty());
  CHECK_THAT(choose_among(promises).why.advice(Spelling::kRedis), Catch::Contains("FORCE b2"));
  leader.rested = GENERATE(false, true);
  if (leader.checkpoints_from != kNoLimit) CHECK(choose_among(promises).winner.empty());
  leader.checkpoint = {5, 499};
  CHECK_THAT(choose_among(promises).why.advice(Spelling::kRedis), Catch::Contains("FORCE a1"));
}

TEST_CASE("I5: a member without a vote wins if it proves to hold more than the voters' AOFs") {
  Promises promises{{"a1", leaders_aof({5, 400})}, {"b2", aof({5, 410})}, {"c3", empty_one()}};
  Answers question{kThree, promises, kForks, {}, {}, false};
  question.others["d4"] = {{}, true, true, {5, 420}};
  question.others["e5"] = {{}, true, true, {5, 415}};
  CHECK(decide(question).winner.empty());
  CHECK(decide(question).invited == "d4");
  promises["d4"] = aof({5, 420});
  CHECK(decide(question).winner == "d4");
  SECTION("but not if it has restarted with less since") { promises["d4"] = aof({5, 412}); }
  SECTION("nor if it cannot be controlled") { promises["d4"].trouble = "Redis refuses CONFIG"; }
  SECTION("nor while a voter is away") { promises.erase("c3"); }
  SECTION("nor while another such member is awaited") { question.awaited = {"f6"}; }
  SECTION("nor if checkpoints have ceased") { promises["a1"].checkpoints_from = kNoLimit; }
  CHECK(decide(question).winner.empty());
}

TEST_CASE("I5: the snapshot of a leader that stopped in order waits for a member without a vote") {
  const Electorate alone{1, 1, {"a1"}};
  Promise leader = restarted({5, 310});
  leader.restarted = leader.rested = true;
  leader.led = leader.accepted = 5;
  const Promises promises{{"a1", leader}};
  Answers question{alone, promises, kForks, {}, {}, false};
  CHECK(decide(question).winner == "a1");
  question.awaited = {"d4"};
  CHECK(decide(question).winner.empty());
}

TEST_CASE("the advice to force names the fullest member, though no Redis has a key") {
  Promise older = restarted({5, 310});
  older.empty = true;
  const Promises promises{{"a1", older}, {"b2", dead()}};
  Answers question{kThree, promises, kForks, {}, {}, false};
  question.others["c3"] = {.position = {}, .restarted = true, .at_least = {5, 400}};
  CHECK_THAT(decide(question).why.advice(Spelling::kRedis), Catch::Contains("FORCE c3"));
}

TEST_CASE("the advice to force names known data before data of unknown age") {
  const Promises promises{{"a1", restarted({5, 310})}, {"b2", empty_one()}, {"c3", empty_one()}};
  Answers question{kThree, promises, kForks, {}, {}, false};
  question.others["d4"] = {.position = {}, .unplaced = true};
  CHECK_THAT(decide(question).why.advice(Spelling::kRedis),
             Catch::StartsWith("AZIMUTH ELECT FORCE a1"));
}

TEST_CASE("the advice to force names a restarted reader that holds more than a running one") {
  const Promise leader = leaders_aof({5, 310});
  const Promises promises{{"a1", leader}, {"b2", empty_one()}, {"c3", empty_one()}};
  Answers question{kThree, promises, kForks, {}, {}, false};
  question.others["d4"] = {.position = {5, 400}};
  question.others["e5"] = {.position = {5, 500}, .restarted = true};
  CHECK_THAT(decide(question).why.advice(Spelling::kRedis),
             Catch::StartsWith("AZIMUTH ELECT FORCE e5"));
}

TEST_CASE(
    "I3: a minority's promises elect nobody, nor do those of members that lost their memory") {
  CHECK(choose_among({{"b2", whole({5, 310})}}).winner.empty());
  const Choice choice = choose_among({{"b2", whole({5, 310})}, {"c3", restarted({5, 100})}});
  CHECK(choice.winner.empty());
  CHECK_THAT(choice.why.text(), Catch::Contains("waiting for a1"));
  CHECK_THAT(choice.why.text(), Catch::Contains("c3 has restarted"));
  // With all of them nothing more can be learnt.
  CHECK(choose_among(
            {{"a1", restarted({5, 200})}, {"b2", restarted({5, 310})}, {"c3", restarted({3, 400})}})
            .winner == "b2");
  // But for what a Redis that does not answer may hold.
  CHECK(choose_among({{"a1", dead()}, {"b2", whole({5, 310})}, {"c3", restarted({3, 400})}})
            .winner.empty());
  // Or what as many as a quorum takes have kept on their disks, nobody knows how much.
  Promise unplaced = dead();
  unplaced.alive = unplaced.restarted = true;
  const Choice disks = choose_among({{"a1", unplaced}, {"b2", whole({5, 310})}, {"c3", unplaced}});
  CHECK(disks.winner.empty());
  CHECK_THAT(disks.why.text(),
             Catch::Contains("a1 and c3 have restarted with data of unknown age"));
  // Unless one of those led last and ended in an orderly way, and no Redis has kept running.
  Promise leader = unplaced;
  leader.led = leader.accepted = 5;
  leader.rested = true;
  CHECK(choose_among({{"a1", unplaced}, {"b2", whole({5, 310})}, {"c3", leader}}).winner.empty());
  Promise copying = whole({5, 300});
  copying.intact = false;
  CHECK(choose_among({{"a1", copying}, {"b2", copying}, {"c3", leader}}).winner == "c3");
  CHECK(choose_among({{"a1", unplaced}, {"b2", whole({5, 310})}, {"c3", empty_one()}})
            .winner.empty());
  // A majority that is whole need not wait for it.
  CHECK(choose_among({{"a1", dead()}, {"b2", whole({5, 310})}, {"c3", whole({3, 400})}}).winner ==
        "b2");
}

TEST_CASE("I3: who led the last epoch needs no others that are whole, only a majority's promises") {
  const auto leader = [](std::uint64_t epoch) {
    Promise promise = whole({5, 310});
    promise.led = promise.accepted = epoch;
    return promise;
  };
  const auto follower = [](std::uint64_t epoch) {
    Promise promise = restarted({1, 5});
    promise.accepted = epoch;
    return promise;
  };
  CHECK(choose_among({{"a1", leader(5)}, {"b2", follower(5)}}).winner == "a1");
  CHECK(choose_among({{"a1", leader(5)}, {"b2", follower(3)}}).winner == "a1");
  CHECK(choose_among({{"a1", leader(5)}}).winner.empty());
  // Another one has led since.
  CHECK(choose_among({{"a1", leader(5)}, {"b2", follower(6)}}).winner.empty());
  Promise forgot = leader(5);
  forgot.intact = false;
  CHECK(choose_among({{"a1", forgot}, {"b2", follower(5)}}).winner.empty());
}

TEST_CASE("a witness counts, and is not elected") {
  CHECK(choose_among({{"b2", whole({5, 310})}, {"c3", Promise{}}}).winner == "b2");
  CHECK(choose_among({{"a1", Promise{}}, {"b2", dead()}, {"c3", Promise{}}}).winner.empty());
}

TEST_CASE("I3: witnesses that make a majority by themselves do not stand for what a member held") {
  const Electorate five{1, 1, {"a1", "b2", "w3", "w4", "w5"}};
  Promises promises{{"w3", {}}, {"w4", {}}, {"w5", {}}, {"a1", restarted({5, 300})}};
  CHECK(choose_among(promises, {}, five).winner.empty());
  promises["a1"] = whole({5, 310});
  CHECK(choose_among(promises, {}, five).winner == "a1");
  promises["a1"] = restarted({5, 300});
  promises["b2"] = whole({5, 310});
  CHECK(choose_among(promises, {}, five).winner == "b2");
}

TEST_CASE("a candidate that lacks much of what the last leader had waits for the others") {
  Promise far = whole({5, 310});
  far.leader_at = {5, 311 + kStaleLagBytes};
  const Choice choice = choose_among({{"b2", far}, {"c3", whole({3, 200})}});
  CHECK(choice.winner.empty());
  CHECK_THAT(choice.why.text(), Catch::Contains("b2 is the most current"));
  CHECK(choose_among({{"a1", whole({1, 1})}, {"b2", far}, {"c3", whole({3, 200})}}).winner == "b2");
  far.leader_at = {5, 310 + kStaleLagBytes};
  CHECK(choose_among({{"b2", far}, {"c3", whole({3, 200})}}).winner == "b2");
  // At 100 MiB a second, five seconds are the wider bound.
  far.writes.recent_bytes = 500 * kMiB;
  far.leader_at = {5, 310 + 500 * kMiB};
  CHECK(choose_among({{"b2", far}, {"c3", whole({3, 200})}}).winner == "b2");
  ++far.leader_at.offset;
  CHECK(choose_among({{"b2", far}, {"c3", whole({3, 200})}}).winner.empty());
  // What lies beyond the fork is lacking however far the old lineage went on.
  Promise aside = whole({3, 400'000'000});
  aside.leader_at = {5, 301 + kStaleLagBytes};
  CHECK(choose_among({{"b2", aside}, {"c3", whole({3, 200})}}).winner.empty());
}

TEST_CASE("without any lineage the one Redis that holds data wins, if all are seen") {
  Promise full = empty_one();
  full.empty = false;
  CHECK(choose_among({{"a1", empty_one()}, {"b2", full}, {"c3", empty_one()}}).winner == "b2");
  CHECK(choose_among({{"a1", empty_one()}, {"b2", empty_one()}, {"c3", empty_one()}}).winner ==
        "a1");
  CHECK(choose_among({{"a1", dead()}, {"b2", full}, {"c3", empty_one()}}).winner.empty());
  // Of two that come to a first election nobody knows whose data they are.
  const Promises two{{"a1", full}, {"b2", full}, {"c3", empty_one()}};
  CHECK(choose_among(two).winner == "a1");  // after that election, both are known to be copies
  const Choice first = decide({kThree, two, {}, {}, {}, true});
  CHECK(first.winner.empty());
  CHECK(first.without_absent.empty());
  CHECK_THAT(first.why.text(), Catch::Contains("a1 and b2 hold data"));
}

TEST_CASE("I5: all have restarted with append-only files: the disk of who led last has most") {
  const auto kept = [](std::uint64_t accepted, std::uint64_t led) {
    Promise promise = aof({accepted, 310});
    promise.accepted = accepted;
    promise.led = led;
    return promise;
  };
  CHECK(choose_among({{"a1", kept(5, 0)}, {"b2", kept(5, 0)}, {"c3", kept(5, 5)}}).winner == "c3");
  CHECK(choose_among({{"a1", kept(3, 3)}, {"b2", kept(5, 5)}, {"c3", kept(5, 0)}}).winner == "b2");
  // Its own is empty, or it is no voter any more: then who has followed to the end.
  Promise nothing = empty_one();
  nothing.led = nothing.accepted = 5;
  nothing.checkpoints_from = {1, 0};
  CHECK(choose_among({{"a1", kept(3, 3)}, {"b2", kept(5, 0)}, {"c3", nothing}}).winner == "b2");
  CHECK(choose_among({{"a1", kept(3, 3)}, {"b2", kept(5, 0)}, {"c3", kept(5, 0)}}).winner == "b2");
  // Not before all are back: who is away may be that one, or never have stopped.
  const Choice early = choose_among({{"a1", kept(5, 0)}, {"b2", kept(5, 5)}});
  CHECK(early.winner.empty());
  CHECK(early.without_absent == "b2");
  CHECK_THAT(early.why.text(), Catch::Contains("waiting for c3"));
  CHECK_THAT(early.why.text(), Catch::Contains("AZIMUTH ELECT FORCE b2"));
  Promise refusing = kept(5, 5);
  refusing.trouble = "Redis refuses CONFIG";
  const Choice stuck = choose_among({{"a1", kept(5, 0)}, {"b2", kept(5, 0)}, {"c3", refusing}});
  CHECK(stuck.winner.empty());
  CHECK_THAT(stuck.why.text(), Catch::Contains("c3 (Redis refuses CONFIG)"));
}

TEST_CASE("I5: no older file wins over the append-only file of who led last") {
  const Promise last = leaders_aof({5, 311});
  Promise file = restarted({5, 310});
  file.restarted = true;
  CHECK(choose_among({{"a1", file}, {"b2", file}, {"c3", last}}).winner == "c3");
  // A reader speaks against it only if it holds more, or cannot say yet.
  const auto chosen = [&](const Report& reader) {
    const Promises promises{{"a1", file}, {"b2", last}, {"c3", empty_one()}};
    return decide({kThree, promises, kForks, {}, {}, false, {{"d4", reader}}}).winner;
  };
  CHECK(chosen({{}, true, true}) == "b2");
  CHECK(chosen({{5, 311}, false, true}) == "b2");
  CHECK(chosen({{5, 312}, false, false}).empty());
  CHECK(chosen({{5, 312}, false, false, {5, 311}}) == "b2");
  CHECK(chosen({{}, true, false}).empty());
}

TEST_CASE("I5: an append-only file beats the last leader's RDB file if it is known to hold more") {
  Promise rdb = restarted({5, 310});
  rdb.restarted = true;
  rdb.checkpoints_from = {1, 0};
  Promise last = rdb;
  last.led = last.accepted = 5;
  const auto winner = [&](const Promise& b2, const Promise& c3, const Reports& others = {}) {
    const Promises promises{{"a1", last}, {"b2", b2}, {"c3", c3}};
    return decide({kThree, promises, kForks, {}, {}, false, others}).winner;
  };
  CHECK(winner(aof({5, 311}), aof({5, 320})) == "c3");
  CHECK(winner(aof({5, 311}), rdb) == "b2");
  CHECK(winner(aof({5, 309}), aof({3, 900})) == "a1");

  SECTION("a newer RDB file of a replica wins") {
    rdb.position.offset = 330;
    CHECK(winner(aof({5, 320}), rdb) == "c3");
  }
  SECTION("a Redis that never stopped wins only if it holds as much") {
    CHECK(winner(aof({5, 320}), whole({5, 321})) == "c3");
    CHECK(winner(aof({5, 320}), whole({5, 315})) == "b2");
    CHECK(winner(aof({5, 320}), rdb, {{"d4", {{5, 330}}}}).empty());
  }
  SECTION("a file without a checkpoint needs an operator") {
    CHECK(winner(aof({}), aof({})).empty());
    CHECK(winner(aof({5, 320}), aof({})).empty());
  }
  SECTION("a newer RDB file of a member without a vote is not overwritten") {
    CHECK(winner(aof({5, 320}), rdb, {{"d4", {{5, 330}, false, true}}}).empty());
    CHECK(winner(aof({5, 320}), rdb, {{"d4", {{5, 315}, false, true}}}) == "b2");
  }
  SECTION("the best file is not given up because its Redis refuses commands") {
    Promise refusing = aof({5, 320});
    refusing.trouble = "Redis refuses CONFIG";
    CHECK(winner(refusing, aof({5, 311})).empty());
    CHECK(winner(refusing, aof({5, 320})) == "c3");
  }
  SECTION("the last leader kept nothing") {
    last.empty = true;
    last.known = false;
    CHECK(winner(aof({5, 311}), aof({5, 320})) == "c3");
  }
}

TEST_CASE("I5: the last leader's file does not win over one that is known to hold more") {
  Promise last = leaders_aof({5, 310});
  const auto winner = [&](Position b2) {
    return choose_among({{"a1", last}, {"b2", aof(b2)}, {"c3", aof(b2)}}).winner;
  };
  SECTION("its file is older, however it has stopped") {
    last.rested = GENERATE(false, true);
    CHECK(winner({5, 311}) == "b2");
  }
  SECTION("it has stopped in order, and wrote no checkpoints") {
    last.checkpoint = {};
    last.checkpoints_from = kNoLimit;
    last.rested = true;
    CHECK(winner({}) == "a1");
  }
  SECTION("it stopped in order, and its Redis did not save") {
    last = restarted({5, 305});
    last.led = last.accepted = 5;
    last.rested = last.restarted = true;
    last.checkpoints_from = {1, 0};
    CHECK(winner({5, 306}) == "b2");
    CHECK(winner({5, 304}) == "a1");
  }
  SECTION("it stopped in order, after a member that has more than the intact one") {
    last.rested = true;
    last.checkpoint = {5, 325};
    last.behind = {{"c3", {5, 325}}};
    CHECK(choose_among({{"a1", last}, {"b2", whole({5, 320})}}).winner == "a1");
  }
  SECTION("a Redis that ran all the time is advised") {
    const Choice choice = choose_among({{"a1", last}, {"b2", whole({5, 320})}});
    CHECK(choice.without_absent == "b2");
    CHECK_THAT(choice.why.text(), Catch::Contains("AZIMUTH ELECT FORCE b2"));
  }
}

TEST_CASE("who is away can be given up for the best of what is there, if that is certain") {
  const auto advised = [](const Promises& promises, const Reports& others = {}) {
    return decide({kThree, promises, kForks, {}, {}, false, others}).without_absent;
  };
  CHECK(advised({{"a1", restarted({5, 300})}, {"b2", restarted({5, 310})}}) == "b2");
  CHECK(advised({{"a1", dead()}, {"b2", whole({5, 310})}, {"c3", restarted({3, 400})}}) == "b2");
  // Nobody is told to lose for nothing what the others may have.
  CHECK(advised({{"a1", empty_one()}, {"b2", empty_one()}}).empty());
  CHECK(advised({{"b2", whole({5, 310})}}).empty());
  // I5: somebody who is there may have more. That is for people to judge.
  const Promises two{{"a1", restarted({5, 300})}, {"b2", restarted({5, 310})}};
  CHECK(advised(two, {{"d4", {{5, 310}}}}) == "b2");
  CHECK(advised(two, {{"d4", {{5, 311}}}}).empty());
  CHECK(advised(two, {{"d4", {{}, true}}}).empty());
  const Promise unplaced = aof({5, 311});
  CHECK(advised({{"a1", unplaced}, {"b2", restarted({5, 310})}}) == "a1");
  Promise refusing = restarted({5, 320});
  refusing.trouble = "Redis refuses CONFIG";
  CHECK(advised({{"a1", refusing}, {"b2", restarted({5, 310})}}).empty());
}

TEST_CASE("an operator's word needs a majority and a Redis that answers, nothing else") {
  const auto forced = [](const Promises& promises) {
    return decide({kThree, promises, kForks, {}, "b2", false}).winner;
  };
  CHECK(forced({{"b2", empty_one()}}).empty());
  CHECK(forced({{"a1", whole({5, 310})}, {"b2", empty_one()}}) == "b2");
  CHECK(forced({{"a1", whole({5, 310})}, {"b2", dead()}}).empty());
  CHECK(forced({{"a1", whole({5, 310})}, {"c3", whole({5, 310})}}).empty());
}

TEST_CASE("a Redis that cannot be driven does not win; what it alone holds is not lost by that") {
  Promise refusing = whole({5, 310});
  refusing.trouble = "Redis refuses CONFIG";
  CHECK(choose_among({{"a1", refusing}, {"b2", whole({5, 310})}, {"c3", whole({5, 300})}}).winner ==
        "b2");
  const Choice choice =
      choose_among({{"a1", refusing}, {"b2", whole({5, 309})}, {"c3", whole({5, 300})}});
  CHECK(choice.winner.empty());
  CHECK_THAT(choice.why.text(), Catch::Contains("a1 (Redis refuses CONFIG)"));
  refusing.position = {5, 100};
  CHECK(choose_among({{"a1", refusing}, {"c3", whole({5, 300})}}).winner == "c3");
}

TEST_CASE("among equals one leads whose full copies the others can load") {
  Promise older = whole({5, 310}), newer = whole({5, 310});
  older.copy_format = 10;
  newer.copy_format = 12;
  CHECK(choose_among({{"a1", newer}, {"b2", older}, {"c3", newer}}).winner == "b2");
  CHECK(choose_among({{"a1", newer}, {"b2", older}}, "a1").winner == "a1");  // it was asked for
  newer.position.offset = 311;
  CHECK(choose_among({{"a1", newer}, {"b2", older}}).winner == "a1");
  Promise old = empty_one(), young = empty_one();
  old.copy_format = 10;
  young.copy_format = 12;
  const Promises first = {{"a1", young}, {"b2", old}, {"c3", old}};
  CHECK(decide({kThree, first, {}, {}, {}, true}).winner == "b2");
}

TEST_CASE("who has failed, or leaves, comes after its equals") {
  Promise reluctant = whole({5, 310});
  reluctant.reluctant = true;
  reluctant.led = 5;
  CHECK(choose_among({{"a1", reluctant}, {"b2", whole({5, 310})}}).winner == "b2");
  CHECK(choose_among({{"a1", reluctant}, {"b2", whole({5, 300})}}).winner == "a1");
}

TEST_CASE("I5: where no majority is whole, who has no vote and holds more is for people to judge") {
  const auto chosen = [](const Promises& promises, Position d4) {
    return decide({kThree, promises, kForks, {}, {}, false, {{"d4", {d4}}}});
  };
  const Promises empty{{"a1", empty_one()}, {"b2", empty_one()}, {"c3", empty_one()}};
  CHECK(choose_among(empty).winner == "a1");
  CHECK(chosen(empty, {1, 1}).winner.empty());
  CHECK_THAT(chosen(empty, {1, 1}).why.text(), Catch::Contains("AZIMUTH ELECT FORCE d4"));
  const Promises older{
      {"a1", restarted({5, 310})}, {"b2", restarted({5, 305})}, {"c3", empty_one()}};
  CHECK(choose_among(older).winner == "a1");
  CHECK(chosen(older, {5, 311}).winner.empty());
  CHECK_THAT(chosen(older, {5, 311}).why.text(), Catch::Contains("AZIMUTH ELECT FORCE a1"));
  CHECK(chosen(older, {5, 310}).winner == "a1");
  // Of no known lineage: its age is not known, unless it was ended in an orderly way.
  Promise unknown = empty_one();
  unknown.empty = false;
  Promises one{{"a1", unknown}, {"b2", empty_one()}, {"c3", empty_one()}};
  CHECK(choose_among(one).winner == "a1");
  CHECK(chosen(one, {1, 1}).winner.empty());
  one.at("a1").led = one.at("a1").accepted = 5;
  one.at("a1").rested = true;
  CHECK(chosen(one, {1, 1}).winner == "a1");
  // A majority that is whole has all that was acknowledged.
  const Promises most{{"a1", whole({5, 310})}, {"b2", whole({5, 305})}};
  CHECK(chosen(most, {5, 311}).winner == "a1");
}

TEST_CASE("I5: where no majority is whole, data that nobody can place are for people to judge") {
  const auto chosen = [](const Promises& promises) {
    return decide({kThree, promises, kForks, {}, {}, false, {{"d4", {{}, true}}}});
  };
  const Promises empty{{"a1", empty_one()}, {"b2", empty_one()}, {"c3", empty_one()}};
  CHECK(chosen(empty).winner.empty());
  CHECK_THAT(chosen(empty).why.text(), Catch::Contains("AZIMUTH ELECT FORCE d4"));
  Promises older{{"a1", restarted({5, 310})}, {"b2", restarted({5, 305})}, {"c3", empty_one()}};
  CHECK(chosen(older).winner.empty());
  CHECK_THAT(chosen(older).why.text(), Catch::Contains("AZIMUTH ELECT FORCE d4"));
  CHECK_THAT(chosen(older).why.text(), Catch::Contains("AZIMUTH ELECT FORCE a1"));
  // All was ended in an orderly way, and its disk has all.
  older.at("a1").led = older.at("a1").accepted = 5;
  older.at("a1").rested = true;
  CHECK(chosen(older).winner == "a1");
  CHECK(chosen({{"a1", whole({5, 310})}, {"b2", whole({5, 305})}}).winner == "a1");
}

TEST_CASE("whoever is advised to elect by force is told what that may cost") {
  Promise refusing = whole({5, 310});
  refusing.trouble = "Redis refuses CONFIG";
  Promise unknown = empty_one();
  unknown.empty = false;
  unknown.restarted = true;
  const std::vector<Promises> advised{
      {{"a1", restarted({5, 300})}, {"b2", restarted({5, 310})}},
      {{"a1", restarted({5, 300})}, {"b2", restarted({5, 310})}, {"c3", dead()}},
      {{"a1", refusing}, {"b2", whole({5, 309})}, {"c3", whole({5, 300})}},
      {{"a1", unknown}, {"b2", unknown}, {"c3", whole({5, 300})}},
  };
  for (const Promises& promises : advised) {
    const std::string why = choose_among(promises).why.text();
    CHECK_THAT(why, Catch::Contains("ELECT FORCE"));
    CHECK_THAT(why, Catch::EndsWith("force may lose acknowledged writes, even quorum ones"));
  }
}

TEST_CASE("I3: of two members one that is whole has every quorum write") {
  const Electorate two{1, 1, {"a1", "b2"}};
  const auto chosen = [&](const Promises& promises) {
    return decide({two, promises, kForks, {}, {}, false, {{"d4", {{5, 400}}}}});
  };
  CHECK(chosen({{"a1", restarted({5, 300})}, {"b2", whole({5, 310})}}).winner == "b2");
  CHECK(chosen({{"a1", dead()}, {"b2", whole({5, 310})}}).winner == "b2");
  CHECK(chosen({{"b2", whole({5, 310})}}).winner.empty());
  CHECK(chosen({{"a1", restarted({5, 300})}, {"b2", restarted({5, 310})}}).winner.empty());
  CHECK(chosen({{"a1", restarted({5, 300})}, {"b2", Promise{}}}).winner.empty());
}

TEST_CASE("a witness that is away is not waited for, once it is known to be one") {
  const auto chosen = [](const Promises& promises, const std::vector<std::string>& witnesses) {
    return decide({kThree, promises, kForks, {}, {}, false, {}, witnesses}).winner;
  };
  const Promises one{{"a1", restarted({5, 300})}, {"b2", whole({5, 310})}};
  CHECK(chosen(one, {"c3"}) == "b2");
  CHECK(chosen(one, {}).empty());
  const Promises none{{"a1", restarted({5, 311})}, {"b2", restarted({5, 310})}};
  CHECK(chosen(none, {"c3"}) == "a1");
  CHECK(chosen(none, {}).empty());
  CHECK(chosen({{"b2", whole({5, 310})}}, {"a1", "c3"}).empty());
  // What it says itself is newer.
  CHECK(chosen({{"a1", dead()}, {"b2", restarted({5, 310})}, {"c3", empty_one()}}, {"a1"}).empty());
}

// Each way in which the copies of one write may lie, and each may be lost, silent or late.
TEST_CASE("I3: no electorate of up to five elects without a quorum write that somebody still has") {
  enum State : unsigned { kWhole, kRestarted, kDead, kSilent };
  const std::vector<std::string> names{"n1", "n2", "n3", "n4", "n5"};
  const auto members = GENERATE(range(1U, 6U));
  const auto voters = GENERATE_COPY(range(members, 6U));
  const Electorate electorate{1, 1, {names.begin(), names.begin() + voters}};
  const std::size_t copies = copies_for(electorate, members);
  const std::vector<std::string> witnesses(names.begin() + members, names.begin() + voters);
  std::size_t elected = 0, wrong = 0;
  for (unsigned have = 0; have < 1U << members; ++have) {
    if (static_cast<std::size_t>(std::popcount(have)) != copies) continue;
    for (unsigned states = 0; states < 1U << (2 * voters); ++states) {
      Promises promises;
      bool left = false;
      for (unsigned i = 0; i < voters; ++i) {
        const unsigned state = states >> (2 * i) & 3U;
        const bool has = i < members && (have >> i & 1U) != 0;
        left = left || (has && state != kRestarted);
        if (state == kSilent) continue;
        Promise promise;
        if (i < members && state == kWhole) promise = whole({5, has ? 310U : 305U});
        if (i < members && state == kRestarted) promise = restarted({5, 301});
        if (i < members && state == kDead) promise = dead();
        promises[names[i]] = promise;
      }
      const std::string winner =
          decide({electorate, promises, kForks, {}, {}, false, {}, witnesses}).winner;
      if (winner.empty()) continue;
      ++elected;
      wrong += left && promises.at(winner).position.offset != 310;
    }
  }
  CHECK(elected > 0);
  CHECK(wrong == 0);
}

}  // namespace azimuth::choice_test
