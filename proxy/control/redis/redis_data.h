// Inspects the data files of a Redis that is about to start. With `appendonly yes` Redis ignores
// its snapshot, and with `appendonly no` it ignores its AOF. If the ignored file is the newer one,
// Redis starts with old data or none, and later overwrites that file.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "health/config/redis_conf.h"

namespace azimuth {

// read_redis_command() with this machine's files.
Result<RedisCommand> load_redis_command(const std::vector<std::string>& words);

// Whether Redis's writes reach an AOF that a start would load.
enum class AofUse : std::uint8_t { kUnknown, kOn, kOff };

// From a reply to INFO persistence. Unknown while Redis loads, and until a rewrite has succeeded:
// the first rewrite looks like any other.
AofUse aof_use(std::string_view info);

// Whether Redis must start with `appendonly no` to find its data. `last` is about the last Redis.
// If that was off, an AOF that is older than the snapshot is renamed to NAME.outdated. It is an
// error if it was on, and `conf` would load an older snapshot or none, unless `save` is "".
Result<bool> must_load_snapshot(const RedisConf& conf, AofUse last);

// Fails if `conf` makes Redis save to a folder that this process cannot write to. Such a Redis
// would start normally, but lose its data when it stops.
Outcome check_can_save(const RedisConf& conf);

// How a member's Redis comes to a snapshot at its exit, from which it can go on following.
enum class LastSave : std::uint8_t { kNone, kByItself, kOnRequest };

// From the replies to CONFIG GET save, CONFIG GET shutdown-on-sigterm and INFO. None for a primary:
// it is likely to lead again, and with its AOF it can do so as soon as it has loaded.
LastSave last_save(std::string_view replies);

// Texts that change whenever the files do. Empty: there is no such file.
struct DataStamps {
  std::string snapshot, aof;
};
DataStamps stamp_data(const RedisConf& conf);

std::filesystem::path data_directory(const RedisConf& conf);

struct DataPaths {
  std::filesystem::path snapshot;
  std::filesystem::path single_aof;  // of Redis 6
  std::filesystem::path manifest;    // of later releases, in one folder with the parts of the AOF
};
DataPaths data_paths(const RedisConf& conf);

inline constexpr const char* kRedisLockName = "/redis.pid";
// Locks redis.pid in `directory`. Returns the descriptor that holds the lock, or -errno.
int lock_redis_files(const std::string& directory);
// Returns the PID in redis.pid, or 0 if that process does not hold the lock (the PID is stale).
int redis_lock_holder(const std::string& directory);

}  // namespace azimuth
