// Encodes the contents of JSON strings from bytes that arrive in pieces: UTF-8 checks, escapes and
// base64. Pure.
#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

#include "proxy/rest/bytes.h"

namespace azimuth::rest {

inline constexpr std::string_view kReplacementCharacter = "\xEF\xBF\xBD";

// Returns the first quote, backslash, control character or byte above 127, or `end`.
inline const char* skip_plain(const char* p, const char* end) {
  constexpr uint64_t kEach = 0x0101010101010101;
  for (; std::endian::native == std::endian::little && end - p >= 8; p += 8) {
    uint64_t word = 0;
    std::memcpy(&word, p, 8);
    // Test eight bytes at once. XOR with 0x02 turns a quote (0x22) into 0x20, and keeps control
    // characters below 0x20. Subtracting 0x21 then sets the top bit of both kinds of byte. A borrow
    // can cause a false match, but only after a true one. That is harmless, because only the first
    // match is used.
    const uint64_t low = (word ^ kEach * 0x02) - kEach * 0x21;
    const uint64_t backslash = (word ^ kEach * '\\') - kEach;
    const uint64_t found = (word | low | backslash) & kEach * 0x80;
    if (found != 0) return p + static_cast<unsigned>(std::countr_zero(found)) / 8;
  }
  while (p != end && static_cast<signed char>(*p) >= ' ' && *p != '"' && *p != '\\') ++p;
  return p;
}

inline constexpr ptrdiff_t kWordBytes = 8;

// Copies up to kWordBytes bytes that need no escape, and advances both pointers. Both buffers must
// have kWordBytes left. Returns false if `p` has stopped early, at a byte where skip_plain() stops.
inline bool copy_plain_word(const char*& p, char*& to) {
  const ptrdiff_t plain = skip_plain(p, p + kWordBytes) - p;
  std::memcpy(to, p, kWordBytes);
  p += plain;
  to += plain;
  return plain == kWordBytes;
}

// Collects and checks one UTF-8 character of two to four bytes.
class Utf8Character {
 public:
  // Returns false if `byte` cannot begin or continue a character, and drops any unfinished
  // character.
  bool add(char byte);
  bool unfinished() const { return missing_ != 0; }
  std::string_view bytes() const { return {bytes_.data(), size_}; }

 private:
  std::array<char, 4> bytes_{};
  uint8_t size_ = 0;
  uint8_t missing_ = 0;
};

// Escapes a string for JSON. Bytes that are not UTF-8 become U+FFFD, as in a browser.
class Escaper {
 public:
  void write(Bytes& out, std::string_view piece, bool last);

 private:
  Utf8Character character_;
};

// Writes `bytes` in padded base64, and returns the end.
char* put_base64(char* to, std::string_view bytes);

class Base64Writer {
 public:
  void write(Bytes& out, std::string_view piece, bool last);

 private:
  std::array<char, 3> group_{};
  uint8_t size_ = 0;
};

// Appends {"error":"TEXT"}.
void write_error(Bytes& out, std::string_view text);

}  // namespace azimuth::rest
