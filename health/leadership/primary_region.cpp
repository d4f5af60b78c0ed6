// Moves the primary and the votes to the region that an operator chose (Electorate::region).
// `azimuth region move` only records the region's name. Whichever node leads does the steps below,
// so a move goes on after a restart, an election or a lost client connection:
//
//   the region's members get votes -> one of them becomes primary -> members outside it lose votes
//
// VoterChanges adds or removes one voter at a time. A move does not affect the votes of witnesses.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/policies.h"

namespace azimuth::policy {
namespace {

// Returns an error if a member's azimuth is too old to know about primary regions; empty otherwise.
// Such a member would undo a region move if it became the primary.
std::string older_members(const Core& core) {
  Names older;
  for (const auto& [node, known] : core.peers) {
    const bool counts = core.state.electorate.has(node) ||
                        (known.facts.alive && !core.state.electorate.removes(node));
    if (counts && known.facts.member && !known.facts.knows_regions) older.push_back(node);
  }
  if (older.empty()) return {};
  return listed(older) + (older.size() == 1 ? " runs" : " run") +
         " an older azimuth: upgrade and start all members first, or remove those that are gone";
}

}  // namespace

bool is_outside(const Core& core, std::string_view node) {
  if (core.state.electorate.region.empty() || core.region_of(node) == core.state.electorate.region)
    return false;
  if (core.is_self(node)) return core.settings.has_redis;
  return core.known_of(node).facts.member && core.known_of(node).facts.boot != 0;
}

bool is_to_vote(const Core& core, std::string_view node) {
  const bool named = !core.state.electorate.region.empty();
  // A primary outside votes, and so does its region once the named one has no member left.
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

// The primary region's non-voters, dead or alive. Empty if there is no room for another voter.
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
  if (std::string older = older_members(core); !older.empty()) return refusal(std::move(older));
  if (!present.has_room_for_region(region)) {
    return refusal(
        "there is no room to record it: it takes a name of at most 63 bytes, or `azimuth member "
        "add NODE` to forget a node that was removed and is gone for good");
  }
  // While a move is under way, two regions vote.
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
  // As in a switchover, this member may be the one that is upgraded next.
  std::string flaw;
  for (const std::string& node : members) {
    Names older = too_old_for(core, node);
    std::erase(older, core.settings.node);
    if (older.empty()) return {};
    flaw = why_too_old(older, node);
  }
  return refusal(flaw + " first");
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
