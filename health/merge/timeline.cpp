#include "health/merge/timeline.h"

#include <cstddef>
#include <iterator>

#include "conf/letters.h"

// A mark's value is "OFFSET MS", and then the same pair for each further span, as differences.
namespace azimuth::merge {
namespace {

constexpr std::size_t kSamplesMax = 4096;

bool take_number(std::string_view& text, std::uint64_t& sum) {
  const std::string_view word = take_until(text, ' ');
  std::uint64_t number = 0;
  if (!read_number(word, number) || number >= kBeforeMarks - sum) return false;
  sum += number;
  return true;
}

}  // namespace

bool is_mark(const Words& words) {
  return words.size() == 3 && words[1] == kClockKey && equal_ignoring_case(words[0], "set");
}

void MarkWriter::on_written(std::uint64_t offset, std::uint64_t unix_ms) {
  if (offset <= end()) return;
  if (samples_.size() == kSamplesMax) take(unix_ms);
  if (samples_.empty() || samples_.back().unix_ms < unix_ms) samples_.push_back({offset, unix_ms});
  samples_.back().offset = offset;
}

std::string MarkWriter::take(std::uint64_t unix_ms) {
  // The last span is open. Unless another mark follows, it stands for all later writes.
  samples_.push_back({end(), unix_ms});
  std::string text;
  Sample last{0, 0};
  for (const Sample& sample : samples_) {
    const Sample span{from_, std::max(sample.unix_ms, last.unix_ms)};
    text += std::to_string(span.offset - last.offset) + ' ';
    text += std::to_string(span.unix_ms - last.unix_ms) + ' ';
    last = span;
    from_ = sample.offset;
  }
  samples_.clear();
  const std::string key(kClockKey);
  std::string mark =
      encode({"MULTI"}) + encode({"SET", key, text}) + encode({"DEL", key}) + encode({"EXEC"});
  news_at_ = from_ + mark.size() + 1;
  return mark;
}

void Timeline::add(const Words& words) {
  if (!is_mark(words)) return;
  std::string_view text = words[2];
  std::uint64_t offset = 0, unix_ms = 0;
  while (take_number(text, offset) && take_number(text, unix_ms)) {
    const Stamp stamp = std::max(stamp_at(unix_ms), empty() ? 0 : spans_.back().stamp);
    if (empty() || spans_.back().behind < offset) spans_.push_back({offset, stamp});
    spans_.back().stamp = stamp;
  }
}

Stamp Timeline::at(std::uint64_t offset, Stamp earliest) const {
  const auto next =
      std::ranges::partition_point(spans_, [&](const Span& span) { return span.behind < offset; });
  return next == spans_.begin() ? earliest : std::prev(next)->stamp;
}

}  // namespace azimuth::merge
