// Finds writes of clients in a primary's replication stream. An offset alone shows no write, since
// pings, checkpoints, messages and expiry move it too.
//
// Invariant: each mark stands for a real write. Writes may be missed, because only the beginning of
// each piece of the stream is read, which keeps the cost low under load. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/history/facts.h"
#include "health/merge/command.h"

namespace azimuth::history {

class WriteWatch {
 public:
  // The term begins at `begin`. `earlier` are the marks that it had before the node restarted.
  explicit WriteWatch(Position begin = {}, std::vector<WriteMark> earlier = {});

  // Takes the stream's next `bytes`, which end at `offset`.
  void on_stream(Instant now, std::uint64_t offset, std::string_view bytes);
  // Oldest first, and at most kWriteMarksMax. The recent ones are closer together.
  const std::vector<WriteMark>& marks() const { return marks_; }
  // The offset of the last FLUSHALL or FLUSHDB, as in WriteMark; 0 if there was none.
  std::uint64_t flushed_at() const { return flushed_at_; }

 private:
  void add(Instant now, WriteMark mark);

  Position begin_;
  std::optional<std::uint64_t> checkpoint_;  // as in WriteMark, for the next write
  std::uint64_t flushed_at_ = 0;
  std::vector<WriteMark> marks_;
  std::optional<Instant> added_at_;  // when this object last added a mark
  merge::Words words_;               // kept only for its memory
};

}  // namespace azimuth::history
