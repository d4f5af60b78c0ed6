#include "health/operations/power_cut.h"

#include <algorithm>
#include <format>
#include <map>
#include <string>
#include <utility>

#include "conf/text.h"
#include "health/base/why.h"
#include "health/leadership/choice.h"
#include "health/leadership/consensus/report.h"
#include "health/leadership/leadership_types.h"

namespace azimuth {
namespace power_cut {
namespace {

using Ids = std::vector<std::string>;

// What a node's Redis would load after the power cut.
enum class Disk : std::uint8_t { kNoRedis, kNothing, kSnapshot, kAof, kSyncedAof };

// The cluster at the moment of the power cut.
struct Setup {
  Electorate electorate;
  std::string leader;
  std::map<std::string, Disk> disks;  // by member or witness
  std::optional<Duration> force_after;
  std::uint64_t quorum_epoch = 0;  // as in MembersState, but counted like kEpoch
  bool has_checkpoints = true;
  bool has_old_snapshots = false;  // they are stale

  Ids with(Disk disk) const {
    Ids ids;
    for (const auto& [id, its] : disks)
      if (its == disk) ids.push_back(id);
    return ids;
  }
  bool is_diskless() const {
    return std::ranges::all_of(disks, [](const auto& one) { return one.second <= Disk::kNothing; });
  }
};

// Only the order of epochs and offsets matters to an election, so these stand for the real ones.
constexpr std::uint64_t kEarlierEpoch = 1, kEpoch = 2;
constexpr Position kBegin{kEpoch, 100}, kSaved{kEpoch, 200}, kLast{kEpoch, 300};
constexpr const char* kReplid = "current";

std::vector<Fork> forks() { return {{kEpoch, kReplid, kBegin.offset}}; }

LocalRedis restarted_redis(const Setup& setup, Disk disk) {
  LocalRedis redis;
  redis.alive = redis.master = disk != Disk::kNoRedis;
  redis.run_id = redis.replid = "restarted";
  redis.empty = disk <= Disk::kNothing;
  redis.keeps_nothing = disk == Disk::kNothing;
  redis.forgets_offset = redis.has_appended = disk >= Disk::kAof;
  const Position end = disk == Disk::kSnapshot ? kSaved : kLast;
  if (!redis.empty && setup.has_checkpoints) redis.checkpoints = {{0, end, kReplid, end.offset}};
  if (disk == Disk::kSnapshot) {
    redis.replid2 = kReplid;
    redis.offset = end.offset;
    redis.second_offset = static_cast<std::int64_t>(end.offset) + 1;
  }
  return redis;
}

Promise promise_of(const Setup& setup, const std::string& node, Disk disk) {
  GroupState state;
  state.node = node;
  state.promised = state.accepted = kEpoch;
  state.leader = setup.leader;
  state.electorate = setup.electorate;
  state.forks = forks();
  state.adopted = true;
  state.members.quorum_epoch = setup.quorum_epoch;
  state.members.diskless = setup.is_diskless();
  if (setup.has_checkpoints && !setup.is_diskless()) state.members.checkpoints_from = kBegin;
  if (disk == Disk::kSyncedAof) state.members.synced_from = kBegin;
  Promise promise = promise_about(state, restarted_redis(setup, disk), true);
  promise.has_redis = disk != Disk::kNoRedis;
  promise.writes.quorum_epoch = setup.quorum_epoch;
  if (setup.has_old_snapshots) promise.writes.stale_below = kLast;
  return promise;
}

// Whether the election finds a primary without `missing`, however long that takes.
bool goes_on(const Setup& setup, const std::string& missing) {
  Promises promises;
  Holdings non_voters;
  for (const auto& [node, disk] : setup.disks) {
    if (node == missing) continue;
    const Promise& promise = promises[node] = promise_of(setup, node, disk);
    if (!setup.electorate.has(node)) non_voters[node] = holding_in(promise);
  }
  const std::vector<Fork> table = forks();
  Question question{
      setup.electorate,
      list_entrants(setup.electorate, promises, non_voters, setup.with(Disk::kNoRedis)), table};
  AbsenceTimer timer(setup.force_after);
  question.trusts_leader = timer.may_skip_wait();
  const Choice first = choose(question);
  timer.on_failed_ballot({}, first.stake, !first.without_absent.empty());
  const Instant in_the_end{kNever.ms - 1};
  question.accepted = timer.accepted(in_the_end);
  return timer.forces(in_the_end) || !choose(question).winner.empty();
}

// Returns the voters without which the cluster would wait for an operator.
Ids awaited(const Setup& setup) {
  Ids voters = setup.electorate.voters;
  std::erase_if(voters, [&](const std::string& voter) { return goes_on(setup, voter); });
  return voters;
}

// Returns `setup` with another value in one field, to find out whether that field causes a wait.
template <typename T>
Setup but(Setup setup, T Setup::* field, std::type_identity_t<T> value) {
  setup.*field = std::move(value);
  return setup;
}

std::optional<Disk> disk_of(const NodeRecord& node) {
  if (!node.tells_disk) return std::nullopt;
  if (!node.member) return Disk::kNoRedis;
  // A member that is not in sync may be stale.
  if (!node.redis_ready || !node.readable) return std::nullopt;
  if (node.syncs_each_write) return Disk::kSyncedAof;
  if (node.has_aof) return Disk::kAof;
  if (node.needs_checkpoints) return Disk::kSnapshot;
  return node.keeps_nothing ? std::optional(Disk::kNothing) : std::nullopt;
}

Finding ok_outlook(std::string text) {
  return {Finding::Level::kOk, "power_cut", "cluster", std::move(text)};
}

std::string waits_because(const Setup& setup, const std::string& reason) {
  const Ids voters = awaited(setup);
  const bool is_any = voters.size() + setup.with(Disk::kNoRedis).size() >= setup.disks.size();
  return std::format("after a power cut with {} missing, the cluster would wait for you: {}",
                     is_any ? "one member" : joined(voters, " or "), reason);
}

Finding of_no_wait(const Setup& setup) {
  std::string text = "after a power cut with one member missing, the cluster would go on by itself";
  if (!awaited(but(setup, &Setup::force_after, std::nullopt)).empty())
    return ok_outlook(text + ", but only because cluster.force_after_ms accepts any loss");
  if (awaited(but(setup, &Setup::has_old_snapshots, true)).empty())
    return ok_outlook(setup.is_diskless() ? text + ", without data" : text);
  text += std::format(", unless the snapshots lack over {} MiB of writes", kStaleLagBytes / kMiB);
  if (setup.quorum_epoch != 0) text += ", or were saved before the last change of primary";
  return ok_outlook(text);
}

// Explains a wait that only `quorum` writes or `strong` reads cause.
Finding of_quorum_wait(const Setup& setup, bool is_needed) {
  const char* const files =
      setup.is_diskless() ? "no member saves its data" : "not every member has appendfsync always";
  if (is_needed) {
    return ok_outlook(waits_because(
        setup, std::format("clients use `quorum` writes or `strong` reads, and {}", files)));
  }
  if (setup.quorum_epoch != kEpoch) {
    return ok_outlook(waits_because(
        setup, std::format("it may have had a `quorum` write or a `strong` read, and {}", files)));
  }
  std::string step =
      std::format("run `azimuth switchover`, once no client has sent such a request for {} seconds",
                  kExpectQuorumFor.ms / 1000);
  if (!awaited(but(setup, &Setup::quorum_epoch, kEarlierEpoch)).empty()) {
    step.insert(0, "if that matters, give every member an append-only file, and then ");
  } else if (!setup.with(Disk::kSnapshot).empty()) {
    step += "; the members' next snapshots then end the wait";
  }
  const char* const reason =
      "no listener asks for `quorum` writes or `strong` reads, but this primary has served one, or "
      "a restore";
  return warning_of("power_cut", "cluster", waits_because(setup, reason), step);
}

// `is_needed` says that clients rely on `quorum` writes or `strong` reads.
Finding predict(const Setup& setup, bool is_needed) {
  if (awaited(setup).empty()) return of_no_wait(setup);
  if (setup.electorate.voters.size() == setup.electorate.majority())
    return ok_outlook(waits_because(setup, "the other voters are no majority"));
  const Setup unforced = but(setup, &Setup::force_after, std::nullopt);
  const Setup async = but(unforced, &Setup::quorum_epoch, 0);
  if (!awaited(async).empty()) {
    const Ids unsaved = setup.with(Disk::kNothing);
    const bool is_placed = awaited(but(async, &Setup::has_checkpoints, true)).empty();
    return ok_outlook(waits_because(setup, is_placed || unsaved.empty()
                                               ? "the primary cannot store its position in Redis"
                                               : "no data is saved at " + listed(unsaved)));
  }
  if (!awaited(but(setup, &Setup::quorum_epoch, 0)).empty()) {
    return ok_outlook(waits_because(setup, setup.force_after == Duration{}
                                               ? "cluster.force_after_ms is 0"
                                               : "cluster.force_after_ms elects no empty Redis"));
  }
  return of_quorum_wait(setup, is_needed);
}

}  // namespace
}  // namespace power_cut

void QuorumUse::on_request(Instant now) {
  if (last_ == kNever || now >= last_ + kPause) first_ = now;
  last_ = now;
}

bool QuorumUse::is_regular(Instant now) const {
  return last_ > first_ + kExpectQuorumFor && now < last_ + kPause;
}

std::optional<Finding> power_cut_finding(const GroupState& own,
                                         const std::vector<const NodeRecord*>& nodes,
                                         std::optional<Duration> force_after) {
  power_cut::Setup setup{own.electorate, own.leader, {}, force_after};
  power_cut::Ids unknown = own.electorate.voters;
  bool is_needed = false;
  for (const NodeRecord* node : nodes) {
    is_needed = is_needed || node->needs_quorum;
    const std::optional<power_cut::Disk> disk = power_cut::disk_of(*node);
    if (!disk || !(node->member || own.electorate.has(node->id))) continue;
    setup.disks[node->id] = *disk;
    std::erase(unknown, node->id);
  }
  if (setup.disks.size() + unknown.size() < 2) return std::nullopt;
  if (!unknown.empty()) {
    return power_cut::ok_outlook(
        "it is not known whether the cluster would wait for you after a power cut: " +
        listed(unknown) + (unknown.size() == 1 ? " is" : " are") +
        " unreachable, not in sync, or of an older release");
  }
  const std::uint64_t last = own.members.quorum_epoch;
  if (last != 0) setup.quorum_epoch = power_cut::kEarlierEpoch;
  if (is_needed || last >= own.accepted) setup.quorum_epoch = power_cut::kEpoch;
  setup.has_checkpoints = own.members.checkpoints_from != kNoLimit || setup.is_diskless();
  return power_cut::predict(setup, is_needed);
}

}  // namespace azimuth
