// Chooses the file that a starting Redis loads. With `appendonly yes` Redis ignores its snapshot,
// and with `appendonly no` it ignores its append-only file (AOF). If the ignored file has the later
// writes, Redis starts with old data or none, and later overwrites that file.
//
// Both azimuth's own start of Redis and the chart's `azimuth prepare-aof` decide here. Pure.
#pragma once

#include <cstdint>
#include <optional>

namespace azimuth {

// Whether Redis is appending its writes to a complete AOF, from which it could restart.
enum class AofUse : std::uint8_t { kUnknown, kOn, kOff };

enum class Starter : std::uint8_t {
  // Azimuth runs Redis. It sets Redis's arguments, and has watched the previous process.
  kAzimuth,
  // An init container runs before Redis, and can change only files. Its record of the previous
  // process may be outdated, because a rollback of the chart turns the AOF off unnoticed.
  kPod,
};

// Times count from 1970. Those in nanoseconds are modification times, by the volume's clock.
struct StartFacts {
  Starter starter = Starter::kAzimuth;
  // Redis's configuration for this start.
  bool wants_aof = false, has_save_points = false;
  // The starter's record of the previous process.
  AofUse last_aof = AofUse::kUnknown;
  // Each is nullopt if there is no such file. An AOF counts only once its first rewrite has ended.
  std::optional<std::int64_t> snapshot_written_ns = {}, aof_written_ns = {};

  // Only for kAzimuth: a member's Redis has saved the snapshot at an orderly stop as a replica, and
  // neither file has changed since.
  bool is_last_save = false;

  // Only for kPod: when the snapshot began, by Redis's clock, if its header says so.
  std::optional<std::int64_t> snapshot_began_s = {};
  // Only for kPod: the cluster's history, as this node has saved it, has all writes of the
  // snapshot.
  bool is_snapshot_in_history = false;
  // Only for kPod: the volume could keep the present AOF beside a new one.
  bool has_room = true;
  // Only for kPod: the AOF is shorter than the node has seen it (health/merge/changed_files.h).
  bool is_aof_changed = false;
};

// What Redis loads. If that file does not exist, Redis starts empty.
enum class StartFile : std::uint8_t {
  kAof,
  kSnapshot,         // and Redis keeps no AOF
  kSnapshotThenAof,  // Redis starts with `appendonly no`, and gets its AOF after the load
  kSnapshotAsAof,    // a copy of the snapshot becomes the AOF, which has no replication position
  kRefused,          // Redis must not start: it would ignore an AOF that has the latest writes
};

// What happens to the present AOF before Redis starts.
enum class OldAof : std::uint8_t { kStays, kSetAside, kDeleted };

struct StartChoice {
  StartFile file = StartFile::kAof;
  OldAof old_aof = OldAof::kStays;
  bool parked = false;               // see health/redis/parked.h
  bool forgets_past = false;         // the node's file merge.past must be removed
  bool sets_snapshot_aside = false;  // the snapshot is newer than the AOF that Redis loads

  friend bool operator==(const StartChoice&, const StartChoice&) = default;
};

StartChoice choose_start_file(const StartFacts& facts);

}  // namespace azimuth
