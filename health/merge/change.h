// What the losing side did to one key, with the values: all that a merge needs once that side's
// Redis has been overwritten. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/merge/command.h"
#include "health/merge/touches.h"

namespace azimuth::merge {

// Why a value is in the conflict log; examples/manual/splits.md explains each reason.
namespace reason {
inline constexpr std::string_view kSuperseded = "superseded";
inline constexpr std::string_view kConflict = "conflict";
inline constexpr std::string_view kExcluded = "excluded";
inline constexpr std::string_view kForbidden = "forbidden";
inline constexpr std::string_view kUnknownCommand = "unknown-command";
inline constexpr std::string_view kRenumbered = "renumbered";
inline constexpr std::string_view kFinished = "finished";
inline constexpr std::string_view kNotCarried = "not-carried";
inline constexpr std::string_view kQuorumListeners = "quorum-listeners";
// The name of kQuorumListeners in older files.
inline constexpr std::string_view kUnacknowledged = "unacknowledged";
inline constexpr std::string_view kUnverified = "unverified";
inline constexpr std::string_view kUnmerged = "unmerged";
inline constexpr std::string_view kInherited = "inherited";
inline constexpr std::string_view kRefused = "refused";
inline constexpr std::string_view kTooLarge = "too-large";

inline constexpr std::array kAll = {kSuperseded,      kConflict,       kExcluded,   kForbidden,
                                    kUnknownCommand,  kRenumbered,     kFinished,   kNotCarried,
                                    kQuorumListeners, kUnacknowledged, kUnverified, kUnmerged,
                                    kInherited,       kRefused,        kTooLarge};
}  // namespace reason

// The numbers are stored in files.
enum class Kind : std::uint8_t {
  kNone,  // there is no such key; as a write, its deletion
  kString,
  kHash,
  kSet,
  kZset,
  kList,     // one element; `field` counts from 0 at the right end and from -1 at the left
  kStream,   // `value` is an encoded command, `field` its number
  kDump,     // any other type; `value` is what DUMP gave
  kTtl,      // `value` is the deadline in Unix milliseconds
  kCommand,  // `value` is an encoded command that belongs to no key
};
inline constexpr std::array<std::string_view, 10> kKindNames = {
    "none", "string", "hash", "set", "zset", "list", "stream", "dump", "ttl", "command"};
// By its name, or by the reply to TYPE. An unknown name is kDump.
Kind kind_named(std::string_view name);
// The type that a style of named parts belongs to; kNone for other styles.
Kind collection_of(Style style);

// The smallest thing that a merge takes or gives up.
struct Write {
  Kind kind = Kind::kNone;
  std::string field = {};
  std::optional<std::string> value = {};  // nothing: removed
  std::string increment = {};             // if only increments led to `value`: their sum
  std::int64_t field_expires_ms = 0;      // Unix time; 0: never
  Stamp stamp = 0;                        // 0: a member that is unchanged since the fork
  Stamp ttl = 0;                          // when a field's TTL was set or cleared
};

// A sum as `Write::increment`. Empty if Redis would not take it as one increment.
std::string increment_text(long double sum);

// Appends the commands that carry out `write` on `key`. May extend the last command instead.
void append_commands(std::vector<Command>& commands, const std::string& key, const Write& write);

// Whose change of a key this is. A key that several units wrote has a change for each.
struct Share {
  UnitId unit = 0;
  bool atomic = false;  // `unit` is a transaction or script, not a run of single writes
  // True if the value that `unit` wrote was later replaced by a single write. This change then
  // stands alone: it is merged even if the rest of `unit` goes to the conflict log.
  bool stands_alone = false;
  bool leaves_ttl = false;             // other units changed the key's TTL
  std::vector<UnitId> builds_on = {};  // the units that incremented the same counters just before
};

struct Change {
  int db = 0;
  std::string key;
  Summary did;
  Kind type = Kind::kNone;      // in the end
  std::int64_t expires_ms = 0;  // Unix time; 0: never
  bool drained = false;         // a queue that has no element from before the fork left
  bool maybe_evicted = false;   // the loser evicts keys, so a DEL may not be a client's
  bool maybe_expired = false;   // likewise, since keys have expired there
  bool fields_expire = false;   // likewise for an HDEL, since fields have had TTLs there
  bool bulky = false;           // a collection of so many parts that it is read by DUMP
  bool maybe_same = false;      // the tail is lost, so the key may not have been written at all
  std::string withheld;         // if not empty: why this goes to the file of losers in any case
  EntryId first_entry;          // a stream's; trims have taken all before it
  std::vector<Write> writes;
  Share share;

  // Whether `writes` hold the whole value, and not only the parts that changed.
  bool is_whole() const;
  // Adds `ms` to the times of its writes, for a winner whose clock is ahead by so much.
  void shift(std::int64_t ms);
  // Gives up the pops of elements from before the fork, whose positions cannot be trusted.
  void forget_pops();
};

// The command that reads all of a key, and its reply as writes: fields and members by name,
// elements in order. `type` must not be kNone.
Command whole_read(const std::string& key, Kind type);
std::vector<Write> whole_writes(Kind type, const Reply& reply);
// The command that counts the parts of a collection; empty for any other type.
Command size_read(const std::string& key, Kind type);
// The command that reads one field or member.
Command part_read(const std::string& key, Kind type, const std::string& name);

// A change is made in three steps: begin it, send its reads to the loser, and add their replies.
Change begin_change(int db, const std::string& key, const Touch& touch, Kind type);
std::vector<Command> value_reads(const Change& change, const Touch& touch);
void add_values(Change& change, const Touch& touch, const std::vector<Reply>& replies);

// A change as the words of one record in a file, and back. Nothing if the words are not a change.
// Version 2 has no units and no TTLs of fields apart from their values.
inline constexpr int kRecordVersion = 3;
Command to_record(const Change& change);
std::optional<Change> change_from(const Words& record, int version = kRecordVersion);

}  // namespace azimuth::merge
