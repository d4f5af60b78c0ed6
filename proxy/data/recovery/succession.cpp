#include "proxy/data/recovery/succession.h"

#include <algorithm>
#include <utility>

#include "proxy/data/connections/dedicated_upstream.h"
#include "proxy/data/worker.h"

namespace azimuth {
namespace {

// How long a switchover waits for subscribers to connect to the successor (the next primary). A
// node in another region needs about six round trips if it has no link to the successor yet.
constexpr uint64_t kReadyMsMax = 1000;

template <class Visit>
void for_each_dedicated(Pool& pool, Visit visit) {
  pool.for_each([&](Upstream& each) {
    if (each.role() == Role::kDedicated) visit(static_cast<DedicatedUpstream&>(each));
  });
}

}  // namespace

void Succession::on_topology(uint64_t step) {
  Worker& worker = backend_.worker();
  Relays* const relays = worker.peers().relays();
  if (relays == nullptr) return;
  const Topology& topology = backend_.topology();
  const bool leads = !topology.vacant() && topology.primary == topology.local && !topology.source;
  const bool was_elected = std::exchange(elected_, leads || topology.elected);
  relays->set_led_epoch(elected_ ? topology.epoch : 0);
  if (elected_ && !was_elected)
    for_each_dedicated(backend_.pool(), [](DedicatedUpstream& each) { each.tend_standby(); });
  // A lapsed lease does not count as stepping down, as long as the topology still names a
  // successor.
  const bool leads_on = topology.epoch == epoch_ && (elected_ || !topology.successor.empty());
  if (!successor_.empty() && !leads_on) step_down();
  if (!leads) return;
  if (topology.successor != successor_) {
    epoch_ = topology.epoch;
    announced_step_ = step;
    // Wait at most a quarter of the hold and drain timeouts, because the whole switchover must fit
    // into each.
    const Settings& settings = worker.settings();
    ready_by_ms_ = worker.now_ms() + std::min<uint64_t>({kReadyMsMax, settings.hold.timeout_ms / 4,
                                                         settings.limits.drain_timeout_ms / 4});
    successor_ = topology.successor;
    relays->name_successor(successor_);
    for_each_dedicated(backend_.pool(),
                       [&](DedicatedUpstream& each) { each.on_own_successor(successor_); });
  }
  if (successor_.empty() || topology.holding) announced_step_ = 0;
}

// Sends QUIT for the subscribers. If this Redis already replicates from the successor, the QUIT is
// too late, because a message may have arrived through both servers.
void Succession::step_down() {
  Worker& worker = backend_.worker();
  const auto in_time = [&] { return worker.process().synced_epoch <= epoch_; };
  successor_.clear();
  announced_step_ = 0;
  worker.peers().relays()->quit_subscribers(in_time);
  for_each_dedicated(backend_.pool(), [&](DedicatedUpstream& each) { each.quit(in_time); });
}

void Succession::on_far_hold() { far_hold_ms_ = backend_.worker().now_ms(); }

bool Succession::far_hold_is_recent() const {
  const Worker& worker = backend_.worker();
  return far_hold_ms_ != 0 && worker.now_ms() - far_hold_ms_ < worker.settings().hold.timeout_ms;
}

uint32_t Succession::patience_ms(const Worker& worker) {
  constexpr uint32_t kMarginMs = 500;
  const Settings& settings = worker.settings();
  return std::max<uint32_t>(settings.hold.timeout_ms,
                            settings.cluster ? kOpenWorkMsMax + kMarginMs : 0);
}

void Succession::check_ready() {
  Worker& worker = backend_.worker();
  const auto waits = [](Upstream& each) {
    return each.role() == Role::kDedicated &&
           static_cast<DedicatedUpstream&>(each).awaits_standby();
  };
  const bool ready =
      !worker.peers().relays()->awaits_subscribers() && !backend_.pool().any_of(waits);
  if (ready || worker.now_ms() >= ready_by_ms_)
    worker.process().worker_quiet(worker.index(), std::exchange(announced_step_, 0));
}

}  // namespace azimuth
