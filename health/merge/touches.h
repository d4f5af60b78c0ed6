// Summarizes the replication stream of the loser (a former primary) or the winner (the present
// one), from the fork on. The fork is the point at which their histories diverged. Each key gets a
// Touch, which says what was written, how, when, and by which units (transactions or scripts with
// several writes). A single write is a write outside any unit. Values are not kept here but read
// from Redis afterwards, except for keys of the type stream.
// Invariant: a command that is not understood never makes a winner's key look untouched. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "health/merge/command.h"
#include "health/merge/effects.h"
#include "health/merge/stream_entry.h"
#include "health/merge/timeline.h"

namespace azimuth::merge {

// Counts the pushes and pops at one end of a list, assuming that the elements from before the fork
// never run out.
struct ListEnd {
  std::int64_t added = 0;  // elements pushed at this end and not yet popped from it
  std::int64_t taken = 0;  // elements from before the fork that were popped at this end
};

struct Summary {
  Style style = Style::kNone;  // the kind of commands used since the key was last replaced
  bool deleted = false;        // there was a DEL, which may have been an expiry or an eviction
  bool had_ttl = false;        // the key may have been given a TTL before it was deleted
  bool flushed = false;        // the key was last replaced by a flush on the loser
  Timestamp written = 0;       // when the value last changed in any way
  Timestamp replaced = 0;      // when the whole key was last set or deleted
  Timestamp trimmed = 0;       // when members were last removed without being named (ZPOPMIN)
  Timestamp ttl = 0;           // when the TTL was last set or cleared
  ListEnd left, right;
  std::uint64_t offset = 0;  // the replication offset after the key's last command

  // Returns how many elements from before the fork remain in the list, given its current `length`.
  std::int64_t shared_elements(std::int64_t length) const;
  bool popped_shared() const { return left.taken != 0 || right.taken != 0; }
};

// Summarizes the writes to one part of a key: a hash field, a member of a set or sorted set, a
// stream's consumer group, or a job in a list.
struct Part {
  Timestamp written = 0;
  Timestamp ttl = 0;  // when a field's TTL was last set or cleared
  bool only_incremented = true;
  bool in_unit = false;  // a unit wrote this part, and no single write has overwritten it
  long double sum = 0;   // exact for 64-bit integers
};

// Records one write to a loser's key, and the unit that made it. Consecutive writes with the same
// unit, operation and target are combined into one Act by adding up their amounts.
struct Act {
  UnitId unit = 0;      // consecutive writes outside any unit also get a unit number
  bool single = false;  // the write is not part of a unit
  Op op = Op::kEdit;
  bool left = false;
  std::string part;
  long double amount = 0;
};

struct Touch : Summary {
  bool shrunk = false;      // the last write removed something, so the key may have become empty
  bool has_shrunk = false;  // some write since the fork removed something
  bool in_unit = false;     // a unit wrote the key, and no single write has replaced it since
  bool unknown = false;     // a command that effects.h does not know wrote the key
  // `replaced` is set, but the value may still derive from the one at the fork, as by INCRBYFLOAT.
  bool recomputed = false;
  // Winner only: this merge has already applied the key's writes that belong to no unit.
  bool merged = false;
  long double sum = 0;  // the sum of the increments, for Style::kCounter
  std::map<std::string, Part, std::less<>> parts;
  // Loser only: all effects on the key, starting with the first one by a unit.
  std::vector<Act> acts;
  std::vector<std::string> commands;  // loser only: the encoded commands, for Style::kStream
  // Loser only: the list elements that another member's merge pushed.
  std::vector<std::string> foreign;
  EntryId first_entry, last_entry;  // the first and last ids added to a stream; 0-0 if none
};

// A callback that asks Redis for the keys of a command that effects.h does not know. Returns
// nothing if Redis cannot tell.
using KeysOf = std::function<std::optional<Command>(const Words&)>;

class Touches {
 public:
  using Keys = std::map<std::string, Touch, std::less<>>;
  // A loser's command that a merge does not apply to the winner: a flush, SWAPDB, FUNCTION, or any
  // other command without keys.
  struct Skipped {
    int db = 0;
    std::uint64_t offset = 0;
    std::string command;  // encoded
  };

  // Creates the summary for the loser, which tracks every written key. `db` is the database that is
  // selected where the replication stream begins, and may be kUnknownDb.
  static Touches of_loser(int db, KeysOf keys_of = {}) { return {db, "", std::move(keys_of)}; }
  // Creates the summary for the winner, which tracks only the keys that are given to track().
  static Touches of_winner(const std::string& merge_id, KeysOf keys_of = {}) {
    return {kUnknownDb, marker_key(merge_id), std::move(keys_of)};
  }

  // Returns the key's Touch, creating it if necessary. In a loser's summary, the reference is valid
  // until the next add(). In a winner's summary, it is valid as long as this object.
  Touch& track(int db, std::string_view key);
  // Call this only on the winner's summary. If `element` is a queued job (job_queues.h), watches
  // the list `key` for a push of the same job. Such a push is recorded in `Touch::parts`.
  void track_job(int db, std::string_view key, std::string_view element);
  // Sets the database in which the stream begins. Call this before the first add().
  void begin_in(int db) { db_ = db; }
  // Loser only: makes even a single write a unit, so that the writes of one key can be told apart
  // by their order. Call this before the first add().
  void number_all_writes() { numbers_all_ = true; }
  // Takes the next command of the stream, which ends at `offset`. `words` must not be empty. A
  // transaction takes effect at its EXEC.
  void add(const Words& words, std::uint64_t offset, Timestamp timestamp);

  const std::map<int, Keys>& databases() const { return databases_; }
  const std::vector<Skipped>& skipped() const { return skipped_; }
  // False if one of the loser's commands was skipped, or was written by another merge.
  bool is_complete() const { return skipped_.empty() && !has_merged_writes_; }
  bool swapped(int db) const { return swapped_.contains(db); }
  // Loser only: returns the highest unit number that has been assigned.
  UnitId last_unit() const { return last_unit_; }
  // Loser only: returns the units that cannot be merged completely. Such a unit contains a skipped
  // command, or wrote a key that a later flush removed.
  const std::set<UnitId>& broken_units() const { return broken_units_; }
  // Winner only: the units that this merge has finished. Each maps to the reason why it went to the
  // conflict log, or to "" if it was merged.
  const std::map<UnitId, std::string>& done_units() const { return done_units_; }
  // An estimate of the memory in use, which never falls.
  std::size_t bytes() const { return bytes_ + step_.capacity() * sizeof(Pending); }

 private:
  // Who issued a command.
  enum class Author : std::uint8_t { kClient, kThisMerge, kOtherMerge };
  struct Pending {
    Effect effect;
    std::uint64_t offset = 0;
    Timestamp timestamp = 0;
    Author author = Author::kClient;
    MarkerState marker;
  };

  Touches(int db, std::string marker, KeysOf keys_of)
      : marker_(std::move(marker)), keys_of_(std::move(keys_of)), db_(db) {}
  bool is_winner() const { return !marker_.empty(); }

  bool take_framing(const Words& words);
  std::vector<Effect> read_effects(const Words& words) const;
  void note_foreign(const Words& words);
  void note_jobs(const Words& push);
  void replace_everywhere(const Effect& effect);
  void end_step(bool one_deletion);
  bool is_unit() const;
  void apply(const Pending& pending, bool in_unit);
  Touch* find(int db, std::string_view key);
  void write(Touch& touch, const Effect& effect, Timestamp timestamp, bool in_unit);
  void write_part(Touch& touch, const Effect& effect, Timestamp timestamp, bool in_unit);
  void write_stream(Touch& touch, const Effect& effect, Timestamp timestamp);
  void log(Touch& touch, const Effect& effect, bool in_unit);
  void flush(int db, Timestamp timestamp);

  // The temporary key that identifies this merge's transactions (timeline.h). Empty in the loser's
  // summary.
  std::string marker_;
  KeysOf keys_of_;
  std::map<int, Keys> databases_;
  std::vector<Skipped> skipped_;
  std::map<int, Timestamp> flushed_;
  std::set<int> swapped_;
  std::set<UnitId> broken_units_;
  std::map<UnitId, std::string> done_units_;
  UnitId last_unit_ = 0;
  std::size_t bytes_ = 0;
  bool has_merged_writes_ = false;
  bool numbers_all_ = false;

  // The remaining fields describe the command or transaction that is being read.
  int db_;
  std::vector<Pending> step_;
  UnitId unit_ = 0;
  bool in_transaction_ = false;
  Author author_ = Author::kClient;
  MarkerState open_marker_;
};

}  // namespace azimuth::merge
