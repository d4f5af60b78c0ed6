// What a Redis was before azimuth came: a primary, a replica of one, or unused. The first ballot
// goes by it, since there is no fork table yet. Pure.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

struct Provenance {
  // Among empty Redises the later value wins: an application may be writing to it.
  enum class Use : std::uint8_t { kNone, kWritable, kWritten };

  std::string replid;  // empty: not told
  std::uint64_t offset = 0;
  std::string primary;  // "host:port" that it replicates from; empty: it is a primary itself
  bool linked = false;  // that primary answers
  Use use = Use::kNone;

  friend bool operator==(const Provenance&, const Provenance&) = default;
};

// Whether `copy` is a replica that holds nothing which `other` lacks. The two were measured at
// different moments, so a primary's offset is not compared.
inline bool is_copy_of(const Provenance& copy, const Provenance& other) {
  if (copy.replid.empty() || copy.replid != other.replid || copy.primary.empty()) return false;
  return other.primary.empty() || other.offset >= copy.offset;
}

}  // namespace azimuth
