// The backups and restores that are under way at this node, each on a thread of its own.
//
// Invariants: at most kJobsMax jobs run at a time. Each ends with a final message to its client and
// a line in the log. Owned by the control thread, which waits for the jobs' threads only in
// close().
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
#include "health/replication/long_step.h"
#include "proxy/backup/conversation.h"
#include "proxy/group/redis/redis_socket.h"
#include "proxy/merge/redis.h"
#include "proxy/net/tls_context.h"

namespace azimuth {
class Group;
}

namespace azimuth::backup {

// How to connect to one Redis.
struct Way {
  std::string name;  // the name of that Redis's node, or its address
  // Connects the socket, and returns 0 or -errno. Any thread may call this.
  std::function<int(RedisSocket&)> open;
};

// A snapshot of the node's state, taken by the control thread when the request arrived.
struct Surroundings {
  std::string node, cluster;
  // The reasons why this node refuses a backup, a restore or `azimuth leave`. Each is empty if the
  // request is allowed.
  std::string why_no_backup, why_no_restore, why_no_leave;
  std::optional<Way> replica;  // the nearest replica that is in sync
  std::optional<Way> primary;
  std::optional<Way> local;
  bool single = false;       // the node serves a single Redis, and is not part of a cluster
  bool lone_member = false;  // the cluster has only one Redis, so no replica can come into sync
  // Azimuth's own login at Redis. A sidecar (a node without a Redis) may have none.
  std::string username, password;
  // Called on the job's thread when the client confirms that it has stored the backup.
  std::function<void()> on_backup_kept;

  // The following members are needed for a restore.
  std::filesystem::path data_dir;
  // The "HOST PORT" that the local Redis announces to its primary (Group::announced()).
  std::string announced;
  // The TLS context for the loopback port on which a restore serves the file to the local Redis.
  std::shared_ptr<const TlsContext> tunnel;
  // Runs a task on the control thread, or drops it if the node is stopping.
  std::function<void(std::function<void(Group&)>)> post;
  // Returns the members' long steps as they are now. Any thread may call this.
  std::function<StepsByMember()> steps;

  // The following members are needed to apply the conflict log. `quorum_replicas` says how many
  // replicas a `quorum` write needs, and is unset on a side of a split that has no majority.
  std::optional<std::size_t> quorum_replicas;
  bool is_merging = false;
};

// One backup or restore. Errors are thrown as exceptions, whose text is shown to the operator.
struct Job {
  const Surroundings& around;
  Conversation& client;
  std::stop_token stop;
  std::string username, password;  // the operator's login at Redis

  // These two functions connect to a Redis and log in. `patience` is how long that Redis may stay
  // silent.
  merge::Redis connect_as_operator(const Way& way, Duration patience) const;
  merge::Redis connect_as_azimuth(const Way& way, Duration patience) const;
  // Throws unless the operator's login may run REPLICAOF at that Redis. `what` names the action in
  // the error text, such as "replace its data".
  void check_operator(const Way& way, const char* what) const;
  // Sleeps for 10 ms, for use in polling loops. Throws if the node is stopping.
  void pause() const;
  // Gives `sample` to `meter`, and reports the step of the Redis `name` to the client. Throws if
  // the step stands still, or if the client has disconnected.
  void follow_step(const std::string& name, StepMeter& meter, const StepSample& sample) const;
  // Starts an operation on the control thread, and waits for the result. If `step` is given, the
  // wait reports `step` to the client, and throws if the client has disconnected.
  OperationResult operate(const std::function<void(Group&, const Operations::Answer&)>& start,
                          const char* step = nullptr) const;
};

// Throws if the Redis reply `error` is NOAUTH or NOPERM. The exception's text names the refused
// action `what`, and the ACL rule `right` that would allow it.
void check_permission(const std::string& error, const char* what, const char* right);

// These functions run the four kinds of job. Each returns a line that tells the operator what was
// done.
std::string send_backup(const Job& job, bool from_primary);
std::string take_restore(const Job& job);
std::string leave_cluster(const Job& job);
std::string settle_conflicts(const Job& job);

inline constexpr std::size_t kJobsMax = 4;

class Jobs {
 public:
  bool has_room();
  // Starts a job for the client at address `peer`, and takes over its non-blocking socket `fd`.
  // Closes the socket if no job can be started.
  void start(int fd, std::string peer, Surroundings around);
  // Ends all jobs, and starts no more.
  void close();
  bool closed() const { return stop_.stop_requested(); }

 private:
  std::stop_source stop_;
  std::vector<std::future<void>> threads_;
};

}  // namespace azimuth::backup
