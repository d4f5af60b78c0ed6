// The files of a redis-server, as Redis 7.0 keeps them.
//
// Invariants: what is written survives the process, and only what is flushed survives a power cut.
// After a full sync the old append-only file stays as it is until a rewrite has ended. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

struct AppendOnlyFile {
  DataSet data;
  // What the last rewrite put at its beginning.
  std::uint32_t base_keys = 0;  // a checkpoint counts as one
  std::uint64_t base_bytes = 0;

  // Otherwise INFO cannot tell it from the file that Redis makes where it finds none.
  bool has_content() const { return base_keys > 0 || data.bytes > base_bytes; }
};

class RedisDisk {
 public:
  std::optional<Snapshot> snapshot;  // dump.rdb

  // Empty until Redis has written it for the first time.
  const std::optional<AppendOnlyFile>& file() const { return written_; }

  // `memory` is what Redis holds at that moment.
  void write(const DataSet& memory);
  void flush(const DataSet& memory);
  void begin_rewrite() { rewrites_ = true; }
  void end_rewrite(const DataSet& memory);
  void on_full_sync(const DataSet& memory);
  void on_start();
  void lose_tail() { written_ = flushed_; }

  bool appends() const { return appends_; }
  bool rewrites() const { return rewrites_; }
  // The file's lines of INFO.
  std::string info(const DataSet& memory) const;

 private:
  std::optional<AppendOnlyFile> written_, flushed_;
  bool appends_ = true, rewrites_ = false;
};

}  // namespace azimuth::sim
