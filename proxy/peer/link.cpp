// A link as a carrier of bytes: its socket, handshake, turn, keys and packing. Streams and frames:
// link_streams.cpp.
#include "proxy/peer/link.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/crypto.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "proxy/base/log.h"
#include "proxy/net/silence_watch.h"
#include "proxy/net/socket.h"
#include "proxy/peer/links.h"

namespace azimuth {
namespace {

constexpr unsigned kIdleRetransmitsMax = 3;     // in a row, on a link without streams
constexpr std::size_t kTopUpBytesLeast = kMiB;  // under way; with less, the buffer is not the limit

void set_unsent_mark(int fd, const TurnShare& share) {
  // The kernel takes no more than this beyond what is on its way: what waits waits here, where
  // streams take turns.
  const int bytes = static_cast<int>(kLinkUnsentBytesMax / kStreamTurnBytes * share.bytes());
  ::setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof(bytes));
}

// Whether the kernel holds a whole turn that it has not sent. A stream can use up its window before
// the socket refuses a write, so only this shows that the line is full.
bool has_unsent_turn(int fd, const TurnShare& share) {
  return share.is_busy() && unsent_socket_bytes(fd) >= share.bytes();
}

std::string key_proof(std::string_view psk, bool of_opener, const SecureChannel& channel) {
  return link_mac(psk, (of_opener ? "keys of opener" : "keys of acceptor") + channel.binding());
}

}  // namespace

Link::Link(Links& links, std::string name, bool opener, bool for_tunnels)
    : links_(links),
      name_(std::move(name)),
      opener_(opener),
      for_tunnels_(for_tunnels),
      top_up_(links.loop(), [this] { top_up(); }),
      probe_(links.loop(), [this] { probe(); }) {}

void Link::start(int fd, std::uint64_t now_ms) {
  tune(fd, 0);  // the link's own heartbeat is quicker than the kernel's
  set_unsent_mark(fd, share_);
  socket_.open(links_.loop(), fd, this);
  timeouts_.start(opener_, now_ms);
  if (!opener_) {
    secure();
  }
  update_poll();
}

// --- the socket --------------------------------------------------------------------------------

void Link::on_poll(void* owner, int status, int events) {
  auto* self = static_cast<Link*>(owner);
  if (self->state_ == State::kConnecting) {
    const int known = connect_result(self->socket_.fd());
    const int rc = known != 0 || status >= 0 ? known : status;
    if (rc != 0) return self->die(LinkFault::kConnect, std::strerror(-rc));
    self->secure();
    self->mark_dirty();
    return self->update_poll();
  }
  if (status < 0) {
    const int known = connect_result(self->socket_.fd());
    return self->die(LinkFault::kClosed, known != 0 ? std::strerror(-known) : uv_strerror(status));
  }
  if ((events & Wire::kReadable) != 0) self->on_readable();
  if ((events & Wire::kWritable) != 0 && !self->dead()) self->on_writable();
}

void Link::secure() {
  timeouts_.on_connected(milliseconds(hearing_of(socket_.fd()).round_trip_ms));
  maker_ = links_.channels_for(name_);
  channel_ = maker_->make(opener_);
  state_ = State::kSecuring;
}

void Link::on_readable() {
  std::vector<char>& wire = links_.wire_;
  const ssize_t n = ::recv(socket_.fd(), wire.data(), wire.size(), 0);
  if (n <= 0) {
    if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)) return;
    // A peer may die during the handshake, so a close says nothing about its key. The exception is
    // an acceptor without TLS, which has no alerts: it refuses a key by closing after its greeting.
    const bool refused = state_ == State::kSecuring && opener_ && links_.settings().plaintext &&
                         timeouts_.ever_heard();
    return die(refused ? LinkFault::kUnsafe : LinkFault::kClosed,
               n == 0 ? "closed by the peer" : std::strerror(errno));
  }
  timeouts_.on_bytes(links_.now_ms());
  if (silence_.on_heard()) {
    for (const auto& [id, stream] : streams_) {
      if (stream->waiting_) stream->await_room();
    }
  }
  links_.metrics().bytes_in.add(static_cast<std::uint64_t>(n));
  channel_->receive({wire.data(), static_cast<std::size_t>(n)});
  while (!dead()) {
    if (unpacking_ != nullptr) {
      if (!read_packed()) break;
      continue;
    }
    const ReceiveBuffer::Space space = links_.receive_buffer().space();
    const std::size_t got = channel_->read(space.data, space.size);
    after_channel();
    if (got == 0 || dead()) break;
    links_.receive_buffer().received(got);
    consume(space.block, space.data, space.data + got);
  }
  meter_.book_in(static_cast<std::size_t>(n));
}

// The channel's state may have changed, and it may have something to say.
void Link::after_channel() {
  if (channel_->state() == SecureChannel::State::kFailed) {
    flush();  // TLS's own word on why
    return die(up() ? LinkFault::kProtocol : LinkFault::kUnsafe, channel_->why());
  }
  if (channel_->state() == SecureChannel::State::kOpen && state_ == State::kSecuring) greet();
  if (!channel_->wire().empty()) mark_dirty();
}

void Link::greet() {
  state_ = State::kGreeting;
  offered_ = offers_packing();
  const LinkSettings& own = links_.settings();
  const HelloFrame hello{.boot = own.boot,
                         .cluster = own.cluster,
                         .node = own.node,
                         .zone = own.zone,
                         .packs = offered_ ? kPackFormat : 0,
                         .region = own.region,
                         .window_bytes_max = kTunnelWindowBytesMax,
                         .notes_async = true};
  // Straight to the channel: what waits in plain_ waits for the answer to this.
  FrameWriter frame;
  frame.put(FrameType::kHello, 0, encode(hello));
  channel_->write(frame.bytes());
}

void Link::flush() {
  dirty_ = false;
  if (channel_ == nullptr || dead() || want_write_) return;
  ++turn_;
  if (packing_ != nullptr && holds_back()) return update_poll();
  while (true) {
    if (channel_->wire().empty() && up() && !plain_.empty()) put_on_channel();
    const std::string_view wire = channel_->wire();
    if (wire.empty()) break;
    const ssize_t n = ::send(socket_.fd(), wire.data(), wire.size(), MSG_NOSIGNAL);
    if (n < 0) {
      if (errno == EINTR) continue;
      if (errno != EAGAIN && errno != EWOULDBLOCK) {
        return die(LinkFault::kClosed, std::strerror(errno));
      }
      set_want_write(true);
      break;
    }
    links_.metrics().writes.add();
    links_.metrics().bytes_out.add(static_cast<std::uint64_t>(n));
    channel_->sent(static_cast<std::size_t>(n));
    share_.on_written(static_cast<std::size_t>(n));
  }
  const std::size_t unsent = plain_.size() + channel_->wire().size();
  if (unsent < kLinkAnswerBytesMax / 2) reading_stopped_ = false;
  update_poll();
}

// What this turn has gathered, as the peer is to get it. The channel's wire is empty.
void Link::put_on_channel() {
  if (packing_ != nullptr) {
    pack_turn();
  } else {
    channel_->write(plain_.bytes());
  }
  meter_.book_out(channel_->wire().size());
  plain_.clear();
}

void Link::set_want_write(bool wanted) {
  want_write_ = wanted;
  if (packing_ != nullptr) packing_->set_blocked(wanted);
}

void Link::on_writable() {
  if (want_write_) {
    set_want_write(false);
    flush();
  }
  if (!dead() && !want_write_) feed_starved();
}

void Link::mark_dirty() {
  if (dirty_ || dead()) return;
  dirty_ = true;
  links_.dirty_.push_back(this);
}

void Link::update_poll() {
  const bool connecting = state_ == State::kConnecting;
  const bool feed = up() && !starving_.empty();
  const int events = (connecting || reading_stopped_ ? 0 : Wire::kReadable) |
                     (connecting || want_write_ || feed ? Wire::kWritable : 0);
  socket_.watch(events, on_poll);
  if ((want_write_ || feed) && round_trip().smoothed() >= kWindowRoundTripLeast) {
    top_up_.start_within(1);
  }
}

// Linux calls a socket writable only while a third of its buffer is free. A link writes little at a
// time, so by waiting for that it would never use the last third, which a long line needs.
void Link::top_up() {
  if (unacknowledged_bytes(socket_.fd()) >= kTopUpBytesLeast) on_writable();
}

// --- time --------------------------------------------------------------------------------------

void Link::expect_answer() {
  const std::uint64_t wait_ms = silence_.on_sent(round_trip().smoothed(), links_.now_ms());
  if (wait_ms != 0) probe_.start_within(wait_ms);
}

void Link::probe() {
  const std::uint64_t wait_ms = silence_.on_due(round_trip().smoothed(), links_.now_ms());
  if (wait_ms != 0) probe_.start(wait_ms);
  if (silence_.pings() && timeouts_.takes_extra_ping()) put_frame(FrameType::kPing, 0, {});
}

void Link::on_tick(std::uint64_t now_ms) {
  tick_packing(now_ms);
  if (!streams_.empty() && links_.gossip_ && (unfinished() || timeouts_.is_late(now_ms))) {
    timeouts_.on_gossip(links_.gossip_(up() ? peer_.node : meant_, timeouts_.is_far()), now_ms);
  }
  if (unfinished()) {
    if (timeouts_.handshake_overdue(now_ms)) die(LinkFault::kTimeout, "no answer in time");
    return;
  }
  // TCP backs off through a cut, so the next stream would wait long after the line is back.
  if (streams_.empty() && opener_ && timeouts_.is_late(now_ms) &&
      hearing_of(socket_.fd()).retransmits >= kIdleRetransmitsMax) {
    return die(LinkFault::kIdle, "no streams, and no acknowledgement");
  }
  switch (timeouts_.on_tick(now_ms, !streams_.empty())) {
    case LinkTimeouts::Due::kCloseIdle:
      return die(LinkFault::kIdle, "no streams");
    case LinkTimeouts::Due::kCloseSilent:
      return die(LinkFault::kTimeout, "silent");
    case LinkTimeouts::Due::kPing:
      put_frame(FrameType::kPing, 0, {});
      if (opener_ && !for_tunnels_) expect_answer();
      break;
    case LinkTimeouts::Due::kNothing:
      break;
  }
  if (!opener_) links_.news().tell_pace(*this);
  give_back_credit(now_ms);
  const bool full = !tunnels_ && (want_write_ || has_unsent_turn(socket_.fd(), share_));
  if (share_.on_tick(full, round_trip().smoothed())) {
    set_unsent_mark(socket_.fd(), share_);
  }
  if (plain_.empty() && timeouts_.fell_quiet(now_ms)) {
    plain_.shrink();
    channel_->shrink();
  }
}

void Link::die(LinkFault fault, std::string_view why) {
  if (dead()) return;
  const bool was_up = up();
  state_ = State::kDead;
  socket_.close();
  top_up_.close();
  probe_.close();
  packing_ = nullptr;
  if (unpacking_ != nullptr) unpacking_->let_go();  // it may be inside one of its calls
  last_found_ = nullptr;
  starving_.clear();
  for (auto& [id, stream] : streams_) {
    stream->gone_ = true;
    stream->link_ = nullptr;
    count_window(stream->window_.grown(), 0);
    // What never was on a link that stood has reached nobody.
    links_.end_later(std::move(stream), was_up ? StreamEnd::kLost : StreamEnd::kRefused,
                     was_up ? kDeliveredUnknown : 0);
  }
  links_.metrics().streams.add(-static_cast<std::int64_t>(streams_.size()));
  streams_.clear();
  if (was_up) links_.metrics().links.add(-1);
  links_.on_link_dead(*this, was_up, fault, why);
}

// --- while the cluster key changes -------------------------------------------------------------

// A link that stands is not made anew, which would lose the requests on it: each side proves its
// new keys over it instead, by a MAC of a number that belongs to this link alone. A link ends once
// this node accepts no key that the peer has proved.
void Link::prove_keys() {
  std::string proofs;
  for (const std::string& psk : links_.settings().psks) {
    proofs += key_proof(psk, opener_, *channel_);
  }
  put_frame(FrameType::kKeys, 0, proofs);
}

// The peer's proofs are kept, because this node may get their keys later.
void Link::check_keys() {
  for (const std::string& psk : links_.settings().psks) {
    if (psk == channel_->key()) return;
    const std::string wanted = key_proof(psk, !opener_, *channel_);
    for (std::size_t at = 0; at + wanted.size() <= peer_proofs_.size(); at += wanted.size()) {
      if (CRYPTO_memcmp(wanted.data(), peer_proofs_.data() + at, wanted.size()) == 0) return;
    }
  }
  die(LinkFault::kUnsafe, "the peer has only a cluster key that is no longer accepted");
}

// --- between zones: whether the link packs, and its way through link_packing.h -----------------

bool Link::offers_packing() {
  if (links_.settings().compression == Compression::kOff) return false;
  // Nothing is taken yet: whether the peer will pack is not known. (Links that are made here are
  // few, and one of them may bring this node's replication.)
  const PackFor purpose = opener_ ? PackFor::kReplication : PackFor::kAnything;
  const bool offered = links_.pack_.promised.has_room(kUnpackerBytes, purpose);
  if (!offered) {
    log_warning("packing_without_memory", {{"peer", name_}, {"direction", "in"}});
  }
  return offered;
}

// The peer is known from here on. What the group has on record of it counts, and its own word only
// where there is none; each side decides for what it sends.
void Link::meet_peer() {
  const LinkSettings& own = links_.settings();
  const auto place = links_.places_ ? links_.places_(peer_.node) : std::nullopt;
  const std::string& zone = place ? place->zone : peer_.zone;
  const std::string& region = place ? place->region : peer_.region;
  if (zone != peer_.zone) {
    log_warning("zone_mismatch",
                {{"peer", name_}, {"node", peer_.node}, {"says", peer_.zone}, {"record", zone}});
  }
  meter_.set_peer(links_.metrics().traffic.of(peer_.node, zone, place.has_value()));
  const bool same_region = region == own.region;
  if (same_region && zone == own.zone) return;
  commands_ms_ = &own.command_times->of(region);
  if (own.compression == Compression::kOff || (peer_.packs & kPackFormat) == 0) return;
  packing_ = std::make_unique<LinkPacking>(own, opener_, same_region, links_.pack_, meter_.peer(),
                                           links_.now_ms());
  // Straight to the channel: what waits in plain_ is the first to be packed.
  FrameWriter frame;
  frame.put(FrameType::kPacked, 0, encode_number(kPackFormat));
  channel_->write(frame.bytes());
  mark_dirty();
}

void Link::on_packed(std::string_view payload) {
  const auto format = decode_packed(payload);
  if (!offered_ || unpacking_ != nullptr || !format || *format != kPackFormat) {
    return protocol_error("the peer begins to compress in a way that was not agreed");
  }
  unpacking_ = std::make_unique<LinkUnpacking>(links_.pack_, meter_.peer());
  if (tunnels_) note_tunnel();
}

// Replication goes one way: out of the side that did not make the link. There it is worth a wide
// window.
void Link::note_tunnel() {
  tunnels_ = true;
  if (opener_ && unpacking_ != nullptr) unpacking_->carry_replication();
  if (!opener_ && packing_ != nullptr) packing_->carry_replication();
}

// Whether this turn's bytes wait for more.
bool Link::holds_back() {
  const bool waits =
      packing_->holds_back(links_.now_ms(), meter_.unbooked_out(), plain_.size(),
                           channel_->wire().empty() && !links_.news().awaits_copies(),
                           commands_ms_->load(std::memory_order_relaxed));
  if (waits) links_.flush_later(*this);
  return waits;
}

// A client that gets a reply may read next, so replication to its region must not wait. The command
// counts too, because another worker may see its replication before this one sees its reply.
void Link::note_commands(const Stream& stream) {
  if (opener_ || stream.kind_ != StreamKind::kCommands || commands_ms_ == nullptr) return;
  if (commands_ms_->load(std::memory_order_relaxed) < links_.now_ms()) {
    commands_ms_->store(links_.now_ms(), std::memory_order_relaxed);
  }
}

void Link::pack_turn() {
  std::string& out = links_.pack_.packed_out;
  out.clear();
  packing_->pack(links_.now_ms(), plain_.bytes(), out);
  channel_->write(out);
  if (packing_->takes_note_of_starving()) {
    log_warning("packing_without_memory",
                {{"peer", name_}, {"node", peer_.node}, {"direction", "out"}});
  }
}

void Link::tick_packing(std::uint64_t now_ms) {
  if (unpacking_ != nullptr) unpacking_->on_tick();
  if (packing_ == nullptr) return;
  std::string& out = links_.pack_.packed_out;
  out.clear();
  packing_->on_tick(now_ms, want_write_, out);
  if (out.empty()) return;
  channel_->write(out);
  mark_dirty();
}

// Whether there was anything.
bool Link::read_packed() {
  std::vector<char>& packed = links_.pack_.packed_in;
  packed.resize(kReceiveBlockBytes);
  const std::size_t got = channel_->read(packed.data(), packed.size());
  after_channel();
  if (got == 0 || dead()) return false;
  unpack({packed.data(), got});
  return true;
}

void Link::unpack(std::string_view wire) {
  if (dead()) return;
  LinkUnpacking& unpacking = *unpacking_;
  unpacking.give(wire);
  while (!dead() && !unpacking.done()) {
    const ReceiveBuffer::Space space = links_.receive_buffer().space();
    const std::size_t got = unpacking.read(space.data, space.size);
    links_.receive_buffer().received(got);
    const std::size_t paid_before = meter_.stream_bytes_in();
    consume(space.block, space.data, space.data + got);
    if (dead()) return;
    if (!unpacking.cover(got - (meter_.stream_bytes_in() - paid_before))) {
      return die(LinkFault::kCorrupt, "it unpacks to more than any stream's window allows");
    }
  }
  if (unpacking.failed()) die(LinkFault::kCorrupt, unpacking.why());
}

}  // namespace azimuth
