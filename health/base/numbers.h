// Numbers as Redis writes them: in INFO, ROLE, CONFIG and on its replication connections. Pure.
#pragma once

#include <charconv>
#include <concepts>
#include <cstdint>
#include <string_view>

namespace azimuth {

// Parses all of `text`. Returns false, and leaves `out` unchanged, if `text` is not a number or
// does not fit in T.
template <std::integral T>
bool read_number(std::string_view text, T& out) {
  T value{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size()) return false;
  out = value;
  return true;
}

// Returns the number at the start of `text`, such as 7 for "7.0.15", or 0 if there is none.
inline std::uint64_t leading_number(std::string_view text) {
  std::uint64_t value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

}  // namespace azimuth
