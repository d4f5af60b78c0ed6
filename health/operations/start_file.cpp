#include "health/operations/start_file.h"

#include <algorithm>

namespace azimuth {
namespace {

constexpr std::int64_t kFileTicksPerSecond = 1'000'000'000;

bool is_aof_written_last(const StartFacts& facts) {
  return facts.aof_written_ns > facts.snapshot_written_ns;
}

// Whether the snapshot has later data than the AOF.
bool is_aof_outdated(const StartFacts& facts) {
  if (!facts.snapshot_written_ns) return false;
  if (!facts.aof_written_ns) return true;
  if (facts.starter == Starter::kAzimuth)
    return facts.last_aof == AofUse::kOff && !is_aof_written_last(facts);
  // A pod has only the times to go by. A snapshot lacks the writes after its beginning. The file's
  // own time is an upper bound for that, because the volume may have another clock than Redis.
  const std::int64_t written_s = *facts.snapshot_written_ns / kFileTicksPerSecond;
  const std::int64_t began_s = std::min(written_s, facts.snapshot_began_s.value_or(written_s));
  // The margin covers the rounding to seconds, and the time from Redis's fork to the header.
  return began_s > *facts.aof_written_ns / kFileTicksPerSecond + 1;
}

}  // namespace

StartChoice choose_start_file(const StartFacts& facts) {
  const bool by_azimuth = facts.starter == Starter::kAzimuth;
  const bool parked = by_azimuth && facts.is_last_save && facts.snapshot_written_ns;
  const bool had_aof = facts.last_aof == AofUse::kOn;
  if (!facts.wants_aof) {
    // A Redis with `save ""` asks for no persistence at all, so it may lose the AOF's writes.
    const bool loses = had_aof && is_aof_written_last(facts) && facts.has_save_points && !parked;
    return {.file = loses ? StartFile::kRefused : StartFile::kSnapshot, .parked = parked};
  }
  const bool outdated = is_aof_outdated(facts);
  if (!outdated && !parked) return {.file = StartFile::kAof};
  // An AOF that was off may hold writes that Redis never loaded, so it is set aside. The AOF of a
  // parked Redis otherwise stays, and is loaded if the snapshot turns out to be damaged.
  if (by_azimuth) {
    const OldAof old = outdated && facts.aof_written_ns ? OldAof::kSetAside : OldAof::kStays;
    return {.file = StartFile::kSnapshotThenAof, .old_aof = old, .parked = parked};
  }
  // The last Redis kept this AOF, so the snapshot has no more than what somebody has cut out of it.
  // The snapshot is kept in case the cut was a power cut's, and must not win at the next start.
  if (facts.is_aof_changed && facts.aof_written_ns)
    return {.file = StartFile::kAof, .sets_snapshot_aside = true};
  // An AOF loses the snapshot's position, and a first AOF has no checkpoint. The node would then go
  // by merge.past, which lacks the hand-over of a primary that has just stopped. It would suspect a
  // split, and save all data on its own volume. Without that file it goes by group.state.
  return {.file = StartFile::kSnapshotAsAof,
          .old_aof = had_aof || !facts.has_room ? OldAof::kDeleted : OldAof::kSetAside,
          .forgets_past = !had_aof && facts.is_snapshot_in_history};
}

}  // namespace azimuth
