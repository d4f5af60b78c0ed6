// Decides when and where the primary moves automatically. All reasons for a move share the same
// preconditions, the same back-off and the same ranking of successors.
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

// The delay before moving a primary that some node cannot reach. It gives all nodes time to try
// connecting, which they do every two seconds (proxy/group/network/port_watch.h).
constexpr Duration kAllHaveTried = seconds(3);
// On a lossy path, several connection attempts in a row can fail by chance. A node must then report
// the primary unreachable for this long before the primary moves.
constexpr Duration kNoLongerChance = seconds(20);
// The path to a node counts as lossy once this many Renews have gone unanswered since the node
// first reported the primary unreachable.
constexpr std::int64_t kLossyFromRenewals = 3;
// An impaired primary steps down if no healthy member has applied any of its writes for this long.
constexpr Duration kReplicationStands = seconds(5);

constexpr const char* kImpairedEvent = "primary_impaired";
constexpr const char* kUnreachedEvent = "primary_unreached";
constexpr const char* kDiskEvent = "disk_trouble";
constexpr const char* kPreferredEvent = "preferred";

bool answers_renewals(const Core& core, Instant now, const std::string& node) {
  const Peer& known = core.known_of(node);
  return known.grant && now - known.heard <= core.times.lease;
}

}  // namespace

std::optional<Move> Mover::wanted_move(Instant now, bool members_change) {
  if (core_.follows(now) && !core_.lead) placement.release();
  // An operator's change of members may require the primary to move at once.
  if (members_change) placement.reset_back_off();
  if (core_.lead && !core_.lead->ready) unready_at_ = now;
  const Names missing = cut_off(now);
  cut_off_since_ = missing.empty() ? kNever : earlier_of(cut_off_since_, now);
  offered_ = offered_ && !missing.empty();
  if (missing.empty()) unanswered_before_.clear();
  for (const std::string& node : missing)
    unanswered_before_.emplace(node, core_.known_of(node).unanswered);

  if (!core_.leads_undisturbed(now) || core_.change || members_change || core_.leaving ||
      core_.restore || core_.is_pledged()) {
    placement.on_rest();
    return std::nullopt;
  }
  std::optional<Move> move = needed_move(now, missing);
  // If a hand-over away from an unreachable primary has failed (`offered_`), the primary steps down
  // instead. Stepping down completes the same attempt, so the back-off between attempts does not
  // apply.
  const bool completes = move && offered_ && move->cause == Move::Cause::kCutOff;
  const bool urgent = move && move->cause != Move::Cause::kOther;
  if (!move || (placement.is_paused(now, urgent) && !completes)) return preferred_move(now);
  offered_ = move->cause == Move::Cause::kUnreached;
  placement.pause_after_attempt(now, core_.times.patience);
  return move;
}

// Returns the most urgent move of the primary, if any. For cluster.prefer, see preferred_move().
std::optional<Move> Mover::needed_move(Instant now, const Names& missing) const {
  const std::string& self = core_.settings.node;
  if (std::optional<Move> move = unreached_move(now, missing)) return move;
  if (std::optional<Move> move = impaired_move(now)) return move;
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
  if (core_.lead->invited && !is_to_vote(core_, self) && has_better_successor(now))
    return Move{{}, {kPreferredEvent, self + " has no vote, and has passed its data on"}};
  return std::nullopt;
}

// The nodes in `missing` cannot reach this primary. Hand over to a successor that more nodes can
// reach. If there is none, or a hand-over was already tried (`offered_`), step down instead. Step
// down only if the nodes in `missing` can elect a new primary.
std::optional<Move> Mover::unreached_move(Instant now, const Names& missing) const {
  const bool lossy = std::ranges::all_of(missing, [&](const std::string& node) {
    return core_.known_of(node).unanswered >= unanswered_before_.at(node) + kLossyFromRenewals;
  });
  if (now < cut_off_since_ + (lossy ? kNoLongerChance : kAllHaveTried)) return std::nullopt;
  const auto is_better = [&](const std::string& node) {
    return !node.empty() && successors_.unreached_by(node).size() < missing.size();
  };
  const Event event{kUnreachedEvent,
                    listed(missing) + " cannot reach " + core_.settings.node + " by TCP",
                    LogLevel::kWarn};
  const std::string to = successors_.best(now).node;
  if ((offered_ || !is_better(to)) && others_can_elect(missing, is_better))
    return Move{{}, event, Move::Cause::kCutOff};
  if (is_better(to)) return Move{to, event, Move::Cause::kUnreached};
  return std::nullopt;
}

// An impaired primary (slow to reach, or losing packets) hands over to a healthy member (I17). If
// its writes no longer reach any healthy member, no successor can catch up, so it steps down
// instead. Its unreplicated writes must then be merged into the new primary later.
std::optional<Move> Mover::impaired_move(Instant now) const {
  if (!core_.impaired) return std::nullopt;
  Names well = core_.other_voters();
  std::erase_if(well, [&](const std::string& node) {
    return !answers_renewals(core_, now, node) || core_.known_of(node).facts.impaired;
  });
  const auto may_lead = [&](const std::string& node) {
    const Grant& its = *core_.peers.at(node).grant;
    return its.has_redis && !its.priority_zero && !its.reluctant;
  };
  const auto advances = [&](const std::string& node) {
    return may_lead(node) && successors_.stands_still_for(now, node) < kReplicationStands;
  };
  Event event{kImpairedEvent, core_.settings.node + " is impaired", LogLevel::kWarn};
  if (std::ranges::none_of(well, advances)) {
    if (!others_can_elect(well, may_lead)) return std::nullopt;
    event.text += ", and its writes reach no healthy member";
    return Move{{}, event, Move::Cause::kCutOff};
  }
  const Successors::Need need = Successors::Need::kWell;
  if (successors_.best(now, need, Successors::Lag::kAllowed).node.empty()) return std::nullopt;
  return Move{.to = {}, .event = event, .need = need};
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
    Placement::Candidate each{node, rank, successors_.unfit(now, node, Successors::Need::kWell), 0};
    if (each.obstacle.empty()) {
      const Grant& its = *core_.peers.at(node).grant;
      each.digest = its.prefer_digest;
      each.obstacle =
          its.reluctant ? node + kReluctantText : why_too_old(too_old_for(core_, node), node);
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
  std::erase_if(nodes,
                [&](const std::string& node) { return !answers_renewals(core_, now, node); });
  return nodes;
}

// Whether the nodes in `others` could elect a better primary without this node. They must include a
// majority of the voters, not counting a voter whose Redis may have lost data. One of the counted
// voters must also satisfy `is_better`, and lag by at most kElectionLagBytesMax.
bool Mover::others_can_elect(const Names& others,
                             const std::function<bool(const std::string&)>& is_better) const {
  std::size_t voters = 0;
  bool better = false;
  for (const std::string& node : others) {
    const std::optional<Grant>& grant = core_.known_of(node).grant;
    if (!grant || !core_.state.electorate.has(node) || !grant->granted) continue;
    if (grant->has_redis && !grant->intact) continue;
    ++voters;
    better =
        better || (grant->has_redis && grant->offset + kElectionLagBytesMax >= core_.redis.offset &&
                   is_better(node));
  }
  return better && voters >= core_.state.electorate.majority();
}

bool Mover::has_better_successor(Instant now) const {
  return std::ranges::any_of(core_.other_voters(), [&](const std::string& voter) {
    if (!successors_.unfit(now, voter).empty()) return false;
    const Peer& its = core_.peers.at(voter);
    const bool comes_last = its.grant->priority_zero || its.facts.impaired;
    return !its.grant->reluctant && (!comes_last || !core_.redis.disk_trouble.empty());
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
  // Choose the best-ranked member that can take over, even if another member has been ready for
  // longer. Otherwise the primary would move twice: first to the other member, and then to the best
  // one.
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
