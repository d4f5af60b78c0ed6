// The control thread between a followed group, a Redis Cluster or a moving name, and the workers.
#include <utility>

#include "proxy/control/control.h"
#include "proxy/data/worker.h"
#include "proxy/group/follow/following.h"
#include "proxy/group/follow/shard_watch.h"

namespace azimuth {

void Control::make_following() {
  const auto publish = [this](const auto& topology) { on_followed(topology); };
  if (settings_->follow) {
    auto group = std::make_unique<Following>(&loop_, *settings_->follow, process_.lease, publish);
    process_.await_copies = process_.posted([to = group.get()] { to->await_copies(); });
    process_.lease.safe.set_workers(settings_->node.workers,
                                    [this](unsigned index) { process_.workers[index]->wake(); });
    process_.worker_quiet = [](unsigned, std::uint64_t) {};  // Sentinel waits for nobody
    following_ = std::move(group);
  } else {
    auto watch =
        std::make_unique<ShardWatch>(&loop_, *settings_->shards, process_.shard_counts, publish);
    process_.doubt_shards = [to = watch.get()] { to->doubt(); };
    process_.await_copies = [] {};  // no replica is polled for its progress
    following_ = std::move(watch);
  }
  following_->set_settings(*settings_);
  topology_ = following_->topology();
}

// The primary is watched as a single Redis is: for its modules' commands, its disk and its machine.
void Control::on_followed(const std::shared_ptr<const Topology>& topology) {
  const Target target = target_of(*topology);
  const bool moved = !target.same_place(target_of(*topology_));
  redis_address_ = target.address;
  set_topology(topology);
  if (moved) start_watch(redis_address_);
  refresh_board();
}

// A cluster's member stays with the Redis that it controls.
void Control::follow_name() {
  if (group_ || following_) return;
  const Endpoint& name = settings_->redis->address;
  if (name.kind == Endpoint::Kind::kUnix || numeric_address(name)) return;
  MovingRedis::Hooks hooks;
  hooks.watch = [this]() -> const RedisWatch& { return *watch_; };
  hooks.watched = [this] { return redis_address_; };
  hooks.move_watch = process_.posted([this] {
    if (moving_) start_watch({});
  });
  hooks.move_clients = [this] {
    post_to_workers([](Worker& each) { each.backend().follow_name(); });
  };
  moving_ = std::make_unique<MovingRedis>(&loop_, name, std::move(hooks));
}

std::optional<RedisSettings> Control::watched_redis() const {
  std::optional<RedisSettings> redis = settings_->redis;
  if (!following_ || !redis) return redis;
  const Member* const primary = topology_->primary_member();
  if (primary == nullptr) return std::nullopt;
  redis->address = primary->redis;
  return redis;
}

}  // namespace azimuth
