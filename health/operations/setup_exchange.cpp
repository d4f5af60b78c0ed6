#include "health/operations/setup_exchange.h"

#include <algorithm>

#include "health/base/wire.h"
#include "health/operations/setup_findings.h"

namespace azimuth {
namespace {

constexpr std::size_t kSetupPartBytes = 1024;
// The answers of more sidecars at once could crowd the leases' datagrams out of the socket.
constexpr std::size_t kSidecarsPerTick = 64;
constexpr Duration kValuesSpreadWithin = seconds(5);

// With `count` 0, a message says which version of the receiver's setup the sender has. Otherwise it
// is one part of the sender's. `boot` is that of the node whose setup is meant.
struct SetupMessage {
  std::uint64_t boot = 0, version = 0, index = 0, count = 0;
  std::string bytes = {};
};

void fields(auto& codec, MaybeConst<SetupMessage> auto& m) {
  codec(m.boot, m.version, m.index), codec.number(m.count, kSetupBytesMax / kSetupPartBytes);
  codec.text(m.bytes, kSetupPartBytes);
}

NodeSetup older_setup(const NodeRecord& node) {
  NodeSetup setup;
  if (!node.member)
    setup.role = node.wants_vote ? NodeSetup::Role::kWitness : NodeSetup::Role::kSidecar;
  return setup;
}

}  // namespace

SetupExchange::Sends SetupExchange::on_tick(Instant now, NodeSetup own, const ClusterValues& values,
                                            const std::vector<const NodeRecord*>& nodes) {
  if (version_ == 0 || own != own_) set_own(now, std::move(own));
  keep_peers(nodes);
  Sends sends;
  std::size_t sidecars = 0;
  for (const NodeRecord* node : nodes) {
    Peer& peer = peers_.at(node->id);
    const bool is_informed = peer.version != 0 && peer.has == version_;
    if (is_informed || now < peer.send_at) continue;
    if (node->takes_part() || ++sidecars <= kSidecarsPerTick) send_due(now, *node, peer, sends);
  }
  if (publish_at_ <= now) publish(now, values);
  return sends;
}

void SetupExchange::set_own(Instant now, NodeSetup own) {
  if (own.values_version != own_.values_version) values_changed_ = now;
  own_ = std::move(own);
  ++version_;
  publish_at_ = {};
  for (auto& [id, peer] : peers_) {
    if (peer.has) peer.send_at = {}, peer.tries = 0;
  }
}

void SetupExchange::keep_peers(const std::vector<const NodeRecord*>& nodes) {
  decltype(peers_) kept;
  for (const NodeRecord* node : nodes) {
    const auto known = peers_.find(node->id);
    if (known != peers_.end() && known->second.boot == node->boot) {
      kept.insert(peers_.extract(known));
    } else {
      kept[node->id].boot = node->boot;
    }
  }
  if (!peers_.empty()) publish_at_ = {};
  peers_ = std::move(kept);
}

void SetupExchange::send_due(Instant now, const NodeRecord& node, Peer& peer, Sends& sends) {
  // A record that 0.6.0 has forwarded lacks `tells_disk` too, so the node gets time to answer.
  if (peer.tries != 0 && !peer.has && !peer.setup && !node.tells_disk) {
    peer.setup = older_setup(node);
    publish_at_ = {};
  }
  if (peer.version == 0) sends.emplace_back(node.id, to_wire(SetupMessage{peer.boot}));
  const bool may_understand = peer.has || peer.version != 0;
  if (may_understand && peer.has != version_) {
    for (std::string& part : own_parts()) sends.emplace_back(node.id, std::move(part));
  }
  // The first wait is just under the time between two ticks.
  peer.send_at = now + milliseconds(std::int64_t{900} << std::min(peer.tries++, 6U));
}

std::vector<std::string> SetupExchange::own_parts() const {
  const std::string bytes = encode(own_);
  if (bytes.size() > kSetupBytesMax) return {};
  const std::size_t count = (bytes.size() + kSetupPartBytes - 1) / kSetupPartBytes;
  std::vector<std::string> parts;
  parts.reserve(count);
  for (std::size_t i = 0; i < count; ++i) {
    parts.push_back(to_wire(SetupMessage{boot_, version_, i, count,
                                         bytes.substr(i * kSetupPartBytes, kSetupPartBytes)}));
  }
  return parts;
}

std::vector<std::string> SetupExchange::on_message(Instant now, std::string_view from,
                                                   std::string_view message) {
  const auto known = peers_.find(from);
  std::optional<SetupMessage> said = from_wire<SetupMessage>(message);
  if (known == peers_.end() || !said) return {};
  Peer& peer = known->second;
  if (said->count == 0) {
    if (said->boot != boot_) return {};
    peer.has = said->version;
    if (said->version == version_) return {};
    // A node that asks can be reached again, so it need not wait for a late retry.
    peer.tries = 0;
    peer.send_at = earlier_of(peer.send_at, now + seconds(1));
    return own_parts();
  }
  if (said->boot != peer.boot || said->index >= said->count) return {};
  if (said->version > peer.version && said->version >= peer.parts_version) {
    if (std::exchange(peer.parts_version, said->version) != said->version) peer.parts.clear();
    peer.parts[said->index] = std::move(said->bytes);
    if (peer.parts.size() < said->count) return {};
    std::string whole;
    for (const auto& [index, part] : std::exchange(peer.parts, {})) whole += part;
    // A setup that this release cannot read is confirmed too, or it would be sent for ever.
    peer.setup = decode_setup(whole);
    peer.version = said->version;
    peer.received = now;
    publish_at_ = {};
  }
  if (said->version != peer.version) return {};
  return {to_wire(SetupMessage{peer.boot, peer.version})};
}

void SetupExchange::publish(Instant now, const ClusterValues& values) {
  publish_at_ = kNever;
  NodeSetups all = {{id_, own_}}, settled = all;
  for (const auto& [id, peer] : peers_) {
    if (!peer.setup) continue;
    all.emplace(id, *peer.setup);
    const Instant settles = std::max(peer.received, values_changed_) + kValuesSpreadWithin;
    const bool has_other_values =
        !peer.setup->is_older() && peer.setup->values_version != own_.values_version;
    if (has_other_values && now < settles) {
      publish_at_ = earlier_of(publish_at_, settles);
    } else {
      settled.emplace(id, *peer.setup);
    }
  }
  setups_ = std::make_shared<const NodeSetups>(std::move(all));
  findings_ = setup_findings(settled, values);
}

}  // namespace azimuth
