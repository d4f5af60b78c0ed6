// `data_dir/merge-ID.spool`: a copy of the present primary's replication stream, from the offset at
// which the former primary diverged (the fork). It lets a merge continue after the primary's
// backlog has lost that offset.
// Invariant: the file holds only whole commands of the present history. It is not synced, so after
// a crash a torn end is cut off and read again from the primary. Errors are thrown as a Failure.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "health/leadership/group_state.h"
#include "health/merge/touches.h"
#include "proxy/merge/progress.h"
#include "proxy/merge/redis.h"
#include "proxy/net/files.h"

namespace azimuth::merge {

// The state that one merge attempt saves for the next. An offset is 0 until it is known.
struct SpoolNotes {
  int first_db = kUnknownDb;
  // The primary's replication offset when this merge first connected to the primary.
  std::uint64_t met = 0;
  std::uint64_t finished = 0;  // the primary's offset when all keys were merged
  KeyCounts counts{};          // valid once `finished` is set
};

class Spool {
 public:
  // Opens the spool, which begins at the offset `fork`. An earlier attempt's file is truncated to
  // the part that still belongs to the history `forks`.
  Spool(std::filesystem::path path, const std::vector<Fork>& forks, std::uint64_t fork);

  std::uint64_t begin() const { return begin_; }
  std::uint64_t end() const { return end_; }
  // Takes the bytes of the next command. They are in the file after flush().
  void append(std::string_view command);
  void flush();
  // Calls `take` with each command in the file. Returns the offset of the last one's end.
  std::uint64_t replay(const TakeCommand& take) const;

  const SpoolNotes& notes() const { return notes_; }
  void set_notes(const SpoolNotes& notes);

 private:
  bool read_header();
  std::string read_at(std::uint64_t place, std::size_t count) const;
  void write_at(std::uint64_t place, std::string_view bytes) const;
  void cut_at(std::uint64_t offset);

  const std::filesystem::path path_;
  const OwnedFd file_;
  const std::uint64_t begin_;
  std::uint64_t end_;
  std::string replid_;  // the replication id of the primary that was read last
  SpoolNotes notes_;
  std::string unwritten_;
};

}  // namespace azimuth::merge
