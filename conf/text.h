// Helpers to join strings, to encode bytes in hexadecimal, and to decode URL escapes. Pure.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "conf/letters.h"

namespace azimuth {

// Converts each part with `text_of`, and joins the results with `separator`.
template <class Parts, class TextOf = std::identity>
std::string joined(const Parts& parts, std::string_view separator = ", ", TextOf text_of = {}) {
  std::string text;
  std::string_view before;
  for (const auto& part : parts) {
    text.append(before).append(text_of(part));
    before = separator;
  }
  return text;
}

// Returns two lower-case hexadecimal digits for each byte.
inline std::string to_hex(std::string_view bytes) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string text;
  for (const unsigned char byte : bytes) text += {kDigits[byte / 16], kDigits[byte % 16]};
  return text;
}

constexpr bool starts_with_escape(std::string_view url) noexcept {
  return url.size() >= 3 && url[0] == '%' && hex_value(url[1]) >= 0 && hex_value(url[2]) >= 0;
}
// Whether each % has two hexadecimal digits behind it.
constexpr bool has_valid_escapes(std::string_view url) noexcept {
  for (std::size_t at = url.find('%'); at != url.npos; at = url.find('%', at + 1)) {
    if (!starts_with_escape(url.substr(at))) return false;
  }
  return true;
}
// Decodes %XX escapes. A % that begins no valid escape is kept, and so is a plus sign.
inline std::string percent_decoded(std::string_view url) {
  std::string decoded;
  while (!url.empty()) {
    const bool escape = starts_with_escape(url);
    decoded += escape ? static_cast<char>(hex_value(url[1]) * 16 + hex_value(url[2])) : url[0];
    url.remove_prefix(escape ? 3 : 1);
  }
  return decoded;
}

}  // namespace azimuth
