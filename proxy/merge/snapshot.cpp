#include "proxy/merge/snapshot.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "health/numbers.h"
#include "proxy/base/log.h"
#include "proxy/merge/output_file.h"
#include "proxy/merge/tail_file.h"

namespace azimuth::merge {
namespace {

// Takes a full copy as a replica does, which needs no access to Redis's own folder.
class FullCopy {
 public:
  explicit FullCopy(const FormerPrimary& loser) {
    Redis redis(loser.server);
    loser.verified_info(redis);
    redis.ask({"REPLCONF", "capa", "eof"});
    channel_ = std::move(redis).release();
    channel_->send(encode({"PSYNC", "?", "-1"}));
    line_behind("+FULLRESYNC");
  }

  void write_to(OutputFile& file) {
    const std::string size = line_behind("$");
    if (size.starts_with("EOF:")) return write_until(size.substr(4), file);
    for (std::uint64_t left = leading_number(size); left != 0;) {
      if (buffer_.empty()) buffer_ = channel_->receive();
      left -= write(std::min<std::uint64_t>(left, buffer_.size()), file);
    }
  }

 private:
  // The rest of the next line, which must begin with `start`. Empty ones are signs of life.
  std::string line_behind(std::string_view start) {
    std::string line;
    while (line.empty()) {
      while (buffer_.find('\n') == std::string::npos) buffer_ += channel_->receive();
      line = buffer_.substr(0, buffer_.find_first_of("\r\n"));
      buffer_.erase(0, buffer_.find('\n') + 1);
    }
    if (!line.starts_with(start)) throw Failure("Redis refuses a full copy: " + line);
    return line.substr(start.size());
  }

  // Nothing follows the mark, since this replica never acknowledges the copy.
  void write_until(const std::string& mark, OutputFile& file) {
    for (;; buffer_ += channel_->receive()) {
      write(buffer_.size() - std::min(buffer_.size(), mark.size()), file);
      if (buffer_ == mark) return;
    }
  }

  std::size_t write(std::size_t count, OutputFile& file) {
    file.append(std::string_view(buffer_).substr(0, count));
    file.check_room();
    buffer_.erase(0, count);
    return count;
  }

  std::unique_ptr<Channel> channel_;
  std::string buffer_;
};

void write_snapshot(const FormerPrimary& loser, const std::filesystem::path& path) {
  const std::filesystem::path draft = path.parent_path() / "merge.rdb.draft";
  std::error_code ignored;
  std::filesystem::remove(draft, ignored);
  try {
    OutputFile file(draft);
    FullCopy(loser).write_to(file);
    file.rename(path);
  } catch (...) {
    std::filesystem::remove(draft, ignored);
    throw;
  }
}

void drop_snapshots_before(const std::filesystem::path& newest) {
  std::vector<std::filesystem::path> older = merge_files(newest.parent_path(), ".rdb");
  std::erase(older, newest);
  for (std::size_t i = 0; i + kSnapshotsKept <= older.size(); ++i) {
    log_warning("merge_snapshot_dropped", {{"file", older[i].string()}});
    std::error_code ignored;
    std::filesystem::remove(older[i], ignored);
  }
}

}  // namespace

void keep_snapshot(const FormerPrimary& loser, const std::filesystem::path& data_dir,
                   const std::string& why, Progress& progress) {
  const std::string id = loser.split.id();
  const std::filesystem::path path = data_dir / ("merge-" + id + ".rdb");
  progress.update([&](MergeReport& report) {
    report.last = {.stage = Stage::kSaving, .id = id, .reason = why};
  });
  try {
    write_snapshot(loser, path);
  } catch (const Failure& failure) {
    return report_failure(progress, id, why + "; no snapshot: " + failure.what(), "nowhere");
  }
  drop_snapshots_before(path);
  report_failure(progress, id, why, path);
}

}  // namespace azimuth::merge
