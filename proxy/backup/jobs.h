// The backups and restores that are under way at this node, each on a thread of its own.
//
// Invariants: at most kJobsMax run at a time. Each ends with a last message to its client and a
// line in the log. Owned by the control thread, which waits for the others only in close().
#pragma once

#include <cstddef>
#include <filesystem>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "health/operations/operations.h"
#include "proxy/backup/conversation.h"
#include "proxy/group/redis/redis_socket.h"
#include "proxy/merge/redis.h"
#include "proxy/net/tls_context.h"

namespace azimuth {
class Group;
}

namespace azimuth::backup {

// The way to one Redis.
struct Way {
  std::string name;                       // of its node, or its address
  std::function<int(RedisSocket&)> open;  // on any thread; returns 0 or -errno
};

// What the control thread knew when the request came.
struct Surroundings {
  std::string node, cluster;
  // Why this kind of node takes no backups or no restores, or cannot leave; empty if it can.
  std::string why_no_backup, why_no_restore, why_no_leave;
  std::optional<Way> replica;  // the nearest one that is in sync
  std::optional<Way> primary;
  std::optional<Way> local;
  bool single = false;                   // there is one Redis and no group
  std::string username, password;        // azimuth's own login; a sidecar has none
  std::function<void()> on_backup_kept;  // called on the job's thread

  // For a restore.
  std::filesystem::path data_dir;
  std::string announced;                     // as Group::announced()
  std::shared_ptr<const TlsContext> tunnel;  // for a port that the local Redis replicates from
  // Runs a task on the control thread, or drops it if the node is stopping.
  std::function<void(std::function<void(Group&)>)> post;
};

// One backup or restore. Whatever goes wrong is thrown, and its text is shown to the operator.
struct Job {
  const Surroundings& around;
  Conversation& client;
  std::stop_token stop;
  std::string username, password;  // the operator's login at Redis

  // `patience`: how long that Redis may be silent.
  merge::Redis connect_as_operator(const Way& way, Duration patience) const;
  merge::Redis connect_as_azimuth(const Way& way, Duration patience) const;
  // Throws unless the operator's login may run REPLICAOF at that Redis. `what`: the reason to.
  void check_operator(const Way& way, const char* what) const;
  // Sleeps for a few milliseconds, between two looks at something. Throws if the node is stopping.
  void pause() const;
  // Starts an operation on the control thread, and waits for the result. If `step` is given, the
  // wait reports `step` to the client, and throws if the client has disconnected.
  OperationResult operate(const std::function<void(Group&, const Operations::Answer&)>& start,
                          const char* step = nullptr) const;
};

// Throws if `error`, a reply of Redis, says that the operator's login may not do `what`. `right`
// is the ACL rule that allows it.
void check_permission(const std::string& error, const char* what, const char* right);

// Each returns the line that tells the operator what was done.
std::string send_backup(const Job& job, bool from_primary);
std::string take_restore(const Job& job);
std::string leave_cluster(const Job& job);

inline constexpr std::size_t kJobsMax = 4;

class Jobs {
 public:
  bool has_room();
  // Takes over `fd`, the connection of the client at `peer`, which must not block.
  void start(int fd, std::string peer, Surroundings around);
  // Ends all jobs, and starts no more.
  void close();
  bool closed() const { return stop_.stop_requested(); }

 private:
  std::stop_source stop_;
  std::vector<std::future<void>> threads_;
};

}  // namespace azimuth::backup
