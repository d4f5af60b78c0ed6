// The control thread and its group: the start, topologies, and the hand-over before a stop.
#include <utility>

#include "proxy/base/log.h"
#include "proxy/control/control.h"
#include "proxy/data/worker.h"

namespace azimuth {

void Control::make_group(Membership membership) {
  GroupWiring::Hooks hooks;
  hooks.on_topology = [this](const auto& topology) { set_topology(topology); };
  hooks.on_news = [this] {
    refresh_board();
    if (shutdown_.stepping_down()) check_drain();  // perhaps nobody is left to hand over to
  };
  hooks.on_password = [this](const std::string& password) { use_password(password); };
  wiring_ = std::make_unique<GroupWiring>(&loop_, process_, *settings_, std::move(membership),
                                          std::move(hooks));
  group_ = &wiring_->group();
  process_.ask_group = [this](Wish::Kind kind, std::string node, auto answer) {
    post([this, kind, node = std::move(node), answer = std::move(answer)] {
      ask({kind, 0, node}, [answer](const OperationResult& result) { answer(result.text); });
    });
  };
}

void Control::set_topology(const std::shared_ptr<const Topology>& topology) {
  topology_ = topology;
  if (wiring_) return wiring_->mail_topology(redis_address_);
  for_each_live_worker([this](Worker& worker) {
    worker.post([topology = topology_, address = redis_address_](Worker& each) {
      each.backend().set_topology(topology, address, 0);
    });
  });
}

// Hands over, and drains the workers once the group has another primary or turns out to have no
// candidate. Most of the time allowed is for replicas to catch up, the rest for the hand-over.
void Control::step_down() {
  const uint64_t within_ms =
      shutdown_.begin_step_down(uv_now(&loop_), settings_->limits.drain_timeout_ms);
  group_->step_down(
      [this](const OperationResult& result) {
        if (!shutdown_.stepping_down()) return;
        if (result.done()) {
          log_info("stepped_down", {{"epoch", topology_->epoch}});
        } else {
          log_warning("not_stepped_down", {{"reason", result.text}});
        }
        drain_workers();
      },
      milliseconds(static_cast<std::int64_t>(within_ms * 4 / 5)));
}

}  // namespace azimuth
