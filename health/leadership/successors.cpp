// Decides which members can take over from this primary, and which of them is best.
//
// A member may be reachable by UDP but not by TCP. If that member became the primary, other nodes
// could neither write to it nor replicate from it. So members are ranked by the number of nodes
// that cannot reach them. A switchover to improve reachability always lowers that number, so the
// primary cannot move in circles.
//
// A hand-over is a planned switchover from the primary to another member, the successor. An
// impaired node is alive, but slow to reach or losing packets.
#include <algorithm>
#include <tuple>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/policies.h"

namespace azimuth::policy {
namespace {

// How long a peer's report of the nodes that it cannot reach stays valid. This covers three of the
// peer's connection attempts, which are two seconds apart (proxy/group/network/port_watch.h).
constexpr Duration kReportLasts = seconds(6);
// The limits for is_close(). A hand-over waits only about a second for its successor to catch up,
// and a slow link cannot carry kHandOverLagBytesMax in that time. So the successor must also have
// nearly all writes older than kCloseAge: at most kNextToNothing bytes of them may be missing.
constexpr Duration kCloseAge = milliseconds(300);
constexpr std::uint64_t kNextToNothing = 64 * kKiB;
// A member that was impaired counts as recovered once it has been well for kRecoveryLeast. Each
// relapse doubles that time, up to kRecoveryMost.
constexpr Duration kRecoveryLeast = seconds(60), kRecoveryMost = seconds(1920);
constexpr Duration kRelapsesForgotten = seconds(3600);

}  // namespace

Names too_old_for(const Core& core, const std::string& node) {
  std::map<std::string, ServerRelease> releases{{core.settings.node, core.redis.release}};
  for (const auto& [name, known] : core.peers) {
    const bool counts = known.facts.alive && known.grant && !core.state.electorate.removes(name);
    if (counts && known.grant->has_redis)
      releases[name] = with_format(known.facts.release, known.grant->copy_format);
  }
  const ServerRelease own = releases[node];
  Names older;
  for (const auto& [name, release] : releases)
    if (!can_copy(own, release)) older.push_back(name);
  return older;
}

std::string why_too_old(const Names& older, const std::string& node) {
  return older.empty() ? std::string()
                       : "the Redis of " + listed(older) + " is older than that of " + node +
                             ", and cannot load a full copy of it: upgrade " + listed(older);
}

std::string why_no_hand_over(const Core& core, Instant now) {
  if (core.in_split()) return std::string(kNotInSplit);
  if (!core.lead) return not_the_primary(core);
  if (!core.leading(now) || !core.lead->ready) return "the primary is not ready yet";
  return core.hand_over ? "a switchover to " + core.hand_over->to + " is under way" : "";
}

Sends Successors::on_reach(Names unreached) {
  unreached.resize(std::min(unreached.size(), kVotersMax));
  const Names before = std::exchange(unreached_, std::move(unreached));
  Sends sends;
  if (unreached_.empty() && before.empty()) return sends;
  for (const auto& [node, known] : core_.peers) {
    // Send the list of unreachable nodes to the voters. Also send it to each node on the new or the
    // previous list. A listed node has no other way to learn whether it is reachable from here.
    const bool named = std::ranges::count(unreached_, node) + std::ranges::count(before, node) != 0;
    if (known.facts.alive && (known.facts.wants_vote || named))
      sends.push_back({node, Unreached{unreached_}});
  }
  return sends;
}

void Successors::on_unreached(Instant now, std::string_view from, const Unreached& told) {
  std::erase_if(reports_, [&](const auto& entry) { return now >= entry.second.until; });
  if (core_.peers.contains(from) || core_.state.electorate.has(from))
    reports_[std::string(from)] = {told.nodes, now + kReportLasts};
}

void Successors::observe(Instant now) {
  std::erase_if(histories_, [&](auto& one) { return !core_.peers.contains(one.first); });
  for (const auto& [node, known] : core_.peers) {
    History& its = histories_[node];
    if (!std::exchange(its.impaired, known.facts.impaired) && its.impaired) {
      const bool relapses = now < its.impaired_at + kRelapsesForgotten;
      its.recovery =
          relapses ? std::min(its.recovery + its.recovery, kRecoveryMost) : kRecoveryLeast;
    }
    if (its.impaired) its.impaired_at = now;
    if (!core_.lead || !core_.lead->ready || !known.grant) {
      its.advanced_at = later_of(its.advanced_at, core_.lead ? core_.lead->since : now);
      continue;
    }
    const bool advances = std::exchange(its.offset, known.grant->offset) != known.grant->offset;
    if (advances || (known.grant->in_sync && its.offset >= core_.redis.offset))
      its.advanced_at = now;
  }
  if (!core_.lead) return offsets_.clear();
  if (const auto* last = offsets_.last(); !last || now >= last->at + core_.times.again)
    offsets_.add(now, core_.redis.offset, core_.times.lease + core_.times.renew + kCloseAge);
}

Successors::History Successors::history_of(const std::string& node) const {
  const auto found = histories_.find(node);
  return found == histories_.end() ? History{} : found->second;
}

Duration Successors::recovery_of(Instant now, const std::string& node) const {
  const History its = history_of(node);
  return now < its.impaired_at + its.recovery ? its.recovery : Duration{};
}

// Returns how many bytes `node` lags behind this primary. An offset reported from another region is
// already old when it arrives, and that delay must not count as lag. So such a report is compared
// with the offset that this primary had when it requested the report (at `known.heard`).
std::uint64_t Successors::bytes_behind(const std::string& node) const {
  const Peer& known = core_.peers.at(node);
  const std::uint64_t due = core_.region_of(node) == core_.settings.region
                                ? core_.redis.offset
                                : offsets_.at(known.heard);
  return due - std::min(due, known.grant->offset);
}

bool Successors::is_close(const std::string& node) const {
  const Peer& known = core_.known_of(node);
  return known.grant && bytes_behind(node) <= kHandOverLagBytesMax &&
         known.grant->offset + kNextToNothing >= offsets_.at(known.heard - kCloseAge);
}

Duration Successors::stands_still_for(Instant now, const std::string& node) const {
  return now - history_of(node).advanced_at;
}

// Reports from impaired nodes are left out. If an impaired node cannot connect to `node`, the fault
// probably lies with the impaired node.
Names Successors::unreached_by(std::string_view node) const {
  Names nodes;
  if (!core_.leaving && !core_.impaired && std::ranges::count(unreached_, node) != 0)
    nodes.push_back(core_.settings.node);
  for (const auto& [other, report] : reports_) {
    if (std::ranges::count(report.unreached, node) == 0 || core_.last_now >= report.until) continue;
    if (core_.known_of(other).facts.impaired) continue;
    if (core_.alive(other) && !core_.state.electorate.removes(other)) nodes.push_back(other);
  }
  std::ranges::sort(nodes);
  return nodes;
}

std::string Successors::unfit(Instant now, const std::string& node, Need need, Lag lag) const {
  if (!core_.peers.contains(node)) return node + " is not known";
  const Peer& known = core_.known_of(node);
  if (!known.facts.member) return node + " has no Redis";
  if (core_.state.electorate.removes(node)) return node + " was removed from the cluster";
  const bool must_go = need == Need::kMustGo || core_.leaving ||
                       is_outside(core_, core_.settings.node) || !core_.redis.disk_trouble.empty();
  if (known.grant && known.grant->priority_zero && !core_.redis.priority_zero && !must_go)
    return "the Redis of " + node + " has replica-priority 0";
  if (need == Need::kWell && known.facts.impaired) return node + " is impaired";
  // The clients' load can impair whichever member is the primary. Without this wait, the primary
  // would then move in circles.
  if (const Duration wait = recovery_of(now, node); need == Need::kWell && wait.ms != 0)
    return node + " was impaired, and must be well for " + std::to_string(wait.ms / 1000) + " s";
  if (core_.state.electorate.has(node)) return unready(now, node, lag);
  if (!is_outside(core_, node)) return node + " does not vote";
  return node + " does not vote, as the primary region is " + core_.state.electorate.region +
         "; azimuth region move changes that";
}

std::string Successors::unready(Instant now, const std::string& node, Lag lag) const {
  const Peer& known = core_.peers.at(node);
  if (!known.facts.alive) return node + " has left, or does not answer";
  if (!known.grant || now - known.heard > core_.times.lease) return node + " does not answer";
  if (known.grant->leaving) return node + " is about to leave";
  if (known.grant->forgetful) return node + " has lost its state";
  // Refuse `node` if it is less reachable than this primary, unless the primary is stopping.
  const Names missing = unreached_by(node);
  if (!core_.leaving && missing.size() > unreached_by(core_.settings.node).size()) {
    return listed(missing) + " cannot reach " + node +
           " by TCP, and could not write to it as the primary: open its peer port for TCP";
  }
  if (!known.grant->in_sync || !known.grant->intact) return node + " is not in sync yet";
  if (const std::uint64_t behind = bytes_behind(node);
      behind > kHandOverLagBytesMax && lag == Lag::kRefused)
    return node + " is " + std::to_string(behind) + " bytes behind";
  return {};
}

Successors::Pick Successors::best(Instant now, Need need, Lag lag) const {
  const auto rank = [&](const std::string& node) {
    const Peer& known = core_.peers.at(node);
    // If this primary is impaired, a member in the same zone is probably affected too, even if it
    // has not been found impaired yet.
    const bool shares_trouble = core_.impaired && known.facts.zone == core_.settings.zone;
    return std::tuple(!known.grant->priority_zero, !known.facts.impaired, !shares_trouble,
                      -std::ssize(unreached_by(node)), -std::ssize(too_old_for(core_, node)),
                      -recovery_of(now, node).ms, !known.grant->reluctant, is_close(node),
                      SIZE_MAX - place_rank(core_, node), -known.facts.slow_save.ms,
                      known.grant->offset);
  };
  const std::string& region = core_.state.electorate.region;
  const bool inside = need == Need::kInside;
  Pick pick{{}, inside ? "no member is in the region " + region : "no other member votes"};
  for (const std::string& node : inside ? members_in(core_, region) : core_.other_voters()) {
    std::string flaw = unfit(now, node, need, lag);
    if ((inside || need == Need::kWell) && flaw.empty() && core_.peers.at(node).grant->reluctant)
      flaw = node + kReluctantText;
    if (flaw.empty() && (pick.node.empty() || rank(node) > rank(pick.node))) pick.node = node;
    if (!flaw.empty() && !core_.is_self(node) && core_.has_redis(node))
      pick.obstacle = std::move(flaw);
  }
  return pick;
}

Successors::Pick Successors::choose(Instant now, const std::string& to, Need need) const {
  if (to.size() > kNameBytesMax) return {{}, "no node has such a name"};
  if (std::string busy = why_no_hand_over(core_, now); !busy.empty()) return {{}, std::move(busy)};
  if (to.empty()) {
    // A primary that is shutting down, or whose disk fails, cannot wait for a lagging successor to
    // catch up. So it first looks for a member that has nearly caught up.
    const bool hurries = core_.leaving || !core_.redis.disk_trouble.empty();
    Pick pick = hurries ? best(now, need) : Pick{};
    return pick.node.empty() ? best(now, need, Lag::kAllowed) : pick;
  }
  if (core_.is_self(to)) return {{}, to + " is the primary already"};
  if (std::string flaw = unfit(now, to, need, Lag::kAllowed); !flaw.empty())
    return {{}, std::move(flaw)};
  // Refuse `to` if another member's Redis is too old to load a full copy from `to`. This primary's
  // own Redis may be too old, since an operator can upgrade it after the switchover.
  Names older = too_old_for(core_, to);
  std::erase(older, core_.settings.node);
  if (!older.empty()) return {{}, why_too_old(older, to) + " first, or switch over to it"};
  return {to};
}

}  // namespace azimuth::policy
