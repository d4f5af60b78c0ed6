// Decides which changes of voters and members to make. The leader adds and removes voters to match
// the nodes' settings. An operator's command to remove or re-add a member is checked here too.
#include <algorithm>

#include "conf/limits.h"
#include "conf/pod_name.h"
#include "health/leadership/policies.h"

namespace azimuth::policy {
namespace {

// How long a change of voters may wait for the new voters to catch up, in units of times.ballot.
// The change is then withdrawn and retried later, so that changes for other nodes get their turn.
constexpr std::int64_t kChangeLeases = 10;

void insert_sorted(Names& names, const std::string& name) {
  names.insert(std::upper_bound(names.begin(), names.end(), name), name);
}

// `next` is the electorate after removing the voter `without`. Returns an objection if too few of
// the remaining voters answer, or if too few are in sync.
Objection objection_to_voters(const Core& core, Instant now, const Electorate& next,
                              const std::string& without) {
  Names silent, behind;
  std::size_t members = 0, copies = 0;
  for (const std::string& each : next.voters) {
    const Peer& known = core.known_of(each);
    const bool member = core.is_self(each) ? core.settings.has_redis : known.facts.member;
    const bool answers = core.is_self(each) || (known.grant && known.grant->granted &&
                                                now - known.heard < core.times.lease);
    const bool in_sync = core.is_self(each) || (answers && known.grant->in_sync);
    members += member;
    copies += member && in_sync;
    if (!answers)
      silent.push_back(each);
    else if (member && !in_sync)
      behind.push_back(each);
  }
  if (members == 0) return refusal(without + " is the last member: nobody else has a Redis");
  if (next.voters.size() - silent.size() < next.majority()) {
    return refusal("without " + without + " the voters are " + listed(next.voters) +
                   ", and they make no majority: no word from " + listed(silent));
  }
  const std::size_t needed = core.copies_for(next);
  if (copies >= needed) return {};
  // A primary that has just taken over waits a moment for replicas that come back to it.
  silent.insert(silent.end(), behind.begin(), behind.end());
  return not_yet("without " + without + " `quorum` writes need " + std::to_string(needed) +
                 " copies, and " + listed(silent) + (silent.size() == 1 ? " is" : " are") +
                 " not in sync");
}

Objection objection_to_add(const Core& core, const std::string& node) {
  if (core.state.electorate.removes(node)) return {};
  if (core.is_self(node) || core.state.electorate.has(node))
    return {WishStanding::kAlready, node + " is a member already"};
  if (core.peers.contains(node) && core.known_of(node).facts.takes_part()) {
    return {WishStanding::kAlready,
            node +
                " is in the cluster already, and votes once its copy is whole, if it wants a vote; "
                "azimuth status there says what it waits for"};
  }
  return refusal("no node " + node + " was removed. A new member needs no command: start it " +
                 "with the cluster's key and its seeds, and it joins by itself");
}

Objection objection_to_removal(const Core& core, Instant now, const std::string& node) {
  if (core.state.electorate.removes(node))
    return {WishStanding::kAlready, node + " was removed from the cluster already"};
  const bool voter = core.state.electorate.has(node);
  const bool is_member = core.is_self(node) || voter ||
                         std::ranges::binary_search(core.state.members.with_redis, node);
  if (!is_member && !core.peers.contains(node))
    return refusal("no member or witness " + node +
                   " is known here; just stop a client node (sidecar)");
  if (!is_member && !core.known_of(node).facts.takes_part())
    return refusal(node +
                   " is a client node (sidecar): it has neither a Redis nor a vote; just stop it");
  if (!core.state.electorate.has_room_to_remove(node)) {
    return refusal("no more nodes can be listed as removed than " +
                   listed(core.state.electorate.removed) +
                   ": forget one whose process is gone for good by `azimuth member add NODE`");
  }
  if (!voter) return {};
  return objection_to_voters(core, now, electorate_by(core, {Wish::Kind::kRemove, 0, node}), node);
}

// Whether the voters outside the primary region are still needed. They are needed until all members
// of that region vote, and one of those members leads.
// Exception: if the cluster already has kVotersMax voters, the outside voters must make room.
bool needs_votes_outside(const Core& core) {
  if (awaiting_votes(core).empty()) return is_outside(core, core.settings.node);
  return core.state.electorate.voters.size() < kVotersMax;
}

}  // namespace

Electorate electorate_by(const Core& core, const Wish& wish) {
  Electorate next = core.state.electorate;
  if (wish.is_about_region()) {
    next.region = wish.node;
  } else if (wish.kind == Wish::Kind::kAdd) {
    std::erase(next.removed, wish.node);
  } else {
    std::erase(next.voters, wish.node);
    insert_sorted(next.removed, wish.node);
  }
  return next;
}

Objection objection_to(const Core& core, const Successors& successors, PodCount pods, Instant now,
                       const Wish& wish) {
  if (wish.kind == Wish::Kind::kResetRegion) {
    if (core.state.electorate.region.empty())
      return {WishStanding::kAlready, "no region was named"};
    if (core.settings.wants_vote) return {};
    return refusal(core.settings.node +
                   " is the primary and has cluster.voter = false: first give " +
                   "each member the setting that it is to have, and restart it");
  }
  if (wish.is_about_region()) return objection_to_move(core, successors, now, wish);
  // The StatefulSet's `replicas` decides which pods are members. Refuse a change that contradicts
  // it, because automatic scaling would undo the change. Adding a removed pod that is not running
  // is allowed: that only deletes its name from the list of removed nodes.
  const std::optional<std::uint32_t> ordinal = pod_ordinal(core.settings.stateful_set, wish.node);
  const bool is_out = core.state.electorate.removes(wish.node);
  if (ordinal && pods.replicas != 0 &&
      (wish.kind == Wish::Kind::kAdd ? *ordinal >= pods.replicas && is_out && core.alive(wish.node)
                                     : *ordinal < pods.replicas && !is_out)) {
    return refusal("the StatefulSet " + core.settings.stateful_set + " has " +
                   std::to_string(pods.replicas) + " replicas, and that says whether " + wish.node +
                   " is a member: change replicas instead");
  }
  return wish.kind == Wish::Kind::kAdd ? objection_to_add(core, wish.node)
                                       : objection_to_removal(core, now, wish.node);
}

std::optional<Electorate> VoterChanges::wanted(const Core& core, Instant now) const {
  if (now < paused_until_) return std::nullopt;
  const auto change_by = [&](const std::string& node) {
    Electorate next = core.state.electorate;
    if (std::erase(next.voters, node) == 0) insert_sorted(next.voters, node);
    return next;
  };
  const bool full = core.state.electorate.voters.size() >= kVotersMax;
  std::string again;  // a node that this leader failed to add or remove before; it is tried last
  if (is_to_vote(core, core.settings.node) && !core.state.electorate.has(core.settings.node) &&
      !core.removed() && !full)
    return change_by(core.settings.node);  // add this leader: a forced election can pick non-voters
  for (const auto& [node, known] : core.peers) {
    const bool voter = core.state.electorate.has(node);
    const PeerFacts& facts = known.facts;
    if (is_to_vote(core, node) == voter || core.state.electorate.removes(node)) continue;
    if (voter && is_outside(core, node) ? needs_votes_outside(core) : !facts.alive) continue;
    if (voter) {
      // Remove a voter only if the rest can still form a majority and acknowledge `quorum` writes.
      if (!objection_to_voters(core, now, change_by(node), node).why.empty()) continue;
    } else {
      // Add a voter only if it has answered recently. A node in another region gets more time.
      const Duration lately = facts.region == core.settings.region
                                  ? core.times.renew + core.times.renew
                                  : core.times.lease;
      const bool heard = known.grant && known.grant->granted && now - known.heard < lately;
      const bool fit =
          !facts.member || (known.grant && known.grant->in_sync && known.grant->intact);
      if (!heard || !fit || full) continue;
    }
    if (!given_up_.contains(node)) return change_by(node);
    if (again.empty()) again = node;
  }
  return again.empty() ? std::nullopt : std::optional(change_by(again));
}

bool VoterChanges::gives_up(const Core& core, Instant now) {
  const std::string& node = core.change->node;
  if (now < core.change->since + Duration{core.times.ballot.ms * kChangeLeases})
    return !core.alive(node) && !is_outside(core, node);
  paused_until_ = now + core.times.patience;
  if (!given_up_.insert(node).second) given_up_ = {node};
  return true;
}

}  // namespace azimuth::policy
