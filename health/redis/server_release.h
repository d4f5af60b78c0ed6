// Identifies a server's product and version from INFO. Tells whether azimuth supports the server,
// and which RDB formats the server can load.
//
// Invariant: a server that is newer than any known here is assumed to load every format. Pure.
// Sources: RDB_VERSION in rdb.h of Redis 6.0 to 8.8, and of Valkey 7.2 to 9.2. Valkey's rdbLoad
// refuses the formats that Redis has introduced since the projects split.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

struct ServerRelease {
  enum class Kind : std::uint8_t { kUnknown, kRedis, kValkey, kOther };
  Kind kind = Kind::kUnknown;
  unsigned major = 0, minor = 0;
  std::string text;  // for messages, such as "Redis 7.0.15"; empty if unknown

  friend bool operator==(const ServerRelease&, const ServerRelease&) = default;
};

// The arguments are the INFO fields of the same names. Pass an empty text for a missing field.
ServerRelease server_release(std::string_view redis_version, std::string_view server_name,
                             std::string_view valkey_version);

// Returns why `release` is unsupported, and which ones are supported. Returns an empty text if the
// release is supported or not known yet.
std::string why_unsupported(const ServerRelease& release);

// Whether the server has RESET, which logs a connection out. Redis 6.0 lacks it.
bool has_reset(const ServerRelease& release);

// Returns the value of `repl-compression` that turns compression off, or an empty text if the
// server is too old to have that setting. The setting came with Redis 8.10 and Valkey 9.2.
std::string_view repl_compression_off(const ServerRelease& release);

// Returns the newest RDB version that the server writes and loads, or 0 if that is unknown.
unsigned copy_format(const ServerRelease& release);
// Like copy_format(), but for a server that is too new to be known, returns the last known RDB
// version as a lower bound.
unsigned least_copy_format(const ServerRelease& release);
// Whether a server whose newest RDB version is `to` can load a snapshot of RDB version `of`.
bool loads_copy(unsigned to, unsigned of);
// Whether a replica with RDB version `to` can take a full copy from a server with version `from`.
// Unlike loads_copy(), this allows for Valkey 9 sending an older format to an older replica.
bool can_copy(unsigned from, unsigned to);

}  // namespace azimuth
