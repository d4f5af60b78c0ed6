// `azimuth wrap`: the listeners that take the place of a redis-server's own ports.
//
// Invariant: nobody can connect who could not connect to the server by itself. Pure. Source:
// config.c of Redis 6.0 to 8.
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
// settings so far. Its first listener takes over the server's first port, and supplies the defaults
// for `port` and `bind`. Further ports are appended as new listeners. Returns an error for a
// directive that cannot work behind azimuth.
Result<StandIn> stand_in_for(const RedisConf& conf, const Settings& given);

}  // namespace azimuth
