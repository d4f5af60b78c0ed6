// Messages for operators: why there is no primary, why ELECT FORCE is refused, and what to do.
#include <algorithm>
#include <utility>

#include "conf/pod_name.h"
#include "health/leadership/policies.h"

namespace azimuth::policy {
namespace {

Why unknown_data(const std::string& node) {
  return {WhyCode::kUnknownData, {node}, {}, Remedy::kEmptyOrForce, {node}};
}

// Whether a restarted leader holds its lease for a Redis that it has not seen yet. Other nodes can
// tell, because a leader that has once been ready otherwise gives up with its Redis.
bool is_primary_busy(const Core& core, const GroupView& seen) {
  if (seen.leader_ready || core.fork_of(seen.epoch) == nullptr) return false;
  const PeerFacts& leader = core.known_of(seen.leader).facts;
  return core.lead ? core.redis.busy_at_start : leader.alive && !leader.redis_ready;
}

Why why_no_primary(const Core& core, Instant now) {
  if (!core.in_group()) return core.why.empty() ? Why{WhyCode::kAwaitsContact} : core.why;
  const Names missing = core.silent_voters();
  const std::string voters = listed(core.state.electorate.voters);
  if (!core.hears_majority())
    return {WhyCode::kNoMajority, missing, {voters}, Remedy::kReplaceVoters};
  Names forgetful;
  for (const auto& [node, known] : core.peers) {
    const bool forgot = !known.facts.has_state || known.forgetful;
    if (core.state.electorate.has(node) && known.facts.alive && forgot) forgetful.push_back(node);
  }
  if (core.state.electorate.voters.size() - missing.size() - forgetful.size() <
      core.state.electorate.majority()) {
    return {WhyCode::kHistoryLost, forgetful, {voters}, Remedy::kForce};
  }
  if (core.state.forgetful) return {WhyCode::kStateLost};
  if (!core.why.empty()) return core.why;
  if (now < core.resting_until) return {WhyCode::kJustStarted};
  return {
      WhyCode::kElecting, missing, {missing.empty() ? "" : "; no word from " + listed(missing)}};
}

}  // namespace

Why taken_out(const Core& core, PodCount pods) {
  if (pods.replicas != 0 &&
      pod_ordinal(core.settings.stateful_set, core.settings.node) >= pods.replicas) {
    return {WhyCode::kScaledOut, {core.settings.node}, {core.settings.stateful_set}};
  }
  return {WhyCode::kRemoved, {core.settings.node}, {}, Remedy::kAddMember};
}

std::string not_the_primary(const Core& core) {
  return core.view.leader.empty() ? "there is no primary: " + core.view.why.text()
                                  : core.settings.node + " is not the primary any more: try again";
}

std::string why_no_force(const Core& core, PodCount pods, const std::string& node) {
  if (!core.view.leader.empty() && !core.in_split()) {
    return core.view.leader + " is the primary of epoch " + std::to_string(core.view.epoch) +
           "; AZIMUTH SWITCHOVER moves it";
  }
  if (core.state.electorate.removes(node)) {
    return node + " was removed from the cluster; azimuth member add " + node +
           " adds it again, once there is a primary";
  }
  if (core.removed()) return taken_out(core, pods).text();
  if (!core.has_redis(node)) return node + " is no member that is known here";
  if (!core.in_group()) {
    for (const auto& [other, known] : core.peers) {
      if (known.facts.alive && known.facts.has_state)
        return "this node is not in the cluster yet: ask " + other;
    }
    return {};
  }
  if (!core.alive(node)) return node + " does not answer";
  if (core.hears_majority()) return {};
  return "an election by force too needs a majority of the voters, and " +
         listed(core.silent_voters()) + " cannot be reached";
}

std::string why_pledged(const std::string& primary) {
  return "`azimuth leave` has begun: nobody is elected until " + primary +
         " says how it ended. If that node is lost for good and its Redis is down, remove "
         "leave.state from each node's data_dir, and restart them";
}

std::vector<Event> Advice::take_warnings(Instant now) {
  const LeadershipSettings& own = core_.settings;
  std::vector<Event> events;
  const bool overruled = is_to_vote(core_, own.node) != own.wants_vote && !core_.removed();
  if (!std::exchange(overruled_, overruled) && overruled) {
    events.push_back(
        {"voter_overruled", own.node + (own.wants_vote ? " is not to vote" : " is to vote") +
                                " in spite of its cluster.voter, as an operator has made " +
                                core_.state.electorate.region +
                                " the primary region; azimuth region reset ends that"});
  }
  if (!std::exchange(stayed_out_, core_.stays_out) && core_.stays_out)
    events.push_back({"stays_out", unknown_data(own.node).text(), LogLevel::kWarn});
  Names older;
  if (core_.lead)
    older = core_.leading(now) && core_.lead->ready ? too_old_for(core_, own.node) : too_old;
  if (older != too_old && !older.empty())
    events.push_back({"too_old", why_too_old(older, own.node), LogLevel::kWarn});
  too_old = std::move(older);
  return events;
}

Reasons Advice::explain(Instant now, const GroupView& seen, PodCount pods) const {
  const std::string& self = core_.settings.node;
  const auto lags = [&](const std::string& voter) {
    const std::optional<Grant>& grant = core_.known_of(voter).grant;
    return !grant || (grant->has_redis && !grant->in_sync);
  };
  Reasons reasons;
  if (seen.leader.empty()) {
    reasons = with_safest_advice(why_no_primary(core_, now));
  } else if (is_primary_busy(core_, seen)) {
    reasons = Why{WhyCode::kPrimaryBusy, {seen.leader}};
  } else if (core_.stays_out) {
    reasons = unknown_data(self);
  } else if (core_.lead && !core_.lead->forced_while.empty() &&
             std::ranges::any_of(core_.other_voters(), lags)) {
    reasons = Why{WhyCode::kElectedByForce, {self}, {core_.lead->forced_while.fact()}};
  } else {
    reasons = coded(WhyCode::kRedisTooOld, why_too_old(too_old, self), too_old);
  }
  if (seen.leader.empty() && !core_.refused.empty())
    reasons.add({WhyCode::kReleaseRefused, core_.refused});
  Names strangers;  // nodes on the voter list that belong to another cluster of the same name
  for (const std::string& node : core_.foreign)
    if (core_.state.electorate.has(node)) strangers.push_back(node);
  if (!strangers.empty())
    reasons.add(coded(WhyCode::kOtherCluster, core_.other_group(strangers), strangers));
  if (now < core_.put_back.until)
    reasons.add(coded(WhyCode::kOldDataDir, core_.put_back_in_words(), {core_.put_back.node}));
  if (seen.removed) reasons.add(taken_out(core_, pods));
  const std::string& trouble = core_.redis.trouble;
  if (!trouble.empty() && !reasons.repeats(trouble))
    reasons.add({WhyCode::kRedisUncontrolled, {self}, {trouble}});
  return reasons;
}

Reasons Advice::with_safest_advice(const Why& why) const {
  if (!why.advises_force()) return why;
  if (!core_.refused.empty()) return why.advising(Remedy::kNone);
  // Do not advise a forced election while a live node is merely waiting for its disk.
  const Names loading = core_.loading_members();
  Names hanging;
  if (core_.slow_save >= kSaveHangs) hanging.push_back(core_.settings.node);
  for (const auto& [node, known] : core_.peers) {
    const bool counts = known.facts.alive && !core_.state.electorate.removes(node);
    if (counts && known.facts.slow_save >= kSaveHangs) hanging.push_back(node);
  }
  const auto instead_of_force = [&](Why obstacle) {
    Reasons reasons = why.advising(Remedy::kNone);
    reasons.add(std::move(obstacle));
    return reasons;
  };
  if (hears_other_key && !core_.silent_voters().empty())
    return instead_of_force({WhyCode::kOtherKey});
  if (!hanging.empty() && core_.hears_majority())
    return instead_of_force({WhyCode::kDiskHangs, hanging});
  if (!loading.empty()) return instead_of_force({WhyCode::kAwaitsLoading, loading});
  // With kAwaitsRedis, the nodes that the election waits for are running, and only their Redis is
  // down. So advise starting that Redis instead of forcing an election. The operator can repair or
  // discard its data at that node.
  return why.code == WhyCode::kAwaitsRedis ? why.advising(Remedy::kStartRedis) : why;
}

}  // namespace azimuth::policy
