// Messages for operators: why there is no primary, why ELECT FORCE is refused, and what to do.
#include <algorithm>
#include <utility>

#include "conf/pod_name.h"
#include "conf/text.h"
#include "health/leadership/policies.h"

namespace azimuth::policy {
namespace {

std::string unknown_data(const std::string& node) {
  return "the Redis of " + node +
         " holds data of unknown origin, and to join would wipe them: stop that "
         "redis-server, move its dump and append-only files away and start it empty; or, if "
         "the cluster has no primary, make it the primary with AZIMUTH ELECT FORCE " +
         node + std::string(kForceCosts);
}

Why why_no_primary(const Core& core, Instant now) {
  if (!core.in_group())
    return core.why.empty() ? Why{"waiting to hear from the other nodes"} : core.why;
  const Names missing = core.silent_voters();
  if (!core.hears_majority()) {
    return {"no majority of the voters " + listed(core.state.electorate.voters) +
                ": no word from " + listed(missing),
            "; if they are lost for good, start empty ones under their names, and then AZIMUTH "
            "ELECT FORCE <node> with the data, or go on without them by `azimuth region lost " +
                joined(missing, " ") + "`"};
  }
  Names forgetful;
  for (const auto& [node, known] : core.peers) {
    const bool forgot = !known.facts.has_state || known.forgetful;
    if (core.state.electorate.has(node) && known.facts.alive && forgot) forgetful.push_back(node);
  }
  if (core.state.electorate.voters.size() - missing.size() - forgetful.size() <
      core.state.electorate.majority()) {
    return {listed(forgetful) +
                " lost the election history, and the others are no majority of the voters " +
                listed(core.state.electorate.voters),
            "; AZIMUTH ELECT FORCE <node> goes on" + std::string(kForceCosts)};
  }
  if (core.state.forgetful)
    return {"this node has lost its state, and votes again when a primary has admitted it"};
  if (!core.why.empty()) return core.why;
  if (now < core.resting_until)
    return {"just started: a lease that this node may have granted before runs out first"};
  return {missing.empty() ? "an election is under way"
                          : "an election is under way; no word from " + listed(missing)};
}

}  // namespace

std::string taken_out(const Core& core, PodCount pods) {
  if (pods.replicas != 0 &&
      pod_ordinal(core.settings.stateful_set, core.settings.node) >= pods.replicas) {
    return core.settings.node + " is out of the cluster until the replicas of the StatefulSet " +
           core.settings.stateful_set + " include it";
  }
  // Do not reword "taken out": scripts look for these words in /status and /readyz.
  return core.settings.node + " was taken out of the cluster by an operator; `azimuth member add " +
         core.settings.node + "` at any other node adds it again";
}

std::string not_the_primary(const Core& core) {
  return core.view.leader.empty() ? "there is no primary: " + core.view.why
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
  if (core.removed()) return taken_out(core, pods);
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
    events.push_back({"stays_out", unknown_data(own.node), LogLevel::kWarn});
  Names older;
  if (core_.lead)
    older = core_.leading(now) && core_.lead->ready ? too_old_for(core_, own.node) : too_old;
  if (older != too_old && !older.empty())
    events.push_back({"too_old", why_too_old(older, own.node), LogLevel::kWarn});
  too_old = std::move(older);
  return events;
}

std::string Advice::explain(Instant now, const GroupView& seen, PodCount pods) const {
  const std::string& self = core_.settings.node;
  const auto lags = [&](const std::string& voter) {
    const std::optional<Grant>& grant = core_.known_of(voter).grant;
    return !grant || (grant->has_redis && !grant->in_sync);
  };
  std::string text;
  if (seen.leader.empty()) {
    text = worded(why_no_primary(core_, now));
  } else if (core_.stays_out) {
    text = unknown_data(self);
  } else if (core_.lead && !core_.lead->forced_while.empty() &&
             std::ranges::any_of(core_.other_voters(), lags)) {
    const std::string before = core_.lead->forced_while.text();
    text = self + " was elected by force; before that: " + before.substr(0, before.find(';'));
  } else {
    text = why_too_old(too_old, self);
  }
  const auto add = [&](const std::string& more) { text += (text.empty() ? "" : "; ") + more; };
  Names strangers;  // nodes on the voter list that belong to another cluster of the same name
  for (const std::string& node : core_.foreign)
    if (core_.state.electorate.has(node)) strangers.push_back(node);
  if (!strangers.empty()) add(core_.other_group(strangers));
  if (now < core_.put_back.until) add(core_.put_back_in_words());
  if (seen.removed) add(taken_out(core_, pods));
  const std::string& trouble = core_.redis.trouble;
  if (!trouble.empty() && text.find(trouble) == std::string::npos) add(self + ": " + trouble);
  return text;
}

std::string Advice::worded(const Why& why) const {
  if (why.force_advice.empty()) return why.fact;
  // Do not advise a forced election while a live node is merely waiting for its disk.
  Names loading, hanging;
  if (core_.slow_save >= kSaveHangs) hanging.push_back(core_.settings.node);
  if (core_.redis.is_reading_data()) loading.push_back(core_.settings.node);
  for (const auto& [node, known] : core_.peers) {
    const bool counts = known.facts.alive && !core_.state.electorate.removes(node);
    if (counts && known.facts.redis_loading) loading.push_back(node);
    if (counts && known.facts.slow_save >= kSaveHangs) hanging.push_back(node);
  }
  std::ranges::sort(loading);
  if (hears_other_key && !core_.silent_voters().empty()) {
    return why.fact +
           "; datagrams arrive with another cluster key: give all nodes the same cluster.key_file";
  }
  if (!hanging.empty() && core_.hears_majority())
    return why.fact + "; the disk of " + listed(hanging) + " hangs: fix that";
  // The awaited nodes run, and only their Redis is down. So the operator can repair or discard the
  // data at those nodes.
  if (loading.empty() && why.fact.starts_with("waiting for the Redis of"))
    return why.fact + "; start that Redis as `azimuth doctor` advises at its node";
  if (loading.empty()) return why.text();
  return why.fact + "; wait until the Redis of " + listed(loading) + " has loaded its data";
}

}  // namespace azimuth::policy
