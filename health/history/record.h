// The cluster's history as operators see it: one record for each change of primary, of members or
// of the cluster's values. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/names.h"
#include "health/merge/set_aside.h"

namespace azimuth::history {

// In the follow and Redis Cluster modes, kRestart is a new process of the same primary.
enum class Kind : std::uint8_t {
  kFounding,
  kSwitchover,
  kFailover,
  kReelection,  // the same member is the primary again, as after a stop and start
  kForced,
  kRestore,
  kSplit,  // a side without a majority has chosen a primary of its own
  kMembers,
  kRestart,  // the primary was stopped in order with the others, and another member leads since
  kConfig,   // one of the cluster's values was set or unset
};
inline constexpr std::array<std::string_view, 10> kKindNames = {
    "founding", "switchover", "failover", "reelection", "forced",
    "restore",  "split",      "members",  "restart",    "config"};
inline std::string_view to_string(Kind kind) { return name_of(kKindNames, kind); }

// What became of the writes that the former primary had acknowledged.
enum class Fate : std::uint8_t {
  kNone,  // no writes were at stake
  kNothingLost,
  kMerged,
  kSetAside,  // some writes went to a member's conflict log, or to a snapshot
  kPending,   // unknown until a member returns, or until its merge ends
  kUnknown,   // writes may be lost, and no member can tell
  kReplaced,  // a backup has replaced the data
};
inline constexpr std::array<std::string_view, 7> kFateNames = {
    "none", "nothing_lost", "merged", "set_aside", "pending", "unknown", "replaced"};
inline std::string_view to_string(Fate fate) { return name_of(kFateNames, fate); }

// How far the data went back when a primary began. It is set only if that is certain.
struct Back {
  enum class To : std::uint8_t {
    kNone,
    kEmpty,      // the primary began without keys, although the cluster had some
    kOlderFile,  // the primary loaded a file that lacks writes
  };
  To to = To::kNone;
  // For kOlderFile: lower bounds on the missing part of the replication stream, and on the time
  // from the first missing write to the last. Each is 0 if no bound is known.
  std::uint64_t bytes = 0, ms = 0;

  friend bool operator==(const Back&, const Back&) = default;
};
inline constexpr std::array<std::string_view, 3> kBackNames = {"none", "empty", "older_file"};
inline std::string_view to_string(Back::To to) { return name_of(kBackNames, to); }

// What the AOF of a former primary has shown, after its Redis had restarted.
enum class Aof : std::uint8_t {
  kNone,     // nothing is known of it
  kExact,    // the record counts exactly those writes of the file that the new primary lacked
  kInexact,  // the file could not be read, or does not show where the new primary's data ends
};
inline constexpr std::array<std::string_view, 3> kAofNames = {"none", "exact", "inexact"};
inline std::string_view to_string(Aof aof) { return name_of(kAofNames, aof); }

// A span of time, by the new primary's clock. Every write of the former primary's epoch that the
// new primary lacked was sent to Redis within it. It ends when the new primary won its election.
struct Span {
  std::int64_t from_unix_ms = 0;
  std::uint64_t ms = 0;

  friend bool operator==(const Span&, const Span&) = default;
};

struct Record {
  std::int64_t unix_ms = 0;  // when the change was complete, by the primary's clock
  Kind kind = Kind::kMembers;
  std::uint64_t epoch = 0;
  std::string from = {}, to = {};  // the former and the new primary; empty if there is none
  std::optional<std::uint64_t> pause_ms = {};  // how long no primary took writes, if known
  Fate fate = Fate::kNone;
  std::uint64_t merged = 0, superseded = 0, set_aside = 0;  // counts of writes
  // Plain words without a full stop. `cause` and `outcome` may be empty.
  std::string title = {}, cause = {}, outcome = {};
  Back back = {};
  // The new primary certainly began with every acknowledged `quorum` write that the former one
  // held. For kSplit, this is false.
  bool quorum_kept = false;
  // No acknowledged write was lost, because `quorum_kept` holds and there were no others.
  bool only_quorum = false;
  // The writes in conflict logs that certainly got no acknowledgement. The other counts leave them
  // out.
  std::uint64_t unacknowledged = 0;
  Aof aof = Aof::kNone;
  // When the writes were made that may be lost without a trace. It is set only while there may be
  // such writes, and only if a bound is known.
  std::optional<Span> doubt = {};
  // Only the follow and Redis Cluster modes set the rest. `slots` is a shard's slots_text(). The
  // new primary began without at least `lacked_bytes` of the replication stream, which may be
  // pings.
  std::string slots = {};
  std::uint64_t lacked_bytes = 0;

  friend bool operator==(const Record&, const Record&) = default;
};

// Names the lines of one merge in a member's conflict log.
struct MergeAt {
  std::string member = {}, merge_id = {};

  friend bool operator==(const MergeAt&, const MergeAt&) = default;
};

struct Report {
  std::vector<Record> records;  // oldest first
  // By member: the set-aside writes that are neither restored nor dismissed. Members that are down
  // are included. Removed members, and those without such writes, are not.
  SetAsideByMember unresolved;
  std::vector<MergeAt> unacknowledged = {};  // the ended merges of no acknowledged write
  std::uint64_t revision = 0;                // differs whenever `records` differs
  // Set if the records are only what this node has seen since then, and are kept in memory only.
  std::optional<std::int64_t> seen_since_unix_ms = {};
};

}  // namespace azimuth::history
