// Parses numbers with units, such as "5s" or "64 MB", for numeric settings, and formats sizes.
// Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace azimuth {

// Converts `text` to the unit in the name of the setting `key`. "5s" is 5000 for hold_timeout_ms,
// and "64 MB" is 67108864 for hold_bytes_max. As in redis.conf, 1kb is 1024 and 1k is 1000. A
// number without a unit is not scaled, and may have thousands separators. Returns nothing if the
// result is not a whole number, or if the unit does not suit the setting.
std::optional<std::uint64_t> count_of(std::string_view key, std::string_view text);
// Like count_of(), but returns nothing unless `text` has a unit.
std::optional<std::uint64_t> count_with_unit(std::string_view key, std::string_view text);

enum class SizeStyle : std::uint8_t {
  kShort,  // "250 B", "1.5 KiB" or "64 MiB": at most seven characters
  // "250 bytes", "1.5 KiB" or "64.0 MiB". The decimal place makes the progress of a full resync or
  // a backup visible.
  kLong,
};
// Formats a size for people, rounded.
std::string size_text(std::uint64_t bytes, SizeStyle style = SizeStyle::kShort);

}  // namespace azimuth
