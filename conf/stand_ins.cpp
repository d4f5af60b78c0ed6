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

struct WideLetter {
  std::uint32_t code = 0;
  std::size_t size = 0;  // 0: ASCII, or not UTF-8
};

WideLetter first_wide_letter(std::string_view text) {
  constexpr std::uint32_t kLeastOfSize[] = {0, 0, 0x80, 0x800, 0x10000};
  const auto byte = [text](std::size_t i) { return static_cast<unsigned char>(text[i]); };
  if (byte(0) < 0xC0 || byte(0) >= 0xF8) return {};
  const std::size_t size = byte(0) < 0xE0 ? 2 : byte(0) < 0xF0 ? 3 : 4;
  std::uint32_t code = byte(0) & (0x7FU >> size);
  for (std::size_t i = 1; i < size; ++i) {
    if (i == text.size() || (byte(i) & 0xC0U) != 0x80) return {};
    code = code << 6U | (byte(i) & 0x3FU);
  }
  return code < kLeastOfSize[size] ? WideLetter{} : WideLetter{code, size};
}

// Moves the letters that need a stand-in from the plane that begins at `from` to that at `to`.
std::string moved_to_plane(std::string_view text, std::uint32_t from, std::uint32_t to) {
  std::string moved;
  moved.reserve(to > from ? 2 * text.size() : text.size());  // a secret leaves no copy behind
  while (!text.empty()) {
    const WideLetter letter = first_wide_letter(text);
    if (letter.code >= from && needs_stand_in(letter.code - from)) {
      append_utf8(moved, letter.code - from + to);
      text.remove_prefix(letter.size);
    } else {
      moved += text.front();
      text.remove_prefix(1);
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
