// The cluster's history: its set of facts, their exchange, and the outcomes that follow from them.
#include <algorithm>
#include <random>
#include <string>
#include <vector>

#include "health/history/account.h"
#include "health/history/observer.h"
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

}  // namespace azimuth::history::history_test
