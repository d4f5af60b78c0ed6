// Identifies a server's product and version from INFO. Tells whether azimuth supports the server,
// and which RDB formats the server can load.
//
// The RDB versions of the releases up to Redis 8.8 and Valkey 9.2 are listed here. A newer server
// is asked for its version (format_reader.h).
//
// Invariant: until a newer Redis has answered, no older release counts as able to copy it. Pure.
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
  std::string text;     // for messages, such as "Redis 7.0.15"; empty if unknown
  unsigned format = 0;  // the RDB version that the server or its node has given; 0 if none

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
// Returns a lower bound of copy_format() that depends only on the product and its version, so that
// all nodes agree on it. It is 0 for a product that is not supported, or not known yet.
unsigned least_copy_format(const ServerRelease& release);
// Whether a server whose newest RDB version is `to` can load a snapshot of RDB version `of`.
bool loads_copy(unsigned to, unsigned of);
// Whether a replica with RDB version `to` can take a full copy from a server with version `from`.
// Unlike loads_copy(), this allows for Valkey 9 sending an older format to an older replica.
bool can_copy(unsigned from, unsigned to);
// The same for two servers, whose RDB versions may be unknown. True if a product is unknown.
bool can_copy(const ServerRelease& from, const ServerRelease& to);
// Returns `release` with the RDB version from a node's message. A node that does not know the
// version sends 0, as 0.5.0 does for every server after Redis 8.8 and Valkey 9.2.
ServerRelease with_format(ServerRelease release, unsigned format);

}  // namespace azimuth
