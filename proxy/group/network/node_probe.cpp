#include "proxy/group/network/node_probe.h"

#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "health/base/round_trip.h"
#include "health/gossip/gossip_packet.h"
#include "proxy/base/clock.h"
#include "proxy/base/random.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/net/host_addresses.h"
#include "proxy/net/socket.h"
#include "proxy/peer/datagram_socket.h"
#include "proxy/peer/sealed_datagram.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kProbeAgainMs = 200;
constexpr std::size_t kProbeRepliesBytesMax = 4 * kMiB;

// Probes one node by UDP. The probe fetches the node's gossip records page by page, and then pings
// the node to read its clock. Each probe has its own socket. A node may reply from a different
// address, so a shared socket could not match replies to nodes by their source.
class DatagramProbe {
 public:
  DatagramProbe(uv_loop_t* loop, const std::string& address, const PeerAccess& access)
      : keys_(access.keys),
        sealed_(keys_.front().datagram, access.cluster, random_bytes(SealedDatagrams::kRandomBytes),
                keys_.front().id),
        address_(address) {
    for (const ClusterKeys& key : keys_) {
      sealed_.add_key(key.datagram, random_bytes(SealedDatagrams::kRandomBytes), key.id);
    }
    auto opened = DatagramSocket::open(
        loop, tcp_endpoint(address.starts_with('[') ? "::" : "0.0.0.0", 0),
        [this](std::string_view, std::string_view datagram) { on_datagram(datagram); });
    if (opened.ok()) socket_ = std::move(*opened);
  }

  // Sends the current request if it is due. Returns true once the probe has finished.
  bool ask_again() {
    if (!socket_ || done_) return true;
    if (clock_now() >= asked_ + milliseconds(kProbeAgainMs)) ask();
    return false;
  }

  void add_to(NodeAnswer& answer) const {
    answer.records = records_;
    answer.clock = clock_.ahead();
    answer.udp = !answer.records.empty();
    if (!answer.udp) return;
    answer.id = answer.records.front().id;
    answer.boot = answer.records.front().boot;
  }

 private:
  void ask() {
    NodeRecord nobody;
    nobody.id = nobody.address = "(probe)";  // no node can have this id
    nobody.status = NodeStatus::kLeft;
    GossipHead head{
        GossipKind::kPull, ++number_, records_.size() > 1 ? records_.back().id : "", {}};
    if (listed_) head = {GossipKind::kPing, number_, records_.front().id, {}};
    const std::string envelope = gossip_envelope(GossipPacketWriter(head, nobody).take());
    asked_ = clock_now();
    if (first_of_step_ == 0) first_of_step_ = number_;
    if (first_of_step_ == number_) step_began_ = asked_;
    for (const ClusterKeys& key : keys_) socket_->send(address_, sealed_.seal(envelope, key.id));
  }

  void on_datagram(std::string_view datagram) {
    const Instant now = clock_now();
    const SealedDatagrams::Opened opened = sealed_.open(now, datagram);
    const std::optional<Envelope> envelope = open_envelope(opened.text);
    if (!envelope || envelope->kind != DatagramKind::kGossip) return;
    const std::optional<GossipPacket> packet = decode_gossip_packet(envelope->body);
    if (!packet || packet->head.number < first_of_step_) return;
    if (packet->head.kind == GossipKind::kAck && listed_) {
      done_ = true;
      if (packet->head.day_ms == 0) return;
      const Duration there = milliseconds(static_cast<std::int64_t>(packet->head.day_ms));
      return clock_.on_answer(step_began_, now, there, now + clock_day() - Instant{});
    }
    if (packet->head.kind != GossipKind::kPage || listed_) return;
    if (records_.empty()) records_.push_back(packet->sender);
    for (const GossipItem& item : packet->items) records_.push_back(item.record);
    listed_ = packet->items.empty() || records_.size() > kGossipNodesMax;
    first_of_step_ = 0;
    ask();
  }

  const KeyList keys_;
  SealedDatagrams sealed_;
  const std::string address_;
  std::vector<NodeRecord> records_;
  ClockSight clock_;
  // Each retry of a request gets a new number. `first_of_step_` is the number of the current
  // request's first try. An answer with that number or a higher one is accepted, so a late answer
  // to an earlier try still counts.
  std::uint64_t number_ = 0, first_of_step_ = 0;
  Instant asked_{}, step_began_{};
  bool listed_ = false, done_ = false;
  std::unique_ptr<DatagramSocket> socket_;
};

}  // namespace

std::vector<NodeAnswer> probe_nodes(const std::vector<Endpoint>& nodes, const PeerAccess& access,
                                    Duration patience) {
  BlockingLoop loop;
  std::vector<NodeAnswer> answers;
  for (const Endpoint& node : nodes) {
    NodeAnswer& answer = answers.emplace_back(NodeAnswer{to_string(node)});
    if (const Result<SocketAddress> address = address_to_dial(node); address.ok()) {
      answer.address = datagram_address_text(address->get());
    } else {
      answer.detail = address.error().message;
    }
  }
  std::vector<std::optional<LinkProbe>> links(nodes.size());
  std::vector<std::optional<DatagramProbe>> sockets(nodes.size());
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (!answers[i].detail.empty()) continue;
    links[i].emplace(loop.get(), answers[i].address, access, LinkProbe::Errand{});
    sockets[i].emplace(loop.get(), answers[i].address, access);
  }
  const Instant soon = clock_now() + milliseconds(patience.ms / 4);
  loop.run_until(RoundTrip::kDeadlineMost, [&] {
    bool done = true;
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      if (!links[i] || links[i]->overdue(clock_now(), patience)) continue;
      // A machine that has refused TCP is reachable, so a UDP answer would come quickly. Stop
      // waiting for UDP early in that case.
      const NodeAnswer::Tcp tcp = links[i]->answer().tcp;
      const bool hopeless = tcp == NodeAnswer::Tcp::kOtherKey ||
                            (tcp == NodeAnswer::Tcp::kNotListening && clock_now() > soon);
      done &= (hopeless || sockets[i]->ask_again()) && links[i]->done();
    }
    return done;
  });
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (!links[i]) continue;
    answers[i] = links[i]->answer();
    sockets[i]->add_to(answers[i]);
  }
  return answers;
}

std::string ask_primary(const std::string& address, std::uint64_t epoch, std::string commands,
                        const PeerAccess& access) {
  BlockingLoop loop;
  const LinkProbe link(loop.get(), address, access, {epoch, std::move(commands)});
  loop.run_until(RoundTrip::kDeadlineMost,
                 [&] { return link.done() || link.overdue(clock_now(), kProbePatience); });
  return link.replies();
}

NodeReply ask_node(const Endpoint& node, std::string question, const PeerAccess& access,
                   Duration patience) {
  const Result<SocketAddress> address = address_to_dial(node);
  if (!address.ok()) return {};
  BlockingLoop loop;
  const LinkProbe link(loop.get(), datagram_address_text(address->get()), access,
                       {0, std::move(question), StreamKind::kQuestion});
  loop.run_until(RoundTrip::kDeadlineMost,
                 [&] { return link.done() || link.overdue(clock_now(), patience); });
  return {link.stream_end() == StreamEnd::kDone ? link.replies() : "",
          link.stream_end() == StreamEnd::kRefused};
}

// --- TCP -----------------------------------------------------------------------------------------

LinkProbe::LinkProbe(uv_loop_t* loop, std::string address, PeerAccess access, Errand errand)
    : access_(std::move(access)),
      errand_(std::move(errand)),
      answer_{std::move(address)},
      began_(clock_now()),
      socket_(loop, {.on_open = [this] { on_open(); },
                     .on_bytes = [this](std::string_view bytes) { on_bytes(bytes); },
                     .on_lost = [this](std::string_view) { on_lost(-socket_.error()); }}) {
  connect();
}

bool LinkProbe::overdue(Instant now, Duration patience) const {
  return now - began_ >= RoundTrip::of(connecting_took_).deadline(patience, 4);
}

void LinkProbe::connect() {
  channel_.reset();
  heard_ = false;
  answer_.tcp = NodeAnswer::Tcp::kUnreachable;
  answer_.detail = "no answer";
  const SocketAddress address = peer_address(answer_.address);
  const int error = address.size != 0 ? socket_.open(address) : -EINVAL;
  if (error != 0) on_lost(-error);
}

void LinkProbe::on_open() {
  if (key_ == 0) connecting_took_ = clock_now() - began_;
  answer_.tcp = NodeAnswer::Tcp::kSilent;
  maker_.emplace(access_.keys[key_].link.view(), SecureChannel::Keys(), access_.plaintext,
                 access_.certificates);
  channel_ = maker_->make(true);
  flush();
}

void LinkProbe::on_bytes(std::string_view bytes) {
  heard_ = true;
  channel_->receive(bytes);
  std::array<char, 4 * kKiB> plain{};
  while (const std::size_t size = channel_->read(plain.data(), plain.size())) {
    flush();  // Send the last bytes of the handshake.
    for (const char *at = plain.data(), *const stop = at + size;;) {
      FrameView frame{};
      const FrameReader::Got got = frames_.next(at, stop, frame);
      if (got == FrameReader::Got::kNothing) break;
      if (got == FrameReader::Got::kBad) return end(NodeAnswer::Tcp::kRefuses, "a bad frame");
      on_frame(frame);
      if (done()) return;
    }
  }
  flush();
  if (channel_->state() != SecureChannel::State::kFailed) return;
  const bool key = channel_->failed_over_key();
  end(key ? NodeAnswer::Tcp::kOtherKey : NodeAnswer::Tcp::kRefuses, channel_->why());
}

void LinkProbe::on_frame(const FrameView& frame) {
  FrameWriter frames;
  if (frame.type == FrameType::kData) {
    replies_ += frame.bytes;
    frames.put(FrameType::kWindow, 1, encode_number(frame.bytes.size()));
    channel_->write(frames.bytes());
  }
  if (frame.type == FrameType::kEnd) {
    if (const std::optional<EndFrame> ended = decode_end(frame.bytes)) stream_end_ = ended->end;
  }
  if (frame.type == FrameType::kEnd || replies_.size() > kProbeRepliesBytesMax) socket_.close();
  if (frame.type != FrameType::kHello) return;
  const std::optional<HelloFrame> hello = decode_hello(frame.bytes);
  if (!hello) return end(NodeAnswer::Tcp::kRefuses, "a bad HELLO");
  answer_ = {answer_.address, NodeAnswer::Tcp::kAnswers};
  answer_.id = hello->node;
  answer_.cluster = hello->cluster;
  answer_.boot = hello->boot;
  if (errand_.request.empty()) return socket_.close();
  // Reuse the peer's HELLO to claim the peer's own zone, so that the peer compresses nothing.
  HelloFrame own = *hello;
  own.node = "doctor";
  own.packs = 0;
  frames.put(FrameType::kHello, 0, encode(own));
  frames.put(FrameType::kOpen, 1, encode(OpenFrame{errand_.kind, errand_.epoch, {}}));
  frames.put(FrameType::kData, 1, errand_.request);
  if (errand_.kind == StreamKind::kQuestion) frames.put(FrameType::kHold, 1, {});
  channel_->write(frames.bytes());
}

void LinkProbe::on_lost(int error) {
  using Tcp = NodeAnswer::Tcp;
  if (answer_.tcp == Tcp::kAnswers) return;
  const std::string detail = error == 0 ? "it closed the connection" : std::strerror(error);
  if (!channel_) return end(error == ECONNREFUSED ? Tcp::kNotListening : Tcp::kUnreachable, detail);
  // Without TLS, a node sends its greeting, and then silently closes the connection if our cluster
  // key is wrong.
  end(heard_ && access_.plaintext ? Tcp::kOtherKey : Tcp::kRefuses, detail);
}

void LinkProbe::flush() {
  socket_.send(channel_->wire());
  channel_->sent(channel_->wire().size());
}

void LinkProbe::end(NodeAnswer::Tcp tcp, std::string detail) {
  socket_.close();
  if (tcp == NodeAnswer::Tcp::kOtherKey && ++key_ < access_.keys.size()) return connect();
  answer_.tcp = tcp;
  answer_.detail = std::move(detail);
}

}  // namespace azimuth
