#include "tests/sim/stale_judge.h"

#include <algorithm>
#include <optional>
#include <string>

#include "conf/split_epoch.h"
#include "health/leadership/era.h"
#include "tests/sim/world.h"

namespace azimuth::sim {
namespace {

// A Renew tells of the writes that were acknowledged this long before it.
constexpr Time kRenewTellsAfter = seconds_of(1);
// A voter saves what it has heard every five seconds, by a clock that drifts.
constexpr Time kHeardIsSavedAfter = seconds_of(6);
// A minute, and the time that the leader needs to see that a member is not in sync.
constexpr Time kOverAMinuteOfWrites = seconds_of(67);

}  // namespace

void StaleJudge::on_message(std::size_t node, const GroupMessage& message) {
  if (const auto* renew = std::get_if<Renew>(&message); renew != nullptr && renew->ready) {
    const Time now = world_.scheduler.now();
    if (renewals_.try_emplace({renew->epoch, renew->asked_ms}, now).second)
      hear(node, renew->epoch, now);
  } else if (const auto* grant = std::get_if<Grant>(&message); grant != nullptr && grant->granted) {
    const auto sent = renewals_.find({grant->epoch, grant->asked_ms});
    if (sent != renewals_.end()) hear(node, grant->epoch, sent->second);
  } else if (const auto* prepare = std::get_if<Prepare>(&message)) {
    ballots_[prepare->epoch].is_forced |= prepare->forced;
    note_promise(node, prepare->epoch, world_.node(node).facts().alive);
  } else if (const auto* promise = std::get_if<Promise>(&message)) {
    note_promise(node, promise->epoch, promise->alive);
  }
}

void StaleJudge::hear(std::size_t node, std::uint64_t epoch, Time sent) {
  const Time now = world_.scheduler.now();
  const Disk& disk = world_.node(node).disk();
  Voter& voter = voters_[node];
  voter.in_memory[epoch] = std::max(voter.in_memory[epoch], sent);
  const bool is_sound =
      disk.room == Disk::Room::kEnough && disk.sync_takes == 0 && disk.hangs_until <= now;
  // A node that has heard nothing for a second may have stood still.
  if (!is_sound || (!voter.unsaved.empty() && voter.unsaved.back().arrived + seconds_of(1) < now))
    voter.unsaved.clear();
  voter.unsaved.push_back({epoch, sent, now});
  for (; voter.unsaved.front().arrived + kHeardIsSavedAfter < now; voter.unsaved.pop_front())
    voter.on_disk[voter.unsaved.front().epoch] = voter.unsaved.front().sent;
}

void StaleJudge::note_promise(std::size_t node, std::uint64_t epoch, bool with_redis) {
  Ballot& ballot = ballots_[epoch];
  ballot.promised[node] = voters_[node].in_memory;
  if (with_redis) ballot.with_redis.insert(node);
}

void StaleJudge::on_acked(WriteId id, std::uint64_t epoch, bool quorum) {
  if (!is_split_epoch(epoch)) acked_.push_back({id, epoch, world_.scheduler.now(), quorum});
}

void StaleJudge::on_start(std::size_t node) {
  Voter& voter = voters_[node];
  voter.in_memory = voter.on_disk;
  voter.unsaved.clear();
}

// A promise may have been lost on its way, so each majority of them must know of the write.
bool StaleJudge::is_known(const Acked& write, const Ballot& ballot,
                          const Electorate& electorate) const {
  const auto is_unaware = [&](const auto& promised) {
    const auto heard = promised.second.find(write.epoch);
    return heard == promised.second.end() || heard->second < write.at + kRenewTellsAfter;
  };
  return !ballot.promised.empty() &&
         std::cmp_less(std::ranges::count_if(ballot.promised, is_unaware), electorate.majority());
}

bool StaleJudge::is_kept_by_absent(WriteId id, const Ballot& ballot,
                                   const Electorate& electorate) const {
  return std::ranges::any_of(electorate.voters, [&](const std::string& voter) {
    const std::size_t machine = world_.index_of(voter);
    return !ballot.with_redis.contains(machine) && world_.checker.holdings().keeps(machine, id);
  });
}

void StaleJudge::on_ready(std::size_t winner, std::uint64_t epoch) {
  const Ballot& ballot = ballots_[epoch];
  if (ballot.is_forced) return;
  const RedisServer& server = world_.server(winner);
  const Electorate& electorate = world_.node(winner).view().electorate;
  std::optional<Time> missed_since;
  for (const Acked& write : acked_) {
    if (server.redis()->data().holds(write.id) || world_.checker.is_lost(write.id) ||
        era_of(write.epoch) != era_of(epoch) || !is_known(write, ballot, electorate) ||
        !is_kept_by_absent(write.id, ballot, electorate))
      continue;
    const std::string text = "leads epoch " + std::to_string(epoch) + " without a voter, and ";
    if (write.quorum) {
      return world_.fail(winner, "stale",
                         text + "was known to lack quorum write " + std::to_string(write.id));
    }
    if (server.has_held(write.id)) continue;
    missed_since = missed_since.value_or(write.at);
    if (write.at > *missed_since + kOverAMinuteOfWrites)
      return world_.fail(winner, "stale", text + "was known to lack over a minute of writes");
  }
}

}  // namespace azimuth::sim
