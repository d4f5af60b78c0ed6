// Tests choose(), which picks an election's winner, over all states of three members. a1 was the
// last leader. A state says which data each member really holds. An election sees only what the
// members report in their answers (their "promises"). The three reports together are a Sight, and
// many different states can produce the same Sight.
#include <algorithm>
#include <array>
#include <map>
#include <tuple>

#include "health/leadership/choice.h"
#include "tests/catch.h"
#include "tests/health/ballot_answers.h"

namespace azimuth::choice_states_test {

using test::decide;
using test::Report;
using test::Reports;
namespace {

constexpr std::uint64_t kEpoch = 5;
// The highest replication offset that a member reports in this model. Its real offset can be one
// higher.
constexpr int kShownMax = 2;
constexpr int kNone = -1;
const std::array<std::string, 3> kNames{"a1", "b2", "c3"};

enum class Kind : std::uint8_t { kAway, kRedisDown, kIntact, kLost, kSnapshot, kAof };

// What an election can see of a member.
struct Shown {
  Kind kind = Kind::kAway;
  // The offset that the member reports. After a restart from an AOF, this is the offset of the last
  // checkpoint, a record of the position that azimuth writes into the data.
  int known = kNone;
  // Set only for a lagging follower. The leader has recorded on disk that no `quorum` write beyond
  // this offset relies on that follower's copy.
  int counted_to = kNone;

  bool answers() const { return kind > Kind::kRedisDown; }
  friend bool operator<(const Shown& a, const Shown& b) {
    return std::tie(a.kind, a.known, a.counted_to) < std::tie(b.kind, b.known, b.counted_to);
  }
};

struct Member {
  Shown shown;
  int had = 0;  // the member's offset before the failure
  // The member's offset after the failure. For an AOF, this is the offset of its last checkpoint,
  // because `quorum` writes are also acknowledged only up to a checkpoint.
  int has = 0;
};

std::vector<Member> states_of(bool leader) {
  std::vector<Member> states;
  for (int had = 0; had <= kShownMax + 1; ++had) {
    states.push_back({{Kind::kAway}, had, had});
    states.push_back({{Kind::kRedisDown}, had, had});
    states.push_back({{Kind::kLost}, had, kNone});
    if (had <= kShownMax) states.push_back({{Kind::kIntact, had}, had, had});
    for (int known = 0; known <= std::min(had, kShownMax); ++known) {
      states.push_back({{Kind::kSnapshot, known}, had, known});
      states.push_back({{Kind::kAof, known}, had, known});
    }
  }
  for (std::size_t i = 0, count = leader ? 0 : states.size(); i < count; ++i) {
    if (states[i].had > kShownMax) continue;
    Member behind = states[i];
    behind.shown.counted_to = behind.had;
    states.push_back(behind);
  }
  return states;
}

Position at(int offset) {
  return offset == kNone ? Position{} : Position{kEpoch, static_cast<std::uint64_t>(offset)};
}

using Sight = std::array<Shown, 3>;

Choice choice_among(const Sight& sight, const Reports& others = {}) {
  Promises promises;
  for (std::size_t i = 0; i < sight.size(); ++i) {
    const Shown& shown = sight.at(i);
    if (shown.counted_to != kNone && promises.contains("a1"))
      promises["a1"].behind.push_back({kNames.at(i), at(shown.counted_to)});
    if (shown.kind == Kind::kAway) continue;
    Promise& promise = promises[kNames.at(i)];
    promise.has_redis = true;
    promise.accepted = kEpoch;
    promise.led = i == 0 ? kEpoch : 0;
    promise.alive = shown.answers();
    promise.empty = shown.kind == Kind::kLost;
    promise.intact = shown.kind == Kind::kIntact;
    promise.restarted = shown.kind > Kind::kIntact;
    promise.known = promise.intact || shown.kind == Kind::kSnapshot;
    (promise.known ? promise.position : promise.checkpoint) = at(shown.known);
    promise.checkpoints_from = {};
    if (shown.kind != Kind::kIntact) promise.counted_to = at(shown.counted_to);
  }
  const Electorate voters{1, 1, {kNames.begin(), kNames.end()}};
  return decide({voters, promises, {{kEpoch, "r5", 0}}, {}, {}, false, others});
}

// Returns the index in kNames of the election's winner, or kNone if nobody is elected.
int chosen(const Sight& sight) {
  const std::string winner = choice_among(sight).winner;
  return winner.empty() ? kNone : winner[0] - 'a';
}

// If the operator is advised to force an election, returns the index of the first member that the
// advice names. Otherwise returns kNone. Index 3 is d4, a fourth member without a vote.
int advised(const Sight& sight, const Shown& d4) {
  const bool is_aof = d4.kind == Kind::kAof;
  const Report holding{is_aof ? Position{} : at(d4.known), is_aof, d4.kind != Kind::kIntact,
                       is_aof ? at(d4.known) : Position{}};
  const Why why = choice_among(sight, {{"d4", holding}}).why;
  return why.candidates.empty() ? kNone : why.candidates.front().at(0) - 'a';
}

// A summary of all the states that produce the same Sight.
struct Truth {
  // True if, in some state, only an absent member holds a `quorum` write.
  bool absent_alone_holds = false;
  // For each member, true if in some state it lacks a write that the winner must have.
  std::array<bool, 3> may_lack{};
};

std::map<Sight, Truth> all_sights() {
  std::map<Sight, Truth> sights;
  const std::vector<Member> followers = states_of(false);
  for (const Member& a : states_of(true)) {
    for (const Member& b : followers) {
      for (const Member& c : followers) {
        if (std::max(b.had, c.had) > a.had) continue;
        const int acknowledged = std::max(b.had, c.had);
        const int left = std::min(acknowledged, std::max({a.has, b.has, c.has}));
        Sight sight{a.shown, b.shown, c.shown};
        // An election may lose the primary's `async` writes only if some Redis has kept running.
        const bool is_failover = std::ranges::count(sight, Kind::kIntact, &Shown::kind) > 0;
        const int wanted = is_failover ? left : std::max(left, a.has);
        // Only the leader and the follower itself know `counted_to`, so it is unknown if both are
        // away.
        for (Shown& shown : sight) {
          if (a.shown.kind == Kind::kAway && shown.kind == Kind::kAway) shown.counted_to = kNone;
        }
        Truth& truth = sights[sight];
        int there = kNone;
        std::size_t i = 0;
        for (const Member* member : {&a, &b, &c}) {
          if (member->shown.answers()) there = std::max(there, member->has);
          truth.may_lack.at(i++) |= member->has < wanted;
        }
        truth.absent_alone_holds |= there < left;
      }
    }
  }
  return sights;
}

bool is_known_to_hold_more(const Shown& other, const Shown& winner) {
  return other.answers() && other.known > winner.known;
}

std::string text_of(const Sight& sight) {
  std::string text;
  for (const Shown& one : sight) {
    for (const int number : {static_cast<int>(one.kind), one.known, one.counted_to})
      text += std::to_string(number) + " ";
    text += "| ";
  }
  return text;
}

}  // namespace

TEST_CASE("I5: in no state of three members does less win, and none waits without need") {
  std::size_t elected = 0, waiting = 0;
  for (const auto& [sight, truth] : all_sights()) {
    const int winner = chosen(sight);
    if (winner != kNone) {
      ++elected;
      const Shown& best = sight.at(static_cast<std::size_t>(winner));
      const auto has_more = [&](const Shown& other) { return is_known_to_hold_more(other, best); };
      if (!best.answers() || truth.absent_alone_holds || std::ranges::any_of(sight, has_more))
        FAIL_CHECK("the wrong one wins: " << text_of(sight) << winner);
    } else if (std::ranges::count(sight, Kind::kAway, &Shown::kind) <= 1) {
      ++waiting;
      for (std::size_t i = 0; i < sight.size(); ++i) {
        if (sight.at(i).answers() && !truth.may_lack.at(i))
          FAIL_CHECK("nobody wins, though this one has all: " << text_of(sight) << i);
      }
    }
  }
  CHECK(elected > 1000);
  CHECK(waiting > 100);
}

TEST_CASE("I5: in no state does the advice to force pass over a member that holds more") {
  std::size_t named = 0;
  for (const auto& [sight, truth] : all_sights()) {
    for (const Kind kind : {Kind::kIntact, Kind::kSnapshot, Kind::kAof}) {
      const std::array<Shown, 4> members{sight[0], sight[1], sight[2], Shown{kind, 1}};
      const int index = advised(sight, members[3]);
      if (index == kNone) continue;
      ++named;
      const Shown& best = members.at(static_cast<std::size_t>(index));
      const auto has_more = [&](const Shown& other) { return is_known_to_hold_more(other, best); };
      if (!best.answers() || std::ranges::any_of(members, has_more))
        FAIL_CHECK(text_of(sight) << static_cast<int>(kind) << ": the advice names " << index);
    }
  }
  CHECK(named > 1000);
}

}  // namespace azimuth::choice_states_test
