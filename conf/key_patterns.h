// Patterns of keys, as Redis's KEYS takes them (stringmatchlen in its util.c), and lists of them.
//
//   *  any bytes, or none      [abc] [a-c]  one of these bytes       \x  the byte x itself
//   ?  any one byte            [^abc]       any other byte
//
// Every text is a pattern: a class that is not closed ends with the pattern, and a final backslash
// stands for itself. A range compares bytes as 0 to 255, where Redis goes by the sign of its
// machine's `char`. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace azimuth {

// Returns true if `pattern` matches all of `key`. Both may contain any bytes. The running time is
// at most proportional to the product of the two lengths.
bool matches_pattern(std::string_view pattern, std::string_view key);

// Returns true if `key` matches at least one plain pattern, and no pattern that begins with `!`.
// The order does not matter. A list with only `!` patterns implies `*`, and an empty list selects
// nothing. Write `\!` for a literal `!`.
bool selects(const std::vector<std::string>& patterns, std::string_view key);

}  // namespace azimuth
