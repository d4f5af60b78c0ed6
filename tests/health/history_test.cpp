// The cluster's history: its set of facts, their exchange, and the outcomes that follow from them.
#include <algorithm>
#include <random>
#include <string>
#include <vector>

#include "health/history/account.h"
#include "health/history/observer.h"
#include "health/history/quorum_only.h"
#include "health/history/reported_offsets.h"
#include "health/history/write_watch.h"
#include "health/operations/started_empty.h"
#include "health/redis/parked.h"
#include "tests/catch.h"

namespace azimuth::history::history_test {
namespace {

std::vector<Fact> random_facts(std::mt19937& random, std::size_t count) {
  std::vector<Fact> facts(count);
  for (Fact& each : facts) {
    each = {static_cast<std::uint8_t>(random() % 2), std::to_string(random() % 200),
            static_cast<std::int64_t>(random() % 50),
            std::string(random() % kFactBodyBytesMax, 'x')};
  }
  return facts;
}

Archive archive_of(const std::vector<Fact>& facts) {
  Archive archive{7};
  for (const Fact& each : facts) archive.facts.add(each);
  return archive;
}

// Delivers `bytes` and all answers, of which `lost()` drops some. Returns the number of datagrams.
std::size_t converse(Exchange& from, Exchange& to, const std::string& bytes, const auto& lost) {
  CHECK(bytes.size() <= kGroupMessageBytesMax);
  std::size_t count = 1;
  if (lost()) return count;
  for (const std::string& answer : to.on_message({}, bytes))
    count += converse(to, from, answer, lost);
  return count;
}

// b takes over from a, with 500 bytes of a's lineage.
struct Failover {
  void state(const auto&... facts) { (exchange.state(1000, facts), ...); }
  Record last() const { return account_of(exchange.facts()).records.back(); }
  bool says(const std::string& words) const { return last().outcome.find(words) != words.npos; }

  const Term of_a{4, std::string(kLineageBytes, 'a'), "a"},
      of_b{7, std::string(kLineageBytes, 'b'), "b"};
  Began began{.term = of_b, .before = of_a, .unix_ms = 9000, .last_accepted = 4, .holds = 500};
  Tail tail{.member = "a", .merge_id = of_a.lineage + "-500", .found_in = 7};
  Exchange exchange{{}, 0};
};

// a had keys, and took writes at the offsets 600 and 3000, the second one after a checkpoint.
struct Crash : Failover {
  Crash() { began.holds.reset(); }
  Back back() {
    state(held, began);
    return last().back;
  }

  Held held{of_a, true, {{600, {}, 1000}, {3000, 2000, 91'000}}};
};

// The election has kept all `quorum` writes. b may lack others from 03:12:04.7 to 03:12:07.05.
struct Ordinary : Failover {
  Ordinary() {
    began.keeps_quorum = began.holds_earlier = true;
    began.lacks = Span{1'798'859'524'700, 2350};
    tail.state = Tail::State::kDone;
  }

  AofRead read{.member = "a", .merge_id = tail.merge_id, .exact = true};
};

}  // namespace

TEST_CASE("history: the set is bounded, and the same in any order and with repeats") {
  std::mt19937 random(GENERATE(1U, 2U, 3U));
  std::vector<Fact> facts = random_facts(random, 800);
  FactSet first = archive_of(facts).facts;
  std::ranges::shuffle(facts, random);
  CHECK(archive_of(facts).facts == first);
  CHECK(first.oldest_first(0).size() == kFactsPerTopic);
  CHECK(std::ranges::none_of(facts, [&](const Fact& each) { return first.add(each); }));
}

TEST_CASE("history: a file that is cut or altered anywhere is refused") {
  const Archive archive = archive_of({{0, "key", 5, "body"}, {kTopics - 1, "later", 6, "release"}});
  const std::string bytes = encode(archive);
  CHECK(decode_archive(bytes).value().facts == archive.facts);
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    std::string altered = bytes;
    altered[at] ^= 1;
    CHECK_FALSE(decode_archive(altered));
    CHECK_FALSE(decode_archive(bytes.substr(0, at)));
  }
}

TEST_CASE("history: nodes agree in spite of loss, and then send one datagram at a time") {
  std::mt19937 random(GENERATE(1U, 2U));
  Exchange a(archive_of(random_facts(random, 300)), 0), b(archive_of(random_facts(random, 300)), 0);
  Instant now{};
  const auto compare = [&](const auto& lost) {
    now = now + Exchange::kCompareEvery;
    return converse(a, b, a.on_tick(now, {"b"}).at(0).bytes, lost);
  };
  for (int round = 0; round < 100; ++round) CHECK(compare([&] { return random() % 5 == 0; }) < 32);
  CHECK(a.facts() == b.facts());
  CHECK(compare([] { return false; }) == 1);
  CHECK_FALSE(a.is_due(now));

  b.set_founding(8);
  compare([] { return false; });
  CHECK(b.facts() == FactSet{});
}

TEST_CASE("history: a member's later number wins although its clock has gone back") {
  Exchange exchange({}, 0);
  exchange.state(9000, Unresolved{"a", {3, 1}});
  CHECK(account_of(exchange.facts()).unresolved == SetAsideByMember{{"a", {3, 1}}});
  exchange.state(10, Unresolved{"a"});
  CHECK(account_of(exchange.facts()).unresolved.empty());
}

TEST_CASE_METHOD(Failover, "history: a primary that crashed before it led proves nothing") {
  // b has won epoch 7, perhaps without a's last writes, and leads epoch 8 with the same Redis.
  const bool has_led = GENERATE(false, true);
  state(Began{.term = of_a});
  if (has_led) state(began);
  state(Began{.term = {8, of_b.lineage, "b"}, .before = of_b, .last_accepted = 7, .holds = 500});
  CHECK(last().fate == (has_led ? Fate::kNothingLost : Fate::kUnknown));
}

TEST_CASE_METHOD(Failover, "history: the outcome follows the former primary's return") {
  state(began);
  CHECK(last().title == "failover from a to b");
  CHECK(last().fate == Fate::kPending);
  SECTION("its Redis has survived with no further write") {
    state(Ended{of_a, 500});
    CHECK(last().fate == Fate::kNothingLost);
  }
  SECTION("it returns from a file, blank or with an older release, or is removed") {
    state(Settled{of_a, GENERATE(false, true)});
    CHECK(last().fate == Fate::kUnknown);
  }
  SECTION("it brings writes") {
    tail.whole = GENERATE(false, true);
    state(Settled{of_a}, tail);
    CHECK(last().fate == Fate::kPending);
    tail.state = Tail::State::kDone, tail.merged = 50, tail.superseded = 1;
    state(tail);
    CHECK(last().fate == Fate::kMerged);
    CHECK(says("50 writes merged; 1 write replaced"));
    CHECK(says("may be lost") != tail.whole);
    tail.set_aside = 2;
    state(tail);
    CHECK(last().fate == Fate::kSetAside);
    CHECK(says("2 writes set aside at a"));
  }
  SECTION("its data names no lineage, and is kept in a snapshot") {
    state(Tail{"a", "run-id", 7, Tail::State::kFailed});
    CHECK(last().fate == Fate::kSetAside);
  }
  SECTION("it returns after a further change") {
    tail.state = Tail::State::kDone, tail.merged = 5, tail.found_in = 8;
    state(Began{.term = {8, "c", "c"}, .before = of_b, .holds = 900, .handed_over = true}, tail);
    CHECK(account_of(exchange.facts()).records.front().merged == 5);
    CHECK(last().fate == Fate::kNothingLost);
  }
}

TEST_CASE_METHOD(Failover, "history: a tail that outruns its failover blames no earlier one") {
  // a has led again in epoch 8. Epoch 9 has cut its tail, and that fact has not arrived yet.
  const Term again{8, std::string(kLineageBytes, 'c'), "a"};
  const Term of_d{9, std::string(kLineageBytes, 'd'), "d"};
  state(began, Tail{"a", again.lineage + "-900", 10, Tail::State::kDone, 0, 0, 1});
  SECTION("no later term is known") {}
  SECTION("the terms before and after are known") {
    state(Began{.term = again, .before = of_b, .holds = 700});
    state(Began{.term = {10, "e", "e"}, .before = of_d, .holds = 950});
  }
  for (const Record& each : account_of(exchange.facts()).records) CHECK(each.set_aside == 0);
  state(Began{.term = of_d, .before = again, .holds = 900});
  for (const Record& each : account_of(exchange.facts()).records)
    CHECK(each.set_aside == (each.epoch == of_d.epoch ? 1 : 0));
}

TEST_CASE_METHOD(Failover, "history: any gap in the proof rules out `nothing lost`") {
  Ended ended{of_a, 500};
  SECTION("a has one more byte") { ++ended.offset; }
  SECTION("b has no position") { began.holds.reset(); }
  SECTION("a voter has followed another primary since") { began.last_accepted = 5; }
  SECTION("an older coordinator does not say so") { began.last_accepted = 0; }
  SECTION("another primary is on record") { state(Began{{5, "c", "c"}, of_a}); }
  SECTION("the epoch was used twice") { ended.term.lineage = "other"; }
  SECTION("the election was forced") { began.forced = true; }
  SECTION("voters were given up") { began.term.epoch = kSecondEra + 1; }
  SECTION("a backup was restored") { began.restored = true; }
  SECTION("b has no majority") { began.term.epoch = next_split_epoch(4, 1); }
  state(began, ended);
  CHECK(last().fate != Fate::kNothingLost);
}

TEST_CASE_METHOD(Ordinary, "history: an AOF without a tail speaks only of a direct successor") {
  const bool has_missed_a_term = GENERATE(false, true);
  if (has_missed_a_term) began.term.epoch = kSecondEra + 1;
  state(began, read);
  CHECK(last().aof == (has_missed_a_term ? Aof::kNone : Aof::kExact));
}

TEST_CASE_METHOD(Ordinary, "history: an election tells at once what it has kept, and what not") {
  state(began);
  CHECK(last().fate == Fate::kPending);
  CHECK(last().quorum_kept);
  CHECK(last().doubt == began.lacks);
  CHECK(last().outcome ==
        "no quorum write was lost; unknown until a returns: its last async writes may be lost "
        "(at most 2.4 s, between 03:12:04 and 03:12:08 UTC)");
}

TEST_CASE_METHOD(Ordinary, "history: an election speaks only of the term that it has ended") {
  began.only_quorum = true;
  SECTION("b has no position") { began.holds.reset(); }
  SECTION("a voter has followed another primary since") { began.last_accepted = 5; }
  SECTION("another primary is on record") { state(Began{{5, "c", "c"}, of_a}); }
  SECTION("a's term is not on record") { state(Began{{3, "c", "c"}}); }
  SECTION("the election was forced") { began.forced = true; }
  SECTION("voters were given up") { began.term.epoch = kSecondEra + 1; }
  SECTION("b has no majority") { began.term.epoch = next_split_epoch(4, 1); }
  state(began, QuorumOnly{of_a});
  CHECK_FALSE(last().quorum_kept);
  CHECK_FALSE(last().doubt);
  CHECK(last().fate != Fate::kNothingLost);
}

TEST_CASE_METHOD(Ordinary, "history: a term with only quorum writes has lost nothing") {
  began.only_quorum = true;
  QuorumOnly told{of_a};
  bool is_proven = false;
  SECTION("all is known") { is_proven = true; }
  SECTION("the election may have lost a quorum write") { began.keeps_quorum = false; }
  SECTION("a voter has heard of another write") { began.only_quorum = false; }
  SECTION("a speaks of another term") { told.term.epoch = 3; }
  SECTION("b lacks writes that a had begun with") { began.holds_earlier = false; }
  tail.set_aside = 3;
  state(began, told, tail);
  CHECK(last().fate == (is_proven ? Fate::kNothingLost : Fate::kSetAside));
  CHECK(last().set_aside == (is_proven ? 0U : 3U));
  CHECK(last().unacknowledged == (is_proven ? 3U : 0U));
  CHECK(last().doubt.has_value() != is_proven);
  CHECK(account_of(exchange.facts()).unacknowledged.size() == (is_proven ? 1U : 0U));
  tail.state = Tail::State::kMerging;
  state(tail);
  CHECK(account_of(exchange.facts()).unacknowledged.empty());
  tail.state = Tail::State::kFailed;
  state(tail);
  CHECK(last().fate == Fate::kSetAside);
  CHECK(says("no acknowledged write was lost") == is_proven);
}

TEST_CASE_METHOD(Ordinary, "history: a tail may hold what a later election has lost") {
  began.only_quorum = true;
  Began later{.term = {8, std::string(kLineageBytes, 'c'), "c"}, .before = of_b, .holds = 900};
  later.holds_earlier = true;
  tail.set_aside = 5, tail.found_in = 8;
  bool is_harmless = false;
  SECTION("that election has kept what b began with") { is_harmless = true; }
  SECTION("it was forced") { later.forced = true; }
  SECTION("its winner was behind") { later.holds_earlier = false; }
  SECTION("one more election is not on record yet") { tail.found_in = 9; }
  SECTION("the tail begins within b's data") { tail.merge_id = of_a.lineage + "-499"; }
  state(began, QuorumOnly{of_a}, later, tail);
  const Report report = account_of(exchange.facts());
  CHECK(report.unacknowledged.size() == (is_harmless ? 1U : 0U));
  CHECK(report.records.front().set_aside + last().set_aside == (is_harmless ? 0U : 5U));
  if (later.forced) CHECK(last().set_aside == 5);
}

TEST_CASE_METHOD(Ordinary, "history: an AOF shows what it holds, and leaves the doubt") {
  state(began, Settled{of_a});
  SECTION("it holds nothing more") {
    state(read);
    CHECK(last().fate == Fate::kUnknown);
    CHECK(last().aof == Aof::kExact);
    CHECK(says("the AOF of a holds no write that the data lacks; async writes that had not"));
  }
  SECTION("it holds writes, whose count arrives later") {
    read.has_tail = true, tail.set_aside = 5;
    tail.state = GENERATE(Tail::State::kDone, Tail::State::kFailed);
    state(read);
    CHECK(last().aof == Aof::kNone);
    state(tail);
    CHECK(last().aof == Aof::kExact);
    CHECK(says("5 writes set aside at a; the AOF of a holds no other write"));
  }
  SECTION("its merge has failed without a count") {
    read.has_tail = true, tail.state = Tail::State::kFailed;
    state(read, tail);
    CHECK(last().aof == Aof::kNone);
  }
  SECTION("it cannot be read") {
    read.exact = false, read.why = "no permission";
    state(read);
    CHECK(last().aof == Aof::kInexact);
    CHECK(says("are not known exactly: no permission"));
  }
  SECTION("it is another member's, or of another lineage") {
    state(AofRead{"c", read.merge_id, true}, AofRead{"a", of_b.lineage + "-900", true});
    CHECK(last().aof == Aof::kNone);
  }
  CHECK(last().doubt == began.lacks);
  CHECK(says("may be lost (at most 2.4 s"));
}

TEST_CASE_METHOD(Ordinary, "history: the Redis that led leaves no doubt") {
  tail.whole = true, tail.set_aside = 1;
  state(began, tail);
  CHECK(last().outcome == "no quorum write was lost; 1 write set aside at a");
  CHECK_FALSE(last().doubt);
}

TEST_CASE_METHOD(Failover, "history: an orderly stop is a failover only if the successor ran on") {
  const bool ran_on = GENERATE(false, true);
  if (ran_on) began.vacant_ms = 900;
  state(began, Resigned{.term = of_a, .cause = "a was stopped", .stops = true}, Settled{of_a});
  CHECK(last().kind == (ran_on ? Kind::kFailover : Kind::kRestart));
  CHECK(last().fate == Fate::kUnknown);
}

TEST_CASE("history: the time in doubt begins at the last new offset that the successor holds") {
  ReportedOffsets reported;
  const auto renew = [&](std::uint64_t asked_ms, std::uint64_t offset, std::int64_t arrived_ms) {
    reported.on_renewal({4, 1, asked_ms, offset, Instant{arrived_ms}});
  };
  renew(200, 100, 5200);
  renew(400, 300, 5400);
  renew(600, 300, 5600);
  renew(500, 400, 5700);  // overtaken
  CHECK_FALSE(reported.last_within(4, 99));
  CHECK_FALSE(reported.last_within(5, 300));
  CHECK(reported.last_within(4, 299) == Instant{5200});
  CHECK(reported.last_within(4, 450) == Instant{5400});
  renew(800, 500, 60'000);  // this node was frozen
  CHECK(reported.last_within(4, 500).value() < Instant{5900});
}

TEST_CASE("history: the first renewals of a primary count from the start of a freeze") {
  ReportedOffsets reported;
  const auto renew = [&](std::uint64_t asked_ms, std::uint64_t offset, std::int64_t arrived_ms) {
    reported.on_round(Instant{arrived_ms});
    reported.on_renewal({4, 2, asked_ms, offset, Instant{arrived_ms}});
  };
  reported.on_round(Instant{3000});
  SECTION("of a new epoch") { reported.on_renewal({3, 2, 100, 50, Instant{3000}}); }
  SECTION("after its restart") { reported.on_renewal({4, 1, 9000, 50, Instant{3000}}); }
  reported.on_round(Instant{60'000});
  renew(200, 100, 60'001);
  renew(400, 200, 60'002);
  CHECK(reported.last_within(4, 200) == Instant{3000});
  renew(57'000, 300, 60'200);
  renew(57'200, 400, 60'400);
  CHECK(reported.last_within(4, 400) == Instant{60'400});
}

TEST_CASE("history: with a long lease, a renewal is dated too early by at most one round") {
  ReportedOffsets reported;
  for (std::uint64_t ms = 1000; ms <= 60'000; ms += 1000) {
    const Instant now{static_cast<std::int64_t>(ms)};
    reported.on_round(now);
    reported.on_renewal({4, 1, ms, ms, now});
  }
  CHECK(reported.last_within(4, 60'000).value() >= Instant{59'000});
}

TEST_CASE_METHOD(Failover, "history: a hand-over is a switchover only if it was completed") {
  began.handed_over = GENERATE(false, true);
  began.vacant_ms = 2500;
  state(began, Resigned{.term = of_a, .cause = "asked", .paused_ms = 300, .hands_over = true});
  CHECK(last().kind == (began.handed_over ? Kind::kSwitchover : Kind::kFailover));
  CHECK(last().fate == (began.handed_over ? Fate::kNothingLost : Fate::kPending));
  CHECK(last().pause_ms == 2800U);
}

TEST_CASE_METHOD(Failover, "history: only the fenced Redis process that led says where it ended") {
  GroupState saved;
  saved.node = saved.leader = "a";
  saved.accepted = 4, saved.promised = 7;
  saved.forks = {{4, of_a.lineage, 0}};
  LocalRedis redis;
  redis.alive = true;
  redis.run_id = saved.intact_run_id = "first";
  redis.replid = of_a.lineage, redis.offset = 500, redis.done_epoch = 7;
  Fate expected = Fate::kPending;
  SECTION("that process") { expected = Fate::kNothingLost; }
  SECTION("a snapshot has brought the same position back") { redis.run_id = "second"; }
  SECTION("Redis still takes writes") { redis.done = OrderKind::kLead; }
  SECTION("the term may go on") { saved.promised = 4; }
  state(began);
  ConsensusState core({}, saved, {});
  core.redis = redis;
  Observer(exchange, saved).on_round({{}, 0, core, core.view, saved, redis});
  CHECK(last().fate == expected);
}

TEST_CASE_METHOD(Failover, "history: a winner that has failed to apply a write proves nothing") {
  GroupState saved;
  saved.node = "b", saved.leader = "a", saved.accepted = 4;
  saved.forks = {{4, of_a.lineage, 0}};
  const ConsensusState core({}, saved, {});
  Observer observer(exchange, saved);
  GroupView view;
  LocalRedis redis;
  const bool diverged = redis.diverged = GENERATE(false, true);
  observer.on_round({{}, 0, core, view, saved, redis});
  redis.diverged = false, redis.done = OrderKind::kLead;
  saved.forks.push_back({5, of_b.lineage, 500});
  view.epoch = 5, view.leader = "b", view.replid = of_b.lineage;
  view.leading = view.leader_ready = true;
  observer.on_round({{}, 0, core, view, saved, redis});
  state(Ended{of_a, 500});
  CHECK(last().fate == (diverged ? Fate::kPending : Fate::kNothingLost));
}

TEST_CASE_METHOD(Failover, "history: a guess after a restart does not erase a merge's result") {
  state(began, tail);
  Exchange restarted(exchange.archive(), 0);
  tail.state = Tail::State::kUncounted;
  restarted.presume(tail);
  CHECK(account_of(restarted.facts()).records.back().fate == Fate::kUnknown);
  tail.state = Tail::State::kDone, tail.set_aside = 51;
  state(tail);
  converse(restarted, exchange, restarted.on_tick({}, {"b"}).at(0).bytes, [] { return false; });
  CHECK(account_of(restarted.facts()).records.back().set_aside == 51);
}

TEST_CASE_METHOD(Crash, "history: a start is empty only if keys were lost") {
  began.start = {.from = Start::From::kNothing, .keyless = true};
  bool is_empty = false;
  SECTION("Redis has loaded nothing") { is_empty = true; }
  SECTION("its snapshot is from before the keys") {
    began.start = {Start::From::kOffset, {4, 0}, of_a.lineage, true};
    is_empty = true;
  }
  SECTION("clients had deleted all keys") { held.has_keys = false; }
  SECTION("the keys of a complete file have expired") {
    began.start = {Start::From::kOffset, {4, 3100}, of_a.lineage, true};
  }
  SECTION("Redis has kept running") { began.start.from = Start::From::kOther; }
  SECTION("the former primary has stated nothing") { held.term.epoch = 3; }
  SECTION("a backup is restored") { began.restored = true; }
  CHECK(back() == (is_empty ? Back{Back::To::kEmpty} : Back{}));
  CHECK(says("b started empty") == is_empty);
  CHECK(started_empty(account_of(exchange.facts()), began.unix_ms).has_value() == is_empty);
}

TEST_CASE_METHOD(Crash, "history: the warning about an empty start ends") {
  began.start = {.from = Start::From::kNothing, .keyless = true};
  const Term later{8, std::string(kLineageBytes, 'c'), "c"};
  state(held, began, Began{.term = later, .before = of_b});
  const auto warns = [&](std::int64_t minutes) {
    return started_empty(account_of(exchange.facts()), began.unix_ms + minutes * 60'000)
        .has_value();
  };
  CHECK(warns(59));
  CHECK_FALSE(warns(60));
  CHECK_FALSE(warns(-60));
  state(Began{.term = later, .before = of_b, .restored = true});
  CHECK_FALSE(warns(0));
}

TEST_CASE_METHOD(Crash, "history: a file is older only if it is known to lack a write") {
  using From = Start::From;
  const auto back_from = [&](From from, Position at, const std::string& lineage = "") {
    began.start = {from, at, lineage};
    return back();
  };
  CHECK(back_from(From::kOffset, {4, 3000}, of_a.lineage) == Back{});
  CHECK(back_from(From::kOffset, {4, 700}, of_a.lineage) == Back{Back::To::kOlderFile, 2300, 0});
  CHECK(back_from(From::kOffset, {3, 9000}, "other") == Back{Back::To::kOlderFile, 2400, 90'000});
  CHECK(says("older file, which lacks at least 2.3 KiB and 90 s of writes"));
  // An AOF may hold any writes after its last checkpoint.
  CHECK(back_from(From::kCheckpoint, {4, 2000}) == Back{});
  CHECK(back_from(From::kCheckpoint, {4, 100}) == Back{Back::To::kOlderFile, 0, 0});
  CHECK(back_from(From::kOther, {4, 100}) == Back{});
}

TEST_CASE_METHOD(Crash, "history: an idle primary passes on only the writes that it began with") {
  const std::uint64_t offset = GENERATE(500U, 700U);
  began.start.at = {4, offset};
  state(held, began,
        Began{.term = {8, std::string(kLineageBytes, 'c'), "c"},
              .before = of_b,
              .start = {Start::From::kOffset, {4, 500}, of_a.lineage}});
  CHECK(last().back == (offset == 500 ? Back{} : Back{Back::To::kOlderFile, 100, 0}));
}

TEST_CASE_METHOD(Failover, "history: keys that were flushed since the last poll are not lost") {
  GroupState saved;
  saved.node = saved.leader = "a", saved.promised = saved.accepted = 4;
  saved.forks = {{4, of_a.lineage, 0}};
  const ConsensusState core({}, saved, {});
  GroupView view;
  view.epoch = 4, view.leader = "a", view.replid = of_a.lineage;
  view.leading = view.leader_ready = true;
  LocalRedis redis;
  redis.alive = true;
  const std::string text = "master_replid:" + of_a.lineage +
                           "\r\nmaster_repl_offset:100\r\ndb0:keys=1,expires=0,avg_ttl=0\r\n";
  const InfoFields info(text);
  const Observer::Sight sight{{}, 0, core, view, saved, redis, true, {}, false, {}, &info};
  Observer observer(exchange, saved);
  observer.on_round(sight);
  const bool is_flushed = GENERATE(false, true);
  observer.on_stream({}, of_a.lineage, 200, merge::encode({is_flushed ? "FLUSHALL" : "PING"}));
  observer.on_round(sight);
  began.holds.reset();
  began.start = {.from = Start::From::kNothing, .keyless = true};
  state(began);
  CHECK(says("started empty") == !is_flushed);
}

TEST_CASE_METHOD(Failover, "history: a restarted Redis has its file's data until it replicates") {
  GroupState saved;
  saved.node = "b", saved.intact_run_id = "before";
  saved.forks = {{4, of_a.lineage, 0}};
  ConsensusState core({}, saved, {});
  core.redis.alive = true, core.redis.run_id = "after";
  core.redis.replid = of_a.lineage, core.redis.offset = 500, core.redis.primary = kParkedPrimary;
  GroupView view;
  const Observer::Sight sight{{}, 0, core, view, saved, core.redis};
  Observer observer(exchange, saved);
  observer.on_round(sight);

  const bool has_replicated = GENERATE(false, true);
  core.redis.primary = "127.0.0.1:7000", core.redis.offset += has_replicated ? 14 : 0;
  core.lead = ConsensusState::Lead{};
  core.lead->epoch = 9, core.lead->run_id = "after", core.lead->claimed = true;
  view.epoch = 9, view.leader = "b", view.replid = std::string(kLineageBytes, 'c');
  view.leading = view.leader_ready = true;
  observer.on_round(sight);
  const Began stated = fact_at<Began>(exchange.facts(), "9 " + view.replid).value_or(Began{});
  REQUIRE(stated.term.epoch == 9);
  CHECK(stated.start.from == (has_replicated ? Start::From::kOther : Start::From::kOffset));
}

TEST_CASE("history: only a client's write leaves a mark") {
  WriteWatch watch({4, 100});
  const std::string write = merge::encode({"SET", "k", std::string(100, 'v')});
  watch.on_stream({}, write.size(), write);  // of the term before
  const std::string checkpoint = to_text(Checkpoint{1, {4, 100}, "id", 100});
  for (const merge::Command& command :
       {merge::Command{"ping"}, merge::Command{"PUBLISH", "c", "m"}, merge::Command{"DEL", "k"},
        merge::Command{"SELECT", "0"}, merge::Command{"REPLCONF", "GETACK", "*"},
        load_checkpoint_library(checkpoint), set_checkpoint_key(checkpoint)}) {
    const std::string bytes = merge::encode(command);
    for (std::size_t cut = 0; cut <= bytes.size(); ++cut) {
      watch.on_stream({}, 1000, bytes.substr(0, cut));
      watch.on_stream({}, 1000, bytes.substr(cut));
    }
  }
  CHECK(watch.marks().empty());
  watch.on_stream({7}, 2049, write.substr(0, 50));
  CHECK(watch.marks() == std::vector<WriteMark>{{2000, 100, 0}});
}

TEST_CASE("history: writes and checkpoints are found wherever the stream is cut") {
  const std::string write = merge::encode({"INCR", "n"});
  std::string echo;  // a message that quotes writes is still no write
  for (int i = 0; i < 100; ++i) echo += write;
  const std::string before =
      merge::encode({"SET", "k", std::string(3000, 'v'), "PXAT", "1"}) +
      merge::encode(load_checkpoint_library(to_text(Checkpoint{1, {4, 100}, "id", 100})));
  const std::string stream = before + write + merge::encode({"PUBLISH", "c", echo});
  for (std::size_t piece = 1; piece <= stream.size(); ++piece) {
    CAPTURE(piece);
    WriteWatch watch({4, 100});
    for (std::size_t at = 0; at < stream.size(); at += piece) {
      const std::string_view bytes = std::string_view(stream).substr(at, piece);
      watch.on_stream({}, 100 + at + bytes.size(), bytes);
    }
    REQUIRE_FALSE(watch.marks().empty());
    REQUIRE(watch.marks().back() == WriteMark{101 + before.size(), 100, 0});
  }
}

TEST_CASE("history: bytes that only begin like a command hide no later write") {
  const std::string write = merge::encode({"INCR", "n"});
  for (const std::string_view junk :
       {"text\r\n", "0\r\n", "2\r\n:1\r\n", "12345678901234567890", "65\r\n$500000\r\n"}) {
    CAPTURE(junk);
    WriteWatch watch({4, 100});
    watch.on_stream({}, 101, "*");
    watch.on_stream({}, 101 + junk.size(), junk);
    watch.on_stream({}, 101 + junk.size() + write.size(), write);
    CHECK(watch.marks().size() == 1);
  }
}

TEST_CASE("history: a value that looks like a huge command hides writes only for a second") {
  const std::string write = merge::encode({"INCR", "n"}), text = "*1\r\n$500000000\r\n";
  WriteWatch watch({4, 100});
  watch.on_stream({0}, 1000, text);
  watch.on_stream({1001}, 1000 + write.size(), write);
  CHECK(watch.marks().size() == 1);
}

TEST_CASE("history: a burst of writes hides no checkpoint, and a flood is only sampled") {
  const std::string write = merge::encode({"INCR", "n"});
  std::string burst;
  for (int i = 0; i < 1000; ++i) burst += write;
  burst += merge::encode(set_checkpoint_key(to_text({1, {4, 100}, "id", 100}))) + write;
  WriteWatch watch({4, 100});
  std::uint64_t end = 100;
  const auto is_read_whole = [&](Instant now) {
    watch.on_stream(now, end += burst.size(), burst);
    return watch.marks().back().offset == end - write.size() + 1;
  };
  CHECK(is_read_whole({5000}));
  CHECK(watch.marks().back().checkpoint == 100);
  for (int i = 0; i < 10; ++i) is_read_whole({5000});
  CHECK_FALSE(is_read_whole({5000}));
  CHECK(is_read_whole({5100}));
}

TEST_CASE("history: a node's restart adds no time between two writes") {
  WriteWatch watch({4, 0}, {{100, {}, 0}, {200, {}, 5000}});
  const std::string write = merge::encode({"INCR", "n"});
  watch.on_stream({36'000'000}, 300, write);
  watch.on_stream({36'002'000}, 400, write);
  CHECK(watch.marks().back().at_ms == 7000);
}

TEST_CASE("history: a day of writes fits into a fact, and dates files of any age") {
  constexpr std::int64_t kDayMs = 86'400'000;
  constexpr std::uint64_t kFirst = UINT64_MAX / 2;
  WriteWatch watch({4, 0});
  const std::string bytes = merge::encode(set_checkpoint_key(to_text({1, {4, kFirst}, "id", 0}))) +
                            merge::encode({"INCR", "n"});
  for (std::int64_t ms = 0; ms <= kDayMs; ms += 3000)
    watch.on_stream({ms}, kFirst + static_cast<std::uint64_t>(ms), bytes);
  const Term term{UINT64_MAX, std::string(kLineageBytes, 'a'), std::string(kNameBytesMax, 'a')};
  CHECK(to_wire(Held{term, true, watch.marks()}).size() <= kFactBodyBytesMax);
  for (std::int64_t age_ms = 60'000; age_ms < kDayMs; age_ms *= 2) {
    CAPTURE(age_ms);
    CHECK(std::ranges::any_of(watch.marks(), [&](const WriteMark& each) {
      return kDayMs - each.at_ms <= age_ms && kDayMs - each.at_ms >= age_ms / 10;
    }));
  }
}

}  // namespace azimuth::history::history_test
