// Decides which changes of voters and members to make. The leader adds and removes voters to match
// the nodes' settings. An operator's command to remove or re-add a member is checked here too,
// and so is one that moves the primary region.
#include <algorithm>
#include <utility>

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
  // Answer "not yet" instead of refusing, since replicas may still be reconnecting to a new
  // primary.
  silent.insert(silent.end(), behind.begin(), behind.end());
  return not_yet("without " + without + " `quorum` writes need " + std::to_string(needed) +
                 " copies, and " + listed(silent) + (silent.size() == 1 ? " is" : " are") +
                 " not in sync");
}

Objection objection_to_add(const Core& core, const std::string& node) {
  if (core.is_out(node)) return {};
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

Objection objection_to_removal(const Core& core, Instant now, const Wish& wish) {
  const std::string& node = wish.node;
  if (core.is_out(node))
    return {WishStanding::kAlready, node + " was removed from the cluster already"};
  const bool voter = core.state.electorate.has(node);
  const bool is_member = core.is_self(node) || voter || core.remembers(node) || wish.is_member;
  if (!is_member && !core.peers.contains(node))
    return refusal("no member or witness " + node +
                   " is known here; just stop a client node (sidecar)");
  if (!is_member && !core.known_of(node).facts.takes_part())
    return refusal(node +
                   " is a client node (sidecar): it has neither a Redis nor a vote; just stop it");
  if (!voter) return {};
  return objection_to_voters(core, now, electorate_by(core, wish), node);
}

// Whether the voters outside the primary region are still needed. They are needed until all members
// of that region vote, and one of those members leads.
// Exception: if the cluster already has kVotersMax voters, the outside voters must make room.
bool needs_votes_outside(const Core& core) {
  if (awaiting_votes(core).empty()) return is_outside(core, core.settings.node);
  return core.state.electorate.voters.size() < kVotersMax;
}

Objection objection_to_move(const Core& core, const Successors& successors, Instant now,
                            const Wish& wish) {
  const Electorate& present = core.state.electorate;
  const std::string& region = wish.node;
  if (region.empty()) return refusal("no region has such a name");
  if (region == present.region) return {WishStanding::kAlready, region + " is the primary region"};
  const Names members = members_in(core, region);
  if (members.empty()) {
    std::set<std::string> regions{core.settings.region};
    for (const auto& [node, known] : core.peers) regions.insert(known.facts.region);
    std::erase_if(regions,
                  [&](auto& each) { return each.empty() || members_in(core, each).empty(); });
    return refusal("no member is in the region " + region + "; " +
                   (regions.empty()
                        ? "none has a node.region"
                        : "there are members in " + listed({regions.begin(), regions.end()})));
  }
  if (region.size() > kRegionBytesMax)
    return refusal("the name of a primary region may have at most 63 bytes");
  // Count the members that vote now, to see whether the move would leave fewer. During an
  // unfinished earlier move, two regions vote, which inflates the count. So cap the count at the
  // number of members in the current primary region.
  const std::size_t before =
      std::min(present.voters.size() - core.witnesses_of(present).size(),
               present.region.empty() ? kVotersMax : members_in(core, present.region).size());
  if (members.size() < before && wish.kind != Wish::Kind::kMoveToFewer) {
    return refusal(std::to_string(before) + " members vote now, and " + region + " has only " +
                   listed(members) + ": add members there, or confirm it with --fewer-voters");
  }
  for (const std::string& node : members) {
    if (core.is_self(node)) continue;
    if (!core.alive(node)) {
      std::string text = node + " has left, or does not answer: start it, or remove it with ";
      return refusal(text.append("`azimuth member remove ").append(node).append("`"));
    }
    if (std::string flaw = successors.unready(now, node); !flaw.empty()) return not_yet(flaw);
  }
  if (core.settings.region == region) return {};
  // The target region needs a member whose snapshots every other member's Redis can load. This
  // primary's Redis need not be able to load them, since an operator can upgrade it after the move.
  std::string flaw;
  for (const std::string& node : members) {
    Names older = too_old_for(core, node);
    std::erase(older, core.settings.node);
    if (older.empty()) return {};
    flaw = why_too_old(older, node);
  }
  return refusal(flaw + " first");
}

}  // namespace

Electorate with_room(const Core& core, Electorate next) {
  Names names = core.state.electorate.removed;
  std::ranges::stable_sort(names, {}, [&](const std::string& node) {
    return std::pair(core.alive(node), removal_of(core.state.members.removals, node).when());
  });
  for (const std::string& node : names)
    if (!fit_as_removed(next.removed_and_region())) std::erase(next.removed, node);
  return next;
}

std::optional<Electorate> with_returned_node(const Core& core) {
  for (const auto& [node, facts] : core.returned) {
    if (!facts.takes_part()) continue;
    Electorate next = electorate_by(core, {Wish::Kind::kRemove, 0, node});
    const auto is_displaced = [&](const std::string& other) {
      return core.alive(other) && !next.removes(other);
    };
    if (std::ranges::none_of(core.state.electorate.removed, is_displaced)) return next;
  }
  return std::nullopt;
}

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
  return with_room(core, std::move(next));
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
  const bool is_out = core.is_out(wish.node);
  const bool runs = core.alive(wish.node) || core.returned.contains(wish.node);
  if (ordinal && pods.replicas != 0 &&
      (wish.kind == Wish::Kind::kAdd ? *ordinal >= pods.replicas && is_out && runs
                                     : *ordinal < pods.replicas && !is_out)) {
    return refusal("the StatefulSet " + core.settings.stateful_set + " has " +
                   std::to_string(pods.replicas) + " replicas, and that says whether " + wish.node +
                   " is a member: change replicas instead");
  }
  return wish.kind == Wish::Kind::kAdd ? objection_to_add(core, wish.node)
                                       : objection_to_removal(core, now, wish);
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
      // While a `quorum` write needs only one copy, do not propose a lagging member. The proposal
      // would raise that number to two at once, and all `quorum` writes would wait for the member.
      const bool lags =
          facts.member && known.grant->offset + kHandOverLagBytesMax < core.redis.offset;
      if (lags && core.quorum_copies() == 1) continue;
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

// --- the primary region --------------------------------------------------------------------------
// Moves the primary and the votes to the region that an operator chose (Electorate::region).
// `azimuth region move` only records the region's name. Whichever node leads does the steps below,
// so a move goes on after a restart, an election or a lost client connection:
//
//   the region's members get votes -> one of them becomes primary -> members outside it lose votes
//
// VoterChanges adds or removes one voter at a time. A move does not affect the votes of witnesses.

bool is_outside(const Core& core, std::string_view node) {
  if (core.state.electorate.region.empty() || core.region_of(node) == core.state.electorate.region)
    return false;
  if (core.is_self(node)) return core.settings.has_redis;
  return core.known_of(node).facts.member && core.known_of(node).facts.boot != 0;
}

bool is_to_vote(const Core& core, std::string_view node) {
  const bool named = !core.state.electorate.region.empty();
  // A primary outside the primary region keeps its vote. If the primary region has no members left,
  // the other members in the primary's own region vote too.
  const bool stands_in =
      core.lead && is_outside(core, core.settings.node) &&
      core.region_of(node) == core.settings.region &&
      (core.is_self(node) || members_in(core, core.state.electorate.region).empty());
  const bool inside = !is_outside(core, node) || stands_in;
  if (core.is_self(node))
    return named && core.settings.has_redis ? inside : core.settings.wants_vote;
  const PeerFacts& facts = core.known_of(node).facts;
  return core.peers.contains(node) && (named && facts.member ? inside : facts.wants_vote);
}

Names members_in(const Core& core, std::string_view region) {
  Names members;
  if (core.settings.has_redis && core.settings.region == region)
    members.push_back(core.settings.node);
  for (const auto& [node, known] : core.peers) {
    const bool member = known.facts.member && !core.state.electorate.removes(node);
    if (member && known.facts.region == region) members.push_back(node);
  }
  std::ranges::sort(members);
  return members;
}

Names voters_outside(const Core& core) {
  Names voters = core.state.electorate.voters;
  std::erase_if(voters, [&](const std::string& voter) { return !is_outside(core, voter); });
  return voters;
}

// Returns the members of the primary region that have no vote yet, including dead ones. The list is
// empty if there are kVotersMax voters, and none outside the region can give up its vote.
Names awaiting_votes(const Core& core) {
  Names can_make_room = voters_outside(core);
  std::erase(can_make_room, core.settings.node);
  if (core.state.electorate.voters.size() >= kVotersMax && can_make_room.empty()) return {};
  Names members = members_in(core, core.state.electorate.region);
  std::erase_if(members, [&](const std::string& node) { return core.state.electorate.has(node); });
  return members;
}

std::size_t place_rank(const Core& core, const std::string& node) {
  const std::string& zone =
      core.is_self(node) ? core.settings.zone : core.known_of(node).facts.zone;
  std::size_t rank = core.settings.prefer.rank(node, zone, core.region_of(node));
  if (is_outside(core, node)) rank += core.settings.prefer.names.size() + 1;
  const std::string_view home = core.region_of(core.state.leader);
  return 2 * rank + (home.empty() || core.region_of(node) == home ? 0 : 1);
}

Objection move_standing(const Core& core, const Successors& successors, Instant now,
                        const std::string& region) {
  if (region.empty() || region != core.state.electorate.region)
    return refusal("another command has changed the primary region meanwhile");
  if (const Names waiting = awaiting_votes(core); !waiting.empty()) {
    const std::string& node = waiting.front();
    const std::string flaw = core.is_self(node) ? std::string() : successors.unready(now, node);
    return not_yet(flaw.empty() ? node + " does not vote yet" : flaw);
  }
  if (is_outside(core, core.settings.node)) {
    const auto [next, obstacle] = successors.best(now, Successors::Need::kInside);
    return not_yet(next.empty() ? obstacle
                                : "the switchover to " + next + " has not succeeded yet");
  }
  if (const Names voters = voters_outside(core); !voters.empty())
    return not_yet("the vote of " + listed(voters) + " is needed until the others are in sync");
  for (const std::string& voter : core.other_voters()) {
    if (core.known_of(voter).facts.boot != 0) continue;
    return not_yet("the region of the voter " + voter + " is not known: start it, or remove it");
  }
  if (!core.committed())
    return not_yet("a majority does not know of the last change of voters yet");
  return {WishStanding::kDone, {}};
}

}  // namespace azimuth::policy
