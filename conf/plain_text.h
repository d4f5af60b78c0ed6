// What editors, word processors and Windows make of a text that a person typed, taken off again.
// Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

inline constexpr std::uint32_t kNoLetter = 0xFFFD;

void append_utf8(std::string& out, std::uint32_t letter);
// Takes one letter off the text; kNoLetter for a byte that is none in UTF-8.
std::uint32_t next_letter(std::string_view& text);

// The text as UTF-8 without a byte-order mark; UTF-16 is told by its mark, or by its first letter.
// What is neither comes back as it is. Never allocates twice: a secret leaves no copy behind.
std::string utf8_text(std::string_view bytes);

// Without blanks and line ends around it.
std::string_view trimmed(std::string_view text, std::string_view blanks = " \t\r\n") noexcept;

// Whether the text begins with a quote that word processors and chats put in the place of " or '.
bool has_typographic_quotes(std::string_view text) noexcept;

// Without the quotes around it, straight or typographic.
std::string_view without_quotes(std::string_view text) noexcept;

}  // namespace azimuth
