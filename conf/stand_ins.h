// Keeps from toml++ the letters that it cannot be asked about.
//
// Outside of a string, and behind a line-ending backslash, toml++ 3.3 and 3.4 ask whether a letter
// is a space. For three ranges, among them Latin, Greek and Cyrillic, that function runs into
// __builtin_unreachable(). So each such letter is parsed as a stand-in: the same code point in
// plane 13, where Unicode has no characters. Lines and columns stay what they were. Pure.
#pragma once

#include <string>
#include <string_view>

namespace azimuth {

// Bytes that are not UTF-8 stay as they are.
std::string with_stand_ins(std::string_view text);

// Restores a key or a string.
std::string without_stand_ins(std::string_view text);

// Restores an error message, in which a stand-in may also be escaped.
std::string message_without_stand_ins(std::string_view message);

}  // namespace azimuth
