// Which server it is that answers as a Redis, by what INFO says; whether azimuth works with it, and
// whose full copies it can load.
//
// Invariant: what is not known is not judged: a server newer than this release loads everything.
// Pure. Sources: RDB_VERSION in rdb.h of Redis 6.0 to 8.8, and of Valkey 7.2 to 9.2, whose rdbLoad
// refuses what Redis has written since they parted.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

struct ServerRelease {
  enum class Kind : std::uint8_t { kUnknown, kRedis, kValkey, kOther };
  Kind kind = Kind::kUnknown;
  unsigned major = 0, minor = 0;
  std::string text;  // for people: "Redis 7.0.15"; empty: it has not said

  friend bool operator==(const ServerRelease&, const ServerRelease&) = default;
};

// INFO's redis_version, server_name and valkey_version; empty where it has no such line.
ServerRelease server_release(std::string_view redis_version, std::string_view server_name,
                             std::string_view valkey_version);

// Why azimuth does not work with it, and with which it does; empty: it does, or nobody knows.
std::string why_unsupported(const ServerRelease& release);

// RESET, by which a connection gives up its login: not so in Redis 6.0.
bool has_reset(const ServerRelease& release);

// The newest format of a full copy (RDB) that it writes and loads; 0: not known.
unsigned copy_format(const ServerRelease& release);
// The same, but for a server newer than this release the last known one: it writes no older one.
unsigned least_copy_format(const ServerRelease& release);
// Whether a Redis of the format `to` can load a copy that is written in the format `of`.
bool loads_copy(unsigned to, unsigned of);
// ... what a Redis of the format `from` sends it: Valkey 9 writes for an older replica as it reads.
bool can_copy(unsigned from, unsigned to);

}  // namespace azimuth
