#include "health/history/cut_command.h"

#include <algorithm>
#include <utility>

#include "health/base/stream_command.h"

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
  std::uint32_t number = 0;
  const std::size_t size = merge::parse_length(line_, is_counted_ ? '$' : '*', number);
  if (size == 0 || size == merge::kMalformed) return size == 0;
  line_.clear();
  if (std::exchange(is_counted_, true)) {
    bytes_left_ = std::size_t{number} + 2;
  } else {
    words_left_ = number;
  }
  return words_left_ != 0 && words_left_ <= kWordsMax;
}

}  // namespace azimuth::history
