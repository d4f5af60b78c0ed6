// The conflict log, `data_dir/losers.jsonl`. It has one line of JSON for each value that a merge
// gave up. examples/manual/reference/merging.md describes the fields.
// Invariants: a repeated merge adds no line twice. A full file is rotated to `losers.1.jsonl`, so
// the two files take at most about twice `bytes_max`. But if a rotation would drop lines of the
// running merge, the file grows instead.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "conf/limits.h"
#include "health/merge/rules.h"
#include "health/merge/split.h"
#include "proxy/merge/output_file.h"

namespace azimuth::merge {

inline constexpr const char* kLosersName = "losers.jsonl";
inline constexpr const char* kOlderLosersName = "losers.1.jsonl";
inline constexpr std::uint64_t kLosersBytesMax = 256 * kMiB;

struct Loser {
  std::string time;  // when the line was written, as in 2026-01-31T23:59:59Z
  std::string merge;
  int db = 0;  // the key's database, or kUnknownDb
  std::string key;
  std::uint64_t offset = 0;
  Loss loss;
  // Lines of one merge with the same number form one transaction. 0 means that the line stands
  // alone.
  UnitId unit = 0;
  // Redis was a cache, which may evict any key. A missing write then raises no warning.
  bool of_cache = false;
  // The reason that release 0.6.0 gave such a write, if that differs. Runbooks select by it.
  std::string formerly = {};
};

// Parses one line of the log. Returns nothing if the line is damaged.
std::optional<Loser> loser_from(std::string_view line);

struct LinePlace {
  std::streamoff position = 0;
  std::uint32_t file = 0, number = 1;  // `number` is the line number
};

struct LoggedLine {
  LinePlace place;
  std::string text;
  std::optional<Loser> loser;  // unset if the line is damaged
};

// Reads the log, with one line in memory at a time. The files stay open, since a running merge may
// rename them.
class LosersReader {
 public:
  explicit LosersReader(const std::filesystem::path& data_dir);

  // Returns the files that exist, but cannot be opened. check() throws Failure if there is one.
  const std::vector<std::string>& unreadable() const { return unreadable_; }
  void check() const;
  // Calls `take` with each line whose text contains `part`, oldest first. Call it only once.
  void each_line(const std::function<void(const LoggedLine&)>& take, std::string_view part = {});
  // Reads a line again, after each_line() has returned.
  LoggedLine line_at(const LinePlace& place);
  // Returns "FILE:NUMBER".
  std::string name_of(const LinePlace& place) const;

 private:
  struct File {
    std::string name;
    std::ifstream stream;
    std::streamoff position = -1;  // where line_at() has left `stream`
  };

  std::vector<File> files_;
  std::vector<std::string> unreadable_;
};

// Appends the lines of one merge. The file is not created before the first add(). Throws Failure.
class LosersFile {
 public:
  LosersFile(std::filesystem::path data_dir, std::string merge_id,
             std::uint64_t bytes_max = kLosersBytesMax);

  // Sets `Loser::of_cache` for the lines that are added from now on, except for commands without
  // a key: a lost flush leaves the whole cache stale.
  void set_cache(bool is_cache) { of_cache_ = is_cache; }
  // Sets `Loser::formerly` from now on, for a tail of which release 0.6.0 compared the values.
  // `keys` is the setting `merge.keys`.
  void set_formerly_compared(const Split& split,
                             const std::optional<std::vector<std::string>>& keys);
  void add(int db, const std::string& key, std::uint64_t offset, const Loss& loss, UnitId unit = 0);
  void add(const Change& change, const std::vector<Loss>& losses, UnitId unit = 0);
  // Removes the pops from `change` (Change::forget_pops()), and logs that there were some.
  void take_pops(Change& change);
  // Blocks until all added lines are on disk.
  void sync();
  // Returns this merge's transactions (`Loser::unit`) that are already in the log, each with the
  // reason why it was not merged.
  std::map<UnitId, std::string> units() const;
  // Counts this merge's lines in both files. Call sync() first, or buffered lines are missed.
  std::uint64_t lines() const;
  // How many lines this object has written.
  std::uint64_t added() const { return added_; }

 private:
  using TakeLine = std::function<void(const std::string&)>;

  void open();
  std::uint64_t each_line(const char* name, const TakeLine& take) const;
  void make_room();
  std::string former_reason(const std::string& key, std::string_view why) const;

  const std::filesystem::path data_dir_;
  const std::string merge_id_;
  const std::uint64_t bytes_max_;
  std::string time_;
  std::unique_ptr<OutputFile> file_;
  std::unordered_set<std::size_t> known_;     // hashes of this merge's lines in both files
  bool in_newer_ = false, in_older_ = false;  // whether each file has lines of this merge
  bool of_cache_ = false;
  // Set if release 0.6.0 compared this tail: the patterns of the keys that it called `unverified`.
  std::optional<std::vector<std::string>> unverified_keys_;
  std::uint64_t added_ = 0;
};

}  // namespace azimuth::merge
