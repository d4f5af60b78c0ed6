// The control thread between the cluster's users and settings (group/config/config_keeper.h) and
// the workers, who have the clients and the links.
#include <utility>

#include "proxy/base/log.h"
#include "proxy/control/control.h"
#include "proxy/data/worker.h"

namespace azimuth {

void Control::supervise(SupervisedRedis& redis) {
  supervised_ = &redis;
  supervision_ = std::make_unique<Supervision>(&loop_, redis, *settings_->redis);
  if (group_) return;
  process_.shared_config.ask = [this](config::Request request, Duration within,
                                      ConfigKeeper::TakeVerdict take) {
    post([this, request = std::move(request), within, take = std::move(take)] {
      supervision_->request(request, within, topology_->epoch, take);
    });
  };
}

// Outside a cluster, a new redis.password is for the clients, and is in force at once.
Settings Control::with_supervised_login(Settings wanted) {
  if (supervised_ == nullptr || !wanted.redis) return wanted;
  const std::string& password = wanted.redis->password;
  if (!group_ && !password.empty() && password != supervised_->configured().password) {
    supervision_->require_password(password);
  }
  wanted.redis = supervised_->adopt(*wanted.redis);
  return wanted;
}

void Control::use_password(const std::string& password) {
  if (password == settings_->redis->password) return;
  Settings wanted = *settings_;
  wanted.redis->password = password;
  put_in_force(wanted);
}

void Control::align(const Operations::Answer& answer) {
  if (!group_) return answer(OperationResult::refused("this node is in no cluster"));
  if (group_->after_leave()) return answer(OperationResult::refused("the cluster was dissolved"));
  log_info("align", {});
  config::Request request{config::Request::Step::kCommit, {}};
  request.change.align = true;
  const Duration within = milliseconds(settings_->hold.timeout_ms);
  group_->config().request(std::move(request), within, [this, answer](const auto& verdict) {
    const bool done = verdict.kind == config::Verdict::Kind::kDone;
    if (done) aligned_ = verdict.why;
    answer(done ? OperationResult{} : OperationResult::refused(verdict.why));
  });
}

}  // namespace azimuth
