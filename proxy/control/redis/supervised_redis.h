// Runs this node's redis-server (redis.command) as a child process, and manages its files and log.
//
// Invariants: Redis inherits a lock on redis.pid. No second Redis starts while that lock is held,
// even after azimuth was killed. Redis gets SIGTERM when azimuth dies. Redis gets SIGKILL in only
// two cases: the operator sends a second signal during the shutdown, or a SHUTDOWN SAVE that
// azimuth has sent stands still.
//
// A member's Redis may start "parked", that is, as a replica that keeps its replication offset but
// has no primary yet (health/redis/parked.h). A parked start is possible only if the previous Redis
// saved a snapshot at exit, and neither that snapshot nor the AOF has changed since.
//
// Owned by the main thread.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "conf/settings.h"
#include "health/base/backoff.h"
#include "health/config/record.h"
#include "health/config/redis_conf.h"
#include "proxy/control/redis/data_repair.h"
#include "proxy/control/redis/redis_data.h"
#include "proxy/control/system/child.h"
#include "proxy/group/data_dir/state_file.h"
#include "proxy/net/files.h"

namespace azimuth {

class SupervisedRedis {
 public:
  // Opens Redis's directory and reads the user's configuration files. Requires
  // runs_redis(settings). `stands_in` is true under `azimuth wrap`, where azimuth takes the place
  // of a plain redis-server.
  static Result<std::unique_ptr<SupervisedRedis>> open(const Settings& settings, bool stands_in);

  // Stores the operator's user name and password from `redis`, to configure Redis with at its next
  // start. Returns a copy of `redis` with the login for azimuth's own connections, which may differ
  // from the operator's.
  RedisSettings adopt(RedisSettings redis);
  // The Redis settings with the operator's login, as last passed to adopt().
  const RedisSettings& configured() const { return plan_.redis; }

  // Starts Redis and waits until it answers, though it may still be loading. Returns false if
  // SIGTERM or SIGINT arrives first. On a cluster member, damaged data files are not an error,
  // because a full resync may replace them.
  //
  // Call stop() later, whatever the result. No other thread may exist during start() or stop().
  Result<bool> start();
  // Copies Redis's log into azimuth's, and restarts a Redis that has died. The exception is
  // `azimuth wrap` without a cluster, where azimuth ends too if Redis has exited cleanly, or if a
  // restart would erase its replicas' data. Call many times a second. `has_primary` says whether
  // there is a primary to resync from (see has_primary_to_copy()).
  void turn(bool has_primary);
  // Call just before stop(). Asks Redis whether its AOF is on, and whether it will save at exit.
  // May block for a second. `login` is the encoded command that authenticates azimuth.
  void take_last_look(std::string login);
  // Asks Redis to save and exit, and waits for as long as that takes. If azimuth receives another
  // SIGTERM or SIGINT during the wait, kills Redis and returns false. Also returns false if the
  // node ends because Redis has died.
  bool stop();

  // Redis's process id, or 0 while Redis is not running.
  int pid() const { return child_.running() ? child_.pid() : 0; }
  // Call when Redis is seen to have loaded its data.
  void on_loaded() { repair_.on_loaded(); }
  // Records whether Redis was last seen to be a primary with replicas.
  void note_replicas(bool any) { has_replicas_ = any; }
  // Explains to the operator why Redis is down.
  Finding down_finding() const;
  Findings file_findings() const { return aside_findings(conf_); }
  // Returns the names of the directives that the operator has added for the starts of Redis since
  // the last call.
  std::set<std::string> take_added_directives();
  // True if Redis was started with `appendonly no` to load a snapshot, and its AOF has yet to be
  // turned on.
  bool awaits_aof() const { return awaits_aof_; }
  void on_aof_started() { awaits_aof_ = false; }
  // True if Redis loads a file that somebody has changed since azimuth last stopped it.
  bool has_changed_files() const { return has_changed_files_; }
  // Records on disk whether the AOF is on, by creating the file aof.off for kOff and removing it
  // for kOn. At the next start of Redis, that file shows that the AOF lacks some writes.
  void note_aof(AofUse use);
  // On a node without a cluster, these methods track which ACL users have been changed by clients.
  // After each start of Redis, awaits_users() is true until the caller passes the reply to ACL LIST
  // to on_users(). That reply is taken as the users' original state. Call note_change() before a
  // client changes a user. Otherwise a change that runs before ACL LIST would be taken for the
  // original state.
  bool awaits_users() const { return awaits_users_; }
  void on_users(std::string_view list);
  void note_change(const std::vector<config::Name>& names);

 private:
  SupervisedRedis() = default;

  Outcome read_command();
  Outcome keep_conf(const RedisConf& found);
  Outcome write_conf();
  Outcome spawn();
  Result<bool> await_former(const HeldSignals& signals);
  bool files_in_use() const;
  void ask_to_end() const;
  void pass_log_on();
  std::string last_lines() const;
  std::string logged_to_file() const;
  bool has_left() const;
  bool prepare_retry(const Child::End& end);
  void on_end(const Child::End& end, bool has_primary);
  void restart_later(const Child::End& end, bool has_primary);
  bool drop_last_save(const Child::End& end) const;
  bool has_conf() const;
  bool drop_refused_rules();
  bool takes_save_request() const;

  RedisPlan plan_;
  RedisCommand command_;
  RedisConf conf_;           // the configuration with which Redis was last started
  std::int64_t logged_ = 0;  // the size of Redis's logfile before the last start
  // The ACL users that clients have changed. Only `default` and the users in `command_` are
  // tracked.
  std::set<std::string> changed_;
  // planned.conf as it was before the starts that take_added_directives() has yet to report.
  RedisConf planned_before_;
  std::unique_ptr<StateFile> files_;
  Child child_;
  DataRepair repair_;
  bool awaits_aof_ = false, awaits_users_ = false;
  bool aof_off_ = false, has_replicas_ = false, has_changed_files_ = false;
  bool left_dead_ = false;  // Redis has died, and azimuth ends instead of restarting it
  bool parked_ = false;     // whether Redis was last started parked (see the top of this file)
  LastSave last_save_ = LastSave::kNone;
  std::string login_;
  Backoff backoff_;
  Instant started_at_, start_at_;

  // The read and write ends of the pipe for Redis's output.
  std::optional<OwnedFd> log_, log_writer_;
  std::string partial_line_;
  std::deque<std::string> last_lines_;
};

}  // namespace azimuth
