// The files of a redis-server, as Redis 7.0 keeps them.
//
// Invariants: written data survives a crash of Redis, but only fsynced data survives a power cut.
// After a full resync, or a start without the AOF, the old AOF stays unchanged until a rewrite has
// ended. This code does no I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "health/operations/start_file.h"
#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

struct AppendOnlyFile {
  DataSet data;
  // The next three fields describe the AOF's base, which is the snapshot that the last rewrite
  // put at the start of the file. Azimuth's checkpoint (a replication position stored in the data)
  // counts as one key in `base_keys`.
  std::uint32_t base_keys = 0;
  std::uint64_t base_bytes = 0;
  std::size_t base_changes = 0;
  Time changed_at = 0;  // up to a second late

  // Whether INFO can tell this file from the empty AOF that Redis creates when it finds none.
  bool has_content() const { return base_keys > 0 || data.bytes > base_bytes; }
};

class RedisDisk {
 public:
  std::optional<Snapshot> snapshot;  // dump.rdb
  Time snapshot_at = 0;
  // What those who start Redis keep beside its files: aof.off or aof-in-use, and last.save.
  AofUse noted_aof = AofUse::kUnknown;
  std::string last_save;

  // Changes whenever the snapshot or the AOF does.
  std::string signature() const;

  // Returns the AOF, or nullopt if Redis has never written one.
  const std::optional<AppendOnlyFile>& file() const { return written_; }

  // Brings the AOF up to date, without an fsync. Here and below, `memory` is Redis's current data.
  void write(const DataSet& memory, Time now);
  void flush(const DataSet& memory, Time now);
  void begin_rewrite() { rewrites_ = true; }
  void end_rewrite(const DataSet& memory, Time now);
  void on_full_sync(const DataSet& memory, Time now);
  void on_start(bool with_aof);
  // CONFIG SET appendonly yes, after a start without the AOF.
  void on_switched_on(const DataSet& memory);
  void remove_aof() { written_ = flushed_ = std::nullopt; }
  void lose_tail() { written_ = flushed_; }

  bool appends() const { return appends_; }
  bool rewrites() const { return rewrites_; }
  // Returns the lines of INFO that describe the AOF.
  std::string info(const DataSet& memory) const;

 private:
  std::optional<AppendOnlyFile> written_, flushed_;
  bool appends_ = true, rewrites_ = false;
  // DataSet::bytes when the AOF was switched on, until its first rewrite ends.
  std::optional<std::uint64_t> switched_on_at_;
};

}  // namespace azimuth::sim
