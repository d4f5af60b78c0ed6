// The data files of a Redis that is about to start. With `appendonly yes` Redis never looks at its
// snapshot, and with `appendonly no` never at its AOF: it would start empty or with outdated data,
// and later overwrite the better file.
#pragma once

#include <cstdint>
#include <string_view>

#include "conf/result.h"
#include "health/config/redis_conf.h"

namespace azimuth {

// Whether Redis's writes reach an AOF that a start would load.
enum class AofUse : std::uint8_t { kUnknown, kOn, kOff };

// From a reply to INFO persistence. Unknown while Redis loads, and until a rewrite has succeeded:
// the first rewrite looks like any other.
AofUse aof_use(std::string_view info);

// Whether Redis must start with `appendonly no` to find its data. `last` is about the last Redis.
// If that was off, an AOF that is older than the snapshot is renamed to NAME.outdated. It is an
// error if it was on, and `conf` would load an older snapshot or none, unless `save` is "".
Result<bool> must_load_snapshot(const RedisConf& conf, AofUse last);

}  // namespace azimuth
