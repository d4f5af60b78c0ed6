// A Change describes what the loser (a former primary) did to one key after the fork, where its
// history diverged from the winner's. It includes the values, so a merge can run after the loser's
// Redis has been overwritten. A unit is a transaction or script with several writes. Pure.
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

// Why a value is in the conflict log; see examples/manual/reference/merging.md.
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

// Returns the name that the reason `why` has in this release.
constexpr std::string_view present_name(std::string_view why) {
  return why == kUnacknowledged ? kQuorumListeners : why;
}
}  // namespace reason

// The type of a key or of a Write. The numeric values are stored in files, so they must not change.
enum class Kind : std::uint8_t {
  kNone,  // The key does not exist. A Write of this kind deletes the key.
  kString,
  kHash,
  kSet,
  kZset,
  // One list element. `Write::field` numbers the elements in the order in which they are pushed: 0,
  // 1, 2 and so on at the right end, and -1, -2 and so on at the left end.
  kList,
  // One command on a Redis stream. `Write::value` is the encoded command, and `Write::field` is its
  // index among the commands on that key.
  kStream,
  kDump,     // any other type; `value` is what DUMP gave
  kTtl,      // `value` is the deadline in Unix milliseconds
  kCommand,  // `value` is an encoded command that belongs to no key
  kPops,     // elements were removed by position or by range; there is no `value`
};
inline constexpr std::array<std::string_view, 11> kKindNames = {
    "none", "string", "hash", "set", "zset", "list", "stream", "dump", "ttl", "command", "pops"};
// Looks up a name from kKindNames, or a reply to TYPE. Returns kDump for an unknown name.
Kind kind_named(std::string_view name);
// Returns the Kind for the styles kHash, kSet and kZset, and kNone for all other styles.
Kind collection_of(Style style);

// The smallest piece of a change that a merge can apply or reject, such as one hash field.
struct Write {
  Kind kind = Kind::kNone;
  std::string field = {};
  std::optional<std::string> value = {};  // unset if the write is a removal
  // The sum of the increments, if only increments led to `value`; otherwise empty.
  std::string increment = {};
  std::int64_t field_expires_ms = 0;  // Unix time; 0: never
  Timestamp timestamp = 0;  // When the value was written; 0 if it is unchanged since the fork.
  Timestamp ttl = 0;        // when a field's TTL was set or cleared
};

// Formats `sum` for `Write::increment`. Returns "" if Redis would refuse so large an increment.
std::string increment_text(long double sum);

// Appends the commands that carry out `write` on `key`. May extend the last command instead.
void append_commands(std::vector<Command>& commands, const std::string& key, const Write& write);

// Says which unit a Change belongs to. If several units wrote a key, each has its own Change.
struct Share {
  UnitId unit = 0;
  // True if `unit` is a real transaction or script. A run of writes outside any transaction can
  // also have a unit number.
  bool atomic = false;
  // True if the value that `unit` wrote was later replaced by a write outside any unit. This change
  // then stands alone: it is merged even if the rest of `unit` goes to the conflict log.
  bool stands_alone = false;
  // True if only other units changed the key's TTL, so that this change must leave the TTL alone.
  bool leaves_ttl = false;
  // The units that incremented the same counters just before this unit did. If one of them goes to
  // the conflict log, this unit goes there too.
  std::vector<UnitId> builds_on = {};
};

// A client's command whose value the loser no longer has (key_commands.h).
struct KeyCommand {
  std::string text;        // encoded
  std::string field = {};  // the hash field that has expired, unless the whole key has vanished
  UnitId unit = 0;         // 0 outside any unit; not stored in files
};

struct Change {
  int db = 0;
  std::string key;
  Summary did;
  Kind type = Kind::kNone;      // the key's final type on the loser
  std::int64_t expires_ms = 0;  // Unix time; 0: never
  bool drained = false;         // the key is a list with no element from before the fork left
  bool maybe_evicted = false;   // the loser evicts keys, so a DEL may not be a client's
  bool maybe_expired = false;   // keys have expired on the loser, so a DEL may be an expiry
  bool fields_expire = false;   // hash fields have had TTLs, so an HDEL may be an expiry
  // True if the key is a collection so large that it is read by DUMP, not element by element.
  bool bulky = false;
  // True if the winner may have the same value, so that the two are compared. It is then unknown
  // whether the loser wrote the key after the fork.
  bool maybe_same = false;
  // If not empty, the change always goes to the conflict log, with this reason.
  std::string withheld;
  EntryId first_entry;  // A stream's oldest remaining entry. Earlier entries were trimmed.
  std::vector<Write> writes;
  Share share;
  // True if the key has expired or been evicted since its last write. The rules see a deletion.
  bool vanished = false;
  // What the conflict log gets in place of that deletion, or of the removals of expired fields.
  std::vector<KeyCommand> commands;

  // Whether `writes` hold the whole value, and not only the parts that changed.
  bool is_whole() const;
  // Adds `ms` to all timestamps of the change, for a winner whose clock is ahead by `ms`.
  void shift(std::int64_t ms);
  // Removes from this change the pops of list elements that existed before the fork. Pops are
  // merged by position, so call this if the elements may be at other positions on the winner.
  void forget_pops();
};

// whole_read() returns the command that reads a key's whole value. whole_writes() converts the
// reply to writes, with fields and members sorted by name and list elements in list order. `type`
// must not be kNone.
Command whole_read(const std::string& key, Kind type);
std::vector<Write> whole_writes(Kind type, const Reply& reply);
// The command that counts the parts of a collection; empty for any other type.
Command size_read(const std::string& key, Kind type);
// The command that reads one field or member.
Command part_read(const std::string& key, Kind type, const std::string& name);

// These functions build a Change in three steps. begin_change() creates it without values.
// value_reads() returns the commands that read the values, which the caller runs on the loser.
// add_values() stores the replies in the Change.
Change begin_change(int db, const std::string& key, const Touch& touch, Kind type);
std::vector<Command> value_reads(const Change& change, const Touch& touch);
void add_values(Change& change, const Touch& touch, const std::vector<Reply>& replies);

// to_record() encodes a change as one record of a file. change_from() decodes a record, and returns
// nothing if it is malformed. Format version 2 lacks units, and cannot store a change of only a
// field's TTL.
inline constexpr int kRecordVersion = 3;
Command to_record(const Change& change);
std::optional<Change> change_from(const Words& record, int version = kRecordVersion);

}  // namespace azimuth::merge
