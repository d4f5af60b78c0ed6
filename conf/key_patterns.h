// Matches keys against glob patterns, and against lists of patterns. The syntax is that of the KEYS
// command (stringmatchlen in Redis's util.c).
//
//   *  any bytes, or none      [abc] [a-c]  one of these bytes       \x  the byte x itself
//   ?  any one byte            [^abc]       any other byte
//
// No pattern is invalid: a `[` without a `]` extends to the end of the pattern, and a final
// backslash stands for itself. A range compares bytes as 0 to 255. In Redis, that comparison
// depends on whether `char` is signed. Pure.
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
