// Finds the tail (the unreplicated writes) of a former primary that has restarted from its
// append-only file (AOF). The fork is the offset at which the new primary's history diverged.
//
// Counting bytes cannot locate the fork in the file. The file lacks the stream's pings and pub/sub
// messages, has its own SELECTs, and a checkpoint names an offset somewhat before its own place. So
// the writes between the last shared checkpoint and the fork are counted in the stream, and as many
// are skipped in the file:
//
//   stream  ... checkpoint  INCR  PING  SET | fork
//   file    ... checkpoint  INCR        SET | INCR  checkpoint  MULTI ... EXEC | SELECT  DEL  DEL
//                                           | the tail                         | after the restart
//
// Invariant: an exact tail holds only whole transactions, and no write that the new primary has
// received (I6). Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/merge/command.h"
#include "health/merge/effects.h"
#include "session/checkpoint.h"

namespace azimuth::merge {

// Returns the checkpoint that this command stores, if any.
std::optional<Checkpoint> stored_by(const Words& words);

// Describes the writes between a checkpoint and the fork, in bounded size. No value enters a hash:
// it covers the commands' names, their first arguments (mostly keys), and the sizes of the others.
struct SharedWrites {
  static constexpr std::size_t kHashesMax = 16;
  std::uint64_t count = 0;  // a SET with a TTL counts twice, since Redis 6 appends it as two
  // Running hashes at even distances; the last covers all writes. They verify that a file has the
  // same writes, also if it ends early.
  std::vector<std::uint32_t> hashes = {};

  // Returns the number of writes from one hash to the next; 0 if there are no writes.
  std::uint64_t stride() const { return count / kHashesMax + (count % kHashesMax != 0 ? 1 : 0); }
  // Whether the number of hashes fits `count`.
  bool is_whole() const { return hashes.size() == (count == 0 ? 0 : (count - 1) / stride() + 1); }
  friend bool operator==(const SharedWrites&, const SharedWrites&) = default;
};

// The end of the history that both primaries share.
struct SharedEnd {
  std::string replid;
  std::uint64_t offset = 0;  // with `replid`, identifies the last checkpoint of that history
  // The writes from that checkpoint to the fork, if they are known.
  std::optional<SharedWrites> rest = {};

  friend bool operator==(const SharedEnd&, const SharedEnd&) = default;
};

// `stream` is a part of a member's backlog that begins anywhere, and ends at the offset `fork`.
// Returns nothing if it does not reach back far enough.
std::optional<SharedEnd> shared_end_of(std::string_view stream, std::uint64_t fork);

struct AofEnd {
  Checkpoint checkpoint;        // the latest checkpoint in the data that Redis has loaded
  std::string_view bytes = {};  // the end of the file, from any byte on; empty if it is unreadable
  bool has_more = false;        // earlier bytes can be read
  // False for Redis 6, which appends some commands in longer forms than it replicates.
  bool verbatim = true;
  // The file has at least this many keys and hash fields that Redis itself has deleted since the
  // restart, by expiry or eviction.
  std::uint64_t expiries = 0;
  // The offset at which this node saw the replication stream end; 0 if unknown.
  std::uint64_t last_seen = 0;
};

// Describes the end of the data that Redis has loaded from `file`, which is the fork if that Redis
// is elected from its files. Returns nothing if `file.bytes` cannot tell; more bytes may help.
std::optional<SharedEnd> loaded_end_of(const AofEnd& file);

struct AofTail {
  std::string commands = {};  // empty if the file holds no write beyond the fork
  int db = kUnknownDb;        // the database in which `commands` begin
  // The new primary may have some of the first so many bytes of `commands`, which must not be
  // replayed. They end outside a transaction, or with `commands`. It lacks all later ones.
  std::size_t doubtful = 0;
  std::string expiries = {};  // the deletions that Redis has appended since its restart
  // True if only offsets show where the fork lies. An empty tail may then overlook a last write.
  bool by_offsets = false;
  // True if the fork was found by its record (fork_records.h), and the primary's backlog could not
  // have shown it. Release 0.6.0 logged such writes as `unverified`. Set by read_aof_tail().
  bool is_late = false;

  bool exact() const { return doubtful == 0; }
};

// Returns nothing if `file.bytes` cannot tell; more bytes may help. Without `shared` or its `rest`,
// the writes before the first checkpoint beyond the fork are doubtful.
std::optional<AofTail> find_aof_tail(const AofEnd& file, std::uint64_t fork,
                                     const std::optional<SharedEnd>& shared);

struct Deletion {
  int db = kUnknownDb;
  std::string key;
  std::vector<std::string> fields = {};  // empty if the whole key is deleted

  friend bool operator==(const Deletion&, const Deletion&) = default;
};

// Returns the deletions with which `tail` ends, behind its last checkpoint and all other writes.
// They may be a client's last writes. But a Redis that takes no more writes appends its expiries in
// the same form, and a restart resets its count of those. `fields_expire` says whether this Redis
// has TTLs for hash fields.
std::vector<Deletion> possible_expiries(const AofTail& tail, bool fields_expire);

// Calls `take` with each of `commands`, and with an estimate of the replication offset at which it
// ends. The commands begin at the offset `begin`. Returns the last estimate.
std::uint64_t replay_aof(std::string_view commands, std::uint64_t begin,
                         const std::function<void(const Words&, std::uint64_t)>& take);

}  // namespace azimuth::merge
