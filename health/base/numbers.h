// Numbers as Redis writes them: in INFO, ROLE, CONFIG and on its replication connections. Pure.
#pragma once

#include <charconv>
#include <concepts>
#include <cstdint>
#include <string_view>

namespace azimuth {

// False: `text` as a whole is no number, or none that fits, and `out` stays what it was.
template <std::integral T>
bool read_number(std::string_view text, T& out) {
  T value{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size()) return false;
  out = value;
  return true;
}

// The digits that `text` begins with, whatever comes behind them ("7.0.15"); 0: there are none.
inline std::uint64_t leading_number(std::string_view text) {
  std::uint64_t value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

}  // namespace azimuth
