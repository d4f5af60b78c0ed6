// Undoes the changes that editors, word processors and Windows make to typed text: UTF-16,
// byte-order marks and typographic quotes. A "letter" is a Unicode code point. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

inline constexpr std::uint32_t kNoLetter = 0xFFFD;

void append_utf8(std::string& out, std::uint32_t letter);
// Removes and returns the first code point of `text`, which must not be empty. For invalid UTF-8,
// removes one byte and returns kNoLetter.
std::uint32_t next_letter(std::string_view& text);

// Converts `bytes` to UTF-8 without a byte-order mark (BOM). UTF-16 is recognized by its BOM, or by
// a zero byte in its first character. Other encodings are returned unchanged. The result is never
// reallocated, so no copy of a secret stays in freed memory.
std::string utf8_text(std::string_view bytes);

// Returns `text` without leading and trailing `blanks`.
std::string_view trimmed(std::string_view text, std::string_view blanks = " \t\r\n") noexcept;

// Returns true if `text` begins with a typographic quote, such as the curly quotes that word
// processors and chat programs substitute for straight ones.
bool has_typographic_quotes(std::string_view text) noexcept;

// Returns `text` without surrounding quotes, straight or typographic.
std::string_view without_quotes(std::string_view text) noexcept;

}  // namespace azimuth
