#include "health/history/cut_command.h"

#include <algorithm>
#include <utility>

#include "health/base/numbers.h"

namespace azimuth::history {

std::string_view CutCommand::take(std::string_view bytes) {
  std::string_view rest = bytes;
  while (!rest.empty() && !has_ended()) {
    if (const std::size_t skipped = std::min(bytes_left_, rest.size()); skipped != 0) {
      rest.remove_prefix(skipped);
      bytes_left_ -= skipped;
      if (bytes_left_ == 0) --words_left_;
      continue;
    }
    line_ += rest.front();
    rest.remove_prefix(1);
    if (!read_line()) {
      words_left_ = 0;
      return {};
    }
  }
  head_ += bytes.substr(0, std::min(bytes.size() - rest.size(), kHeadBytesMax - head_.size()));
  return rest;
}

// Uses `line_` up once it is complete, as in "$12\r\n". Returns false if it is no such line.
bool CutCommand::read_line() {
  constexpr std::size_t kLineBytesMax = 13;
  if (line_.front() != (is_counted_ ? '$' : '*')) return false;
  if (!line_.ends_with("\r\n")) return line_.size() < kLineBytesMax;
  std::uint32_t number = 0;
  if (!read_number(std::string_view(line_).substr(1, line_.size() - 3), number)) return false;
  line_.clear();
  if (std::exchange(is_counted_, true)) {
    bytes_left_ = std::size_t{number} + 2;
  } else {
    words_left_ = number;
  }
  return words_left_ != 0 && words_left_ <= kWordsMax;
}

}  // namespace azimuth::history
