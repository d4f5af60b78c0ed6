// The control thread between the group and the workers: topology, tunnels, hand-over.
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/control/control.h"
#include "proxy/data/worker.h"

namespace azimuth {

void Control::make_group(Membership membership) {
  make_syncs();
  Group::Hooks hooks;
  hooks.config = config_hooks();
  hooks.on_topology = [this](const std::shared_ptr<const Topology>& topology) {
    set_topology(topology);
  };
  hooks.on_news = [this] {
    syncs_->on_redis(clock_now(), group_->pilot());
    refresh_board();
    if (shutdown_.stepping_down()) check_drain();  // perhaps nobody is left to hand over to
  };
  hooks.on_write_delay = [this](std::uint32_t delay_us) {
    for_each_live_worker([delay_us](Worker& worker) {
      worker.post([delay_us](Worker& each) { each.backend().pace().set_own(delay_us); });
    });
  };
  hooks.on_proof = [this](Instant asked, Position position) {
    for_each_live_worker([=](Worker& worker) {
      worker.post([=](Worker& each) { each.backend().replica().on_proof(asked, position); });
    });
  };
  hooks.on_announced = [this](Position position) {
    process_.floor.raise(position);
    if (process_.applied.of(position.epoch) >= position.offset) return;
    for_each_live_worker([=](Worker& worker) {
      worker.post([=](Worker& each) { each.peers().pass_on_floor(position); });
    });
  };
  hooks.on_elsewhere = [this](const std::set<std::string>& nodes) {
    syncs_->on_elsewhere(clock_now(), nodes);
  };
  hooks.on_too_old = [this](const std::set<std::string>& nodes) {
    syncs_->on_too_old(clock_now(), nodes);
  };
  hooks.on_pinged = [this](const std::string& node, const PingRecord& record) {
    process_.pings.set(node, record);
  };
  hooks.want_tunnel = [this](std::uint64_t epoch) { want_tunnel(epoch); };
  hooks.set_tunnel_source = [this](std::uint64_t epoch, const SocketAddress& source,
                                   const std::string& node, const std::string& replid) {
    set_tunnel_source(epoch, source, node, replid);
  };
  hooks.on_release = [this](const ServerRelease& release) {
    if (pulses_.ended(0)) return;
    process_.workers[0]->post([release](Worker& worker) {
      if (worker.peers().tunnel() != nullptr) worker.peers().tunnel()->set_release(release);
    });
  };
  hooks.pipe_to_primary = [this](int fd, const SocketAddress& address, const std::string& node,
                                 std::uint64_t epoch) {
    const bool posted = process_.workers[0]->post([=](Worker& worker) {
      worker.peers().command_pipes().open(*worker.peers().links(), fd, address, node, epoch);
    });
    if (!posted) ::close(fd);
  };
  group_ = std::make_unique<Group>(&loop_, *settings_, std::move(membership), process_.lease,
                                   process_.applied, std::move(hooks), clock_now());
  process_.keys = group_->keys().in_force();
  use_keys(*process_.link, *process_.keys);
  group_->keys().watch([this](const std::shared_ptr<const KeysInForce>& keys) {
    for_each_live_worker([&keys](Worker& worker) {
      worker.post([keys](Worker& each) { each.peers().set_keys(*keys); });
    });
  });
  process_.lease.safe.set_workers(settings_->node.workers,
                                  [this](unsigned index) { process_.workers[index]->wake(); });
  process_.await_copies = [this] { post([this] { group_->await_copies(); }); };
  process_.worker_quiet = [this](unsigned index, std::uint64_t hand_over) {
    post([this, index, hand_over] { on_worker_quiet(index, hand_over); });
  };
  process_.ping = [this](std::string node) {
    post([this, node = std::move(node)] { group_->ping(node); });
  };
  process_.list_peers = [this](std::function<void(std::vector<PeerNode>)> take) {
    post([this, take = std::move(take)] { take(group_->peers()); });
  };
  process_.ask_group = [this](Wish::Kind kind, std::string node, Wishes::Answer answer) {
    post([this, kind, node = std::move(node), answer = std::move(answer)] {
      ask_group(kind, node, answer);
    });
  };
}

void Control::set_topology(const std::shared_ptr<const Topology>& topology) {
  if (topology->holding && !topology_->holding)
    quiet_.begin(process_.workers.size(), !topology->successor.empty());
  topology_ = topology;
  for_each_live_worker([this](Worker& worker) {
    worker.post([topology = quiet_.shown(topology_), address = redis_address_,
                 hand_over = quiet_.hand_over()](Worker& each) {
      each.backend().set_topology(topology, address, hand_over);
    });
  });
}

// --- the tunnel of the local Redis: worker 0 has it ----------------------------------------------

void Control::want_tunnel(std::uint64_t epoch) {
  tunnel_to_retry_ = 0;
  tunnel_wanted_ = epoch;
  if (pulses_.ended(0)) return;
  process_.workers[0]->post([this, epoch, announced = group_->announced(),
                             release = group_->redis_release()](Worker& worker) {
    worker.peers().tunnel().reset();
    if (epoch == 0 || worker.peers().links() == nullptr) return;
    TunnelListener::Hooks hooks;
    hooks.on_refused = [](std::uint64_t of, const std::string& why) {
      log_error("sync_refused", {{"epoch", of}, {"reason", why}});
    };
    hooks.on_sync = [this, epoch](const SyncNews& news) {
      const bool feeds =
          news.kind == SyncNews::Kind::kPartial || news.kind == SyncNews::Kind::kFull;
      if (feeds) process_.synced_epoch = epoch;
      on_sync(news);
    };
    hooks.on_accepted = [this] { ++process_.syncs_begun; };
    auto tunnel = std::make_unique<TunnelListener>(*worker.peers().links(), epoch, announced,
                                                   std::move(hooks));
    tunnel->set_release(release);
    const Result<std::uint16_t> port = tunnel->open(process_.tls.tunnel);
    if (!port.ok()) {
      log_error("tunnel_not_open", {{"epoch", epoch}, {"reason", port.error().message}});
      return post([this, epoch] {
        if (epoch == tunnel_wanted_) tunnel_to_retry_ = epoch;
      });
    }
    worker.peers().tunnel() = std::move(tunnel);
    post([this, epoch, port = *port] { group_->on_tunnel_port(epoch, port); });
  });
}

void Control::set_tunnel_source(std::uint64_t epoch, const SocketAddress& source,
                                const std::string& node, const std::string& replid) {
  if (pulses_.ended(0)) return;
  process_.workers[0]->post([=, this](Worker& worker) {
    if (worker.peers().tunnel() == nullptr || worker.peers().tunnel()->epoch() != epoch) return;
    worker.peers().tunnel()->set_source(source, node, replid);
    post([this, epoch, node] { group_->on_tunnel_source(epoch, node); });
  });
}

// --- hand-over -----------------------------------------------------------------------------------

void Control::on_worker_quiet(unsigned index, std::uint64_t hand_over) {
  if (!topology_->holding || !quiet_.say(index, hand_over)) return;
  for (size_t i = 0; i < process_.workers.size(); ++i) {
    if (!quiet_.is_quiet(i) && !pulses_.ended(i)) return;
  }
  if (!quiet_.announces()) return group_->on_drained();
  quiet_.begin(process_.workers.size());
  set_topology(topology_);
}

// Hands over, and drains the workers once the group has another primary or turns out to have no
// candidate. Most of the time allowed is for replicas to catch up, the rest for the hand-over.
void Control::step_down() {
  const uint64_t within_ms =
      shutdown_.begin_step_down(uv_now(&loop_), settings_->limits.drain_timeout_ms);
  group_->switch_over(
      "",
      [this](const std::string& why_not) {
        if (!shutdown_.stepping_down()) return;
        if (why_not.empty()) {
          log_info("stepped_down", {{"epoch", topology_->epoch}});
        } else {
          log_warning("not_stepped_down", {{"reason", why_not}});
        }
        drain_workers();
      },
      milliseconds(static_cast<std::int64_t>(within_ms * 4 / 5)));
}

}  // namespace azimuth
