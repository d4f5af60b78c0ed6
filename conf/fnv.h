// The 64-bit FNV-1a hash. It is the same in every build, so it suits stored formats and values that
// nodes must agree on. It does not resist deliberate collisions. Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace azimuth {

// To hash data in pieces, pass the result for the earlier pieces as `hash`.
constexpr std::uint64_t fnv1a(std::string_view bytes,
                              std::uint64_t hash = 0xcbf29ce484222325U) noexcept {
  for (const char c : bytes) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3U;
  return hash;
}

}  // namespace azimuth
