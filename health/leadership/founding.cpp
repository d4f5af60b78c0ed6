// Decides when a new cluster holds its first election, and which nodes vote in it.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "conf/pod_name.h"
#include "health/leadership/policies.h"

namespace azimuth::policy {
namespace {

// Returns why a new cluster must still wait for pods, or an empty Why. It needs every pod with an
// ordinal below `founders`, so that pods added later cannot create a second cluster on their own.
Why wait_for_pods(const Core& core, PodCount pods, bool by_force) {
  const std::string& set = core.settings.stateful_set;
  const std::uint32_t founders =
      by_force && pods.founders == 0 ? core.settings.bootstrap_expect : pods.founders;
  if (founders == 0 && pods.replicas != 0) return {"waiting to hear from the other nodes"};
  if (founders == 0) {
    return {"waiting for Kubernetes to say how many replicas " + set + " has",
            "; if this cluster is new, AZIMUTH ELECT FORCE " + pod_name(set, 0) + " founds it"};
  }
  Names missing;
  for (std::uint32_t i = 0; i < founders && missing.size() < kVotersMax; ++i) {
    if (!core.alive(pod_name(set, i))) missing.push_back(pod_name(set, i));
  }
  // A peer with saved state proves that a cluster exists, so do not create a second one. This holds
  // even for a dead peer, which may come back. The caller has already checked the live members.
  for (const auto& [node, known] : core.peers) {
    if (by_force || !known.facts.has_state) continue;
    return {node + " is in a cluster and has gone", ": bring it back. AZIMUTH ELECT FORCE " +
                                                        pod_name(set, 0) +
                                                        " founds a new one without its data"};
  }
  if (missing.empty()) return {};
  return {"waiting for " + listed(missing) + ": a new cluster needs all " +
          std::to_string(founders) + " pods of " + set};
}

}  // namespace

Why plan_founding(const Core& core, PodCount pods, bool by_force, Names& voters) {
  Names members, witnesses, unready;
  std::size_t count = 0;
  const auto consider = [&](const std::string& node, bool member, bool wants_vote, bool ready) {
    if (member) ++count;
    if (member && !ready) unready.push_back(node);
    if (wants_vote) (member ? members : witnesses).push_back(node);
  };
  consider(core.settings.node, core.settings.has_redis, core.settings.wants_vote,
           core.ready_redis());
  for (const auto& [node, known] : core.peers) {
    const PeerFacts& facts = known.facts;
    if (!facts.alive || !facts.takes_part()) continue;
    if (facts.has_state)
      return {"this node is new to the cluster (" + node +
              " is in it) and waits to hear from the primary"};
    if (core.settings.bootstrap_expect == 0) continue;
    const std::optional<std::uint32_t> ordinal = pod_ordinal(core.settings.stateful_set, node);
    if (ordinal && pods.founders != 0 && *ordinal >= pods.founders) continue;
    // Outside a StatefulSet, a member with bootstrap_expect 0 only wants to join. Skip it if it
    // wants no vote or if this node is a pod. Otherwise the check below reports the mismatch.
    const bool apart = !facts.wants_vote || !core.settings.stateful_set.empty();
    if (apart && !ordinal && facts.member && facts.bootstrap_expect == 0) continue;
    if (!ordinal && facts.member && facts.bootstrap_expect != core.settings.bootstrap_expect) {
      return {"bootstrap_expect is " + std::to_string(core.settings.bootstrap_expect) +
              " here and " + std::to_string(facts.bootstrap_expect) + " on " + node +
              ": make them equal, the number of members"};
    }
    consider(node, facts.member, facts.wants_vote, facts.redis_ready);
  }
  if (core.settings.bootstrap_expect == 0) {
    return {
        "waiting to hear from a member of the cluster; to found a new one, set bootstrap_expect "
        "to the number of members on each"};
  }
  if (!core.settings.stateful_set.empty()) {
    if (Why wait = wait_for_pods(core, pods, by_force); !wait.empty()) return wait;
  } else if (count < core.settings.bootstrap_expect) {
    const std::size_t more = core.settings.bootstrap_expect - count;
    std::string text = "waiting for " + std::to_string(more) + " more member" +
                       (more == 1 ? "" : "s") + " (bootstrap_expect is " +
                       std::to_string(core.settings.bootstrap_expect);
    if (!witnesses.empty()) {
      text += ", and counts members alone; " + listed(witnesses) +
              (witnesses.size() == 1 ? " is a witness" : " are witnesses");
    }
    return {text + ")"};
  }
  if (!unready.empty()) return {"waiting for the Redis of " + listed(unready)};
  std::ranges::sort(members);
  if (members.empty()) return {"no member wants a vote"};
  if (members.front() != core.settings.node)
    return {"waiting for " + members.front() + " to elect"};
  members.insert(members.end(), witnesses.begin(), witnesses.end());
  members.resize(std::min(members.size(), kVotersMax));
  std::ranges::sort(members);
  voters = std::move(members);
  return {};
}

std::string founding_coordinator(const Core& core) {
  const LeadershipSettings& own = core.settings;
  std::string first = own.has_redis && own.wants_vote ? own.node : "";
  for (const auto& [node, known] : core.peers) {
    const bool could = known.facts.alive && known.facts.member && known.facts.wants_vote;
    if (could && (first.empty() || node < first)) first = node;
  }
  return first;
}

}  // namespace azimuth::policy
