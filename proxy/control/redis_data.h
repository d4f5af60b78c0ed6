// The data files of a Redis that is about to start. With `appendonly yes` Redis never looks at its
// snapshot: it would start empty, or from an outdated AOF, and later overwrite the snapshot.
#pragma once

#include "conf/result.h"
#include "health/redis_conf.h"

namespace azimuth {

// Whether Redis must start with `appendonly no` to find its data. `was_off`: the last Redis ran
// without an AOF; one that is older than the snapshot is then renamed to NAME.outdated.
Result<bool> must_load_snapshot(const RedisConf& conf, bool was_off);

}  // namespace azimuth
