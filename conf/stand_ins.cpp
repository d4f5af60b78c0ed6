// A "stand-in" is an unassigned code point that temporarily replaces a character which toml++
// cannot parse safely.
#include "conf/stand_ins.h"

#include <cstddef>
#include <cstdint>

#include "conf/plain_text.h"

namespace azimuth {
namespace {

constexpr std::uint32_t kStandInPlane = 0xD0000;
constexpr std::string_view kEscapedStandInPlane = "\\U000D";

bool needs_stand_in(std::uint32_t letter) {
  return (letter >= 0xA1 && letter <= 0x499) ||
         (letter >= 0x2C5E && letter <= 0x3057 && letter != 0x3000) ||
         (letter >= 0xFB26 && letter <= 0xFEFE);
}

// The smallest code point for each encoded length. A smaller one is overlong, and so invalid UTF-8.
constexpr std::uint32_t kLeastLetter[] = {0, 0, 0x80, 0x800, 0x10000};

// Returns `text` with each character that needs a stand-in moved from one Unicode plane to another.
// `from` and `to` are the first code points of the two planes.
std::string moved_to_plane(std::string_view text, std::uint32_t from, std::uint32_t to) {
  std::string moved;
  // Avoid a reallocation, which would leave a copy of a secret in freed memory.
  moved.reserve(to > from ? 2 * text.size() : text.size());
  while (!text.empty()) {
    const std::string_view before = text;
    const std::uint32_t letter = next_letter(text);
    const std::size_t size = before.size() - text.size();
    if (letter >= kLeastLetter[size] && letter >= from && needs_stand_in(letter - from)) {
      append_utf8(moved, letter - from + to);
    } else {
      moved += before.substr(0, size);
    }
  }
  return moved;
}

}  // namespace

std::string with_stand_ins(std::string_view text) { return moved_to_plane(text, 0, kStandInPlane); }

std::string without_stand_ins(std::string_view text) {
  return moved_to_plane(text, kStandInPlane, 0);
}

std::string message_without_stand_ins(std::string_view message) {
  std::string restored = without_stand_ins(message);
  for (std::size_t at = 0; (at = restored.find(kEscapedStandInPlane, at)) != std::string::npos;) {
    restored.replace(at, kEscapedStandInPlane.size(), "\\u");
  }
  return restored;
}

}  // namespace azimuth
