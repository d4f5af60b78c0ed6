// Reads one side's replication stream since the fork into a summary for each key: what was written,
// how and when. Values are not kept, except for streams; they are read from Redis afterwards.
//
// Invariant: a command that is not understood never makes a winner's key look untouched. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "health/merge/command.h"
#include "health/merge/stream_entry.h"
#include "health/merge/timeline.h"

namespace azimuth::merge {

// Each transaction of a merge sets the key kMarkerPrefix + its id to the stamp of the writes that
// follow, and finally deletes it. So a stream shows which writes were merged, though no key
// remains.
inline constexpr std::string_view kMarkerPrefix = "azimuth:merge:";

// The commands that a key has seen since it was last replaced. The numbers are stored in files.
enum class Style : std::uint8_t {
  kNone,
  kCounter,  // INCR and its kin
  kSketch,   // PFADD, PFMERGE
  kHash,
  kSet,
  kZset,
  kQueue,  // pushes and pops
  kList,   // also LSET, LINSERT, LREM or LTRIM
  kStream,
  kOpaque,  // anything else, or a mixture
};

// One end of a list, counted as if the elements from before the fork never ran out.
struct ListEnd {
  std::int64_t added = 0;  // pushed here, and not popped here since
  std::int64_t taken = 0;  // popped beyond those
};

struct Summary {
  Style style = Style::kNone;
  Stamp written = 0;     // any change of the value
  Stamp replaced = 0;    // the whole key was set or deleted
  Stamp trimmed = 0;     // members were removed without being named (ZPOPMIN, ZREMRANGEBYRANK)
  Stamp ttl = 0;         // the TTL was set or cleared
  bool deleted = false;  // there was a DEL, which may have been an expiry or an eviction
  ListEnd left, right;
  std::uint64_t offset = 0;  // of the end of the last command

  // How many elements from before the fork a queue of `length` still holds.
  std::int64_t shared_elements(std::int64_t length) const;
};

// A field, a member, or a consumer group.
struct Part {
  Stamp written = 0;
  bool only_incremented = true;
  long double sum = 0;  // exact for 64-bit integers
};

struct Touch : Summary {
  bool shrunk = false;  // the last write removed something, so the key may have become empty
  bool merged = false;  // winner: this merge has written the key already
  long double sum = 0;  // kCounter
  std::map<std::string, Part, std::less<>> parts;
  std::vector<std::string> commands;  // loser, kStream: encoded
  std::vector<std::string> foreign;   // loser, kQueue: elements that another member's merge pushed
  EntryId first_entry, last_entry;    // kStream: the ids added; 0-0 if none
};

class Touches {
 public:
  using Keys = std::map<std::string, Touch, std::less<>>;
  // A loser's command that is not carried over: a flush, SWAPDB, FUNCTION, or an unknown one.
  struct Skipped {
    int db = 0;
    std::uint64_t offset = 0;
    std::string command;  // encoded
  };
  static constexpr int kUnknownDb = -1;

  // What a replicated command of this name changes.
  enum class Reach : std::uint8_t { kNothing, kKeys, kServer };
  static Reach reach_of(std::string_view name);

  // Follows all keys. The stream begins in database `db`, which may be kUnknownDb.
  static Touches of_loser(int db) { return {db, ""}; }
  // Follows only the keys given to track().
  static Touches of_winner(const std::string& merge_id) {
    return {kUnknownDb, std::string(kMarkerPrefix) + merge_id};
  }

  // The reference is valid until the next add(); for a winner, as long as this object.
  Touch& track(int db, std::string_view key);
  // Before the first add().
  void begin_in(int db) { db_ = db; }
  // Takes the next command of the stream, which ends at `offset`. `words` must not be empty.
  void add(const Words& words, std::uint64_t offset, Stamp stamp);

  const std::map<int, Keys>& databases() const { return databases_; }
  const std::vector<Skipped>& skipped() const { return skipped_; }
  // False if a loser's command was skipped, or is another merge's.
  bool is_complete() const { return skipped_.empty() && !has_merged_writes_; }
  bool swapped(int db) const { return swapped_.contains(db); }
  // An estimate of the memory in use, which never falls.
  std::size_t bytes() const { return bytes_; }

 private:
  struct Rule;
  static const Rule* rule_for(const std::string& name);
  Touches(int db, std::string marker) : marker_(std::move(marker)), db_(db) {}
  bool is_winner() const { return !marker_.empty(); }

  bool take_framing(const std::string& name, const Words& words);
  void apply(const Rule& rule, const Words& words);
  Touch& find(int db, std::string_view key);
  Touch& write(std::string_view key, Style style, bool shrinks = false);
  Touch& replace(int db, std::string_view key, bool keeps_ttl = false);
  Part& write_part(Touch& touch, std::string_view name);
  void write_parts(const Rule& rule, const Words& words, std::size_t first);
  void zadd(const Words& words);
  void push(std::string_view key, bool left, std::int64_t count);
  void note_foreign(const Words& push);
  void pop(std::string_view key, bool left, std::int64_t count);
  void write_stream(std::string_view key, const Words& words);
  void flush(int db);
  void swap_databases(int a, int b);
  void replace_everywhere(const Words& words);
  void unknown(const Words& words);
  void skip(const Words& words);

  std::string marker_;  // this merge's; empty for a loser
  std::map<int, Keys> databases_;
  std::vector<Skipped> skipped_;
  std::set<int> flushed_, swapped_;
  std::size_t bytes_ = 0;
  Touch untracked_;  // takes the writes to keys that are not followed
  bool has_merged_writes_ = false;

  // The command being read.
  int db_;
  std::uint64_t offset_ = 0;
  Stamp stamp_ = 0;
  bool in_transaction_ = false;
  std::string open_marker_;  // of the merge whose transaction this is, if any
  Stamp marker_stamp_ = 0;
};

}  // namespace azimuth::merge
