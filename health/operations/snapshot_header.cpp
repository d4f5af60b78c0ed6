#include "health/operations/snapshot_header.h"

#include <algorithm>

#include "health/base/numbers.h"
#include "health/merge/split.h"

namespace azimuth {
namespace {

// Removes an RDB string of under 64 bytes from the start of `bytes`, and returns it. A string that
// is stored as an integer is returned as text. No field that matters here is negative.
std::optional<std::string> take_header_string(std::string_view& bytes) {
  constexpr std::uint8_t kLong = 0x40, kInteger = 0xc0, kCompressed = 0xc3;
  if (bytes.empty()) return std::nullopt;
  const auto first = static_cast<std::uint8_t>(bytes[0]);
  const bool is_integer = first >= kInteger && first < kCompressed;
  const std::size_t size = is_integer ? std::size_t{1} << (first - kInteger) : first;
  if ((first >= kLong && !is_integer) || size >= bytes.size()) return std::nullopt;
  const std::string_view text = bytes.substr(1, size);
  bytes.remove_prefix(1 + size);
  if (!is_integer) return std::string(text);
  std::uint64_t number = 0;
  for (std::size_t i = size; i > 0; --i)
    number = number << 8U | static_cast<std::uint8_t>(text[i - 1]);
  return std::to_string(number);
}

}  // namespace

SnapshotHeader read_snapshot_header(std::string_view bytes) {
  constexpr std::size_t kVersionBytes = 9;  // such as "REDIS0012" or "VALKEY080"
  constexpr char kField = '\xfa';
  SnapshotHeader header;
  bytes.remove_prefix(std::min(bytes.size(), kVersionBytes));
  while (bytes.starts_with(kField)) {
    bytes.remove_prefix(1);
    const std::optional<std::string> key = take_header_string(bytes);
    const std::optional<std::string> value = key ? take_header_string(bytes) : std::nullopt;
    if (!value) break;
    if (key == "repl-id") header.replid = *value;
    if (std::int64_t time = 0; key == "ctime" && read_number(*value, time)) header.began_s = time;
    if (std::uint64_t at = 0; key == "repl-offset" && read_number(*value, at)) header.offset = at;
  }
  return header;
}

bool is_in_history(const SnapshotHeader& header, const std::vector<Fork>& forks) {
  return header.offset && merge::reach_of(forks, header.replid) >= header.offset;
}

}  // namespace azimuth
