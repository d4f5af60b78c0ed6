#include "proxy/merge/full_copy.h"

#include <algorithm>

#include "health/base/numbers.h"

namespace azimuth::merge {

// REDIS: a request joins a snapshot that is being written to disk (never a diskless one), however
// old (syncCommand). The copy begins when that snapshot has ended, so any later one is new enough.
FullCopy FullCopy::fresh(const Info& before, const std::function<FullCopy()>& begin) {
  FullCopy copy = begin();
  if (copy.mark_.empty() && before.text("rdb_bgsave_in_progress") != "0") copy = begin();
  return copy;
}

std::string FullCopy::ask(const Command& command) {
  channel_->send(encode(command));
  std::string line = next_line();
  if (line.starts_with("+FULLRESYNC")) line = next_line();
  if (!line.starts_with('$')) return line;
  if (line.starts_with("$EOF:")) mark_ = line.substr(5);
  size_ = leading_number(line.substr(1));
  return {};
}

// Nothing follows the mark, since this replica never acknowledges the copy.
void FullCopy::read(const std::function<void(std::string_view bytes)>& take) {
  for (std::uint64_t left = size_;; buffer_ += channel_->receive()) {
    const std::size_t count = mark_.empty()
                                  ? std::min<std::uint64_t>(left, buffer_.size())
                                  : buffer_.size() - std::min(buffer_.size(), mark_.size());
    take(std::string_view(buffer_).substr(0, count));
    buffer_.erase(0, count);
    if (mark_.empty()) left -= count;
    if (mark_.empty() ? left == 0 : buffer_ == mark_) return;
  }
}

// Empty lines are signs of life.
std::string FullCopy::next_line() {
  std::string line;
  while (line.empty()) {
    while (buffer_.find('\n') == std::string::npos) buffer_ += channel_->receive();
    line = buffer_.substr(0, buffer_.find_first_of("\r\n"));
    buffer_.erase(0, buffer_.find('\n') + 1);
  }
  return line;
}

}  // namespace azimuth::merge
