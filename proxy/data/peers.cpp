#include "proxy/data/peers.h"

#include <algorithm>
#include <utility>

#include "conf/cluster_values.h"
#include "proxy/base/clock.h"
#include "proxy/data/worker.h"
#include "proxy/peer/lease_note.h"
#include "proxy/peer/proof_note.h"

namespace azimuth {

Peers::Peers(Worker& worker) : worker_(worker) {
  Process& process = worker.process();
  Backend& backend = worker.backend();
  if (!process.link) return;
  tokens_ = Tokens({}, process.link->cluster);
  tokens_.set_keys(*process.keys);
  if (worker.settings().redis) {
    relays_.emplace(worker.loop(), metrics_, process.lease, backend.redis_address());
    relays_->set_on_copy([&](const CopyNews& news) { process.on_copy(worker.index(), news); });
    relays_->set_batch_hooks([this] { before_read(); }, [this] { return hold_batches(); });
    relays_->set_askers([this](const SocketAddress& redis) {
      return asker(redis, worker_.settings().redis->address);
    });
    // Half of the spare memory stays for this node's own clients.
    relays_->set_spare(
        {.admits_bulk = [&] { return backend.pool().admits_far_bulk(); },
         .keeps_bulk = [&] { return backend.pool().keeps_far_bulk(); },
         .reply_bytes = &process.unread_bytes,
         .reply_bytes_max = [&] { return worker.clients().output_limit().spare() / 2; }});
    QuorumRule& rule = relays_->quorum_rule();
    rule.find_asker = [this](const SocketAddress& redis) {
      return asker(redis, worker_.settings().redis->address, kAskProcessAndOffset);
    };
    rule.prompt_voters = [&] { backend.voters().prompt(); };
    rule.wake_at = [&](uint64_t offset) { process.lease.safe.want(worker.index(), offset); };
    relays_->set_proofs([&](std::string_view note) {
      if (const std::optional<uint64_t> epoch = decode_lease_question(note)) {
        LeaseCheck& leases = backend.replica().leases();
        leases.want_own();
        return lease_answer(leases.own(*epoch));
      }
      // Read the clock afresh and round up, so that the answer never makes the replica look fresher
      // than it is. The worker's cached time may be earlier than the other node's request.
      const uint64_t now_ms = monotonic_next_ms();
      return answer_proof_question(note, backend.replica().freshness(), process.applied.get(),
                                   now_ms);
    });
    apply_settings();
  }
  links_.emplace(worker.loop(), *process.link, relays(), metrics_, [&] { return worker.random(); });
  links_->set_places([&](std::string_view node) -> std::optional<PeerPlace> {
    for (const Member& each : backend.topology().members) {
      if (each.id == node) return PeerPlace{each.zone, each.region};
    }
    return std::nullopt;
  });
  links_->set_gossip([&](const std::string& node, bool again) {
    if (again && process.ping) process.ping(node);
    return process.pings.of(node);
  });
  links_->news().on_pace_changed([&] { backend.pace().renew(); });
  links_->news().set_quorum(process.lease.quorum);
  links_->news().set_safe(process.lease, [&] {
    backend.voters().prompt();
    worker.wake();
  });
  links_->news().on_safe_changed([&] { worker.wake(); });
}

std::shared_ptr<PositionAsker> Peers::asker(const SocketAddress& address,
                                            const Endpoint& endpoint) {
  const bool followed = worker_.backend().topology().followed;
  return asker(address, endpoint, followed ? kAskReplication : kAskRole);
}

std::shared_ptr<PositionAsker> Peers::asker(const SocketAddress& address, const Endpoint& endpoint,
                                            std::string_view question) {
  for (const auto& each : askers_) {
    if (each->address() == address && each->question() == question) return each;
  }
  const auto access = [this, endpoint] {
    const auto& redis = *worker_.settings().redis;
    return PositionAsker::Access{worker_.process().tls.target(endpoint), redis.username,
                                 redis.password, redis.connect_timeout_ms};
  };
  return askers_.emplace_back(std::make_shared<PositionAsker>(
      worker_.loop(), address, question, worker_.process().syncs_begun, access));
}

void Peers::apply_settings() {
  const Settings& settings = worker_.settings();
  if (!relays_ || !settings.redis) return;
  relays_->set_tls(worker_.process().tls.target(worker_.backend().redis_endpoint()));
  relays_->set_login(settings.redis->username, settings.redis->password);
  relays_->replication_first().set_on(settings.back_pressure.delay_ms_max != 0U);
  // Only the cluster's own value counts, since no other can be missed by a node.
  const auto durability = settings.from_cluster.find(kDurabilityKey);
  relays_->quorum_rule().in_force =
      durability != settings.from_cluster.end() && durability->second == "\"quorum\"";
  relays_->quorum_rule().timeout_ms = std::max(settings.hold.timeout_ms, kQuorumMsLeast);
  // The kernel spreads other nodes' links over the workers, so each worker gets an equal share of
  // the connection limit.
  const size_t workers = settings.node.workers;
  relays_->set_most((settings.limits.peer_connections_max + workers - 1) / workers);
}

void Peers::set_keys(const KeysInForce& keys) {
  tokens_.set_keys(keys);
  if (links_) links_->set_keys(keys);
}

void Peers::set_refused(const std::set<std::uint64_t>& boots) {
  if (links_) links_->set_refused(boots);
}

void Peers::set_topology(const Topology& topology, const Target& before, const Target& now) {
  if (!relays_) return;
  if (topology.holding) prepare_for_successor();
  relays_->set_redis(worker_.backend().redis_address());
  relays_->set_tls(worker_.process().tls.target(worker_.backend().redis_endpoint()));
  if (worker_.backend().dials_source()) {
    if (!now.same_place(before)) relays_->refuse(StreamKind::kCommands, 0);
    return;
  }
  relays_->set_fed_epoch(topology.fed_epoch);
  const bool leads = now.kind == TargetKind::kNear;
  if (leads) relays_->set_tunnel_epoch(now.epoch);
  // Refuse the streams of ended epochs (terms of former primaries), so that the sending nodes look
  // for the new primary.
  const uint64_t ended = leads || now.lapsed() ? now.epoch - 1 : std::max(before.epoch, now.epoch);
  relays_->refuse(StreamKind::kCommands, ended);
  relays_->refuse(StreamKind::kTunnel, ended);
  relays_->set_lapsed(now.lapsed());
  relays_->refuse_tunnels_of(topology.removed);
  // A hand-over holds the writes anyway, and needs their replies.
  std::vector<std::string> first;
  for (const Member& each : topology.members) {
    if (leads && !topology.holding && each.votes && !each.impaired) first.push_back(each.id);
  }
  relays_->set_first(std::move(first));
  const Readiness own = topology.local >= 0 && topology.local != topology.primary
                            ? topology.members[static_cast<size_t>(topology.local)].readiness
                            : Readiness::kNotReady;
  relays_->set_reads_epoch(own != Readiness::kNotReady ? topology.epoch : 0,
                           own == Readiness::kDetached, topology.vacant());
}

void Peers::prepare_for_successor() {
  if (!links_ || std::exchange(prepared_ms_, worker_.now_ms()) == worker_.now_ms()) return;
  for (const Member& each : worker_.backend().topology().members) {
    if (each.votes && each.alive && each.region != worker_.settings().node.region)
      links_->prepare(peer_address(each.peer));
  }
}

void Peers::pass_on_floor(Position floor) {
  if (relays_) relays_->raise_floor(floor, worker_.process().applied.of(floor.epoch));
}

void Peers::allow_batches(bool allowed) {
  batches_allowed_ = allowed;
  if (tunnel_) tunnel_->set_batch(allowed ? &worker_.process().tunnel_batch : nullptr);
}

// Frequent reads pause the batches, so that they need not wait for Redis to apply one.
void Peers::before_read() {
  constexpr uint64_t kFrequentMs = 5;
  Process& process = worker_.process();
  // Only the tunnel's worker can encrypt a batch, so another worker's read would overtake it.
  if (process.tls.tunnel && !tunnel_) return pause_batches();
  if (worker_.settings().reads.wait_ms == 0) return pause_batches();  // other nodes' reads, too
  const uint64_t now_ms = worker_.now_ms();
  const bool frequent = now_ms - std::exchange(read_ms_, now_ms) < kFrequentMs;
  wake(frequent ? process.tunnel_batch.pause(now_ms + kFrequentMs) : process.tunnel_batch.send());
}

void Peers::pause_batches() {
  constexpr uint64_t kPauseMs = 2000;
  wake(worker_.process().tunnel_batch.pause(worker_.now_ms() + kPauseMs));
}

TunnelBatch::Hold Peers::hold_batches() {
  TunnelBatch::Hold hold;
  wake(worker_.process().tunnel_batch.pause(hold));
  return hold;
}

void Peers::wake(TunnelBatch::Wakes wakes) {
  Process& process = worker_.process();
  if (wakes.tap) process.end_tap_batch();
  if (!wakes.tunnel) return;
  if (tunnel_) return tunnel_->write_batch();
  process.workers[0]->post([](Worker& first) {
    if (first.peers().tunnel()) first.peers().tunnel()->write_batch();
  });
}

void Peers::on_tick() {
  // Reapply `batches_allowed_`, because the replication tunnel may have been replaced.
  allow_batches(batches_allowed_);
  if (relays_) relays_->on_tick();
  if (tunnel_) tunnel_->accept_again();
  std::erase_if(askers_, [](const auto& each) { return each.use_count() == 1; });
  // The loop uses an index, because a callback may connect to another server and extend `askers_`.
  for (size_t i = 0; i < askers_.size(); ++i) askers_[i]->on_tick();
}

void Peers::close() {
  tunnel_.reset();
  command_pipes_.close();
  if (links_) links_->close();
  if (relays_) relays_->close();
  for (const auto& each : askers_) each->close();
}

}  // namespace azimuth
