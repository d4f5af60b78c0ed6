// The methods of Group that run during and after `azimuth leave`, the command that dissolves the
// cluster (leave_driver.h). Once the cluster is dissolved, there are no more elections. A node
// keeps routing to the last primary under the last epoch, so that clients stay connected. Gossip
// continues, so that the primary's node can still be found.

#include <format>
#include <utility>

#include "conf/defects.h"
#include "conf/split_epoch.h"
#include "health/leadership/policies.h"
#include "proxy/base/clock.h"
#include "proxy/group/group.h"

namespace azimuth {
namespace {

// This value is higher than any real replication offset. After the leave, the primary publishes
// this value as the safe offset (the offset that enough replicas hold), so that `quorum` writes no
// longer wait for replicas.
constexpr std::uint64_t kEveryOffset = UINT64_MAX / 2;

}  // namespace

std::string Group::answer(std::string_view question) {
  if (!leave::is_question(question)) return config_.answer(question);
  const std::optional<leave::Question> asked = leave::decode_question(question);
  return asked && !turns_.closing() ? encode(answer_leave(*asked)) : std::string();
}

void Group::leave_cluster(const leave::Question& wish, Operations::Answer answer) {
  const auto take = [this, id = wish.plan.id](const std::optional<leave::Answer>& given) {
    const leave::Answer said = given.value_or(leave::Answer{});
    const bool waits = said.kind == leave::Answer::Kind::kWait;
    WishResult reply{id, said.kind == leave::Answer::Kind::kYes, said.text};
    if (given) reply.standing = waits ? WishStanding::kNotYet : WishStanding::kDone;
    operations_.on_reply(clock_now(), reply);
    turns_.run();
  };
  const auto send = [this, wish, take](const Wish&) {
    ask_to_leave(wish, take);
    return std::string();
  };
  operations_.add(clock_now(), OperationKind::kLeave, {{}, wish.plan.id, {}}, send,
                  std::move(answer));
  turns_.run();
}

void Group::ask_to_leave(const leave::Question& wish, const LeaveDriver::TakeAnswer& take) {
  if (turns_.closing()) return take(std::nullopt);
  if (published_.leader == gossip_.self().id) return take(answer_leave(wish));
  if (!published_.leader.empty()) return leave_.ask(published_.leader, wish, take);
  take(std::nullopt);
}

leave::Answer Group::answer_leave(const leave::Question& question) {
  leave::Answer given = leave_.machine().answer(clock_now(), question, leave_sight(), random());
  follow_leave();
  turns_.run();
  return given;
}

// Whether this node has agreed to `azimuth leave` in the current epoch, and has not yet learned the
// outcome. The primary may seem to have failed in this state, because it stops renewing its lease
// as soon as it decides to dissolve the cluster.
bool Group::is_pledged() const {
  const leave::State& state = leave_.machine().state();
  return state.stage == leave::Stage::kPledged && state.plan.epoch == leadership_.state().promised;
}

std::string Group::why_not_leave() const {
  const std::string& id = gossip_.self().id;
  const GroupView& view = leadership_.view();
  if (!has_say()) return id + ": " + participation_.why_no_say().text();
  if (will_stop_) return id + " is stopping";
  if (is_split_epoch(view.epoch)) return "the cluster is split";
  if (std::string why = conflict(OperationKind::kLeave); !why.empty()) return why;
  if (!redis_.started()) return {};
  if (merges_.pending()) return id + " has writes of its own that are not merged yet";
  if (is_readable(redis_.reported_facts(), view)) return {};
  return "the Redis of " + id + " is not in sync. Wait for it, or remove it with `azimuth member " +
         "remove " + id + "`";
}

leave::Sight Group::leave_sight() const {
  const GroupView& view = leadership_.view();
  const Electorate& electorate = leadership_.state().electorate;
  leave::Sight seen{view.epoch, view.leader, why_not_leave()};
  std::vector<std::string> unseen = electorate.voters;
  std::erase(unseen, gossip_.self().id);
  for (const NodeRecord* each : gossip_.nodes()) {
    const bool asked = each->takes_part();
    // Skip nodes that have never joined this cluster, since the leave must not change their Redis.
    if (asked && each->founding != gossip_.self().founding) continue;
    std::erase(unseen, each->id);
    seen.others.push_back({each->id, each->lives(), each->member, asked,
                           leadership_.core().is_out(each->id), each->has_left});
  }
  for (std::string& id : unseen) seen.others.push_back({.id = std::move(id), .alive = false});
  return seen;
}

void Group::take_leave(Instant now) {
  if (now >= leave_.machine().next_wakeup()) {
    leave_.turn(now, leave_sight(), redis_.started() && !redis_.control().pilot().left());
  }
  follow_leave();
}

// Does what the current stage of `azimuth leave` requires. Once this node has agreed to the leave
// (kPledged), the node blocks elections. Once the cluster is dissolved, the node stops controlling
// the local Redis.
void Group::follow_leave() {
  const leave::Machine& machine = leave_.machine();
  const leave::Plan& plan = machine.state().plan;
  if (!defective(Defect::kPledgeIgnored))
    leadership_.set_pledge(machine.state().stage == leave::Stage::kPledged ? plan.epoch : 0);
  const NodeRecord* const leader = is_sidecar() ? gossip_.find(published_.leader) : nullptr;
  if (is_sidecar() && leader == nullptr) return;
  const bool after_leave = leader != nullptr ? leader->has_left : has_left();
  if (participation_.set_after_leave(after_leave)) {
    config_.set_alone(after_leave);
    topology_stale_ = true;
  }
  if (!machine.is_final() || participation_.stopping()) return;
  const bool primary = plan.primary == gossip_.self().id;
  if (primary && !lease_.any_process()) lease_.set_process(Lease::kAnyProcess);
  if (primary && lease_.safe.of(plan.epoch) != kEveryOffset) {
    lease_.quorum.set(plan.epoch, 0, {});
    // A member that has not heard of the leave may still use its read lease.
    if (clock_now() >= read_leases_.grantor().all_ended())
      lease_.safe.set({plan.epoch, kEveryOffset});
    lease_.async.open(plan.epoch);
    lease_.set(plan.epoch, kNever);
  }
  if (!redis_.started()) return;
  // Keep the primary's tap (azimuth's own replication connection) open until min-replicas-to-write
  // is lifted. Without the tap's ACKs, Redis would refuse writes.
  redis_.control().release();
  if (redis_.control().pilot().left() && (!primary || machine.unfenced())) redis_.control().close();
}

GroupView Group::view_after_leaving() const {
  const leave::Plan& plan = leave_.machine().state().plan;
  GroupView view;
  view.epoch = plan.epoch;
  view.leader = plan.primary;
  view.leading = plan.primary == gossip_.self().id;
  view.electorate = leadership_.state().electorate;
  const NodeRecord* const primary = gossip_.find(plan.primary);
  view.leader_ready = view.leading || (primary != nullptr && primary->status != NodeStatus::kLeft);
  if (!view.leader_ready && has_left()) {
    view.why = coded(WhyCode::kLeaving, std::format("the cluster was dissolved, and the azimuth of "
                                                    "{} is stopped: connect to its Redis, at {}",
                                                    plan.primary, plan.address()));
  }
  return view;
}

// Fills in this node's gossip record after the leave. Client nodes still find the primary through
// gossip. Only the primary is marked as readable, since azimuth no longer sends reads to replicas.
void Group::share_leaving(NodeRecord& record) const {
  const std::vector<Fork>& forks = leadership_.state().forks;
  record.has_left = leave_.machine().is_final();
  record.readable = record.redis_ready = published_.leading;
  record.replica_port = 0;
  record.direct_clients = record.sentinels = false;
  if (!forks.empty()) record.replid = forks.back().replid;
}

void Group::describe_leaving(NodeReport& report) const {
  if (is_pledged())
    report.why =
        coded(WhyCode::kLeaving, policy::why_pledged(leave_.machine().state().plan.primary));
  if (!has_left()) return;
  report.cluster->sources.clear();
  report.cluster->config.clear();
  if (!published_.why.empty()) report.why = published_.why;
  report.why.add(coded(WhyCode::kLeaving, leave_.machine().unfinished()));
}

}  // namespace azimuth
