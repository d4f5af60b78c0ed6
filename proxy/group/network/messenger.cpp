#include "proxy/group/network/messenger.h"

#include <utility>

#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/base/random.h"
#include "proxy/group/membership.h"

namespace azimuth {

Messenger::Messenger(std::string cluster, Endpoint bind, KeyRing ring, const Gossip& gossip)
    : cluster_(std::move(cluster)),
      bind_(std::move(bind)),
      gossip_(gossip),
      ring_(std::move(ring)),
      sealed_(ring_.keys().front().datagram, cluster_, random_bytes(SealedDatagrams::kRandomBytes),
              ring_.keys().front().id) {
  take_keys();
}

void Messenger::take_keys() {
  sealed_.keep_keys(ring_.keys());
  for (const ClusterKeys& key : ring_.keys()) {
    sealed_.add_key(key.datagram, random_bytes(SealedDatagrams::kRandomBytes), key.id);
  }
}

// Encrypts and sends `envelope`. During a key change, this node may not know which cluster key the
// receiver has. It then sends one copy encrypted with each key. Receivers tolerate duplicates.
void Messenger::seal_and_send(std::string_view address, std::string_view envelope) {
  const std::string_view known = ring_.key_for(address);
  for (const ClusterKeys& key : ring_.keys()) {
    if (known.empty() || key.id == known) socket_->send(address, sealed_.seal(envelope, key.id));
  }
}

bool Messenger::hears_other_key() const { return clock_now() < other_key_until_; }

Outcome Messenger::open(uv_loop_t* loop) {
  const Result<Endpoint> address = bound_endpoint(bind_, "peer.address");
  if (!address.ok()) return address.error();
  auto opened = DatagramSocket::open(
      loop, *address,
      [this](std::string_view from, std::string_view datagram) { on_datagram(from, datagram); });
  if (!opened.ok()) return opened.error();
  socket_ = std::move(*opened);
  return Done{};
}

void Messenger::send(const GossipOutbox::Packet& packet) {
  seal_and_send(packet.to, gossip_envelope(packet.bytes));
}

void Messenger::send(const std::string& node, const GroupMessage& message) {
  const std::string address = address_of(node);
  if (address.empty()) ++messages_unsent_;
  send(DatagramKind::kLeadership, address, encode(message));
}

void Messenger::send(DatagramKind kind, std::string_view address, std::string_view message) {
  if (!socket_ || address.empty()) return;
  seal_and_send(address, envelope_from(kind, gossip_.self().id, message));
}

void Messenger::send_merge_news(std::string_view message) {
  if (message.empty()) return;
  for (const NodeRecord* node : gossip_.nodes()) {
    if (node->founding == gossip_.self().founding)
      send(DatagramKind::kMerge, node->address, message);
  }
}

void Messenger::on_datagram(std::string_view from, std::string_view datagram) {
  if (!socket_ || !receiver_) return;
  const Instant now = clock_now();
  const SealedDatagrams::Opened opened = sealed_.open(now, datagram);
  if (opened.fault != DatagramFault::kNone) {
    if (opened.fault == DatagramFault::kWrongKey) other_key_until_ = now + seconds(10);
    if (opened.worth_a_line) {
      log_warning(
          "datagram_dropped",
          {{"from", from}, {"kind", to_string(opened.fault)}, {"reason", explain(opened.fault)}});
    }
    return;
  }
  const std::optional<Envelope> envelope = open_envelope(opened.text);
  if (!envelope) {
    ++messages_refused_;
    return;
  }
  ring_.on_heard(now, from, opened.key);
  if (envelope->kind != DatagramKind::kGossip && !gossip_.admits(envelope->sender)) {
    ++messages_refused_;
    return;
  }
  // Behind NAT a node sends from another address than it advertises. So record the sender's cluster
  // key under the advertised address too, since this node sends there.
  const NodeRecord* const sender = gossip_.find(envelope->sender);
  if (sender != nullptr && sender->address != from)
    ring_.on_heard(now, sender->address, opened.key);
  const Receiver& receiver =
      envelope->kind == DatagramKind::kJournal ? journal_receiver_ : receiver_;
  if (receiver) receiver(now, from, *envelope);
}

std::optional<GroupMessage> Messenger::accept(std::string_view from, const Envelope& envelope) {
  Result<GroupMessage> message = decode_group_message(envelope.body);
  // A message with this node's own id is an echo, or an id conflict that gossip will report.
  if (!message.ok() || envelope.sender == gossip_.self().id) {
    ++messages_refused_;
    return std::nullopt;
  }
  const std::string sender(envelope.sender);
  const NodeRecord* record = gossip_.find(sender);
  const bool known = record != nullptr && record->status == NodeStatus::kAlive;
  if (!known &&
      (sender_addresses_.size() < kCorrespondentsMax || sender_addresses_.contains(sender))) {
    sender_addresses_[sender] = from;
  }
  return std::move(*message);
}

std::string Messenger::address_of(const std::string& node) const {
  if (!gossip_.admits(node)) return {};
  const NodeRecord* record = gossip_.find(node);
  if (record == nullptr) return sender_address(node).value_or("");
  return record->lives() ? record->address : sender_address(node).value_or(record->address);
}

std::optional<std::string> Messenger::sender_address(const std::string& node) const {
  const auto found = sender_addresses_.find(node);
  if (found == sender_addresses_.end()) return std::nullopt;
  return found->second;
}

void Messenger::describe(ClusterReport& report) const {
  report.name = cluster_;
  std::vector<NamedCount>& counts = report.datagrams;
  const DatagramSocket::Counters sockets =
      socket_ ? socket_->counters() : DatagramSocket::Counters{};
  counts.push_back({"sent", sockets.sent});
  counts.push_back({"received", sockets.received});
  counts.push_back({"sent_bytes", sockets.sent_bytes});
  counts.push_back({"received_bytes", sockets.received_bytes});
  counts.push_back({"send_errors", sockets.send_errors});
  counts.push_back({"receive_errors", sockets.receive_errors});
  for (size_t i = 1; i < kDatagramFaults; ++i) {
    counts.push_back({"dropped_" + std::string(to_string(static_cast<DatagramFault>(i))),
                      sealed_.counters().opened[i]});
  }
  counts.push_back({"messages_refused", messages_refused_});
  counts.push_back({"messages_unsent", messages_unsent_});
}

}  // namespace azimuth
