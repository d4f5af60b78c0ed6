#include "tests/sim/fresh_judge.h"

#include <algorithm>
#include <limits>
#include <string>

#include "conf/limits.h"
#include "conf/split_epoch.h"
#include "health/leadership/era.h"
#include "tests/sim/world.h"

namespace azimuth::sim {

void FreshJudge::on_turn(std::size_t machine) {
  const NodeSetup& self = world_.node(machine).setup();
  const GroupView& view = world_.node(machine).view();
  if (view.leader.empty()) return;
  // The primary region that an operator has named overrules a member's cluster.voter.
  const std::string& named = view.electorate.region;
  const bool is_to_vote = self.member && !named.empty() ? self.region == named : self.votes;
  const bool gets_vote = is_to_vote && view.electorate.voters.size() < kVotersMax;
  const bool is_exempt = (!gets_vote && !view.electorate.has(self.id)) ||
                         world_.node(world_.index_of(view.leader)).setup().region != self.region;
  Time& until = exempt_until_[machine];
  until = is_exempt ? std::numeric_limits<Time>::max() : std::min(until, world_.scheduler.now());
}

void FreshJudge::on_acked(WriteId id) {
  std::vector<Ack>& acks = acks_[key_of(id)];
  // Replies on different connections may pass each other. The newer write stands for both.
  if (acks.empty() || !world_.history.at_least(acks.back().id, id))
    acks.push_back({world_.scheduler.now(), id});
}

bool FreshJudge::is_owed(const Ack& ack, std::size_t machine, const Request& request) const {
  if (ack.at > request.asked || world_.checker.is_lost(ack.id)) return false;
  if (!world_.has_sides()) return true;
  const auto is_of_its_side = [&](std::uint64_t epoch) {
    return !is_split_epoch(epoch) && era_of(epoch) == era_of(world_.checker.epoch_of(ack.id));
  };
  return is_of_its_side(request.epoch) && is_of_its_side(world_.epoch_at(machine));
}

void FreshJudge::on_read(std::size_t machine, const Request& request, std::size_t key,
                         WriteId value) {
  History& history = world_.history;
  if (history.given_up() || world_.procedures.leaver().has_left()) return;
  const auto owed = std::find_if(acks_[key].rbegin(), acks_[key].rend(),
                                 [&](const Ack& each) { return is_owed(each, machine, request); });
  if (owed == acks_[key].rend()) return;
  if (history.at_least(value, owed->id)) {
    ++checked_;
    return;
  }
  // A reply does not say which server gave it, so each replica counts that has shown this value.
  for (const auto& [replica, until] : exempt_until_) {
    if (until >= request.asked && history.has_replica_served(replica, value, request.asked)) return;
  }
  world_.fail(machine, "I19",
              "a read shows " + std::to_string(value) + " at key " + std::to_string(key) +
                  ", though quorum write " + std::to_string(owed->id) + " was acknowledged " +
                  std::to_string(request.asked - owed->at) + " us before it began");
}

}  // namespace azimuth::sim
