// Checks an RDB file as it streams by: its header, its end and its CRC-64. Only Redis can tell
// whether the keys in the file can be loaded. Pure. Source: rdb.c of Redis.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth::backup {

// An RDB file without keys, which every supported server loads.
inline constexpr std::string_view kEmptyRdb{"REDIS0009\xff\0\0\0\0\0\0\0\0", 18};

// Valkey 9.2 puts an envelope that begins so around the whole file (its compression_stream.h).
inline constexpr std::string_view kValkeyEnvelope = "VCS";

inline constexpr const char* kAofAdvice =
    "start a redis-server on a copy of it with --appendonly yes, send SAVE there, and restore the "
    "dump.rdb that it writes";

class RdbCheck {
 public:
  // Checks the next piece of the file. Returns an error text if the file does not begin like an RDB
  // file, and otherwise an empty string.
  std::string feed(std::string_view bytes);
  // Call after the last feed(). Returns an error text if the file is truncated or damaged, and
  // otherwise an empty string.
  std::string finish();

  // Returns the RDB version, or 0 until the header has arrived.
  unsigned format() const { return format_; }
  // Returns the number of bytes fed. After finish(), this excludes the 40-byte EOF delimiter that
  // `redis-cli --rdb -` leaves at the end.
  std::uint64_t size() const { return size_; }

 private:
  bool ends_at(std::size_t end) const;

  std::string header_;
  std::string tail_;       // the last bytes, which may hold the checksum
  std::uint64_t crc_ = 0;  // the checksum of all bytes before `tail_`
  std::uint64_t size_ = 0;
  unsigned format_ = 0;
  // AOF commands were seen after bytes that look like the end of an RDB file.
  bool has_commands_ = false;
};

}  // namespace azimuth::backup
