// Reads the end of the local Redis's append-only file.
#pragma once

#include <string>

#include "proxy/merge/redis.h"

namespace azimuth::merge {

// The last megabyte of the file that `redis` appends to. Empty if azimuth cannot read it, as when
// Redis runs as another user or in another container.
std::string last_appended(Redis& redis);

}  // namespace azimuth::merge
