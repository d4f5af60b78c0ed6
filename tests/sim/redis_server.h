// A redis-server process on a machine: started, killed, paused, and what its disk remembers.
//
// Invariants: whatever is posted to it happens in order, waits while it is paused, and is lost with
// the process. It comes up with what its persistence kept: nothing, its last RDB file (which may be
// the leftover of a full sync), or its AOF under a new replication id. Owned by one simulation.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "health/redis/process_pulse.h"
#include "tests/sim/fake_redis.h"
#include "tests/sim/fake_users.h"
#include "tests/sim/redis_disk.h"
#include "tests/sim/standstill.h"
#include "tests/sim/traffic/catalog.h"

namespace azimuth::sim {

class RedisConnection;
class Sharding;
class Simulation;

enum class Persistence : std::uint8_t { kNone, kRdb, kAof };

constexpr AclUser kOwnLogin = kAclUsers[1];

// Who starts a member's Redis. redis_starter.h says what the last two do.
enum class RunBy : std::uint8_t { kOperator, kAzimuth, kChart };

// Arguments that override Redis's configuration at one start.
struct RedisArguments {
  bool without_aof = false;  // --appendonly no
  bool parked = false;       // see health/redis/parked.h
};

struct RedisSetup {
  Persistence persistence = Persistence::kNone;
  bool boots_fenced = true;
  bool has_acl_file = true;
  bool has_own_login = false;  // for its primary: kOwnLogin
  std::uint64_t backlog_bytes = 1 << 20;
  Time rewrite_takes = 0;  // of its AOF, at least
  bool fsyncs_always = false;  // otherwise once a second
  bool is_visible = false;     // azimuth finds its process in /proc
  RunBy run_by = RunBy::kOperator;
  bool saves_beside_aof = false;  // it has save points even with an AOF
};

class RedisServer final : public RedisHost {
 public:
  RedisServer(Simulation& world, std::size_t machine, RedisSetup setup);
  ~RedisServer() override;

  void start(RedisArguments arguments = {});
  // CONFIG SET appendonly yes. Redis must run, and must not be loading.
  void switch_aof_on();
  // Changes its configuration to `appendonly yes`, with its save points. Redis must not run.
  void configure_aof();
  // `linger`: a forked child keeps azimuth's oldest connections open for that long, so the control
  // thread does not see the end.
  void kill(Time linger = 0);
  // Saves or flushes, and ends. `must_save`: SHUTDOWN SAVE.
  void shut_down(bool must_save = false);
  void lose_power();
  void save();  // BGSAVE, or BGREWRITEAOF
  void pause(Time until);
  void freeze(Time until);  // a pause in which the process is stopped
  // What /proc shows of the process with this id. Nothing: it is gone.
  std::optional<ProcessSight> sight_of(std::uint64_t id) const;
  void lose_disk() { set_disk({}); }
  // As after a power cut. Redis must not run.
  void set_disk(RedisDisk disk);
  // While Redis runs, its AOF here lacks up to a second.
  const RedisDisk& disk() const { return disk_; }
  RedisDisk& disk() { return disk_; }
  RunBy run_by() const { return setup_.run_by; }
  bool has_save_points() const {
    return setup_.persistence == Persistence::kRdb || (has_aof() && setup_.saves_beside_aof);
  }
  // Whether it runs with `appendonly yes`. has_aof() says whether its configuration has that.
  bool is_aof_on() const { return redis_ && redis_->config_is("appendonly", "yes"); }
  bool has_aof() const { return setup_.persistence == Persistence::kAof; }
  bool fsyncs_always() const { return has_aof() && setup_.fsyncs_always; }
  // When its files were last lost or replaced; 0: never.
  Time files_harmed_at() const { return files_harmed_at_; }

  FakeRedis* redis() { return redis_.get(); }
  const FakeRedis* redis() const { return redis_.get(); }
  std::uint64_t generation() const { return generation_; }
  // Whether this process or an earlier one holds the write, or has ever held it.
  bool has_held(WriteId id) const;
  // The same of its AOF.
  bool has_appended(WriteId id) const;
  // The latest checkpoint that it holds, or has ever held.
  Position latest_checkpoint() const;
  // When it will read its sockets: now, or at the end of its pause.
  Time resumes() const { return standstill_.resumes(); }
  // For what is on its way to this very process.
  void post(Time delay, std::function<void(FakeRedis&)> happen);
  // Whether it has lost memory since its node last found it whole.
  bool forgot = false;
  Time rewrite_takes;
  FakeUsers users;
  std::set<std::string_view> scripts;  // that this process has, by SHA-1
  const Sharding* sharding = nullptr;  // null: it is no part of a Redis Cluster

  std::shared_ptr<Wire> dial(const std::string& host, std::uint16_t port) override;
  void run_at(Time when, std::function<void()> happen) override;
  void on_full_sync(const Snapshot& incoming) override;
  void on_fence_lifted() override;
  void on_demoted() override;
  void on_message(WriteId id) override;
  std::string aof_info() const override;
  std::string process_info() const override;
  bool writes_delete() const override;
  void on_broken(const std::string& what) override;

 private:
  void cron();
  void mind_aof();
  void write_snapshot(const Snapshot& snapshot);
  void note_held();
  void run(std::uint64_t generation, const std::function<void()>& happen);

  Simulation& world_;
  std::size_t machine_;
  RedisSetup setup_;
  std::unique_ptr<FakeRedis> redis_;
  std::uint64_t generation_ = 0;
  Standstill standstill_;
  RedisDisk disk_;
  Time next_flush_ = 0, rewrite_ends_ = 0, files_harmed_at_ = 0, thaws_ = 0;
  std::vector<bool> held_;  // by write: it was in data that a crash or a full sync has taken
  std::vector<bool> appended_;  // ... and in the AOF then
  Position held_checkpoint_;
  std::vector<std::shared_ptr<RedisConnection>> connections_;
  std::uint64_t accepted_ = 0;
};

}  // namespace azimuth::sim
