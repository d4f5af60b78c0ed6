// `data_dir/merge-ID.tail` holds a tail: a former primary's unreplicated writes. The file stays
// until enough members hold the merged result. It is a zstd frame of RESP arrays: a header, then
// one array for each change (health/merge/change.h). Changes are sorted by the number of their unit
// (the transaction or script that made them).
// Invariants: a file gets its final name only once it is whole and durable. If a reader reaches the
// end without throwing, the file is undamaged.
#pragma once

#include <zstd.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/merge/change.h"
#include "health/merge/split.h"
#include "proxy/merge/output_file.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {

struct TailHeader {
  Split split;
  // The former primary's last epochs. Set only if the file covers all its writes since the
  // histories diverged.
  std::vector<Position> history = {};
  // True if the writes have timestamps, because several sides of a network split were writable at
  // once.
  bool timed = false;
  // True if the file has a change for every key that the former primary deleted. A mere list of its
  // data has none.
  bool has_deletions = false;
  // True if release 0.6.0 would have compared values instead (`Loser::formerly`).
  bool formerly_compared = false;
  // The units up to this number may have been replicated, so that nothing can be merged. 0 if all
  // writes are known to lie beyond the fork.
  UnitId doubtful_units = 0;
  bool is_exact_aof = false;  // `AofReading::exact`, for a merge that goes on after a restart
};

struct DamagedFile : LastingFailure {
  using LastingFailure::LastingFailure;
};

std::filesystem::path tail_path(const std::filesystem::path& data_dir, const Split& split);
// The snapshot that waits beside the file `tail`, until the merge shows whether it must be kept.
std::filesystem::path spare_snapshot_path(std::filesystem::path tail);
// The files `merge-*` with this ending, the oldest first. Empty if the folder cannot be read.
std::vector<std::filesystem::path> merge_files(const std::filesystem::path& data_dir,
                                               std::string_view ending);
// Returns the tail files in merge order, oldest first, since a later tail may build on an earlier
// one.
std::vector<std::filesystem::path> pending_tails(const std::filesystem::path& data_dir);

class TailWriter {
 public:
  TailWriter(const std::filesystem::path& data_dir, const TailHeader& header);
  // Deletes the unfinished file, unless commit() has succeeded.
  ~TailWriter();

  // Appends one or more changes, each encoded by encode(to_record(change)).
  void add(std::string_view records);
  void commit();

 private:
  void compress(std::string_view bytes, ZSTD_EndDirective directive);

  const std::filesystem::path path_, draft_;
  OutputFile file_;
  std::unique_ptr<ZSTD_CCtx, std::size_t (*)(ZSTD_CCtx*)> zstd_;
  std::string chunk_;
};

// Reads a tail file. The constructor and next() throw DamagedFile if the content is invalid.
class TailReader {
 public:
  explicit TailReader(const std::filesystem::path& path);

  const TailHeader& header() const { return header_; }
  // Returns the next change, or nothing at the end of the file.
  std::optional<Change> next();

 private:
  bool read_record();
  void decompress();
  [[noreturn]] void fail() const;

  const std::filesystem::path path_;
  std::ifstream file_;
  std::unique_ptr<ZSTD_DCtx, std::size_t (*)(ZSTD_DCtx*)> zstd_;
  std::string packed_, plain_;
  std::size_t used_ = 0;  // how many bytes of `plain_` are consumed
  bool ended_ = false;    // the zstd frame has ended
  Words record_;
  int version_ = kRecordVersion;
  TailHeader header_;
};

}  // namespace azimuth::merge
