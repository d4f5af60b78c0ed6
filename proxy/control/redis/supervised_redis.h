// The redis-server that this node runs (redis.command): its files, its process and its log.
//
// Invariants: Redis inherits a lock on redis.pid, and no Redis is started while the lock is
// held, not even after azimuth was killed. Redis gets SIGTERM when azimuth dies, and SIGKILL only
// if the operator insists or during a save that only azimuth wants. A member's Redis starts parked
// (health/redis/parked.h) only from the snapshot that the last one saved at its exit, and only
// while neither that nor the AOF has changed since. Owned by the main thread.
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
  // Takes the directory and reads the user's files. Requires runs_redis(settings).
  // `stands_in`: as in RunOptions.
  static Result<std::unique_ptr<SupervisedRedis>> open(const Settings& settings, bool stands_in);

  // Takes the login of the settings for later starts. Returns them with azimuth's own login.
  RedisSettings adopt(RedisSettings redis);
  // As adopt() was given them.
  const RedisSettings& configured() const { return plan_.redis; }

  // Starts Redis and waits until it answers, though it may still be loading. False: SIGTERM or
  // SIGINT came first. Call stop() whatever the result. Only while there is no other thread, as
  // stop(). A member goes on without a Redis whose files are damaged, since it may get a copy.
  Result<bool> start();
  // Copies Redis's log into azimuth's, and restarts a Redis that has died. Under `azimuth wrap`
  // without a cluster, a clean exit of Redis ends the node instead. Call many times a second.
  // `has_primary`: as has_primary_to_copy() says.
  void turn(bool has_primary);
  // Call just before stop(). Asks Redis whether its AOF is on, and whether it will save at exit.
  // May block for a second. `login` is the encoded command that authenticates azimuth.
  void take_last_look(std::string login);
  // Asks Redis to save and end, and waits for as long as that takes. Returns false if a further
  // signal has cut that short.
  bool stop();

  // 0 while it does not run.
  int pid() const { return child_.running() ? child_.pid() : 0; }
  // Call when Redis is seen to have loaded its data.
  void on_loaded() { repair_.on_loaded(); }
  // Why Redis does not answer.
  Finding down_finding() const;
  Findings file_findings() const { return aside_findings(conf_); }
  // Redis was started without its AOF, so that it loads a snapshot, and needs it switched on.
  bool awaits_aof() const { return awaits_aof_; }
  void on_aof_started() { awaits_aof_ = false; }
  // Remembers for the next start, by the file aof.off, whether the AOF misses writes.
  void note_aof(AofUse use);
  // Outside a cluster, on_users() is to get the reply to ACL LIST once after each start.
  // note_change() gets what a client is about to change, which that reply may show already.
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
  RedisConf conf_;                 // of the last start
  std::int64_t logged_ = 0;        // bytes in Redis's logfile before that start
  std::set<std::string> changed_;  // of the users in `command_`, and default
  std::unique_ptr<StateFile> files_;
  Child child_;
  DataRepair repair_;
  bool awaits_aof_ = false, awaits_users_ = false;
  bool aof_off_ = false;
  bool parked_ = false;  // at the last start
  LastSave last_save_ = LastSave::kNone;
  std::string login_;
  Backoff backoff_;
  Instant started_at_, start_at_;

  std::optional<OwnedFd> log_, log_writer_;  // the two ends of a pipe
  std::string partial_line_;
  std::deque<std::string> last_lines_;
};

}  // namespace azimuth
