#include "health/base/stream_command.h"

#include "conf/letters.h"
#include "health/base/numbers.h"

namespace azimuth::merge {

std::size_t parse_length(std::string_view bytes, char sign, std::uint32_t& length) {
  constexpr std::size_t kLineBytesMax = 13;
  if (bytes.empty()) return 0;
  if (bytes[0] != sign) return kMalformed;
  const std::size_t end = bytes.substr(0, kLineBytesMax).find("\r\n");
  if (end == std::string_view::npos) return bytes.size() < kLineBytesMax ? 0 : kMalformed;
  return read_number(bytes.substr(1, end - 1), length) ? end + 2 : kMalformed;
}

std::size_t parse_command(std::string_view bytes, Words& words) {
  words.clear();
  std::uint32_t count = 0;
  std::size_t at = parse_length(bytes, '*', count);
  if (at == 0 || at == kMalformed) return at;
  if (count == 0) return kMalformed;
  while (words.size() < count) {
    std::uint32_t length = 0;
    const std::size_t head = parse_length(bytes.substr(at), '$', length);
    if (head == 0 || head == kMalformed) return head;
    const std::size_t end = at + head + length;
    if (bytes.size() < end + 2) return 0;
    if (bytes[end] != '\r' || bytes[end + 1] != '\n') return kMalformed;
    words.push_back(bytes.substr(at + head, length));
    at = end + 2;
  }
  return at;
}

bool is_message(const Words& words) {
  return equal_ignoring_case(words[0], "publish") || equal_ignoring_case(words[0], "spublish");
}

std::size_t rest_of_message(std::string_view bytes, const Words& words) {
  if (words.size() != 2 || !is_message(words)) return 0;
  bytes.remove_prefix(static_cast<std::size_t>(words[1].data() - bytes.data()) + words[1].size() +
                      2);
  const std::size_t head = bytes.find("\r\n");
  std::uint32_t length = 0;
  if (head == std::string_view::npos || !read_number(bytes.substr(1, head - 1), length)) return 0;
  return head + 2 + length + 2 - bytes.size();
}

}  // namespace azimuth::merge
