// Arguments as Redis compares and prints them: as C strings. Redis hands an option's bytes to
// strcasecmp and to "%s", so a NUL byte ends the word for it, and must end it here. Pure.
#pragma once

#include <algorithm>
#include <initializer_list>
#include <string>
#include <string_view>

#include "conf/letters.h"

namespace azimuth {

// The word up to its first NUL byte.
inline std::string_view until_nul(std::string_view text) noexcept {
  return text.substr(0, text.find('\0'));
}

// Is the argument this option?
inline bool same_word(std::string_view argument, std::string_view word) noexcept {
  return equal_ignoring_case(until_nul(argument), word);
}

// Is it one of these?
inline bool is_any_word(std::string_view argument,
                        std::initializer_list<std::string_view> words) noexcept {
  return std::ranges::any_of(words,
                             [=](std::string_view word) { return same_word(argument, word); });
}

// A command's name as Redis's errors spell it.
inline std::string in_capitals(std::string_view name) {
  std::string out(name);
  for (char& c : out) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - ('a' - 'A')) : c;
  return out;
}

// "-ERR <text>\r\n", or "-<text>\r\n" where the text brings its own code ("-NOPROTO ..."). Line
// ends inside become blanks and those at the end go, as in addReplyErrorFormat: what a client sent
// cannot forge a second reply.
inline std::string error_line(std::string text) {
  while (!text.empty() && (text.back() == '\r' || text.back() == '\n')) text.pop_back();
  text.erase(0, text.find_first_not_of("\r\n"));
  for (char& c : text) {
    if (c == '\r' || c == '\n') c = ' ';
  }
  return (text.starts_with('-') ? "" : "-ERR ") + text + "\r\n";
}

inline constexpr std::string_view kSyntaxErrorReply = "-ERR syntax error\r\n";
inline constexpr std::string_view kNotAnIntegerReply =
    "-ERR value is not an integer or out of range\r\n";

}  // namespace azimuth
