// `data_dir/merge-ID.tail`: the changes of one tail, from when they are read until enough members
// hold the result of their merge. It is a zstd frame of RESP arrays: a header, then one for each
// change (health/merge/change.h). A unit's changes stand together, and units in their order.
//
// Invariants: a file has its name only once it is whole and durable. A reader that reaches the end
// without throwing has seen it undamaged.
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
  // The loser's last epochs, if the changes stand for all that its history has behind the fork.
  std::vector<Position> history = {};
  bool timed = false;  // its side was writable at the same time as another
};

struct DamagedFile : LastingFailure {
  using LastingFailure::LastingFailure;
};

std::filesystem::path tail_path(const std::filesystem::path& data_dir, const Split& split);
// The files `merge-*` with this ending, the oldest first. Empty if the folder cannot be read.
std::vector<std::filesystem::path> merge_files(const std::filesystem::path& data_dir,
                                               std::string_view ending);
// In the order in which they are to be merged, since a later tail may build on an earlier one.
std::vector<std::filesystem::path> pending_tails(const std::filesystem::path& data_dir);

class TailWriter {
 public:
  TailWriter(const std::filesystem::path& data_dir, const TailHeader& header);
  // Leaves nothing behind unless commit() has succeeded.
  ~TailWriter();

  // One or more changes, each as encode(to_record()) gives it.
  void add(std::string_view records);
  void commit();

 private:
  void compress(std::string_view bytes, ZSTD_EndDirective directive);

  const std::filesystem::path path_, draft_;
  OutputFile file_;
  std::unique_ptr<ZSTD_CCtx, std::size_t (*)(ZSTD_CCtx*)> zstd_;
  std::string chunk_;
};

// Throws DamagedFile.
class TailReader {
 public:
  explicit TailReader(const std::filesystem::path& path);

  const TailHeader& header() const { return header_; }
  // Nothing at the end.
  std::optional<Change> next();

 private:
  bool read_record();
  void decompress();
  [[noreturn]] void fail() const;

  const std::filesystem::path path_;
  std::ifstream file_;
  std::unique_ptr<ZSTD_DCtx, std::size_t (*)(ZSTD_DCtx*)> zstd_;
  std::string packed_, plain_;
  std::size_t used_ = 0;  // of plain_
  bool ended_ = false;    // the frame
  Words record_;
  int version_ = kRecordVersion;
  TailHeader header_;
};

}  // namespace azimuth::merge
