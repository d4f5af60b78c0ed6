// Reads the commands of a replication stream or an append-only file. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace azimuth::merge {

// A command whose words point into a buffer.
using Words = std::vector<std::string_view>;

inline constexpr std::size_t kMalformed = SIZE_MAX;
// Reads the number of a line such as "$12\r\n", which must begin with `sign`. Returns the line's
// size: 0 if it is incomplete, or kMalformed.
std::size_t parse_length(std::string_view bytes, char sign, std::uint32_t& length);
// Reads the first command of `bytes` into `words` and returns its size: 0 if it is incomplete, or
// kMalformed if it is not an array of at least one bulk string.
std::size_t parse_command(std::string_view bytes, Words& words);

// Whether `words` are PUBLISH or SPUBLISH.
bool is_message(const Words& words);
// `bytes` are the beginning of a command, and `words` those that are complete. Returns how many
// bytes are still to come if it publishes a message of known length, and otherwise 0.
std::size_t rest_of_message(std::string_view bytes, const Words& words);

}  // namespace azimuth::merge
