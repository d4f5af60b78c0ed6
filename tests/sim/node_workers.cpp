// The node and its real workers: what proxy/control and proxy/group tell them, and hear of them.
#include "tests/sim/process.h"

namespace azimuth::sim {

Settings Node::worker_settings() {
  Settings settings = draw_settings(world_, index_);
  if (world_.plan.has_single_workers) settings.node.workers = 1;
  settings.node.id = setup_.id;
  settings.node.zone = setup_.zone;
  settings.node.region = setup_.region;
  settings.cluster.emplace().name = "sim";
  if (setup_.member) settings.redis.emplace().address = tcp_endpoint("127.0.0.1", kRedisPort);
  // Encryption and compression cost more than all else, so few runs have them.
  PeerSettings& peer = settings.peer.emplace();
  peer.plaintext = world_.plan.seed % 7 != 0;
  peer.compression = world_.plan.seed % 9 == 0 ? Compression::kAuto : Compression::kOff;
  return settings;
}

void Node::connect_workers() {
  const auto post = [this](std::function<void()> task) {
    later(world_.random.between(us(10), us(100)), std::move(task));
  };
  process_->workers.on_quiet = [post] { post([] {}); };
  process_->workers.shared().ping = [this, post](const std::string& node) {
    post([this, node] { process_->gossip.ping(now(), node); });
  };
  process_->workers.shared().await_copies = [this, post] {
    post([this] {
      if (view().leading) process_->copies.await();
    });
  };
}

Announcer::Hooks Node::announcer_hooks() {
  const auto on_tick = [this] {
    process_->announcer.on_tick(*process_->topology, lease_holds(view().epoch));
  };
  return {[this](const std::string& to, const GroupMessage& message) { send(to, message); },
          [this, on_tick] { work_later(ms(Announcer::tick_ms(0)), on_tick); },
          [this](Position position) { process_->workers.on_announced(position); }};
}

void Node::work_later(Time delay, std::function<void()> happen) {
  world_.scheduler.after(delay, [this, boot = generation_, happen = std::move(happen)] {
    if (boot != generation_ || !process_) return;
    standstill_.run([this, boot, happen] {
      if (boot == generation_) happen();
    });
  });
}

void Node::on_synced(std::uint64_t epoch) {
  if (process_) process_->workers.shared().synced_epoch = epoch;
}

void Node::publish_lease() {
  Lease& lease = process_->workers.shared().lease;
  const GroupView& seen = view();
  if (!seen.leading || !process_->has_say()) return lease.drop();
  lease.quorum.set(seen.epoch, std::max<std::size_t>(seen.quorum_copies, 1) - 1, seen.counted);
  lease.set(seen.epoch, seen.lease_until);
}

}  // namespace azimuth::sim
