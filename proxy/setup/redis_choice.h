// Which Redis a new member stands beside: one that runs on this machine, or one of its own. That
// Redis must be like the one that it will copy, as far as only its start can make it so.
// health/config/startup.h compares the two.
//
// Invariants: a Redis is only asked, never changed. One at the usual address is passed over only if
// nobody has used it, as when Debian's package has just started it, or if the operator says so.
// Blocks; faults are thrown as Refusal. Owned by the main thread.
#pragma once

#include <string>
#include <vector>

#include "proxy/setup/plan.h"
#include "proxy/setup/survey.h"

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

// A source that cannot be asked tells nothing: the node then says why.
Model source_model(const Url& source, const Settings& settings);
// Without `force`, the primary has to answer.
Model primary_model(const Survey& survey, const Login& login, bool force);

// Gives a Redis of azimuth's own the lines for plan.model, and refuses a Redis that then still
// lacks something. `force` leaves only a refusal of one that cannot load the data. Warns of the
// other differences, unless `warns_later`.
void make_alike(Plan& plan, bool force, bool warns_later);
// Warns of the differences of the running Redis at `address`. False if it does not answer yet.
bool warn_of_differences(const Plan& plan, const Endpoint& address);

}  // namespace azimuth::setup
