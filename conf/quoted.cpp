#include "conf/quoted.h"

#include <algorithm>
#include <cstdint>

#include "conf/letters.h"
#include "conf/plain_text.h"

namespace azimuth {
namespace {

// What changes the terminal or the text around it, or cannot be told from a blank or from nothing.
bool is_hidden(std::uint32_t letter) {
  return letter < 0x20 || (letter >= 0x7F && letter <= 0xA0) || letter == 0xAD || letter == 0x61C ||
         (letter >= 0x2000 && letter <= 0x200F) || (letter >= 0x2028 && letter <= 0x202F) ||
         (letter >= 0x205F && letter <= 0x206F) || letter == 0x3000 || letter == 0xFEFF ||
         letter == kNoLetter;
}

void append_escape(std::string& out, std::uint32_t letter) {
  constexpr std::string_view kHex = "0123456789ABCDEF";
  out += "\\u";
  for (const unsigned shift : {12U, 8U, 4U, 0U}) out += kHex[letter >> shift & 0x0FU];
}

void append_octal(std::string& out, unsigned byte) {
  out += '\\';
  for (const unsigned shift : {6U, 3U, 0U}) out += static_cast<char>('0' + (byte >> shift & 7U));
}

}  // namespace

std::string quoted(std::string_view text, std::size_t bytes_max) {
  std::size_t size = text.size();
  if (size > bytes_max) {
    size = bytes_max;
    // Not through the middle of a UTF-8 sequence.
    while (size > 0 && (static_cast<unsigned char>(text[size]) & 0xC0U) == 0x80U) --size;
  }
  std::string out;
  out.reserve(size + 2);
  out += '"';
  std::string_view rest = text.substr(0, size);
  while (!rest.empty()) {
    const std::string_view before = rest;
    const std::uint32_t letter = next_letter(rest);
    if (letter == '"' || letter == '\\') {
      out += '\\';
      out += static_cast<char>(letter);
    } else if (letter == '\n') {
      out += "\\n";
    } else if (letter == '\r') {
      out += "\\r";
    } else if (letter == '\t') {
      out += "\\t";
    } else if (is_hidden(letter)) {
      append_escape(out, letter);
    } else {
      out += before.substr(0, before.size() - rest.size());
    }
  }
  if (size < text.size()) out += "...";
  out += '"';
  return out;
}

std::string quoted_in_error(std::string_view text) { return quoted(text, kQuotedInErrorBytesMax); }

std::string printable(std::string_view text, std::size_t bytes_max) {
  std::string shown = quoted(text, bytes_max);
  const std::string_view inner = std::string_view(shown).substr(1, shown.size() - 2);
  return inner == text ? std::string(text) : shown;
}

std::string shell_word(std::string_view text) {
  const auto is_plain = [](char c) {
    return is_letter(c) || is_digit(c) || std::string_view("/._-:@+,").find(c) != std::string::npos;
  };
  if (!text.empty() && std::ranges::all_of(text, is_plain)) return std::string(text);
  std::string plain, escaped;
  bool hides = false;
  for (std::string_view rest = text; !rest.empty();) {
    const std::string_view before = rest;
    const std::uint32_t letter = next_letter(rest);
    const std::string_view bytes = before.substr(0, before.size() - rest.size());
    hides = hides || is_hidden(letter);
    plain += letter == '\'' ? "'\\''" : bytes;
    if (is_hidden(letter) || letter == '\'' || letter == '\\') {
      for (const unsigned char byte : bytes) append_octal(escaped, byte);
    } else {
      escaped += bytes;
    }
  }
  return hides ? "$'" + escaped + "'" : "'" + plain + "'";
}

}  // namespace azimuth
