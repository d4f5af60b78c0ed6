#include "health/history/write_watch.h"

#include <algorithm>
#include <array>
#include <utility>

#include "conf/letters.h"
#include "health/merge/aof_tail.h"

namespace azimuth::history {
namespace {

constexpr int kCommandsReadMax = 32;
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
  std::optional<WriteMark> latest;
  for (int read = 0; read < kCommandsReadMax; ++read) {
    const std::size_t size = merge::parse_command(bytes, words_);
    if (size == merge::kMalformed || (size == 0 && words_.size() < 2)) break;
    if (is_write_of_client(words_)) latest = WriteMark{offset - bytes.size() + 1, checkpoint_};
    if (size == 0) break;
    if (equal_ignoring_case(words_[0], "flushall") || equal_ignoring_case(words_[0], "flushdb"))
      flushed_at_ = offset - bytes.size() + 1;
    if (const auto stored = merge::stored_by(words_);
        stored && stored->position.epoch == begin_.epoch)
      checkpoint_ = stored->position.offset;
    bytes.remove_prefix(size);
  }
  // The stream may still bring the end of the term before.
  if (latest && latest->offset > begin_.offset) add(now, *latest);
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
