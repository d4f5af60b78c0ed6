// Puts an RDB file into the local Redis by playing its primary for one full copy. That needs no
// access to Redis's folder, and no right beyond those that azimuth has anyway.
//
// Invariants: the pilot's order must be a fence meanwhile, so that it leaves Redis's role alone.
// Redis loses its place in the group's history before it sees the file, so one that has loaded
// half of it can never pass for a copy of the primary. The file reaches only a replica that has
// azimuth's password and announces this node's address.
#pragma once

#include <cstdint>
#include <string>

#include "proxy/backup/draft_file.h"
#include "proxy/backup/job.h"

namespace azimuth::backup {

// Loads the first `size` bytes of `file`. Throws if Redis does not load them, or if they exceed its
// maxmemory. Redis's former data is gone either way. Returns INFO, whose replication id is new
// and known to nobody else.
merge::Info load_into_local_redis(const Job& job, const DraftFile& file, std::uint64_t size);

}  // namespace azimuth::backup
