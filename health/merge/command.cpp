#include "health/merge/command.h"

#include "conf/letters.h"
#include "session/reply_writer.h"

namespace azimuth::merge {
namespace {

// Reads a line such as "$12\r\n". Returns its size, 0 if it is incomplete, or kMalformed.
std::size_t parse_length(std::string_view bytes, char sign, std::uint32_t& length) {
  constexpr std::size_t kLineBytesMax = 13;
  if (bytes.empty()) return 0;
  if (bytes[0] != sign) return kMalformed;
  const std::size_t end = bytes.substr(0, kLineBytesMax).find("\r\n");
  if (end == std::string_view::npos) return bytes.size() < kLineBytesMax ? 0 : kMalformed;
  return read_number(bytes.substr(1, end - 1), length) ? end + 2 : kMalformed;
}

}  // namespace

std::int64_t Reply::number() const {
  std::int64_t value = 0;
  if (text) read_number(*text, value);
  return value;
}

std::string encode(const Command& command) {
  std::string bytes;
  append_array(bytes, command.size());
  for (const std::string& word : command) append_bulk(bytes, word);
  return bytes;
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

std::size_t next_command_start(std::string_view bytes, std::size_t at, const Words& words) {
  if (words.empty()) return bytes.find('*', at + 1);
  return bytes.find('*', static_cast<std::size_t>(words.back().data() - bytes.data()));
}

Command decode(std::string_view bytes) {
  Words words;
  if (parse_command(bytes, words) != bytes.size()) return {};
  return {words.begin(), words.end()};
}

// `stream` may begin inside a value, whose bytes can look like commands. A parse error shows that
// the scan has not reached a real command boundary yet. Any SELECT found before the error was only
// part of a value, so it is discarded.
std::optional<int> last_selected(std::string_view stream) {
  int db = -1;
  Words words;
  for (std::size_t at = 0; at < stream.size();) {
    const std::size_t size = parse_command(stream.substr(at), words);
    if (size == 0 || size == kMalformed) {
      db = -1;
      at = next_command_start(stream, at, words);
      continue;
    }
    if (words.size() == 2 && equal_ignoring_case(words[0], "select")) read_number(words[1], db);
    at += size;
  }
  return db < 0 ? std::nullopt : std::optional(db);
}

}  // namespace azimuth::merge
