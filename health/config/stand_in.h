// Derives the listeners for `azimuth wrap`, which runs a redis-server and listens on that server's
// ports in its place.
//
// Invariant: a client can connect only if it could also connect to the server without azimuth.
// Pure. Source: config.c of Redis 6.0 to 8.
#pragma once

#include <string>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"
#include "health/config/redis_conf.h"

namespace azimuth {

struct StandIn {
  struct Setting {
    std::string directive;  // the Redis directive to name in errors, such as "port"
    std::string key;        // azimuth's setting, such as "listen.0.address"
    std::string value;      // the value, in the syntax of `--set key=value`
  };
  std::vector<Setting> settings;
  bool is_protected = false;  // protected-mode has confined the listeners to loopback
};

// Translates the user's Redis directives `conf` into listener settings. `given` holds azimuth's
// settings so far. The first listener in `given` takes over the server's first port, and supplies
// the defaults for `port` and `bind`. Further ports are appended as new listeners. Returns an error
// for a directive that cannot work behind azimuth.
Result<StandIn> stand_in_for(const RedisConf& conf, const Settings& given);

// Returns the hosts of the `bind` directive, or `otherwise` if there is none. In Redis, a leading
// "-" makes an address optional. Such an address is skipped, unless it comes first or is `needed`.
std::vector<std::string> bound_hosts(const RedisConf& conf, const std::string& otherwise,
                                     const std::vector<std::string>& needed = {});

// The settings of one listener. Their keys lack the prefix "listen.N.".
using ListenerKeys = std::vector<StandIn::Setting>;
// Returns the settings for the server's `tls-port`, with their values in TOML. Returns an error if
// a file is not named, or a listener cannot obey a directive.
Result<ListenerKeys> tls_keys_of(const RedisConf& conf);

}  // namespace azimuth
