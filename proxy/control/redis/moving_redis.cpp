#include "proxy/control/redis/moving_redis.h"

#include <utility>

#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr uint64_t kNamePollMs = 100;
// The watch asks for the name by itself, and may be given the old address once more.
constexpr Duration kWatchStays = seconds(2);

}  // namespace

MovingRedis::MovingRedis(uv_loop_t* loop, const Endpoint& name, Hooks hooks)
    : hooks_(std::move(hooks)), name_(name), loop_(loop), timer_(loop, [this] { on_timer(); }) {
  served_.address = hooks_.watched();
  timer_.start(0, kNamePollMs);
}

void MovingRedis::on_timer() {
  const Instant now{static_cast<int64_t>(uv_now(loop_))};
  name_.poll(now, served_.address);
  const RedisProbe& probe = hooks_.watch().probe();
  const RedisState& state = probe.state();
  const SocketAddress watched = hooks_.watched();
  if (probe.status() == RedisStatus::kDown) return;  // the watch is looking for it already
  if (watched == served_.address) {
    if (probe.reachable()) served_.run_id = state.run_id;
    served_.was_primary = served_.was_primary || state.role == RedisRole::kMaster;
    served_.deposed = served_.was_primary && state.role == RedisRole::kReplica;
    if (now < watch_stays_until_ || !name_.has_left(watched, served_.deposed)) return;
    watch_stays_until_ = now + kWatchStays;
    return hooks_.move_watch();
  }
  if (!probe.reachable() || !hooks_.watch().answered()) return;
  const bool same = !state.run_id.empty() && state.run_id == served_.run_id;
  if (!same && served_.address.size != 0) {
    if (!name_.has_left(served_.address, served_.deposed)) return;
    log_info("redis_moved", {{"from", address_text(served_.address, false)},
                             {"to", address_text(watched, false)}});
    hooks_.move_clients();
  }
  served_ = {watched, state.run_id};
}

}  // namespace azimuth
