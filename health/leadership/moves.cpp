// Decides where the primary should be: which members can take over, and when it moves by itself.
#include <algorithm>
#include <tuple>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/policies.h"

namespace azimuth {

std::size_t Preference::rank(std::string_view node, std::string_view zone,
                             std::string_view region) const {
  const auto found = std::ranges::find_if(names, [&](const std::string& name) {
    return name == node || name == zone || name == region;
  });
  return static_cast<std::size_t>(found - names.begin());
}

std::uint32_t Preference::digest() const {
  if (names.empty()) return 0;
  std::uint32_t hash = 2'166'136'261U;  // FNV-1a
  for (const std::string& name : names) {
    for (const char c : name + ",") hash = (hash ^ static_cast<unsigned char>(c)) * 16'777'619U;
  }
  return hash | 1U;
}

namespace policy {
namespace {

// How long a peer's report of the nodes that it cannot reach stays valid. This covers three of the
// peer's connection attempts, which are two seconds apart (proxy/group/network/port_watch.h).
constexpr Duration kReportLasts = seconds(6);
// The delay before moving a primary that some node cannot reach. It gives all nodes time to try
// connecting, which they do every two seconds (proxy/group/network/port_watch.h).
constexpr Duration kAllHaveTried = seconds(3);

constexpr const char* kUnreachedEvent = "primary_unreached";
constexpr const char* kDiskEvent = "disk_trouble";
constexpr const char* kPreferredEvent = "preferred";

}  // namespace

// --- successors ----------------------------------------------------------------------------------
// Decides which members can take over from this primary, and which of them is best.
//
// A member may be reachable by UDP but not by TCP. If that member became the primary, other nodes
// could neither write to it nor replicate from it. So members are ranked by the number of nodes
// that cannot reach them. A switchover to improve reachability always lowers that number, so the
// primary cannot move in circles.

Names too_old_for(const Core& core, const std::string& node) {
  std::map<std::string, unsigned> formats{{core.settings.node, copy_format(core.redis.release)}};
  for (const auto& [name, known] : core.peers) {
    const bool counts = known.facts.alive && known.grant && !core.state.electorate.removes(name);
    if (counts && known.grant->has_redis) formats[name] = known.grant->copy_format;
  }
  const unsigned own = formats[node];
  Names older;
  for (const auto& [name, format] : formats)
    if (!can_copy(own, format)) older.push_back(name);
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
    // Send the report to the voters. Also send it to each node named in this report or the last.
    // Such a node has no other way to learn whether this node can reach it.
    const bool named = std::ranges::count(unreached_, node) + std::ranges::count(before, node) != 0;
    const bool listens = known.facts.alive && known.facts.tries_tcp;
    if (listens && (known.facts.wants_vote || named))
      sends.push_back({node, Unreached{unreached_}});
  }
  return sends;
}

void Successors::on_unreached(Instant now, std::string_view from, const Unreached& told) {
  std::erase_if(reports_, [&](const auto& entry) { return now >= entry.second.until; });
  if (core_.peers.contains(from) || core_.state.electorate.has(from))
    reports_[std::string(from)] = {told.nodes, now + kReportLasts};
}

void Successors::note_offset(Instant now) {
  if (!core_.lead) return offsets_.clear();
  if (const auto* last = offsets_.last(); !last || now >= last->at + core_.times.again)
    offsets_.add(now, core_.redis.offset, core_.times.lease + core_.times.renew);
}

Names Successors::unreached_by(std::string_view node) const {
  Names nodes;
  if (!core_.leaving && std::ranges::count(unreached_, node) != 0)
    nodes.push_back(core_.settings.node);
  for (const auto& [other, report] : reports_) {
    if (std::ranges::count(report.unreached, node) == 0 || core_.last_now >= report.until) continue;
    if (core_.alive(other) && !core_.state.electorate.removes(other)) nodes.push_back(other);
  }
  std::ranges::sort(nodes);
  return nodes;
}

std::string Successors::unfit(Instant now, const std::string& node, Need need) const {
  if (!core_.peers.contains(node)) return node + " is not known";
  const Peer& known = core_.known_of(node);
  if (!known.facts.member) return node + " has no Redis";
  if (core_.state.electorate.removes(node)) return node + " was removed from the cluster";
  const bool must_go = need == Need::kMustGo || core_.leaving ||
                       is_outside(core_, core_.settings.node) || !core_.redis.disk_trouble.empty();
  if (known.grant && known.grant->priority_zero && !core_.redis.priority_zero && !must_go)
    return "the Redis of " + node + " has replica-priority 0";
  if (core_.state.electorate.has(node)) return unready(now, node);
  if (!is_outside(core_, node)) return node + " does not vote";
  return node + " does not vote, as the primary region is " + core_.state.electorate.region +
         "; azimuth region move changes that";
}

std::string Successors::unready(Instant now, const std::string& node) const {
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
  // A report from another region is old when it arrives. That delay must not count as lag.
  // So use the offset that this primary had when it asked for the report (at `known.heard`).
  const std::uint64_t due = core_.region_of(node) == core_.settings.region
                                ? core_.redis.offset
                                : offsets_.at(known.heard);
  const std::uint64_t behind = due > known.grant->offset ? due - known.grant->offset : 0;
  if (behind > kHandOverLagBytesMax)
    return node + " is " + std::to_string(behind) + " bytes behind";
  return {};
}

Successors::Pick Successors::best(Instant now, Need need) const {
  const auto rank = [&](const std::string& node) {
    const Grant& its = *core_.peers.at(node).grant;
    return std::tuple(!its.priority_zero, -std::ssize(unreached_by(node)),
                      -std::ssize(too_old_for(core_, node)), SIZE_MAX - place_rank(core_, node),
                      its.offset);
  };
  const std::string& region = core_.state.electorate.region;
  const bool inside = need == Need::kInside;
  Pick pick{{}, inside ? "no member is in the region " + region : "no other member votes"};
  for (const std::string& node : inside ? members_in(core_, region) : core_.other_voters()) {
    std::string flaw = unfit(now, node, need);
    if (inside && flaw.empty() && core_.peers.at(node).grant->reluctant)
      flaw = node + " has failed as primary, lacks users, or its disk fails";
    if (flaw.empty() && (pick.node.empty() || rank(node) > rank(pick.node))) pick.node = node;
    if (!flaw.empty() && !core_.is_self(node) && core_.has_redis(node))
      pick.obstacle = std::move(flaw);
  }
  return pick;
}

Successors::Pick Successors::choose(Instant now, const std::string& to, Need need) const {
  if (to.size() > kNameBytesMax) return {{}, "no node has such a name"};
  if (std::string busy = why_no_hand_over(core_, now); !busy.empty()) return {{}, std::move(busy)};
  if (to.empty()) return best(now, need);
  if (core_.is_self(to)) return {{}, to + " is the primary already"};
  if (std::string flaw = unfit(now, to, need); !flaw.empty()) return {{}, std::move(flaw)};
  // Refuse `to` if another member's Redis is too old to load a full copy from `to`. This primary's
  // Redis is exempt, since an operator can upgrade it after the switchover.
  Names older = too_old_for(core_, to);
  std::erase(older, core_.settings.node);
  if (!older.empty()) return {{}, why_too_old(older, to) + " first, or switch over to it"};
  return {to};
}

// --- automatic moves -----------------------------------------------------------------------------
// Decides when and where the primary moves automatically. All reasons for a move share the same
// preconditions, the same back-off and the same ranking of successors.

std::optional<Move> Mover::wanted_move(Instant now, bool members_change) {
  if (core_.follows(now) && !core_.lead) placement.release();
  if (members_change) placement.reset_back_off();  // the operator's change may need a move at once
  if (core_.lead && !core_.lead->ready) unready_at_ = now;
  const Names missing = cut_off(now);
  cut_off_since_ = missing.empty() ? kNever : earlier_of(cut_off_since_, now);
  offered_ = offered_ && !missing.empty();

  if (!core_.leads_undisturbed(now) || core_.change || members_change || core_.leaving ||
      core_.restore || core_.is_pledged()) {
    placement.on_rest();
    return std::nullopt;
  }
  std::optional<Move> move = needed_move(now, missing);
  // If an unreachable primary has already tried a hand-over, it may step down without a pause.
  const bool completes = move && offered_ && move->cause == Move::Cause::kCutOff;
  const bool urgent = move && move->cause != Move::Cause::kOther;
  if (!move || (placement.is_paused(now, urgent) && !completes)) return preferred_move(now);
  offered_ = move->cause == Move::Cause::kUnreached;
  placement.pause_after_attempt(now, core_.times.patience);
  return move;
}

// Returns the most urgent move of the primary, if any. For cluster.prefer, see preferred_move().
std::optional<Move> Mover::needed_move(Instant now, const Names& missing) const {
  using Cause = Move::Cause;
  const std::string& self = core_.settings.node;
  if (now >= cut_off_since_ + kAllHaveTried) {
    // The nodes in `missing` cannot reach this primary. Hand over to a successor that more nodes
    // can reach. If there is none, or a hand-over was already tried (`offered_`), step down
    // instead. Step down only if the nodes in `missing` can elect a new primary.
    const Event event{kUnreachedEvent, listed(missing) + " cannot reach " + self + " by TCP",
                      LogLevel::kWarn};
    const std::string to = successors_.best(now).node;
    const bool helps = !to.empty() && successors_.unreached_by(to).size() < missing.size();
    if ((offered_ || !helps) && others_can_elect(missing)) return Move{{}, event, Cause::kCutOff};
    if (helps) return Move{to, event, Cause::kUnreached};
  }
  // A primary outside the primary region hands over to a member inside it. To choose that member,
  // it needs fresh reports of who is in sync. Reports from distant voters take time to arrive.
  // So the primary first waits until it has been ready for the length of one lease.
  if (is_outside(core_, self) && now >= unready_at_ + core_.times.lease && core_.committed() &&
      awaiting_votes(core_).empty()) {
    const std::string to = successors_.best(now, Successors::Need::kInside).node;
    if (!to.empty()) return Move{to};
  }
  const LocalRedis& redis = core_.redis;
  if (!redis.disk_trouble.empty() && has_better_successor(now))
    return Move{{},
                {kDiskEvent, "the Redis of " + self + ": " + redis.disk_trouble, LogLevel::kWarn}};
  if (redis.priority_zero && voters_outside(core_).empty() && has_better_successor(now))
    return Move{{}, {kPreferredEvent, "the Redis of " + self + " has replica-priority 0"}};
  return std::nullopt;
}

std::optional<Move> Mover::preferred_move(Instant now) {
  const std::string& self = core_.settings.node;
  if (core_.settings.prefer.names.empty() || is_outside(core_, self)) {
    placement.on_rest();
    return std::nullopt;
  }
  const std::size_t own_rank = place_rank(core_, self);
  std::vector<Placement::Candidate> better;
  for (const std::string& node : core_.other_voters()) {
    const std::size_t rank = place_rank(core_, node);
    if (rank >= own_rank || !core_.known_of(node).facts.member) continue;
    Placement::Candidate each{node, rank, successors_.unfit(now, node), 0};
    if (each.obstacle.empty()) {
      const Grant& its = *core_.peers.at(node).grant;
      each.digest = its.prefer_digest;
      each.obstacle = its.reluctant
                          ? node + " has failed as primary, lacks users, or its disk fails"
                          : why_too_old(too_old_for(core_, node), node);
    }
    better.push_back(std::move(each));
  }
  const std::string to = placement.on_tick(now, core_.settings.prefer, std::move(better));
  if (to.empty()) return std::nullopt;
  return Move{to, {kPreferredEvent, to + " comes before " + self + " in cluster.prefer"}};
}

// Returns the nodes that answer by UDP but cannot reach this primary by TCP. Nodes that are also
// silent on UDP are left out, because a network split is no reason to move the primary.
Names Mover::cut_off(Instant now) const {
  if (!core_.lead || core_.in_split()) return {};
  Names nodes = successors_.unreached_by(core_.settings.node);
  std::erase_if(nodes, [&](const std::string& node) {
    const Peer& known = core_.known_of(node);
    return !known.grant || now - known.heard > core_.times.lease;
  });
  return nodes;
}

// Whether the nodes in `missing` could elect a better primary on their own. They need a majority of
// the voters. A voter does not count if its Redis may have lost data.
// They also need a candidate among those voters. The candidate must be more reachable than this
// node, and may lag by at most kElectionLagBytesMax.
bool Mover::others_can_elect(const Names& missing) const {
  std::size_t voters = 0;
  bool better = false;
  for (const std::string& node : missing) {
    const std::optional<Grant>& grant = core_.known_of(node).grant;
    if (!grant || !core_.state.electorate.has(node) || !grant->granted) continue;
    if (grant->has_redis && !grant->intact) continue;
    ++voters;
    better =
        better || (grant->has_redis && grant->offset + kElectionLagBytesMax >= core_.redis.offset &&
                   successors_.unreached_by(node).size() < missing.size());
  }
  return better && voters >= core_.state.electorate.majority();
}

bool Mover::has_better_successor(Instant now) const {
  return std::ranges::any_of(core_.other_voters(), [&](const std::string& voter) {
    if (!successors_.unfit(now, voter).empty()) return false;
    const Grant& its = *core_.peers.at(voter).grant;
    return !its.reluctant && (!its.priority_zero || !core_.redis.disk_trouble.empty());
  });
}

void Placement::on_rest() {
  fit_since_.clear();
  why_.clear();
}

std::string Placement::on_tick(Instant now, const Preference& preference,
                               std::vector<Candidate> better) {
  if (better.empty() || pinned_) {
    on_rest();
    if (!better.empty()) why_ = "the primary was put here by hand, and stays";
    return {};
  }
  std::map<std::string, Instant> fit;
  for (Candidate& each : better) {
    if (each.obstacle.empty() && each.digest != preference.digest()) {
      each.obstacle = each.id + " has another cluster.prefer, or a release without it";
    }
    if (each.obstacle.empty()) fit[each.id] = fit_since_.try_emplace(each.id, now).first->second;
  }
  fit_since_ = std::move(fit);
  // Choose the best-ranked member that can take over, even if another member has waited longer.
  // Otherwise the primary would move twice: first to the other member, and then to the best one.
  const Candidate& best = *std::ranges::min_element(better, {}, [this](const Candidate& each) {
    const auto since = fit_since_.find(each.id);
    const bool unfit = since == fit_since_.end();
    return std::tuple(unfit, each.rank, unfit ? kNever : since->second);
  });
  if (!best.obstacle.empty()) {
    why_ = "the primary is wanted at " + best.id + ", but " + best.obstacle;
    return {};
  }
  const Duration wait = next_wait(now, preference.after);
  why_ = "the primary moves to " + best.id + " once that has been in sync for " +
         std::to_string((wait.ms + 999) / 1000) + " s";
  if (now - fit_since_[best.id] < wait) return {};
  count_attempt(now);
  fit_since_.clear();
  return best.id;
}

void Placement::pause_after_attempt(Instant now, Duration first) {
  paused_until_ = now + next_wait(now, first);
  count_attempt(now);
}

Duration Placement::next_wait(Instant now, Duration first) {
  if ((now - attempted_at_).ms > first.ms << (kDoublingsMax + 1)) attempts_ = 0;
  return {first.ms << attempts_};
}

void Placement::count_attempt(Instant now) {
  attempts_ = std::min(attempts_ + 1, kDoublingsMax);
  attempted_at_ = now;
}

}  // namespace policy
}  // namespace azimuth
