// Passes messages between the worker threads and the "group", which is the object that runs this
// node's part of the cluster protocol.
#include "proxy/control/group_wiring.h"

#include <unistd.h>

#include <utility>

#include "conf/cluster_values.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/control/settings_mail.h"
#include "proxy/data/worker.h"

namespace azimuth {

LinkSettings link_settings(const Settings& settings, const Membership& membership) {
  LinkSettings link;
  link.cluster = settings.cluster->name;
  link.node = settings.node.id;
  link.zone = settings.node.zone;
  link.region = settings.node.region;
  link.boot = membership.boot;
  link.plaintext = settings.peer->plaintext;
  link.compression = settings.peer->compression;
  link.level_min = settings.peer->compression_level_min;
  link.level_max = settings.peer->compression_level_max;
  link.delay_ms = settings.peer->compression_delay_ms;
  link.light_in_region = !settings.peer->written_level_max;
  link.delay_in_region_ms = settings.peer->written_delay_ms.value_or(0);
  return link;
}

GroupWiring::GroupWiring(uv_loop_t* loop, Process& process, const Settings& settings,
                         Membership membership, Hooks hooks)
    : process_(process),
      hooks_(std::move(hooks)),
      own_(settings),
      settings_(std::make_shared<const Settings>(with_cluster_values(settings, {}))),
      syncs_([this](const CopyQueue::Outbox::Send& order) { mail_relay(order); }),
      group_(loop, *settings_, std::move(membership), process.lease, process.applied, group_hooks(),
             clock_now()) {
  process_.keys = group_.keys().in_force();
  use_keys(*process_.link, *process_.keys);
  group_.keys().watch([this](const std::shared_ptr<const KeysInForce>& keys) {
    process_.post_to_workers([keys](Worker& each) { each.peers().set_keys(*keys); });
  });
  process_.lease.safe.set_workers(settings.node.workers,
                                  [this](unsigned index) { process_.workers[index]->wake(); });
  serve_workers();
}

Outcome GroupWiring::open() {
  Outcome opened = group_.open();
  if (opened.ok()) combine_settings();
  return opened;
}

void GroupWiring::set_own(Settings own) {
  own_ = std::move(own);
  combine_settings();
}

void GroupWiring::combine_settings() {
  ConfigKeeper& config = group_.config();
  settings_ = std::make_shared<const Settings>(with_cluster_values(own_, config.values()));
  mail_settings(process_, settings_, [this, used = settings_, version = config.values_version()] {
    hooks_.on_in_force(used);
    group_.config().on_in_force(version);
  });
  group_.apply(*settings_);
  hooks_.on_settings();
}

void GroupWiring::on_tick() {
  syncs_.set_short_of_replicas(group_.is_short_of_replicas());
  syncs_.set_partners(group_.copy_partners());
  syncs_.on_tick(clock_now(), group_.pilot());
  group_.delay_fork(syncs_.wants_fork_delay());
  group_.set_waits(syncs_.waits(clock_now()));
  if (const RedisPilot* const pilot = group_.pilot(); pilot != nullptr && pilot->facts().alive)
    group_.own_transfers().on_info(clock_now(), pilot->last_info());
  if (tunnel_to_retry_ != 0) want_tunnel(tunnel_to_retry_);
}

void GroupWiring::on_probe(const RedisProbe& probe) {
  syncs_.on_probe(clock_now(), probe, group_.pilot());
}

// --- from the group to the workers ---------------------------------------------------------------

bool GroupWiring::mail_first(std::function<void(Worker&)> task) const {
  return process_.workers[0]->post(std::move(task));
}

Group::Hooks GroupWiring::group_hooks() {
  Group::Hooks hooks;
  hooks.config = config_hooks();
  hooks.on_topology = [this](const std::shared_ptr<const Topology>& topology) {
    // A replica can get in sync and restart between two ticks. It is then expected to ask again.
    syncs_.set_partners(group_.copy_partners());
    hooks_.on_topology(topology);
  };
  hooks.on_news = [this] {
    syncs_.on_redis(clock_now(), group_.pilot());
    hooks_.on_news();
  };
  hooks.on_write_delay = [this](std::uint32_t delay_us) {
    process_.post_to_workers([delay_us](Worker& each) { each.backend().pace().set_own(delay_us); });
  };
  hooks.allow_batches = [this, told = false](bool allowed) mutable {
    if (std::exchange(told, allowed) == allowed) return;
    process_.post_to_workers([allowed](Worker& each) { each.peers().allow_batches(allowed); });
  };
  hooks.lets_tap_batch = std::bind_front(&TunnelBatch::lets_tap_batch, &process_.tunnel_batch);
  hooks.on_proof = std::bind_front(&ProofBoard::set, &process_.proofs);
  hooks.on_beat = hooks_.on_beat;
  hooks.on_announced = [this](Position position) {
    process_.floor.raise(position);
    if (process_.applied.of(position.epoch) >= position.offset) return;
    process_.post_to_workers([=](Worker& each) { each.peers().pass_on_floor(position); });
  };
  hooks.on_read_lease = [this] {
    process_.post_to_workers([](Worker& each) { each.backend().replica().on_news(); });
  };
  hooks.on_elsewhere = [this](const auto& nodes) { syncs_.on_elsewhere(clock_now(), nodes); };
  hooks.on_too_old = [this](const auto& nodes) { syncs_.on_too_old(clock_now(), nodes); };
  hooks.on_refused = [this](const auto& boots) {
    process_.post_to_workers([boots](Worker& each) { each.peers().set_refused(boots); });
  };
  hooks.on_pinged = [this](const std::string& node, const PingRecord& record) {
    process_.pings.set(node, record);
  };
  hooks.want_tunnel = [this](std::uint64_t epoch) { want_tunnel(epoch); };
  hooks.set_tunnel_source = [this](std::uint64_t epoch, const SocketAddress& source,
                                   const std::string& node, const std::string& replid,
                                   std::uint64_t offset_to_keep) {
    mail_first([=, this](Worker& worker) {
      if (worker.peers().tunnel() == nullptr || worker.peers().tunnel()->epoch() != epoch) return;
      worker.peers().tunnel()->set_source(source, node, replid, offset_to_keep);
      post([this, epoch, node] { group_.on_tunnel_source(epoch, node); });
    });
  };
  hooks.on_release = [this](const ServerRelease& release) {
    mail_first([release](Worker& worker) {
      if (worker.peers().tunnel() != nullptr) worker.peers().tunnel()->set_release(release);
    });
  };
  hooks.pipe_to_primary = [this](int fd, const SocketAddress& address, const std::string& node,
                                 std::uint64_t epoch) {
    pipe_to(fd, address, node, epoch, StreamKind::kCommands);
  };
  return hooks;
}

void GroupWiring::pipe_to(int fd, const SocketAddress& address, const std::string& node,
                          std::uint64_t epoch, StreamKind kind) const {
  const bool posted = mail_first([=](Worker& worker) {
    worker.peers().command_pipes().open(*worker.peers().links(), fd, address, node, epoch, kind);
  });
  if (!posted) ::close(fd);
}

ConfigKeeper::Hooks GroupWiring::config_hooks() {
  ConfigKeeper::Hooks hooks;
  hooks.ask = [this](PeerNode node, std::string question, ConfigKeeper::TakeAnswer take) {
    const auto finished = process_.posted([take = std::move(take)](const NodeAnswers& answers) {
      take(answers.given.empty() ? "" : answers.given[0].text);
    });
    mail_first([node = std::move(node), question = std::move(question), finished](Worker& worker) {
      worker.peers().links()->asker().ask({node}, question, finished);
    });
  };
  hooks.on_applied = [] { LoginRule::on_change(); };
  hooks.on_password = process_.posted(hooks_.on_password);
  hooks.on_values = process_.posted([this] { combine_settings(); });
  return hooks;
}

void GroupWiring::mail_topology(const SocketAddress& redis) {
  const std::shared_ptr<const Topology>& topology = group_.topology();
  if (!std::exchange(holding_, topology->holding) && holding_)
    quiet_.begin(process_.workers.size(), !topology->successor.empty());
  redis_ = redis;
  const auto set = [shown = quiet_.shown(topology), redis, step = quiet_.hand_over()](
                       Worker& each) { each.backend().set_topology(shown, redis, step); };
  for (unsigned i = 0; i < process_.workers.size(); ++i) {
    // post() fails if the worker has ended. In that case, record on the worker's behalf that it has
    // no write in flight. Otherwise a switchover would wait for a report that never comes.
    if (!process_.workers[i]->post(set)) quiet_.say(i, quiet_.hand_over());
  }
}

void GroupWiring::want_tunnel(std::uint64_t epoch) {
  tunnel_to_retry_ = 0;
  tunnel_wanted_ = epoch;
  mail_first([this, epoch, announced = group_.announced(),
              release = group_.redis_release()](Worker& worker) {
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
      post([this, news] { on_sync(news); });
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
    post([this, epoch, port = *port] { group_.on_tunnel_port(epoch, port); });
  });
}

void GroupWiring::mail_relay(const CopyQueue::Outbox::Send& order) const {
  if (order.to.worker >= process_.workers.size()) return;
  process_.workers[order.to.worker]->post([order](Worker& worker) {
    Relays* const relays = worker.peers().relays();
    if (relays == nullptr) return;
    if (order.end) return relays->end_copy(order.to.relay);
    relays->tell(order.to.relay, order.note);
    if (order.go) relays->let_copy(order.to.relay);
  });
}

// --- from the workers to the group ---------------------------------------------------------------

void GroupWiring::serve_workers() {
  process_.await_copies = process_.posted([this] { group_.await_copies(); });
  // The task also ends a worker's turn, in which its relays try the gate again.
  const auto resume = [](Worker& each) {
    each.backend().pool().for_each([](Upstream& upstream) { upstream.on_async_admitted(); });
  };
  process_.lease.async.set_hooks(
      {process_.posted(std::bind_front(&Group::on_async_wanted, &group_)),
       [this, resume] { process_.post_to_workers(resume); }});
  process_.want_read_lease = process_.posted([this] { group_.want_read_lease(); });
  process_.end_tap_batch = process_.posted([this] { group_.end_tap_batch(); });
  process_.worker_quiet = process_.posted(std::bind_front(&GroupWiring::on_worker_quiet, this));
  process_.worker_busy =
      process_.posted([this](unsigned index, std::uint64_t hand_over, const OpenWork& work) {
        quiet_.say_busy(index, hand_over, work);
        group_.set_busy_client(quiet_.oldest_work().client);
      });
  process_.ping = process_.posted([this](const std::string& node) { group_.ping(node); });
  process_.list_peers = process_.posted([this](const auto& take) { take(group_.peers()); });
  process_.on_copy = process_.posted([this](unsigned worker, const CopyNews& news) {
    if (news.kind == CopyNews::Kind::kWant) group_.on_copy_wanted(news.node);
    syncs_.set_readers(group_.readers());
    syncs_.set_partners(group_.copy_partners());
    syncs_.on_copy(clock_now(), worker, news);
    group_.delay_fork(syncs_.wants_fork_delay());
    hooks_.on_news();
  });
  process_.shared_config.ask =
      process_.posted(std::bind_front(&ConfigKeeper::request, &group_.config()));
  process_.shared_config.answer = process_.posted(
      [this](const std::string& question, const auto& take) { take(group_.answer(question)); });
}

void GroupWiring::on_worker_quiet(unsigned index, std::uint64_t hand_over) {
  if (!holding_ || !quiet_.say(index, hand_over)) return;
  group_.set_busy_client(quiet_.oldest_work().client);
  for (std::size_t i = 0; i < process_.workers.size(); ++i) {
    // Keep waiting if a worker has not yet reported that it has no write in flight. Do not wait for
    // a worker that has ended, because it will never report. Posting an empty task tells the two
    // cases apart, because post() fails for an ended worker.
    if (!quiet_.is_quiet(i) && process_.workers[i]->post([](Worker&) {})) return;
  }
  if (!quiet_.announces()) return group_.on_drained();
  quiet_.begin(process_.workers.size());
  mail_topology(redis_);
}

void GroupWiring::on_sync(const SyncNews& news) {
  if (news.kind == SyncNews::Kind::kFull) group_.on_copy(CopyStep::kBegun);
  if (news.kind == SyncNews::Kind::kCopied) group_.on_copy(CopyStep::kDelivered);
  if (news.kind == SyncNews::Kind::kEnded) group_.on_copy(CopyStep::kDisconnected);
  syncs_.on_sync(clock_now(), news);
  syncs_.on_redis(clock_now(), group_.pilot());
  group_.set_waits(syncs_.waits(clock_now()));
}

}  // namespace azimuth
