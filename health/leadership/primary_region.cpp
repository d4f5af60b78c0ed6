// The primary region by an operator's command (Electorate::region). The command only writes the
// name. Whoever leads does the rest, so a move survives restarts, elections and its operator:
//
//   the region's members get votes -> a hand-over to one of them -> the other members lose theirs
//
// Each vote is a change of its own, by the rule of membership.cpp. Witnesses keep to their setting.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/leadership_machine.h"

namespace azimuth {
namespace {

// Each hand-over that fails has held the writes for nothing, and doubles the wait for the next.
constexpr unsigned kMoveDoublingsMax = 5;

}  // namespace

std::string_view Leadership::Machine::region_of(std::string_view node) const {
  if (is_self(node)) return settings.region;
  const auto found = peers.find(node);
  return found == peers.end() ? std::string_view() : found->second.facts.region;
}

bool Leadership::Machine::is_outside(std::string_view node) const {
  if (state.electorate.region.empty() || region_of(node) == state.electorate.region) return false;
  if (is_self(node)) return settings.has_redis;
  const auto found = peers.find(node);
  return found != peers.end() && found->second.facts.member && found->second.facts.boot != 0;
}

bool Leadership::Machine::is_to_vote(std::string_view node) const {
  const bool named = !state.electorate.region.empty();
  // A primary outside votes, and so does its region once the named one has no member left.
  const bool stands_in = lead && is_outside(settings.node) && region_of(node) == settings.region &&
                         (is_self(node) || members_in(state.electorate.region).empty());
  const bool inside = !is_outside(node) || stands_in;
  if (is_self(node)) return named && settings.has_redis ? inside : settings.wants_vote;
  const auto found = peers.find(node);
  if (found == peers.end()) return false;
  return named && found->second.facts.member ? inside : found->second.facts.wants_vote;
}

bool Leadership::wants_vote() const {
  const Machine& m = *machine_;
  const std::string& self = m.settings.node;
  return m.is_to_vote(self) || (m.is_outside(self) && m.state.electorate.has(self));
}

std::vector<std::string> Leadership::Machine::members_in(std::string_view region) const {
  std::vector<std::string> members;
  if (settings.has_redis && settings.region == region) members.push_back(settings.node);
  for (const auto& [node, known] : peers) {
    const bool member = known.facts.member && !state.electorate.removes(node);
    if (member && known.facts.region == region) members.push_back(node);
  }
  std::ranges::sort(members);
  return members;
}

std::vector<std::string> Leadership::Machine::voters_outside() const {
  std::vector<std::string> voters = state.electorate.voters;
  std::erase_if(voters, [&](const std::string& voter) { return !is_outside(voter); });
  return voters;
}

// The dead too: a move does not end with fewer voters than the operator was promised.
std::vector<std::string> Leadership::Machine::awaiting_votes() const {
  std::vector<std::string> can_make_room = voters_outside();
  std::erase(can_make_room, settings.node);
  if (state.electorate.voters.size() >= kVotersMax && can_make_room.empty()) return {};
  std::vector<std::string> members = members_in(state.electorate.region);
  std::erase_if(members, [&](const std::string& node) { return state.electorate.has(node); });
  return members;
}

bool Leadership::Machine::keeps_vote_for_now(std::string_view node) const {
  if (!is_outside(node)) return false;
  if (awaiting_votes().empty()) return is_outside(settings.node);
  return state.electorate.voters.size() < kVotersMax;
}

// As the primary such a member would hand the votes back, and it would report its own one wrongly.
std::string Leadership::Machine::older_members() const {
  std::vector<std::string> older;
  for (const auto& [node, known] : peers) {
    const bool counts =
        state.electorate.has(node) || (known.facts.alive && !state.electorate.removes(node));
    if (counts && known.facts.member && !known.facts.knows_regions) older.push_back(node);
  }
  if (older.empty()) return {};
  return listed(older) + (older.size() == 1 ? " runs" : " run") +
         " an older azimuth: upgrade and start all members first, or take out those that are gone";
}

Leadership::Machine::Objection Leadership::Machine::objection_to_move(Instant now,
                                                                      const Wish& wish) const {
  const Electorate& present = state.electorate;
  const std::string& region = wish.node;
  if (region.empty()) return refusal("no region has such a name");
  if (region == present.region) return {WishStanding::kAlready, region + " is the primary region"};
  const std::vector<std::string> members = members_in(region);
  if (members.empty()) {
    std::set<std::string> regions{settings.region};
    for (const auto& [node, known] : peers) regions.insert(known.facts.region);
    std::erase_if(regions, [&](auto& each) { return each.empty() || members_in(each).empty(); });
    return refusal("no member is in the region " + region + "; " +
                   (regions.empty()
                        ? "none has a node.region"
                        : "there are members in " + listed({regions.begin(), regions.end()})));
  }
  if (std::string older = older_members(); !older.empty()) return refusal(std::move(older));
  if (!present.has_room_for_region(region)) {
    return refusal(
        "there is no room to record it: it takes a name of at most 63 bytes, or `azimuth member "
        "add NODE` to forget a node that was taken out and is gone for good");
  }
  // While a move is under way, two regions vote.
  const std::size_t before = std::min(
      members_of(present), present.region.empty() ? kVotersMax : members_in(present.region).size());
  if (members.size() < before && wish.kind != Wish::Kind::kMoveToFewer) {
    return refusal(std::to_string(before) + " members vote now, and " + region + " has only " +
                   listed(members) + ": add members there, or confirm it with --fewer-voters");
  }
  for (const std::string& node : members) {
    if (is_self(node)) continue;
    if (!alive(node)) {
      std::string text = node + " has left, or does not answer: start it, or take it out by ";
      return refusal(text.append("`azimuth member remove ").append(node).append("`"));
    }
    if (std::string flaw = unready(now, node); !flaw.empty()) return not_yet(flaw);
  }
  if (settings.region == region) return {};
  // As in a switchover, this member may be the one that is upgraded next.
  std::string flaw;
  for (const std::string& node : members) {
    std::vector<std::string> older = too_old_for(node);
    std::erase(older, settings.node);
    if (older.empty()) return {};
    flaw = why_too_old(older, node);
  }
  return refusal(flaw + " first");
}

Leadership::Machine::Objection Leadership::Machine::objection_to_reset() const {
  if (state.electorate.region.empty()) return {WishStanding::kAlready, "no region was named"};
  if (settings.wants_vote) return {};
  return refusal(settings.node +
                 " is the primary and has cluster.voter = false: first give each member " +
                 "the setting that it is to have, and restart it");
}

Leadership::Machine::Objection Leadership::Machine::move_standing(Instant now,
                                                                  const std::string& region) const {
  if (region.empty() || region != state.electorate.region)
    return refusal("another command has changed the primary region meanwhile");
  if (const std::vector<std::string> waiting = awaiting_votes(); !waiting.empty()) {
    const std::string& node = waiting.front();
    const std::string flaw = is_self(node) ? std::string() : unready(now, node);
    return not_yet(flaw.empty() ? node + " does not vote yet" : flaw);
  }
  if (is_outside(settings.node)) {
    std::string obstacle;
    const std::string next = successor(now, &obstacle, true);
    return not_yet(next.empty() ? obstacle
                                : "the switchover to " + next + " has not succeeded yet");
  }
  if (const std::vector<std::string> voters = voters_outside(); !voters.empty())
    return not_yet("the vote of " + listed(voters) + " is needed until the others are in sync");
  for (const std::string& voter : other_voters(state.electorate)) {
    if (peers.contains(voter) && peers.at(voter).facts.boot != 0) continue;
    return not_yet("the region of the voter " + voter + " is not known: start it, or take it out");
  }
  if (!committed()) return not_yet("a majority does not know of the last change of voters yet");
  return {WishStanding::kDone, {}};
}

// What was written while the question and its answer crossed an ocean is no lag.
std::uint64_t Leadership::Machine::offset_due_at(const std::string& node) const {
  return region_of(node) == settings.region ? redis.offset : move.offsets.at(peers.at(node).heard);
}

void Leadership::Machine::region_progress(Instant now) {
  const bool overruled = is_to_vote(settings.node) != settings.wants_vote && !removed();
  if (!std::exchange(move.overruled, overruled) && overruled) {
    event("voter_overruled",
          settings.node + (settings.wants_vote ? " is not to vote" : " is to vote") +
              " in spite of its cluster.voter, as an operator has made " + state.electorate.region +
              " the primary region; azimuth region reset ends that");
  }
  if (!lead) return move.offsets.clear();
  if (const auto* last = move.offsets.last(); !last || now >= last->at + times.again)
    move.offsets.add(now, redis.offset, times.lease + times.renew);

  if (!is_outside(settings.node) || wished) {
    move.attempts = 0;
    move.try_at = kLongAgo;
    return;
  }
  // A lapse of the lease cuts the tunnels, and a far voter's Grants tell of that only later.
  if (!lead->ready) move.try_at = later_of(move.try_at, now + times.lease);
  if (!is_free_to_move(now) || in_split() || now < move.try_at || is_pledged()) return;
  if (!committed() || !awaiting_votes().empty()) return;
  std::string obstacle;
  const std::string next = successor(now, &obstacle, true);
  if (next.empty()) return;
  move.try_at = now + Duration{times.patience.ms << move.attempts};
  move.attempts = std::min(move.attempts + 1, kMoveDoublingsMax);
  if (const Outcome begun = begin_hand_over(now, next); !begun.ok())
    event("hand_over_failed", "to " + next + ": " + begun.error().message);
}

}  // namespace azimuth
