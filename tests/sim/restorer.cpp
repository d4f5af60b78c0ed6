#include "tests/sim/restorer.h"

#include "proxy/group/group.h"
#include "tests/sim/world.h"

namespace azimuth::sim {
namespace {

constexpr Time kRestoreStepWithin = seconds_of(15);

}  // namespace

void Restorer::begin(std::size_t machine) {
  machine_ = machine;
  boot_ = world_.node(machine).boot();
  enter(Step::kStepDown);
  world_.node(machine).tell([](Group& group) {
    if (group.leading()) group.step_down([](const OperationResult&) {});
  });
  poll();
}

void Restorer::enter(Step step) {
  step_ = step;
  since_ = world_.scheduler.now();
}

void Restorer::poll() {
  Node& node = world_.node(machine_);
  if (!node.running() || node.boot() != boot_) step_ = Step::kIdle;
  if (!under_way()) return;
  if (!node.paused()) node.tell([this](Group& group) { take_step(group); });
  world_.scheduler.after(ms(10), [this] { poll(); });
}

void Restorer::take_step(Group& group) {
  using Stage = RestoreProgress::Stage;
  const RestoreProgress progress = group.restore_progress();
  if (step_ > Step::kReserve && step_ != Step::kLoad && progress.stage == Stage::kFailed)
    return end(group, progress.why);
  if (progress.copying) enter(step_);
  const bool is_late = world_.scheduler.now() - since_ > kRestoreStepWithin;
  switch (step_) {
    case Step::kIdle:
      return;
    case Step::kStepDown:
      if (!group.leading()) return enter(Step::kReserve);
      break;
    case Step::kReserve:
      if (group.begin_restore().ok()) return enter(Step::kFence);
      break;
    case Step::kFence:
      if (progress.stage == Stage::kFenced) return load();
      break;
    case Step::kLoad:
      return await_load(group);
    case Step::kElection:
      if (progress.stage != Stage::kAsking) enter(Step::kCopies);
      return;
    case Step::kCopies:
      if (progress.stage != Stage::kDone && !is_late) return;
      if (progress.durable) world_.checker.on_restored();
      return end(group, progress.durable ? "done" : "too few members have the data");
  }
  if (is_late) end(group, "a step takes too long");
}

// Loads a backup in which each key has a value that no client has written. On purpose, the backup
// contains a recent checkpoint (a stored replication position) of this same cluster, because that
// kind of backup is the most likely to mislead an election.
void Restorer::load() {
  for (std::size_t key = 0; key < kKeys; ++key) backup_.data.add(world_.new_write(), false, 30);
  backup_.replid = std::string(40, 'b');
  world_.checker.on_backup(backup_.data);
  world_.order.on_backup(backup_.data);
  RedisServer& server = world_.server(machine_);
  redis_ = server.generation();
  if (const FakeRedis* const redis = server.redis())
    backup_.data.checkpoint_function = redis->data().checkpoint_function;
  const bool is_bad = world_.random.chance(0.1);
  server.post(ms(1), [&server, copy = is_bad ? Snapshot{{}, std::string(40, 'e')}
                                             : backup_](FakeRedis& redis) {
    server.forgot = true;
    redis.restore(copy);
  });
  if (is_bad) backup_.replid.clear();
  enter(Step::kLoad);
}

void Restorer::await_load(Group& group) {
  const RedisServer& server = world_.server(machine_);
  const FakeRedis* const redis = server.redis();
  if (redis == nullptr || server.generation() != redis_) return end(group, "Redis has stopped");
  if (redis->loading() || server.disk().rewrites()) return;
  if (redis->replid() == backup_.replid) {
    group.commit_restore(backup_.replid);
    enter(Step::kElection);
  } else if (redis->replid() == std::string(40, 'e')) {
    end(group, "Redis cannot load the file");
  }
}

void Restorer::end(Group& group, const std::string& how) {
  world_.trace(machine_, "restore: " + how);
  if (step_ > Step::kReserve) group.end_restore();
  step_ = Step::kIdle;
}

}  // namespace azimuth::sim
