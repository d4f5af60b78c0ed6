// The findings of a running node, for its status. `azimuth doctor` gathers the same by itself.
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/control/control.h"
#include "proxy/control/redis/redis_listener.h"

namespace azimuth {

Findings Control::findings() const {
  Findings all = group_ ? group_->findings() : Findings{};
  if (wiring_) {
    if (auto refused = wiring_->syncs().login_refusal(clock_now())) all.push_back(std::move(*refused));
  }
  const RedisPilot* const pilot = group_ ? group_->pilot() : nullptr;
  const std::optional<RedisSettings> redis = watched_redis();
  if (!redis || !watch_) return all;
  const std::string address = to_string(redis->address);
  if (watch_->probe().status() == RedisStatus::kDown) {
    if (watch_->trouble().empty()) return all;  // it has not been tried yet
    all.push_back(runs_redis(*settings_)
                      ? own_redis_down(redis->command.front(), true, true)
                      : redis_unreachable(address, watch_->trouble(), redis_listens_at_));
  } else if (lent_.used) {
    const std::string& error = watch_->login_error();
    const std::string listener = to_string(settings_->listen[lent_.listener].address);
    if (!error.empty()) all.push_back(secret_fails(listener, "Redis refuses the secret: " + error));
  } else if (!watch_->login_error().empty()) {
    all.push_back(login_refused(address, watch_->login_error(), group_ != nullptr));
  } else if (watch_->probe().state().refusal == RedisRefusal::kNoAuth) {
    all.push_back(login_refused(address, "NOAUTH", group_ != nullptr));
  } else if (pilot != nullptr && !pilot->trouble().empty()) {
    all.push_back(command_refused(pilot->trouble()));
  }
  return all;
}

void Control::gather_findings() {
  if (group_) group_->try_nodes(certificates_.current());
  const std::optional<RedisSettings> redis = watched_redis();
  const bool down = redis && watch_ && watch_->probe().status() == RedisStatus::kDown;
  redis_listens_at_ = down ? listening_elsewhere(redis->address) : "";
}

}  // namespace azimuth
