// Inspects the data files of a Redis that is about to start. health/operations/start_file.h decides
// which of them Redis loads.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "health/config/redis_conf.h"
#include "health/operations/start_file.h"

namespace azimuth {

// Parses the words of redis.command with read_redis_command(). Configuration files that the command
// names or includes are read from disk.
Result<RedisCommand> load_redis_command(const std::vector<std::string>& words);

// Derives the AOF's state from a reply to INFO persistence. Returns kUnknown while Redis is
// loading, and while a rewrite is pending or has failed. The rewrite might be the initial one that
// creates the AOF, and in that case no usable AOF exists yet.
AofUse aof_use(std::string_view info);

// Returns the facts that `conf` and the times of the data files give. The caller adds the others.
StartFacts start_facts(const RedisConf& conf);

// Chooses the file for a Redis that azimuth runs. `last` and `is_last_save` are as in StartFacts.
// An AOF that must be set aside is renamed to NAME.outdated. Fails if that is impossible, and in
// place of StartFile::kRefused.
Result<StartChoice> prepare_start(const RedisConf& conf, AofUse last, bool is_last_save);

// Fails if `conf` makes Redis save to a folder that this process cannot write to. Such a Redis
// would start normally, but lose its data when it stops.
Outcome check_can_save(const RedisConf& conf);

// Says whether a replica saves a snapshot when it exits. The replica saves none (kNone), saves on
// SIGTERM (kByItself), or saves only if azimuth sends SHUTDOWN SAVE (kOnRequest). Unlike an AOF,
// the snapshot stores the replication id and offset, so it allows a partial resync after the
// restart.
enum class LastSave : std::uint8_t { kNone, kByItself, kOnRequest };

// Derives LastSave from the replies to CONFIG GET save, CONFIG GET shutdown-on-sigterm and INFO.
// Returns kNone for a primary. A primary needs no snapshot for a resync, because it will probably
// be the primary again after the restart, and can resume as soon as it has loaded its AOF.
LastSave last_save(std::string_view replies);

// The signatures (size and modification time) of the data files. A missing file has an empty
// signature.
struct DataSignatures {
  std::string snapshot, aof;
};
DataSignatures data_signatures(const RedisConf& conf);

// Returns the size of all files of the AOF, or 0 if there is no complete AOF.
std::uint64_t aof_files_bytes(const RedisConf& conf);

// The file into which the Redis process `pid` writes a snapshot, until that is complete.
std::filesystem::path unfinished_snapshot(const RedisConf& conf, int pid);

// Returns the size of Redis's temporary files. Redis answers nothing while it saves at its exit, so
// only their growth shows progress.
std::uint64_t unfinished_bytes(const RedisConf& conf);

std::filesystem::path data_directory(const RedisConf& conf);

struct DataPaths {
  std::filesystem::path snapshot;
  std::filesystem::path single_aof;  // the one AOF file of Redis 6
  // The AOF manifest of Redis 7 and later, in the same folder as the AOF's parts.
  std::filesystem::path manifest;
};
DataPaths data_paths(const RedisConf& conf);

inline constexpr const char* kRedisLockName = "/redis.pid";
// Locks redis.pid in `directory`. Returns the descriptor that holds the lock, or -errno.
int lock_redis_files(const std::string& directory);
// Returns the PID in redis.pid, or 0 if there is none.
int last_redis_pid(const std::string& directory);
// Returns the PID in redis.pid, or 0 if that process does not hold the lock (the PID is stale).
int redis_lock_holder(const std::string& directory);

}  // namespace azimuth
