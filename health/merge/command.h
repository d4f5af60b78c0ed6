// Commands and replies as values, and commands as a replication stream spells them. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth::merge {

using Command = std::vector<std::string>;
// A command whose words point into a buffer.
using Words = std::vector<std::string_view>;

// A RESP2 reply. Integers are text; nil and arrays have no text.
struct Reply {
  std::optional<std::string> text = {};
  std::vector<Reply> elements = {};
  bool error = false;

  // 0 if the reply is not an integer.
  std::int64_t number() const;
};

std::string encode(const Command& command);

inline constexpr std::size_t kMalformed = SIZE_MAX;
// Reads the first command of `bytes` into `words` and returns its size: 0 if it is incomplete, or
// kMalformed if it is not an array of at least one bulk string.
std::size_t parse_command(std::string_view bytes, Words& words);

// The inverse of encode(). Empty unless `bytes` is exactly one command.
Command decode(std::string_view bytes);

// The database that is selected at the end of `stream`, which may begin inside a command but must
// end behind one. Nothing if it holds no SELECT.
std::optional<int> last_selected(std::string_view stream);

}  // namespace azimuth::merge
