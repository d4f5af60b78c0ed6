// Compares the data files of a member's Redis with how they were when azimuth stopped that Redis.
// The file last.files holds their sizes and a hash of their ends, so a copy or a new owner is no
// change. health/merge/changed_files.h covers a Redis that azimuth does not run. The functions
// block. Owned by the main thread.
#pragma once

#include "health/config/redis_conf.h"
#include "proxy/group/data_dir/state_file.h"

namespace azimuth {

// Call once Redis has ended. `folder` is the one with redis.pid.
void note_stopped_files(const StateFile& folder, const RedisConf& conf);

// Call before Redis starts. Returns true if the file that Redis will load has changed since
// note_stopped_files(). A changed snapshot that Redis ignores in favour of its AOF would be
// overwritten unread, so it is linked into data_dir. An AOF is never linked, since Redis appends to
// it.
bool check_stopped_files(const StateFile& folder, const RedisConf& conf, bool loads_aof);

}  // namespace azimuth
