// Chooses a new member's Redis: either one that already runs on this machine, or one that azimuth
// starts.
//
// Invariants: an existing Redis is only queried, never changed. By default, a Redis at
// 127.0.0.1:6379 is chosen. If that Redis is empty and unused, as when Debian's package has just
// started it, azimuth starts its own instead. The functions block, and throw errors as Refusal.
// Owned by the main thread.
#pragma once

#include <string>
#include <vector>

#include "proxy/net/tls_context.h"
#include "proxy/setup/plan.h"
#include "proxy/setup/survey.h"

namespace azimuth::setup {

struct RedisOptions {
  std::string address;  // --redis, as an address or URL; if empty, 127.0.0.1:6379 is tried
  bool own = false;     // --own-redis: start a new Redis even if one is running
  std::string user, password_file;
  bool may_be_own = true;         // whether messages may suggest --own-redis
  bool suggests_stop = true;      // whether to say that an unused Redis may be switched off
  bool prefers_loopback = false;  // use 127.0.0.1 instead of `address`, if that is the same process
  Login usual_login;              // used if the operator gives neither a user nor a password
  RedisSettings link;             // only the TLS settings are used
};

// Returns the password that `file` holds.
std::string password_from(const std::string& file);
// Reads the certificates that `link` names, for a connection to the Redis at `address`.
TlsTarget tls_towards(const Endpoint& address, const RedisSettings& link);

// Returns the process id of the Redis at 127.0.0.1:6379 if it is empty and unused, or else "".
std::string unused_redis_pid();

// Chooses the Redis of a cluster's first member. If azimuth starts that Redis, the Redis gets the
// password that the operator gave, or else a random password.
RedisChoice choose_first_redis(const RedisOptions& options);
// Parses the value of --from, which names an external Redis from which the new cluster copies its
// data. If the URL has no password, uses the password from `options`.
Url source_named(const std::string& from, const RedisOptions& options);
// Chooses the Redis of a cluster's first member, when that member copies its data from the external
// Redis `source`. Unless the operator names a Redis, azimuth starts one. If the login at the source
// is for the user `default`, the new Redis gets the same password.
RedisChoice choose_copying_redis(const RedisOptions& options, const Url& source);
// Chooses the Redis of a joining member. An existing Redis must be empty, or a replica with one of
// the cluster's replication ids. `clusters` is the cluster's login, and `is_exposed` says whether
// other machines will reach a client port.
RedisChoice choose_next_redis(const RedisOptions& options, const Login& clusters, bool is_exposed,
                              const std::vector<std::string>& replids);
// Returns the Redis password that the operator has given, or "".
std::string given_password(const RedisOptions& options);

}  // namespace azimuth::setup
