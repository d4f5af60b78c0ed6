// Reads from a sentinel.conf what azimuth needs to take that Sentinel's place.
//
// Invariant: no message quotes a password. Errors are thrown as Refusal. Pure. Source:
// rewriteConfigSentinelOption and sentinelGetLeader in Redis's sentinel.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/config/redis_conf.h"
#include "proxy/setup/token.h"

namespace azimuth::setup {

// The Redis servers that a Sentinel monitors.
struct Monitored {
  std::string name;  // the master name
  Endpoint primary;
  std::vector<Endpoint> replicas;
  Login login;  // with which the Sentinel logs in to the servers
  // How the Sentinel connects to the servers. Only `tls` and the certificates' paths are set.
  RedisSettings link;
  std::size_t failover_votes = 0;  // how many Sentinels must run for an automatic failover
};

// Throws unless `conf` monitors exactly one master name, since a listener answers for only one.
Monitored monitored_in(const RedisConf& conf);

// Returns a warning for each script that the Sentinel runs, since azimuth runs none.
std::vector<std::string> script_warnings_in(const RedisConf& conf);

// Returns the login that the Sentinel asks of its clients, or an empty one if it asks for none.
// The parts of `given` that are not empty choose the user and the password, and must be valid in
// `conf`. `known` is one more password to try, since `conf` may hold only a hash.
Login sentinel_login_in(const RedisConf& conf, const Login& given, const std::string& known = {});

// Returns listeners at the addresses that the Redis or Sentinel with `conf` binds, and at loopback.
// `own` holds this machine's numeric address, and the port for the listeners. With `tls`, they
// present that server's certificate, and ask clients for certificates as it does. An optional
// wildcard of the other IP version, as in `bind * -::*`, counts only with `dual_stack`.
std::vector<Listener> listeners_like(const RedisConf& conf, const Endpoint& own, bool tls,
                                     bool dual_stack = false);

}  // namespace azimuth::setup
