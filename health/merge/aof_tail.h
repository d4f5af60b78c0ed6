// Finds the tail (the unreplicated writes) of a former primary that has restarted from its
// append-only file (AOF). The fork is the offset at which the new primary's history diverged.
//
// Counting bytes cannot locate the fork in the file. The file lacks the stream's pings and pub/sub
// messages, has its own SELECTs, and a checkpoint names an offset somewhat before its own place. So
// the file is matched, write by write, with the new primary's copy of the stream:
//
//   stream  ... checkpoint  INCR  PING  SET | fork
//   file    ... checkpoint  INCR        SET | INCR  checkpoint  MULTI ... EXEC | SELECT  DEL  DEL
//                                           | the tail                         | after the restart
//
// Invariant: an exact tail holds only whole transactions, and no write that the new primary has
// received (I6). Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "health/merge/command.h"
#include "health/merge/effects.h"
#include "session/checkpoint.h"

namespace azimuth::merge {

// Returns the checkpoint that this command stores, if any.
std::optional<Checkpoint> stored_by(const Words& words);

// The end of the history that both primaries share.
struct SharedEnd {
  std::string replid;
  std::uint64_t offset = 0;  // with `replid`, identifies the last checkpoint of that history
  // The stream from that checkpoint to the fork. Unknown after an election from files.
  std::optional<std::string> rest = {};
};

// `stream` is a part of the new primary's backlog that begins anywhere, and ends at the offset
// `fork`. Returns nothing if it does not reach back far enough.
std::optional<SharedEnd> shared_end_of(std::string_view stream, std::uint64_t fork);

struct AofEnd {
  Checkpoint checkpoint;        // the latest checkpoint in the data that Redis has loaded
  std::string_view bytes = {};  // the end of the file, from any byte on; empty if it is unreadable
  bool has_more = false;        // earlier bytes can be read
  // False for Redis 6, which appends some commands in longer forms than it replicates.
  bool verbatim = true;
  // At least this many deletions in the file are expiries or evictions since the restart.
  std::uint64_t expiries = 0;
  // The offset at which this node saw the replication stream end; 0 if unknown.
  std::uint64_t last_seen = 0;
};

struct AofTail {
  std::string commands = {};  // empty if the file holds no write beyond the fork
  int db = kUnknownDb;        // the database in which `commands` begin
  // If false, the new primary may have the first of `commands` too. They must not be replayed then,
  // and only show which keys can differ.
  bool exact = true;
  std::string expiries = {};  // the deletions that Redis has appended since its restart
};

// Returns nothing if `file.bytes` cannot tell; more bytes may help. Without `shared`, a tail with
// writes is never exact.
std::optional<AofTail> find_aof_tail(const AofEnd& file, std::uint64_t fork,
                                     const std::optional<SharedEnd>& shared);

// Calls `take` with each of `commands`, and with an estimate of the replication offset at which it
// ends. The commands begin at the offset `begin`. Returns the last estimate.
std::uint64_t replay_aof(std::string_view commands, std::uint64_t begin,
                         const std::function<void(const Words&, std::uint64_t)>& take);

}  // namespace azimuth::merge
