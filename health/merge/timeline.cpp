#include "health/merge/timeline.h"

#include <cstddef>
#include <iterator>

#include "conf/letters.h"
#include "session/checkpoint.h"

// A clock record divides the replication stream into spans, each written at one time. Its value is
// "OFFSET MS" for the first span. Each further span adds such a pair, as differences from the
// previous pair. kSamplesMax limits the number of spans in one record.
namespace azimuth::merge {
namespace {

constexpr std::size_t kSamplesMax = 4096;

bool take_number(std::string_view& text, std::uint64_t& sum) {
  const std::string_view word = take_until(text, ' ');
  std::uint64_t number = 0;
  if (!read_number(word, number) || number >= kBeforeClockRecords - sum) return false;
  sum += number;
  return true;
}

bool is_all_bookkeeping(std::string_view bytes) {
  for (Words words; !bytes.empty();) {
    const std::size_t size = parse_command(bytes, words);
    if (size == 0 || size == kMalformed || !is_bookkeeping(words)) return false;
    bytes.remove_prefix(size);
  }
  return true;
}

}  // namespace

bool is_clock_record(const Words& words) {
  return words.size() == 3 && words[1] == kClockKey && equal_ignoring_case(words[0], "set");
}

bool is_bookkeeping(const Words& words) {
  const auto is = [&](std::string_view name) { return equal_ignoring_case(words[0], name); };
  return is("select") || is("multi") || is("exec") || is_about_checkpoint(words) ||
         is_clock_record(words) || (words.size() == 2 && words[1] == kClockKey);
}

void ClockRecordWriter::on_written(std::uint64_t offset, std::string_view bytes,
                                   std::uint64_t unix_ms) {
  if (offset <= end()) return;
  if (samples_.size() == kSamplesMax) take(unix_ms);
  has_news_ = has_news_ || offset - end() > bytes.size() || !is_all_bookkeeping(bytes);
  if (samples_.empty() || samples_.back().unix_ms < unix_ms) samples_.push_back({offset, unix_ms});
  samples_.back().offset = offset;
}

std::string ClockRecordWriter::take(std::uint64_t unix_ms) {
  // The last span has no end. Its time applies to all later writes until another clock record
  // follows.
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
  has_news_ = false;
  const std::string key(kClockKey);
  return encode({"MULTI"}) + encode({"SET", key, text}) + encode({"DEL", key}) + encode({"EXEC"});
}

void Timeline::add(const Words& words) {
  if (!is_clock_record(words)) return;
  std::string_view text = words[2];
  std::uint64_t offset = 0, unix_ms = 0;
  while (take_number(text, offset) && take_number(text, unix_ms)) {
    const Timestamp timestamp =
        std::max(timestamp_at(unix_ms), empty() ? 0 : spans_.back().timestamp);
    if (empty() || spans_.back().behind < offset) spans_.push_back({offset, timestamp});
    spans_.back().timestamp = timestamp;
  }
}

Timestamp Timeline::at(std::uint64_t offset, Timestamp earliest) const {
  const auto next =
      std::ranges::partition_point(spans_, [&](const Span& span) { return span.behind < offset; });
  return next == spans_.begin() ? earliest : std::prev(next)->timestamp;
}

}  // namespace azimuth::merge
