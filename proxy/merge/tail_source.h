// Says where the commands of a tail (a former primary's unreplicated writes) can be read, and how
// exactly they are known. They come from the local Redis's backlog, or from its append-only file.
// Owned by the thread that saves the tail.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>

#include "health/merge/touches.h"
#include "proxy/merge/appended.h"
#include "proxy/merge/progress.h"
#include "proxy/merge/redis.h"
#include "proxy/merge/save.h"
#include "proxy/merge/survey.h"

namespace azimuth::merge {

// All functions may block, and throw Failure.
class TailSource {
 public:
  // `redis` is connected to the local Redis, and `info` is its INFO. `loser` must outlive this.
  TailSource(const FormerPrimary& loser, Redis& redis, const Info& info);

  // The loser's split, which ends where the commands do.
  const Split& split() const { return split_; }
  // Set if the commands come from the AOF.
  const std::optional<AofTail>& aof() const { return finding_.tail; }
  // False if only a comparison of all data can show the writes.
  bool has_commands() const { return has_commands_; }
  // The primary may have the commands that end at this offset or before; 0 if it has none.
  std::uint64_t doubt_ends() const { return doubt_ends_; }
  // Whether all writes beyond the fork are known, one by one.
  bool is_exact() const { return has_commands_ && doubt_ends_ == 0; }
  // A clause for operators, for a tail that is not exact or could not be saved as such.
  std::string why_inexact() const;
  // Whether release 0.6.0 compared the values of such a tail (`Loser::formerly`).
  bool was_formerly_compared() const;
  // Whether a finished merge has dealt with all commands of the AOF, before another crash.
  bool was_merged(const std::filesystem::path& data_dir) const;
  // What the history is told. Nothing unless Redis has restarted since it was the primary.
  std::optional<AofReading> reading(bool saved) const;

  // Calls `take` with the commands between two offsets. An AOF always gives all of its tail.
  void each_command(std::uint64_t begin, std::uint64_t end, const TakeCommand& take) const;
  Survey survey(std::uint64_t begin, std::uint64_t end) const;
  // Lists the keys to compare, if there are no commands. Throws LastingFailure if those are too
  // many, or if the data's place in the history is unknown.
  Touches list_all_keys(Redis& redis, const Info& info) const;

 private:
  const FormerPrimary& loser_;
  Split split_;
  AofFinding finding_;
  bool has_commands_ = false;
  std::uint64_t doubt_ends_ = 0;
};

}  // namespace azimuth::merge
