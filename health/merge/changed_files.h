// Notices that somebody has changed Redis's files while Redis was stopped, for example by cutting a
// FLUSHALL out of the append-only file (AOF). Such data looks merely outdated, but may be the last
// copy of deleted keys. This code needs no access to the files: it compares what a restarted Redis
// has loaded with what its predecessor was last seen to hold. "Changed files" in README.md has the
// reasons.
//
// Invariant: once the files count as changed, they do so until Redis has followed or led, through
// any number of restarts. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "health/leadership/group_state.h"
#include "health/redis/local_redis.h"
#include "session/info_fields.h"

namespace azimuth::merge {

class ChangedFiles {
 public:
  // `saved` is the last result of record(). Damaged text counts as empty.
  explicit ChangedFiles(std::string_view saved);

  // Call with all new facts, before anything acts on them. `info` is Redis's last INFO.
  void on_redis(const GroupState& state, const LocalRedis& redis, const InfoFields& info);
  // Call if the files themselves have shown a change.
  void on_changed() { changed_ = true; }
  // Call when the node stops in order. `info` may be later than `redis`.
  void on_stop(const LocalRedis& redis, const InfoFields& info);

  bool changed() const { return changed_; }
  // Returns the text to keep on disk. It is empty while the node watches unchanged data, because it
  // would be outdated by the time of a crash.
  std::string record() const;
  // Whether the member's last Redis was seen to append to an AOF of more than `bytes`.
  bool has_seen_more_than(std::uint64_t bytes, const GroupState& state) const;

 private:
  // What one Redis process was seen to hold.
  struct Seen {
    std::string run_id;
    std::string intact_run_id = {};  // as in GroupState, at that time
    std::uint64_t keys = 0;          // an upper bound
    Position position = {};       // the offset of that INFO, and the latest epoch that it can be of
    std::uint64_t aof_bytes = 0;  // 0 without an AOF, or if the file may shrink by itself
    Position checkpoint = {};     // the latest that is known to be in the data
  };

  void read_info(const LocalRedis& redis, const InfoFields& info);
  bool is_outdated(const GroupState& state) const;
  bool differs(const GroupState& state, const LocalRedis& redis, const InfoFields& info) const;

  Seen seen_;
  Instant asked_ = kNever;  // the time of the poll that `seen_` is from
  bool is_alive_ = false;   // the process of `seen_` has answered the last poll
  bool is_saved_ = false;   // the node has stopped in order since `seen_`, which belongs on disk
  bool changed_ = false;
};

}  // namespace azimuth::merge
