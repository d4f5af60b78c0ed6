// The checksum of RDB files and of dumps. Pure. Source: crc64.c of Redis.
#pragma once

#include <cstdint>
#include <string_view>

namespace azimuth {

// Returns the checksum after `bytes`. `crc` is the checksum of all earlier bytes, or 0 at the
// start.
std::uint64_t crc64(std::uint64_t crc, std::string_view bytes);

}  // namespace azimuth
