#include "session/crc64.h"

#include <array>
#include <bit>
#include <cstring>

namespace azimuth {
namespace {

// Lookup tables for the reflected Jones polynomial, to process eight bytes at a time
// (slicing-by-8).
constexpr auto kCrc64Tables = [] {
  std::array<std::array<std::uint64_t, 256>, 8> tables{};
  for (std::size_t byte = 0; byte < 256; ++byte) {
    std::uint64_t crc = byte;
    for (std::array<std::uint64_t, 256>& table : tables) {
      for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1U) ^ ((crc & 1U) * 0x95AC9329AC4BC9B5U);
      table[byte] = crc;
    }
  }
  return tables;
}();

}  // namespace

std::uint64_t crc64(std::uint64_t crc, std::string_view bytes) {
  for (; bytes.size() >= 8; bytes.remove_prefix(8)) {
    std::uint64_t word = 0;
    std::memcpy(&word, bytes.data(), sizeof word);
    if constexpr (std::endian::native == std::endian::big) word = __builtin_bswap64(word);
    word ^= crc;
    crc = 0;
    for (std::size_t i = 8; i-- > 0; word >>= 8U) crc ^= kCrc64Tables[i][word & 0xFFU];
  }
  for (const char byte : bytes) {
    crc = kCrc64Tables[0][(crc ^ static_cast<unsigned char>(byte)) & 0xFFU] ^ (crc >> 8U);
  }
  return crc;
}

}  // namespace azimuth
