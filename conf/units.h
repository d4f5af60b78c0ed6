// Numbers as people write them where a setting takes a number alone: "5s", "64 MB". Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace azimuth {

// `text` in what the setting `key` counts, which its name says: "5s" is 5000 for hold_timeout_ms,
// "64 MB" is 67108864 for hold_bytes_max (as in redis.conf, 1kb is 1024 and 1k is 1000). A number
// without a unit is itself, with or without separated thousands. Nothing where it is no whole
// number there, or has no such unit.
std::optional<std::uint64_t> count_of(std::string_view key, std::string_view text);
// The same, but only for a text that has a unit.
std::optional<std::uint64_t> count_with_unit(std::string_view key, std::string_view text);

}  // namespace azimuth
