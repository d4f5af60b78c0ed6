// The control thread between the workers' tunnels and what is known of replication's catching up.
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/control/control.h"
#include "proxy/data/worker.h"

namespace azimuth {

void Control::make_syncs() {
  syncs_ = std::make_unique<Syncs>([this](const CopyQueue::Outbox::Send& order) {
    const CopyId& to = order.to;
    if (to.worker >= process_.workers.size() || pulses_.ended(to.worker)) return;
    process_.workers[to.worker]->post([order](Worker& worker) {
      Relays* const relays = worker.peers().relays();
      if (relays == nullptr) return;
      if (order.end) return relays->end_copy(order.to.relay);
      relays->tell(order.to.relay, order.note);
      if (order.go) relays->let_copy(order.to.relay);
    });
  });
  process_.on_copy = [this](unsigned worker, CopyNews news) {
    post([this, worker, news = std::move(news)] {
      if (news.kind == CopyNews::Kind::kWant) group_->on_copy_wanted(news.node);
      syncs_->set_readers(group_->readers());
      syncs_->on_copy(clock_now(), worker, news);
      refresh_board();
    });
  };
}

// Worker 0 has the tunnel.
void Control::on_sync(SyncNews news) {
  post([this, news = std::move(news)] {
    syncs_->on_sync(clock_now(), news);
    syncs_->on_redis(clock_now(), group_->pilot());
    group_->set_waits(syncs_->waits(clock_now()));
  });
}

}  // namespace azimuth
