// Where the primary should move without an operator's command. All causes share one guard, one
// back-off (placement.h) and one ranking of successors.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/policies.h"

namespace azimuth::policy {
namespace {

// Connections are tried every two seconds (proxy/group/network/port_watch.h).
constexpr Duration kAllHaveTried = seconds(3);

constexpr const char* kUnreachedEvent = "primary_unreached";
constexpr const char* kDiskEvent = "disk_trouble";
constexpr const char* kPreferredEvent = "preferred";

}  // namespace

std::optional<Move> Mover::wanted_move(Instant now, bool members_change) {
  if (core_.follows(now) && !core_.lead) placement.release();
  if (members_change) placement.reset_back_off();  // a newly named region is not to wait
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
  // To stand aside after a failed hand-over completes that attempt, and so does not wait.
  const bool completes = move && offered_ && move->cause == Move::Cause::kCutOff;
  if (!move || (placement.is_paused(now) && !completes)) return preferred_move(now);
  offered_ = move->cause == Move::Cause::kUnreached;
  placement.pause_after_attempt(now, core_.times.patience);
  return move;
}

// The most urgent cause comes first.
std::optional<Move> Mover::needed_move(Instant now, const Names& missing) const {
  using Cause = Move::Cause;
  const std::string& self = core_.settings.node;
  if (now >= cut_off_since_ + kAllHaveTried) {
    // Replicas that cannot reach the primary mostly cannot catch up, so a hand-over often fails.
    // The primary then stands aside, and its last writes are merged afterwards.
    const Event event{kUnreachedEvent, listed(missing) + " cannot reach " + self + " by TCP"};
    const std::string to = successors_.best(now).node;
    const bool helps = !to.empty() && successors_.unreached_by(to).size() < missing.size();
    if ((offered_ || !helps) && others_can_elect(missing)) return Move{{}, Cause::kCutOff, event};
    if (helps) return Move{to, Cause::kUnreached, event};
  }
  // A lapse of the lease cuts the tunnels, and a far voter's Grants tell of that only later.
  if (is_outside(core_, self) && now >= unready_at_ + core_.times.lease && core_.committed() &&
      awaiting_votes(core_).empty()) {
    const std::string to = successors_.best(now, Successors::Need::kInside).node;
    if (!to.empty()) return Move{to, Cause::kRegion};
  }
  const LocalRedis& redis = core_.redis;
  if (!redis.disk_trouble.empty() && has_better_successor(now))
    return Move{{}, Cause::kDisk, {kDiskEvent, "the Redis of " + self + ": " + redis.disk_trouble}};
  if (redis.priority_zero && voters_outside(core_).empty() && has_better_successor(now))
    return Move{{},
                Cause::kPriorityZero,
                {kPreferredEvent, "the Redis of " + self + " has replica-priority 0"}};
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
  for (const std::string& node : core_.other_voters(core_.state.electorate)) {
    const std::size_t rank = place_rank(core_, node);
    if (rank >= own_rank || (core_.peers.contains(node) && !core_.has_redis(node))) continue;
    Placement::Candidate each{node, rank, successors_.unfit(now, node), 0};
    if (each.obstacle.empty()) {
      const Grant& its = *core_.peers.at(node).grant;
      each.digest = its.prefer_digest;
      each.obstacle = its.reluctant ? node + " has failed to lead, lacks users, or its disk fails"
                                    : why_too_old(too_old_for(core_, node), node);
    }
    better.push_back(std::move(each));
  }
  const std::string to = placement.on_tick(now, core_.settings.prefer, std::move(better));
  if (to.empty()) return std::nullopt;
  return Move{to,
              Move::Cause::kPreferred,
              {kPreferredEvent, to + " comes before " + self + " in cluster.prefer"}};
}

// The nodes that cannot reach this primary by TCP. A node that datagrams do not reach either is in
// a partition, which unseats nobody.
Names Mover::cut_off(Instant now) const {
  if (!core_.lead || core_.in_split()) return {};
  Names nodes = successors_.unreached_by(core_.settings.node);
  std::erase_if(nodes, [&](const std::string& node) {
    const auto found = core_.peers.find(node);
    return found == core_.peers.end() || !found->second.grant ||
           now - found->second.heard > core_.times.lease;
  });
  return nodes;
}

// Whether an election without this primary would find a better one. A majority must miss the
// primary, vouch for its own data, and not be too far behind (choice.h).
bool Mover::others_can_elect(const Names& missing) const {
  std::size_t voters = 0;
  bool better = false;
  for (const std::string& node : missing) {
    const std::optional<Grant>& grant = core_.peers.find(node)->second.grant;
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
  return std::ranges::any_of(
      core_.other_voters(core_.state.electorate), [&](const std::string& voter) {
        if (!successors_.unfit(now, voter).empty()) return false;
        const Grant& its = *core_.peers.at(voter).grant;
        return !its.reluctant && (!its.priority_zero || !core_.redis.disk_trouble.empty());
      });
}

}  // namespace azimuth::policy
