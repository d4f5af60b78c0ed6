// Which Redis a new member stands beside: one that runs on this machine, or one of its own.
//
// Invariants: a Redis is only asked, never changed. One at the usual address is passed over only if
// nobody has used it, as when Debian's package has just started it, or if the operator says so.
// Faults are thrown as Refusal. Owned by the main thread.
#pragma once

#include <string>
#include <vector>

#include "proxy/setup/plan.h"

namespace azimuth::setup {

struct RedisOptions {
  std::string address;  // --redis, also a URL; empty: look at 127.0.0.1:6379
  bool own = false;     // --own-redis
  std::string user, password_file;
};

// For the first member. A Redis of its own gets the password that was given, or a random one.
RedisChoice choose_first_redis(const RedisOptions& options);
// What --from names. Without a password in it, it gets the one that `options` give.
Url source_named(const std::string& from, const RedisOptions& options);
// For a first member that copies from `source`: its own Redis, with the source's password, unless
// the operator names one.
RedisChoice choose_copying_redis(const RedisOptions& options, const Url& source);
// For a later one. An existing Redis must be empty, or a replica with one of the cluster's
// replication ids.
RedisChoice choose_next_redis(const RedisOptions& options, const Token& token,
                              const std::vector<std::string>& replids);

// A line from standard input. A terminal shows `prompt`, and not what is typed.
std::string read_secret(const std::string& prompt);

}  // namespace azimuth::setup
