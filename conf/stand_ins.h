// Hides from toml++ the characters that cause undefined behaviour in its parser.
//
// Outside of a string, and behind a line-ending backslash, toml++ 3.3 and 3.4 test whether a
// character is white space. That test reaches __builtin_unreachable() for three ranges of Unicode,
// which include Latin, Greek and Cyrillic letters. So before parsing, each such character is
// replaced by a stand-in: the same code point in plane 13, where Unicode has no characters. Lines
// and columns do not change. Pure.
#pragma once

#include <string>
#include <string_view>

namespace azimuth {

// Replaces each affected character with its stand-in. Invalid UTF-8 is left unchanged.
std::string with_stand_ins(std::string_view text);

// Undoes with_stand_ins() for a key or a string that toml++ has parsed.
std::string without_stand_ins(std::string_view text);

// Undoes with_stand_ins() for an error message of toml++. In a message, a stand-in may also appear
// as a \U escape sequence.
std::string message_without_stand_ins(std::string_view message);

}  // namespace azimuth
