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
    std::string directive;  // what the user wrote, for errors: "port"
    std::string key;        // "listen.0.address"
    std::string value;      // as after the `=` of --set
  };
  std::vector<Setting> settings;
  bool is_protected = false;  // protected-mode has confined the listeners to loopback
};

// `conf` holds the user's directives, and `given` what azimuth's own settings say so far. The first
// listener of `given` gets the server's first port, and supplies what `port` and `bind` leave open;
// further ports are added behind the other listeners. An error says what cannot work behind
// azimuth.
Result<StandIn> stand_in_for(const RedisConf& conf, const Settings& given);

}  // namespace azimuth
