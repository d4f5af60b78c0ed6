// Follows every write of some short histories through all that three members' disks can hold: the
// start of each Redis, the election, and what the losers erase (README.md).

#include <array>
#include <format>
#include <map>
#include <print>
#include <set>
#include <tuple>

#include "health/leadership/choice.h"
#include "tests/disks/judge.h"
#include "tests/disks/waits.h"

namespace azimuth::disks {
namespace {

using enum Script::Shape;

// Each is played on Redis 6 and on Redis 7. A script has at most 31 commands.
constexpr std::array kScripts{
    Script{kOneEpoch, "CqCqCP"},
    Script{kOneEpoch, "CwCww"},
    Script{kOneEpoch, "qqP"},
    Script{kOneEpoch, "wwP"},
    Script{kOneEpoch, "CqC|qq"},
    Script{kOneEpoch, "C|qCqC"},
    Script{kPromotion, "CqCqC"},
    Script{kPromotion, "CwCw"},
    Script{kPromotion, "qqP"},
    Script{kPromotion, "ww"},
    Script{kSwitchover, "CqC", "CqC"},
    Script{kSwitchover, "CqC", "Cww"},
    Script{kSwitchover, "qq", "q"},
    Script{kFailover, "CqC", "CqC", "wCw"},
    Script{kFailover, "CwC", "Cw", "w"},
    Script{kFailover, "qq", "q", "w"},
};
constexpr std::size_t kNobody = kMembers;

// Counts the verdicts, and keeps an example of each.
class Tally {
 public:
  std::array<std::uint64_t, 4> ballots = {};  // by Wait
  std::uint64_t losers = 0;

  void add(const Verdict* verdict, const auto& describe) {
    if (verdict == nullptr) return;
    Seen& seen = seen_[verdict];
    if (seen.count++ == 0) seen.example = describe();
  }

  // Prints the result. Returns false after a fault, or if an exception is no longer needed.
  bool report() {
    bool passed = true;
    for (const Verdict* exception : kExceptions) {
      const std::uint64_t count = seen_[exception].count;
      std::print("{:>9} {} ({})\n", count, exception->text, exception->page);
      if (count == 0) std::print("FAULT: no case needs this exception\n");
      passed = passed && count != 0;
    }
    for (const auto& [verdict, seen] : seen_) {
      if (!verdict->page.empty()) continue;
      std::print("FAULT: {}. The first of {} cases:\n{}\n", verdict->text, seen.count,
                 seen.example);
      passed = false;
    }
    std::print("{} elections at once, {} after 30 s, {} waits for an operator, {} losers\n",
               ballots[0], ballots[1], ballots[2], losers);
    return passed;
  }

 private:
  struct Seen {
    std::uint64_t count = 0;
    std::string example;
  };
  std::map<const Verdict*, Seen> seen_;
};

// Returns the place of `value` in `all`, where it is added if it is new.
template <class Value>
std::size_t place_of(std::vector<Value>& all, const Value& value, const auto& is_same) {
  const auto found = std::ranges::find_if(all, [&](auto& one) { return is_same(one, value); });
  if (found != all.end()) return static_cast<std::size_t>(found - all.begin());
  all.push_back(value);
  return all.size() - 1;
}

// Whether neither the product nor a judge can tell two fates of a member apart.
bool is_alike(const Member& a, const Member& b) {
  const auto all_of = [](const Member& one) {
    const Process& redis = one.redis;
    return std::tie(one.had.path, one.has_stopped, redis.data.point.path,
                    redis.data.has_direct_write, redis.has_backlog, redis.is_from_aof, redis.facts,
                    one.saved.state);
  };
  return all_of(a) == all_of(b);
}

// All cases of one story. The real code is asked once for each distinct question.
class Enumeration {
 public:
  Enumeration(const Story& story, Tally& tally) : story_(story), tally_(tally) {
    for (std::size_t member = 0; member < kMembers; ++member) list_fates(member);
  }

  void run() {
    for (Group& a : groups_[0]) {
      for (Group& b : groups_[1]) {
        // The winner of an unfinished promotion had at least as much as its voter.
        if (story_.script.shape == kPromotion && !b.any().had.leads_to(a.any().had)) continue;
        for (Group& c : groups_[2]) {
          for (std::size_t absent = 0; absent <= kNobody; ++absent) judge({&a, &b, &c}, absent);
        }
      }
    }
  }

 private:
  struct Fate {
    Member member;
    std::optional<std::size_t> announcement = {};  // its place in `announcements_`, once it has won
    // What it saves as a loser, by the place of the winner's announcement.
    std::map<std::size_t, std::optional<merge::Split>> splits = {};
  };
  // The fates of one member that have the same data, and give the same promise.
  struct Group {
    std::size_t promise = 0;  // its place in `promises_`
    Copies copies;
    Standing standing;
    std::vector<Fate> fates;
    std::set<std::pair<const Group*, bool>> beaten = {};  // each loser, and whether it took force

    const Member& any() const { return fates.front().member; }
  };
  using Case = std::array<Group*, kMembers>;

  struct Outcome {
    bool is_known = false;
    Wait wait = Wait::kNone;
    std::size_t winner = kNobody;  // or else the member that an operator is advised to force
  };

  void list_fates(std::size_t member) {
    std::vector<Member> distinct;
    const Fates fates(story_, story_.roles.at(member));
    for (const Member& one : fates.all()) {
      tally_.add(judge_start(one), [&] { return describe({&one}); });
      place_of(distinct, one, is_alike);
    }
    std::map<std::tuple<std::size_t, Writes, Copies, Standing>, std::vector<Fate>> grouped;
    for (const Member& one : distinct) {
      const Promise promise = Node(one.saved, one.redis).promise();
      const std::size_t place = place_of(promises_.at(member), promise, std::equal_to());
      grouped[{place, one.had.path, copies_at(story_, one), standing_of(story_, one)}].push_back(
          {one});
    }
    for (const auto& [key, alike] : grouped)
      groups_.at(member).push_back({std::get<0>(key), std::get<2>(key), std::get<3>(key), alike});
    outcomes_.resize(outcomes_.size() * (promises_.at(member).size() + 1));
  }

  void judge(const Case& members, std::size_t absent) {
    const auto& [a, b, c] = members;
    const Outcome& outcome = outcome_of(members, absent);
    judge_wait(members, absent, outcome.wait);
    if (outcome.winner == kNobody) return;
    Group& winner = *members.at(outcome.winner);
    const bool is_forced = outcome.wait == Wait::kForOperator;
    const auto ending = [&] {
      return "\n  " + (absent == kNobody ? "" : kNames.at(absent) + " is absent; ") +
             kNames.at(outcome.winner) + (is_forced ? " is forced" : " wins");
    };
    tally_.add(judge_winner(a->copies, b->copies, c->copies, winner.copies, is_forced), [&] {
      return describe({&members[0]->any(), &members[1]->any(), &members[2]->any()}) + ending();
    });
    // An absent member returns later, and is then a loser like the others.
    for (Group* loser : members) {
      if (loser == &winner || !winner.beaten.emplace(loser, is_forced).second) continue;
      for (Fate& won : winner.fates) {
        for (Fate& lost : loser->fates) judge_pair(won, lost, ending);
      }
    }
  }

  void judge_wait(const Case& members, std::size_t absent, Wait wait) {
    ++tally_.ballots.at(static_cast<std::size_t>(wait));
    std::array<Standing, kMembers> present;
    std::size_t count = 0;
    for (std::size_t i = 0; i < kMembers; ++i)
      if (i != absent) present[count++] = members[i]->standing;
    tally_.add(WaitJudge(story_, {present.data(), count}).judge(wait), [&] {
      return describe({&members[0]->any(), &members[1]->any(), &members[2]->any()}) +
             (absent == kNobody ? "" : "\n  " + kNames.at(absent) + " is absent");
    });
  }

  void judge_pair(Fate& winner, Fate& loser, const auto& ending) {
    const std::optional<merge::Split>& split = split_of(loser, winner);
    ++tally_.losers;
    tally_.add(judge_loser(story_, loser.member, winner.member, split), [&] {
      const std::string kept = split ? std::format("{} to {}, evidence {}", split->fork, split->end,
                                                   static_cast<int>(split->evidence))
                                     : "nothing";
      return describe({&winner.member, &loser.member}) + ending() + "; the loser keeps " + kept;
    });
  }

  const Outcome& outcome_of(const Case& members, std::size_t absent) {
    std::size_t place = 0;
    for (std::size_t i = 0; i < kMembers; ++i)
      place = place * (promises_[i].size() + 1) + (i == absent ? 0 : members[i]->promise + 1);
    Outcome& outcome = outcomes_[place];
    if (!outcome.is_known) outcome = elect(members, absent);
    return outcome;
  }

  Outcome elect(const Case& members, std::size_t absent) const {
    Promises promises;
    for (std::size_t i = 0; i < kMembers; ++i)
      if (i != absent) promises[kNames.at(i)] = promises_.at(i).at(members.at(i)->promise);
    const GroupState& coordinator = story_.roles.at(absent == 0 ? 1 : 0).state;
    const auto [choice, waited] = test::hold_ballots([&](Stake accepted) {
      return choose({.electorate = coordinator.electorate,
                     .entrants = list_entrants(coordinator.electorate, promises),
                     .forks = coordinator.forks,
                     .accepted = accepted});
    });
    const bool waits = choice.winner.empty();
    const std::vector<std::string>& advised = choice.why.candidates;
    const std::string& name = waits && !advised.empty() ? advised.front() : choice.winner;
    return {true, waited,
            static_cast<std::size_t>(std::ranges::find(kNames, name) - kNames.begin())};
  }

  const std::optional<merge::Split>& split_of(Fate& loser, Fate& winner) {
    const Member& won = winner.member;
    if (!winner.announcement) {
      const bool writes_checkpoints = story_.checkpoints_from != kNoLimit;
      winner.announcement = place_of(
          announcements_, Node(won.saved, won.redis).lead(writes_checkpoints), std::equal_to());
    }
    const auto [entry, is_new] = loser.splits.try_emplace(*winner.announcement);
    if (is_new) {
      entry->second = Node(loser.member.saved, loser.member.redis)
                          .follow(won.saved.state.node, announcements_[entry->first]);
    }
    return entry->second;
  }

  std::string describe(const std::vector<const Member*>& members) const {
    constexpr std::array kShapes{"one epoch", "promotion", "switchover", "failover"};
    const Script& script = story_.script;
    std::string text = std::format("  Redis {}, {}: {} {} {}", story_.redis_major,
                                   kShapes.at(static_cast<std::size_t>(script.shape)), script.first,
                                   script.second, script.tail);
    for (const Member* member : members) text += "\n  " + member->name;
    return text;
  }

  const Story& story_;
  Tally& tally_;
  std::array<std::vector<Group>, kMembers> groups_;
  std::array<std::vector<Promise>, kMembers> promises_;
  std::vector<Outcome> outcomes_{Outcome{}};  // by the three promises; one may be missing
  std::vector<Announcement> announcements_;
};

bool all_stories_pass() {
  Tally tally;
  for (const Script& script : kScripts) {
    for (const unsigned redis_major : {7U, 6U}) {
      const Story story = story_of(script, redis_major);
      Enumeration(story, tally).run();
    }
  }
  return tally.report();
}

}  // namespace
}  // namespace azimuth::disks

int main() { return azimuth::disks::all_stories_pass() ? 0 : 1; }
