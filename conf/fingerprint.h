// The SHA-256 fingerprint of a certificate, as text. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace azimuth {

// Returns the fingerprint in the form "AB:CD:...". `text` must hold 32 hexadecimal pairs in any
// case, with or without colons and the label that `openssl x509 -fingerprint -sha256` prints.
// Returns an empty string if `text` is anything else.
inline std::string plain_fingerprint(std::string_view text) {
  constexpr std::size_t kLength = 32 * 3 - 1;
  std::string plain;
  for (const char each : text.substr(text.find('=') + 1)) {
    if (each == ':') continue;
    const char digit = each >= 'a' && each <= 'f' ? static_cast<char>(each - 'a' + 'A') : each;
    if ((digit < '0' || digit > '9') && (digit < 'A' || digit > 'F')) return {};
    if (plain.size() % 3 == 2) plain += ':';
    plain += digit;
  }
  return plain.size() == kLength ? plain : std::string();
}

}  // namespace azimuth
