#include "health/history/write_watch.h"

#include <algorithm>
#include <array>
#include <utility>

#include "conf/letters.h"
#include "health/merge/aof_tail.h"

namespace azimuth::history {
namespace {

// Each piece of the stream, and each millisecond, allows this many more commands to be read.
constexpr std::uint64_t kCommandsAllowedEach = 32;
constexpr std::uint64_t kCommandsAllowedMax = 4096;  // unused allowance adds up to this
// Until this long after the mark before it, the latest mark moves on with each write.
constexpr std::int64_t kWriteMarksApartMs = 1000;

// `words` may be only the first two of a longer command. Deletions do not count, because Redis
// replicates expiry as such, and a file that lacks one gives the same data.
bool is_write_of_client(const merge::Words& words) {
  constexpr std::array<std::string_view, 12> kOthers = {
      "ping",     "select", "multi", "exec",   "publish", "spublish",
      "replconf", "script", "del",   "unlink", "hdel",    "function"};
  const auto is = [&](std::string_view name) { return equal_ignoring_case(words[0], name); };
  return std::ranges::none_of(kOthers, is) &&
         !(words.size() > 1 && words[1].starts_with("azimuth:"));
}

}  // namespace

WriteWatch::WriteWatch(Position begin, std::vector<WriteMark> earlier)
    : begin_(begin), marks_(std::move(earlier)) {}

void WriteWatch::on_stream(Instant now, std::uint64_t offset, std::string_view bytes) {
  const std::uint64_t passed_ms = ms_until(now, std::exchange(read_at_, now));
  allowed_ = std::min(allowed_ + kCommandsAllowedEach * (1 + passed_ms), kCommandsAllowedMax);
  const bool follows = std::exchange(seen_, offset) == offset - bytes.size();
  if (cut_ && (!follows || cut_->is_overdue(now))) cut_.reset();
  std::optional<WriteMark> latest;
  if (cut_) {
    bytes = cut_->take(bytes);
    if (!cut_->has_ended()) return;
    read(cut_->offset(), cut_->head(), latest);
    cut_.reset();
  }
  for (; allowed_ != 0 && !bytes.empty(); --allowed_) {
    const std::uint64_t at = offset - bytes.size() + 1;
    const std::size_t size = read(at, bytes, latest);
    if (size == 0) cut_.emplace(now, at).take(bytes);
    if (size == 0 || size == merge::kMalformed) break;
    bytes.remove_prefix(size);
  }
  // The stream may still bring the end of the term before. A cut command is read twice.
  if (!latest || latest->offset <= begin_.offset) return;
  if (marks_.empty() || marks_.back().offset != latest->offset) add(now, *latest);
}

// Reads the command at the beginning of `bytes`, whose first byte has the offset `at`. Sets
// `latest` if it is a client's write. Returns the same as merge::parse_command().
std::size_t WriteWatch::read(std::uint64_t at, std::string_view bytes,
                             std::optional<WriteMark>& latest) {
  const std::size_t size = merge::parse_command(bytes, words_);
  if (size == merge::kMalformed || (size == 0 && words_.size() < 2)) return size;
  if (is_write_of_client(words_)) latest = WriteMark{at, checkpoint_};
  if (size == 0) return size;
  if (equal_ignoring_case(words_[0], "flushall") || equal_ignoring_case(words_[0], "flushdb"))
    flushed_at_ = at;
  if (const auto stored = merge::stored_by(words_);
      stored && stored->position.epoch == begin_.epoch)
    checkpoint_ = stored->position.offset;
  return size;
}

void WriteWatch::add(Instant now, WriteMark mark) {
  const Duration passed = now - std::exchange(added_at_, now).value_or(now);
  if (!marks_.empty()) mark.at_ms = std::min(marks_.back().at_ms + passed.ms, kUnixMsMax);
  const std::size_t count = marks_.size();
  if (count > 1 && mark.at_ms - marks_[count - 2].at_ms < kWriteMarksApartMs) marks_.pop_back();
  marks_.push_back(mark);
  if (marks_.size() <= kWriteMarksMax) return;
  // Without mark `i`, the age of a file can be understated by this factor.
  const auto error_without = [&](std::size_t i) {
    const auto age = [&](std::size_t of) { return mark.at_ms - marks_[of].at_ms; };
    return static_cast<double>(age(i - 1) + kWriteMarksApartMs) /
           static_cast<double>(age(i + 1) + kWriteMarksApartMs);
  };
  std::size_t least = 1;
  for (std::size_t i = 2; i + 1 < marks_.size(); ++i)
    if (error_without(i) < error_without(least)) least = i;
  marks_.erase(marks_.begin() + static_cast<std::ptrdiff_t>(least));
}

}  // namespace azimuth::history
