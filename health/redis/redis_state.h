// What a redis-server says about itself, read out of its replies to INFO and ROLE.
//
// Invariants: a field keeps its last known value until an INFO or ROLE reply changes it. Any error
// reply shows that the process is alive. Only silence or a lost connection suggests that it is
// dead. Malformed numbers are skipped, since the peer may not be a Redis. Pure.
//
// Sources: genRedisInfoString in Redis's server.c, roleCommand in its replication.c.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "health/base/why.h"
#include "health/redis/server_release.h"

namespace azimuth {

class InfoFields;

enum class RedisRole : uint8_t { kUnknown, kMaster, kReplica };

// The state of a replica's link to its master, in ROLE's words.
enum class RedisLink : uint8_t { kNone, kHandshake, kConnect, kConnecting, kSync, kConnected };

// Why a live Redis refused a command, by the prefix of its error.
enum class RedisRefusal : uint8_t {
  kNone,
  kLoading,     // Redis is loading its data set
  kNoAuth,      // the password is missing or wrong (NOAUTH, WRONGPASS)
  kNoPerm,      // the ACL forbids azimuth's user to run the command
  kMasterDown,  // the replica has lost its master, and serves no stale data
  kBusy,        // a script or function is running
  kMisconf,     // Redis cannot persist, and so takes no writes
  kOther,
};

std::string_view to_string(RedisRole role);

// Classifies the error reply `error`, which may have its leading '-' or not.
RedisRefusal refusal_of(std::string_view error);
// Whether `error` says that a login is wrong, missing, or not wanted.
bool is_login_refusal(std::string_view error);

struct RedisReplica {
  std::string host;
  uint16_t port = 0;         // 0 for azimuth's own replica connection, which announces no port
  int64_t acked_offset = 0;  // the offset in the replica's last ACK, up to a second old
  friend bool operator==(const RedisReplica&, const RedisReplica&) = default;
};

// How far Redis is with work that takes long on large data. Each pair holds the amount done and the
// total. A total may be 0 or too small if Redis does not know it.
struct RedisWork {
  bool saves = false, rewrites = false;       // a child writes a snapshot, or the append-only file
  bool rewrite_failed = false;                // the last rewrite has failed
  uint64_t saved_keys = 0, save_keys = 0;     // of either child
  uint64_t loaded_bytes = 0, load_bytes = 0;  // valid during a load
  uint64_t copied_bytes = 0, copy_bytes = 0;  // valid while a full copy arrives

  // Updates the fields that `info` has.
  void read(const InfoFields& info);
};

struct RedisState {
  // The fields from INFO server. `version` is, for example, "7.0.15". In that field, Valkey reports
  // the Redis version that it is compatible with.
  std::string version;
  std::string server_name, valkey_version;  // such as "valkey" and "8.1.1"; empty for Redis
  std::string mode;                         // "standalone", "cluster", "sentinel"
  std::string run_id;                       // changes with each start of the process
  // The fields from INFO persistence.
  bool loading = false;
  bool async_loading = false;    // a replica that serves its old data while it loads the new
  bool snapshot_failed = false;  // the last BGSAVE has failed
  bool append_failed = false;    // the last write to the append-only file has failed
  // The fields from INFO memory.
  uint64_t memory_max = 0;     // maxmemory; 0: none
  uint64_t memory_used = 0;    // the bytes that count against maxmemory
  bool evicts = true;          // maxmemory-policy is not noeviction
  bool evicts_unused = false;  // the policy is LRU or LFU
  // The fields from INFO replication.
  RedisRole role = RedisRole::kUnknown;
  std::string replid, replid2;
  int64_t second_offset = -1;  // one past the last offset that is shared with replid2
  // On a master, the end of the replication stream. On a replica, the offset applied (not merely
  // received). ROLE reports -1 for a replica without a link, and then INFO's offset is kept.
  int64_t offset = -1;
  bool backlog_active = false;
  uint32_t connected_replicas = 0;
  // These fields are set only on a replica.
  std::string master_host;
  uint16_t master_port = 0;
  RedisLink link = RedisLink::kNone;
  bool link_up = false;
  bool sync_in_progress = false;
  // A master's online replicas, from ROLE.
  std::vector<RedisReplica> replicas;
  // Why Redis last refused one of RedisProbe's commands. It is kNone after a poll in which Redis
  // refused none.
  RedisRefusal refusal = RedisRefusal::kNone;
  // The error with which Redis has answered PING. The probe sends PING only after a disk failure,
  // to learn whether that failure blocks writes.
  RedisRefusal ping = RedisRefusal::kNone;
  RedisWork work = {};

  uint64_t offset_or_zero() const { return offset > 0 ? static_cast<uint64_t>(offset) : 0; }
  ServerRelease release() const { return server_release(version, server_name, valkey_version); }
  // Returns the version for messages, as in "version 7.0.15" or "version 7.2.4 (Valkey 8.1.1)".
  std::string version_text() const;
};

// Both return why an otherwise healthy Redis refuses writes, with advice, or an empty result.
// trouble_with_disk() covers only disk failures, which a Redis on another disk would not share.
RedisTrouble trouble_with_disk(const RedisState& state);
RedisTrouble trouble_with_writes(const RedisState& state);

// Updates `state` from the INFO reply `text`, which may have any sections.
void apply_info(RedisState& state, std::string_view text);

// A reply from Redis to one command of RedisProbe or RedisPilot.
struct RedisReply {
  enum class Kind : std::uint8_t { kText, kInteger, kList, kError, kNull };
  Kind kind = Kind::kNull;
  std::string text;  // set for kText and kError
  std::int64_t integer = 0;
  // The elements of a kList reply. Nested lists are flattened, and integers become text.
  std::vector<std::string> elements;
};

// Updates `state` from ROLE's reply. Returns false, and changes nothing, if the reply is malformed.
// A master sends "master", its offset, and each replica's host, port and offset. A replica sends
// "slave", host, port, link state and offset.
bool apply_role(RedisState& state, const RedisReply& reply);

}  // namespace azimuth
