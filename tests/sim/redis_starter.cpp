#include "tests/sim/redis_starter.h"

#include <utility>

#include "health/operations/snapshot_header.h"
#include "proxy/group/data_dir/state_file.h"
#include "tests/sim/world.h"

namespace azimuth::sim {
namespace {

// As in proxy/control/redis/supervision.cpp.
constexpr Time kAskWithoutAofEvery = ms(50), kAskWithAofEvery = ms(250);

std::int64_t file_time_ns(Time when) { return when * 1000; }

}  // namespace

RedisServer& RedisStarter::server() const { return world_.server(machine_); }

bool RedisStarter::awaits_aof() const {
  return server().redis() != nullptr && server().has_aof() && !server().is_aof_on();
}

void RedisStarter::start_machine() {
  if (world_.node(machine_).running()) return restart_redis();
  // A new azimuth ends the Redis of its predecessor.
  on_azimuth_killed();
  if (server().redis() != nullptr) return;
  if (std::exchange(adds_aof_, false)) server().configure_aof();
  if (server().run_by() == RunBy::kAzimuth) return start_by_azimuth();
  if (server().run_by() == RunBy::kChart) prepare_pod();
  server().start();
}

void RedisStarter::restart_redis() {
  if (server().run_by() != RunBy::kAzimuth) return server().start();
  if (server().redis() == nullptr && world_.node(machine_).running()) start_by_azimuth();
}

void RedisStarter::stop_redis() {
  const FakeRedis* const redis = server().redis();
  const bool saves = server().run_by() == RunBy::kAzimuth && redis != nullptr &&
                     redis->can_resume() && (server().has_save_points() || server().is_aof_on());
  server().shut_down(saves);
  if (saves) server().disk().last_save = server().disk().signature();
}

// Redis gets SIGTERM when its parent dies. Nobody records the snapshot that it saves then.
void RedisStarter::on_azimuth_killed() {
  if (server().run_by() == RunBy::kAzimuth) server().shut_down();
}

// Also removes an AOF that is not to stay, and judges the choice.
StartChoice RedisStarter::choose(Starter starter) {
  RedisDisk& disk = server().disk();
  const std::optional<AppendOnlyFile>& aof = disk.file();
  StartFacts facts{.starter = starter,
                   .wants_aof = server().has_aof(),
                   .has_save_points = server().has_save_points(),
                   .last_aof = disk.noted_aof,
                   .is_last_save = disk.last_save == disk.signature()};
  if (aof) facts.aof_written_ns = file_time_ns(aof->changed_at);
  if (disk.snapshot) {
    facts.snapshot_written_ns = file_time_ns(disk.snapshot_at);
    const GroupState* const state = world_.node(machine_).on_disk();
    const SnapshotHeader header{.replid = disk.snapshot->replid, .offset = disk.snapshot->offset};
    facts.is_snapshot_in_history = state != nullptr && is_in_history(header, state->forks);
  }
  const StartChoice choice = choose_start_file(facts);
  const bool has_later_aof = aof && (!disk.snapshot || aof->changed_at > disk.snapshot_at);
  if (choice.file != StartFile::kAof && has_later_aof)
    world_.fail(machine_, "loss", "its Redis ignores an AOF that is later than the snapshot");
  if (choice.file == StartFile::kAof && !aof && disk.snapshot)
    world_.fail(machine_, "loss", "its Redis starts empty beside a snapshot");
  if (choice.old_aof != OldAof::kStays) disk.remove_aof();
  return choice;
}

void RedisStarter::start_by_azimuth() {
  const StartChoice choice = choose(Starter::kAzimuth);
  const bool without_aof = choice.file == StartFile::kSnapshotThenAof;
  if (choice.parked) {
    world_.trace(machine_, "its redis starts parked");
    ++world_.starts.parked;
  } else {
    server().disk().noted_aof = choice.file == StartFile::kAof ? AofUse::kOn : AofUse::kOff;
  }
  if (without_aof) ++world_.starts.before_aof;
  server().start({without_aof, choice.parked});
  supervise(world_.scheduler.now() + aof_comes_after);
}

// Azimuth asks Redis for its AOF's state, and switches the AOF on once Redis has loaded its data.
void RedisStarter::supervise(Time aof_due) {
  const Time wait = awaits_aof() ? kAskWithoutAofEvery : kAskWithAofEvery;
  server().post(wait, [this, aof_due](const FakeRedis& redis) {
    if (!redis.loading() && !world_.node(machine_).paused()) {
      RedisDisk& disk = server().disk();
      if (!disk.rewrites()) disk.noted_aof = server().is_aof_on() ? AofUse::kOn : AofUse::kOff;
      if (awaits_aof() && world_.scheduler.now() >= aof_due) server().switch_aof_on();
    }
    supervise(aof_due);
  });
}

void RedisStarter::prepare_pod() {
  RedisDisk& disk = server().disk();
  if (server().has_aof()) {
    const StartChoice choice = choose(Starter::kPod);
    if (choice.forgets_past) world_.node(machine_).disk().inodes.erase(saved::kPast.name);
    if (choice.file == StartFile::kSnapshotAsAof && disk.snapshot) {
      world_.trace(machine_, "its snapshot becomes the AOF");
      ++world_.starts.snapshot_as_aof;
      world_.node(machine_).disk().inodes.erase(saved::kLastSeen.name);
      disk.end_rewrite(disk.snapshot->data, world_.scheduler.now());
    }
  }
  disk.noted_aof = server().has_aof() ? AofUse::kOn : AofUse::kOff;
}

}  // namespace azimuth::sim
