// Decides when a new cluster holds its first election, and which nodes vote in it.

#include <algorithm>
#include <format>
#include <utility>

#include "conf/limits.h"
#include "conf/pod_name.h"
#include "health/leadership/policies.h"

namespace azimuth::policy {
namespace {

// Returns why a new cluster must still wait for pods, or an empty Why. The first election needs
// every pod with an ordinal below `founders`, so that pods added later cannot create a second
// cluster on their own.
Why wait_for_pods(const Core& core, PodCount pods, bool by_force) {
  const std::string& set = core.settings.stateful_set;
  const std::uint32_t founders =
      by_force && pods.founders == 0 ? core.settings.bootstrap_expect : pods.founders;
  if (founders == 0 && pods.replicas != 0) return {WhyCode::kAwaitsContact};
  if (founders == 0) {
    return {WhyCode::kAwaitsKubernetes, {}, {set}, Remedy::kForceNewCluster, {pod_name(set, 0)}};
  }
  Names missing;
  for (std::uint32_t i = 0; i < founders && missing.size() < kVotersMax; ++i) {
    if (!core.alive(pod_name(set, i))) missing.push_back(pod_name(set, i));
  }
  // A peer with saved state proves that a cluster exists, so do not create a second one. This holds
  // even for a dead peer, which may come back. The caller has already checked the live members.
  for (const auto& [node, known] : core.peers) {
    if (by_force || !known.facts.has_state) continue;
    return {WhyCode::kClusterExists, {node}, {}, Remedy::kRestartOrForce, {pod_name(set, 0)}};
  }
  if (missing.empty()) return {};
  return {WhyCode::kAwaitsPods, missing, {std::to_string(founders), set}};
}

// Whether `peer` does not count towards bootstrap_expect yet. A non-voting member promises nothing,
// so two voters that have not met could each count it, or one like it, and found two clusters. The
// wait gives gossip the time to introduce them.
bool is_new_non_voter(const Core& core, const Core::Peer& peer) {
  return peer.facts.member && !peer.facts.wants_vote &&
         core.last_now < peer.alive_since + core.times.patience;
}

Why wait_for_founders(std::size_t present, std::size_t expected, const Names& witnesses,
                      const Names& new_non_voters) {
  const std::size_t more = expected - present;
  const std::string lacking = std::format("{} more member{}", more, more == 1 ? "" : "s");
  Why why{WhyCode::kAwaitsFounders, {}, {lacking, std::to_string(expected)}};
  if (!new_non_voters.empty()) {
    why.details.push_back("; a non-voting member counts after a few seconds: " +
                          listed(new_non_voters));
  } else if (!witnesses.empty()) {
    why.details.push_back(std::format(", and counts members alone; {} {}", listed(witnesses),
                                      witnesses.size() == 1 ? "is a witness" : "are witnesses"));
  }
  return why;
}

}  // namespace

Why plan_founding(const Core& core, PodCount pods, bool by_force, Names& voters) {
  if (!core.refused.empty()) return {WhyCode::kReleaseRefused, core.refused};
  Names members, witnesses, unready, new_non_voters;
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
    if (facts.has_state) return {WhyCode::kAwaitsAdmission, {node}};
    if (core.settings.bootstrap_expect == 0) continue;
    const std::optional<std::uint32_t> ordinal = pod_ordinal(core.settings.stateful_set, node);
    if (ordinal && pods.founders != 0 && *ordinal >= pods.founders) continue;
    // Some members only want to join an existing cluster: they have bootstrap_expect 0, and are not
    // pods of this StatefulSet. Skip such a member if it wants no vote, or if this node is a pod.
    // In any other case, the next check reports that the two bootstrap_expect settings differ.
    const bool apart = !facts.wants_vote || !core.settings.stateful_set.empty();
    if (apart && !ordinal && facts.member && facts.bootstrap_expect == 0) continue;
    if (!ordinal && facts.member && facts.bootstrap_expect != core.settings.bootstrap_expect) {
      return {
          WhyCode::kBootstrapDiffers,
          {node},
          {std::to_string(core.settings.bootstrap_expect), std::to_string(facts.bootstrap_expect)}};
    }
    consider(node, facts.member, facts.wants_vote, facts.redis_ready);
    if (!by_force && is_new_non_voter(core, known)) new_non_voters.push_back(node);
  }
  if (core.settings.bootstrap_expect == 0) return {WhyCode::kAwaitsMember};
  count -= new_non_voters.size();
  if (!core.settings.stateful_set.empty()) {
    if (Why wait = wait_for_pods(core, pods, by_force); !wait.empty()) return wait;
  } else if (count < core.settings.bootstrap_expect) {
    return wait_for_founders(count, core.settings.bootstrap_expect, witnesses, new_non_voters);
  }
  if (!unready.empty()) return {WhyCode::kAwaitsFounderRedis, unready};
  std::ranges::sort(members);
  if (members.empty()) return {WhyCode::kNoVoters};
  if (members.front() != core.settings.node)
    return {WhyCode::kAwaitsCoordinator, {members.front()}};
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
