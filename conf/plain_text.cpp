#include "conf/plain_text.h"

#include <algorithm>
#include <array>
#include <cstddef>

namespace azimuth {
namespace {

constexpr std::string_view kUtf8Bom = "\xEF\xBB\xBF";
constexpr std::array<std::string_view, 11> kTypographicQuotes = {
    "\u201C", "\u201D", "\u201E", "\u201F", "\u2018", "\u2019",
    "\u201A", "\u201B", "\u00AB", "\u00BB", "`"};

std::string from_utf16(std::string_view bytes, bool little_endian) {
  const auto unit = [&](std::size_t at) -> std::uint32_t {
    const auto first = static_cast<unsigned char>(bytes[at]);
    const auto second = static_cast<unsigned char>(bytes[at + 1]);
    return little_endian ? first | second << 8U : first << 8U | second;
  };
  const auto is_low = [](std::uint32_t value) { return value >= 0xDC00 && value < 0xE000; };
  std::string out;
  out.reserve(bytes.size() / 2 * 3);  // Two bytes of UTF-16 need at most three in UTF-8.
  for (std::size_t i = 0; i + 1 < bytes.size(); i += 2) {
    std::uint32_t letter = unit(i);
    if (letter >= 0xD800 && letter < 0xDC00 && i + 3 < bytes.size() && is_low(unit(i + 2))) {
      letter = 0x10000 + ((letter - 0xD800) << 10U) + (unit(i + 2) - 0xDC00);
      i += 2;
    } else if (letter >= 0xD800 && letter < 0xE000) {
      letter = kNoLetter;
    }
    if (i > 0 || letter != 0xFEFF) append_utf8(out, letter);
  }
  return out;
}

}  // namespace

void append_utf8(std::string& out, std::uint32_t letter) {
  // In UTF-8, the first byte tells how many continuation bytes follow. Each continuation byte holds
  // six bits of the code point.
  constexpr std::array<std::uint32_t, 4> kFirstByte = {0, 0xC0, 0xE0, 0xF0};
  unsigned tail = letter < 0x80 ? 0 : letter < 0x800 ? 1 : letter < 0x10000 ? 2 : 3;
  out += static_cast<char>(kFirstByte[tail] | letter >> (6 * tail));
  while (tail-- > 0) out += static_cast<char>(0x80U | (letter >> (6 * tail) & 0x3FU));
}

std::uint32_t next_letter(std::string_view& text) {
  const auto byte = static_cast<unsigned char>(text.front());
  text.remove_prefix(1);
  if (byte < 0x80) return byte;
  const std::size_t tail = byte >= 0xF0 ? 3 : byte >= 0xE0 ? 2 : 1;
  if (byte < 0xC2 || byte > 0xF4 || text.size() < tail) return kNoLetter;
  std::uint32_t letter = byte & (0x3FU >> tail);
  for (std::size_t i = 0; i < tail; ++i) {
    if ((static_cast<unsigned char>(text[i]) & 0xC0U) != 0x80) return kNoLetter;
    letter = letter << 6U | (static_cast<unsigned char>(text[i]) & 0x3FU);
  }
  if (letter >= 0xD800 && letter < 0xE000) return kNoLetter;
  text.remove_prefix(tail);
  return letter;
}

std::string utf8_text(std::string_view bytes) {
  if (bytes.size() >= 2) {
    const bool little = bytes.starts_with("\xFF\xFE") || (bytes[0] != '\0' && bytes[1] == '\0');
    const bool big = bytes.starts_with("\xFE\xFF") || (bytes[0] == '\0' && bytes[1] != '\0');
    if (little || big) return from_utf16(bytes, little);
  }
  if (bytes.starts_with(kUtf8Bom)) bytes.remove_prefix(kUtf8Bom.size());
  return std::string(bytes);
}

std::string_view trimmed(std::string_view text, std::string_view blanks) noexcept {
  text.remove_prefix(std::min(text.find_first_not_of(blanks), text.size()));
  return text.substr(0, text.find_last_not_of(blanks) + 1);
}

bool has_typographic_quotes(std::string_view text) noexcept {
  return std::any_of(kTypographicQuotes.begin(), kTypographicQuotes.end(),
                     [text](std::string_view quote) { return text.starts_with(quote); });
}

std::string_view without_quotes(std::string_view text) noexcept {
  const auto take = [&text](std::string_view quote) {
    if (text.starts_with(quote)) text.remove_prefix(quote.size());
    if (text.ends_with(quote)) text.remove_suffix(quote.size());
  };
  for (const std::string_view quote : kTypographicQuotes) take(quote);
  take("\"");
  take("'");
  return text;
}

}  // namespace azimuth
