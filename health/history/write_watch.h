// Finds writes of clients in a primary's replication stream. An offset alone shows no write, since
// pings, checkpoints, messages and expiry move it too.
//
// Invariant: each mark stands for a real write. Writes and checkpoints may be missed, which keeps
// the cost low under load: the watch loses its place beyond some 32,000 commands a second or 4,000
// at once, and in a cut command of many words. It goes on when a piece begins with a command. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/history/cut_command.h"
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
  std::size_t read(std::uint64_t at, std::string_view bytes, std::optional<WriteMark>& latest);
  void add(Instant now, WriteMark mark);

  Position begin_;
  std::optional<std::uint64_t> checkpoint_;  // as in WriteMark, for the next write
  std::uint64_t flushed_at_ = 0;
  std::vector<WriteMark> marks_;
  std::optional<Instant> added_at_;  // when this object last added a mark
  Instant read_at_{};                // when the last piece came
  std::uint64_t allowed_ = 0;        // how many more commands may be read
  std::uint64_t seen_ = 0;           // where the last piece ended
  std::optional<CutCommand> cut_;    // the command that goes on behind `seen_`
  merge::Words words_;               // kept only for its memory
};

}  // namespace azimuth::history
