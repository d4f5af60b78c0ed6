#include "health/merge/command.h"

#include "conf/letters.h"
#include "session/reply_writer.h"

namespace azimuth::merge {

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
