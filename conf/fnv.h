// FNV-1a of 64 bits: a hash that is the same in every build, for stored formats and for what nodes
// must agree on. It does not withstand malice. Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace azimuth {

// `hash`: that of the bytes in front of these.
constexpr std::uint64_t fnv1a(std::string_view bytes,
                              std::uint64_t hash = 0xcbf29ce484222325U) noexcept {
  for (const char c : bytes) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3U;
  return hash;
}

}  // namespace azimuth
