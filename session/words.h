// Arguments as Redis reads and prints them: as C strings, and as strict integers. Redis hands an
// option's bytes to strcasecmp and to "%s", so a NUL byte ends the word for it, and must end it
// here. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <optional>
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

// --- integers -----------------------------------------------------------------------------------
// Integers as Redis reads them off the wire and out of arguments: an optional '-', then digits
// without a leading zero, within 64 bits; no '+', no blank, no "-0". What Redis refuses is refused
// here, so that both speak of the same request. Redis source: util.c string2ll.

// Reads one byte at a time, for a number that arrives in pieces. The state is in two
// fields so that a cursor can pack it.
//
//   kNothing -- '-' --> kMinus -- 1..9 --> kNegative -- 0..9 --> kNegative
//       | '0'                                  anything else, or too long: kBad, for good
//       +--> kZero -- any --> kBad
//       | 1..9 --> kPositive -- 0..9 --> kPositive
enum class DigitState : std::uint8_t { kNothing, kMinus, kZero, kPositive, kNegative, kBad };

inline constexpr std::uint64_t kIntegerMagnitudeMax = std::uint64_t{1} << 63;

inline DigitState next_digit(DigitState state, std::uint64_t& magnitude, char c) noexcept {
  const unsigned digit = static_cast<unsigned char>(c) - unsigned{'0'};
  switch (state) {
    case DigitState::kNothing:
      if (c == '-') return DigitState::kMinus;
      if (digit > 9) return DigitState::kBad;
      magnitude = digit;
      return digit == 0 ? DigitState::kZero : DigitState::kPositive;
    case DigitState::kMinus:
      if (digit == 0 || digit > 9) return DigitState::kBad;
      magnitude = digit;
      return DigitState::kNegative;
    case DigitState::kPositive:
    case DigitState::kNegative:
      // 922337203685477580 is the largest prefix that one more digit may leave within 2^63 + 1.
      if (digit > 9 || magnitude > kIntegerMagnitudeMax / 10) return DigitState::kBad;
      magnitude = magnitude * 10 + digit;
      return state;
    case DigitState::kZero:
    case DigitState::kBad:
      break;
  }
  return DigitState::kBad;
}

// What the digits amount to, or nothing where they are no integer.
inline std::optional<std::int64_t> finish_digits(DigitState state,
                                                 std::uint64_t magnitude) noexcept {
  switch (state) {
    case DigitState::kZero:
      return 0;
    case DigitState::kPositive:
      if (magnitude >= kIntegerMagnitudeMax) return std::nullopt;
      return static_cast<std::int64_t>(magnitude);
    case DigitState::kNegative:
      if (magnitude > kIntegerMagnitudeMax) return std::nullopt;
      return static_cast<std::int64_t>(~magnitude + 1);
    case DigitState::kNothing:
    case DigitState::kMinus:
    case DigitState::kBad:
      break;
  }
  return std::nullopt;
}

inline std::optional<std::int64_t> parse_integer(std::string_view text) noexcept {
  DigitState state = DigitState::kNothing;
  std::uint64_t magnitude = 0;
  for (const char c : text) {
    state = next_digit(state, magnitude, c);
    if (state == DigitState::kBad) return std::nullopt;
  }
  return finish_digits(state, magnitude);
}

}  // namespace azimuth
