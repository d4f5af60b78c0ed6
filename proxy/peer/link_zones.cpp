// A link where it leaves its zone: whether it packs, and its turns and bytes on their way through
// link_packing.h. A link inside a zone comes here once, when it meets its peer.

#include "proxy/base/log.h"
#include "proxy/peer/link.h"
#include "proxy/peer/links.h"

namespace azimuth {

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
  const bool crosses = zone != own.zone || region != own.region;
  if (!crosses || own.compression == Compression::kOff || (peer_.packs & kPackFormat) == 0) return;
  packing_ =
      std::make_unique<LinkPacking>(own, opener_, links_.pack_, meter_.peer(), links_.now_ms());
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

void Link::end_packing() {
  packing_ = nullptr;
  if (unpacking_ != nullptr) unpacking_->let_go();  // it may be inside one of its calls
}

// Whether this turn's bytes wait for more.
bool Link::holds_back() {
  const bool waits =
      packing_->holds_back(links_.now_ms(), meter_.unbooked_out(), plain_.size(),
                           channel_->wire().empty() && !links_.news().awaits_copies());
  if (waits) links_.wake_at(*this, packing_->due_ms());
  return waits;
}

// A reply to a write has left on `other`. Its client may read next, so the replication of that
// write is to reach the same node with it.
void Link::go_with(const Link& other) {
  if (!up() || !other.up() || other.opener_ || other.tunnels_ || plain_.empty()) return;
  if (other.peer_.node != peer_.node) return;
  packing_->hurry();
  flush();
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
