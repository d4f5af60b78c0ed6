// Predicts whether Redis will answer a PSYNC with a partial or a full resync, and why. This lets
// azimuth report the reason, and queue a full copy before Redis begins it.
//
// Invariants: judge_sync() decides as masterTryPartialResynchronization (replication.c of Redis
// 7.0) would at the same moment. Callers must still cope with a different answer from Redis. A
// malformed SyncNote decodes to nothing, and fields that a newer release appends are skipped. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace azimuth {

enum class SyncHow : std::uint8_t { kPartial = 1, kFull = 2 };
std::string_view to_string(SyncHow how);

// These numbers are sent between nodes, so they must not change.
enum class SyncReason : std::uint8_t {
  kUnknown = 0,        // the primary's node runs an older release, or Redis refused INFO
  kInBacklog = 1,      // the backlog has every byte that the replica lacks
  kFirstCopy = 2,      // the replica has no replication history
  kOtherHistory = 3,   // the replica's id is neither the primary's replid nor its replid2
  kBeyondFork = 4,     // the replica is past the offset at which the primary's replid2 ends
  kBeforeBacklog = 5,  // the missing bytes are no longer in the backlog
  kBeyondEnd = 6,      // the replica is ahead of the primary
  kNoBacklog = 7,
};

// The arguments of a replica's PSYNC. The older command SYNC is represented by the `replid` "?".
struct SyncAsk {
  std::string replid;
  std::int64_t offset = -1;  // the first byte that the replica lacks
};

// What INFO replication says of the primary's history.
struct SyncHistory {
  std::string replid, replid2;
  std::int64_t second_offset = -1;
  bool backlog = false;
  std::uint64_t first_byte = 0, held_bytes = 0;  // the backlog's first offset and its length
  std::uint64_t end = 0;                         // master_repl_offset
};
// Parses a reply to INFO, with or without its RESP header. Returns nothing if the reply lacks the
// replication id or the offset.
std::optional<SyncHistory> read_sync_history(std::string_view info);

struct SyncChoice {
  SyncHow how = SyncHow::kFull;
  SyncReason reason = SyncReason::kUnknown;
  std::uint64_t asked = 0;  // the first byte that the replica lacks; 0 if it sent no offset
  // The offset that `asked` was compared with. Depending on `reason`, this is the start of the
  // backlog, the end of replid2, or the end of the stream.
  std::uint64_t bound = 0;
  std::uint64_t missing_bytes = 0;  // how many bytes a partial sync has to send

  friend bool operator==(const SyncChoice&, const SyncChoice&) = default;
};
SyncChoice judge_sync(const SyncAsk& ask, const SyncHistory& history);
// Returns the reason for `choice` as a text for operators, such as "offset 1200 is before the
// backlog's first byte 5000".
std::string explain(const SyncChoice& choice);

// A message about a sync's status, which the primary's node sends to the replica's node. The
// message travels outside the replication stream.
struct SyncNote {
  enum class Kind : std::uint8_t {
    kChosen = 1,  // the sync begins as `choice` says
    // The copy waits for `ahead` other copies. `busy` names the node that is getting a copy now. If
    // `busy` is empty, no copy runs, and the primary's node is looking for a member near the
    // replica to send the copy.
    kWaits = 2,
    kShare = 3,  // `permille` is the progress of a copy of unknown size
  };
  Kind kind = Kind::kChosen;
  SyncChoice choice;
  std::uint32_t ahead = 0;
  std::string busy = {};
  std::uint32_t permille = 0;
  bool about = false;    // `permille` is an estimate
  bool too_old = false;  // with kWaits: the replica's Redis is too old to load the copy
  bool put_off = false;  // with kWaits: the copy is postponed, as kCopyPutOff explains
  bool gathers = false;  // with kWaits: an empty `busy` means kCopyGathers instead

  friend bool operator==(const SyncNote&, const SyncNote&) = default;
};
inline constexpr std::string_view kCopyPutOff =
    "the replica has fallen behind again after its last copies, so the next one is put off";
inline constexpr std::string_view kCopyGathers = "another voter may share the copy";
std::string encode(const SyncNote& note);
std::optional<SyncNote> decode_sync_note(std::string_view payload);

}  // namespace azimuth
