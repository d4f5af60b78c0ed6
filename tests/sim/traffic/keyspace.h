// Defines the eight keys with which simulated clients test replication, and the value that each
// write stores. A value begins with its write's id and is computed from that id. So a reader can
// tell whether the value is intact, and which write set it. This code does no I/O.
#pragma once

#include <array>
#include <charconv>
#include <optional>
#include <string>
#include <string_view>

#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

// Two keys whose indexes in kKeyNames differ by kKeySlots are in the same Redis Cluster hash slot.
constexpr std::size_t kKeySlots = 4;
constexpr std::array<std::string_view, kKeys> kKeyNames = {"{b}0", "{c}1", "{d}2", "{a}3",
                                                           "{b}4", "{c}5", "{d}6", "{a}7"};
// Two keys have larger values, whose sizes vary around a threshold in azimuth. For kMediumKey, the
// threshold is the size from which azimuth keeps a request by reference. For kLargeKey, the
// threshold is the size from which azimuth streams a request instead of buffering it whole.
constexpr std::size_t kMediumKey = 6, kLargeKey = 7;

inline std::optional<std::size_t> key_named(std::string_view name) {
  for (std::size_t key = 0; key < kKeys; ++key) {
    if (kKeyNames[key] == name) return key;
  }
  return std::nullopt;
}

// Returns the filler that follows the id in a write's value. On purpose, the filler looks like RESP
// replies. A parser that loses its place in a value then produces extra replies, which the checks
// notice.
inline std::string_view padding_of(WriteId id) {
  static const std::string text = [] {
    std::string made;
    while (made.size() < 170'000)
      made.append("+OK\r\n:").append(std::to_string(made.size())) += "\r\n";
    return made;
  }();
  const std::uint64_t mixed = Random(id).next();
  const std::size_t size = key_of(id) == kLargeKey    ? 30'000 + mixed % 130'000
                           : key_of(id) == kMediumKey ? mixed % 8000
                                                      : mixed % 40;
  return std::string_view(text).substr(id % 1000, size);
}

inline std::string value_of(WriteId id) {
  return (std::to_string(id) + ':').append(padding_of(id));
}

// Returns the write that set `key` to exactly `value`, or nullopt if no write has that value.
inline std::optional<WriteId> write_of(std::size_t key, std::string_view value) {
  WriteId id = 0;
  value.remove_prefix(std::from_chars(value.begin(), value.end(), id).ptr - value.begin());
  const bool whole = value.starts_with(':') && value.substr(1) == padding_of(id);
  return whole && key_of(id) == key ? std::optional(id) : std::nullopt;
}

}  // namespace azimuth::sim
