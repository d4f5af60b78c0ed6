#include "health/gossip/gossip_packet.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "conf/limits.h"

namespace azimuth {
namespace {

constexpr std::uint8_t kFormatVersion = 1;

// These bits are part of the wire format. Add new flags without changing the existing ones, and
// without using a bit of kFeaturesOf050.
constexpr std::pair<std::uint64_t, bool NodeRecord::*> kFlags[] = {
    {1, &NodeRecord::member},
    {2, &NodeRecord::wants_vote},
    {4, &NodeRecord::has_state},
    {8, &NodeRecord::redis_ready},
    {16, &NodeRecord::redis_empty},
    {32, &NodeRecord::readable},
    {64, &NodeRecord::counts_reads},
    {128, &NodeRecord::hasty},
    {512, &NodeRecord::outdated},
    {16777216, &NodeRecord::users_alike},
    {1024, &NodeRecord::members_differ},
    {2048, &NodeRecord::direct_clients},
    {4096, &NodeRecord::sentinels},
    {16384, &NodeRecord::has_left},
    {524288, &NodeRecord::redis_loading},
    {32768, &NodeRecord::forwards},
    {33554432, &NodeRecord::diverged},
    {4194304, &NodeRecord::aof_pending},
    {8388608, &NodeRecord::needs_checkpoints},
    {2097152, &NodeRecord::was_busy},
    {268435456, &NodeRecord::keeps_nothing},
    {131072, &NodeRecord::keeps_history},
    {536870912, &NodeRecord::leases_reads},
    {1073741824, &NodeRecord::tells_disk},
    {2147483648, &NodeRecord::has_aof},
    {4294967296, &NodeRecord::syncs_each_write},
    {8589934592, &NodeRecord::needs_quorum},
    {17179869184, &NodeRecord::takes_values},
    {34359738368, &NodeRecord::splits},
    {68719476736, &NodeRecord::has_unmerged},
};

// Encodes or decodes a text. The decoder accepts only printable ASCII without spaces.
void printable_text(auto& codec, auto& text, std::size_t bytes_max) {
  codec.text(text, bytes_max);
  if constexpr (kDecodes<decltype(codec)>)
    codec.check(std::ranges::all_of(text, [](char c) { return c > 0x20 && c < 0x7F; }));
}

void item_fields(auto& codec, auto& record, auto& accusers) {
  codec.check(codec.block(record, kGossipPacketBytesMax));
  codec.list(accusers, kGossipAccusersMax,
             [&](auto& id) { printable_text(codec, id, kNameBytesMax); });
}

void packet_start(auto& codec, auto& head, auto& sender) {
  std::uint8_t version = kFormatVersion;
  codec.byte(version, UINT8_MAX), codec.byte(head.kind, GossipKind::kNews);
  codec.check(version == kFormatVersion && head.kind >= GossipKind::kPing);
  codec.check(codec.block(head, kGossipPacketBytesMax));
  codec.check(codec.block(sender, kGossipPacketBytesMax));
}

}  // namespace

void fields(auto& codec, MaybeConst<NodeRecord> auto& m) {
  for (auto* name : {&m.id, &m.zone, &m.region}) printable_text(codec, *name, kNameBytesMax);
  printable_text(codec, m.address, kGossipAddressBytesMax);
  printable_text(codec, m.leader, kNameBytesMax);
  printable_text(codec, m.replid, kGossipReplidBytesMax);
  codec(m.boot, m.incarnation, m.version), codec.byte(m.status, NodeStatus::kLeft);
  std::uint64_t flags = m.features;
  for (const auto& [bit, field] : kFlags) flags |= m.*field ? bit : 0;
  codec(flags, m.bootstrap_expect, m.epoch, m.offset);
  if constexpr (kDecodes<decltype(codec)>) {
    for (const auto& [bit, field] : kFlags) m.*field = (flags & bit) != 0;
    m.features = static_cast<std::uint32_t>(flags & kFeaturesOf050);
    codec.check(!m.id.empty() && !m.address.empty());
  }
  if (codec.more()) codec(m.replica_port);
  if (codec.more()) codec(m.begin);
  if (codec.more()) codec(m.after);
  if (codec.more()) codec(m.founding);
  if (codec.more()) codec(m.release);
  if (codec.more()) codec.text(m.listing, kGossipAddressBytesMax - m.address.size());
  const bool has_condition = m.impairment != Impairment{} || m.slow_save_tenths != 0 ||
                             m.lossless_from != 0 || m.values_stamp != 0;
  const bool has_needs = has_condition || m.needs != CopyNeeds{};
  if (codec.more(has_needs || m.lease_ms != 0)) codec(m.lease_ms);
  if (codec.more(has_needs)) codec(m.needs.databases, m.needs.format, m.needs.modules);
  if (!codec.more(has_condition)) return;
  // Accept any value of `impairment.cause`, so that a later release can add a cause.
  codec.byte(m.impairment.percent, 100), codec.byte(m.impairment.cause, UINT8_MAX);
  codec(m.impairment.avoided), codec.byte(m.slow_save_tenths, UINT8_MAX);
  // A record's size limit has no room of its own for `lossless_from`, which takes up to ten bytes.
  // So the field is sent only if the four names leave ten bytes of their maximum length unused.
  const std::size_t names = m.id.size() + m.zone.size() + m.region.size() + m.leader.size();
  // The same holds for `values_stamp`, which takes five more, and for its flags, which take one.
  const bool has_stamp = m.values_stamp != 0 && names + 16 <= 4 * kNameBytesMax;
  if (codec.more(has_stamp || (m.lossless_from != 0 && names + 10 <= 4 * kNameBytesMax)))
    codec(m.lossless_from);
  if (codec.more(has_stamp)) codec(m.values_stamp);
}

// GossipHead::kind is not among these fields, because packet_start() encodes it.
void fields(auto& codec, MaybeConst<GossipHead> auto& m) {
  codec(m.number), printable_text(codec, m.target, kNameBytesMax);
  printable_text(codec, m.address, kGossipAddressBytesMax);
  if (codec.more()) codec(m.day_ms);
}

void fields(Decoder& codec, GossipItem& m) { item_fields(codec, m.record, m.accusers); }

GossipPacketWriter::GossipPacketWriter(const GossipHead& head, const NodeRecord& sender) {
  Encoder encoder{out_};
  packet_start(encoder, head, sender);
}

// Encodes a GossipItem from its two fields, since building a GossipItem would copy the record.
bool GossipPacketWriter::add(const NodeRecord& record, const std::vector<std::string>& accusers) {
  WireWriter item, block;
  Encoder encoder{item};
  item_fields(encoder, record, accusers);
  block.text(item.bytes());
  if (out_.size() + block.size() > kGossipPacketBytesMax)
    return !accusers.empty() && add(record, {});
  out_.raw(block.bytes());
  return true;
}

std::optional<GossipPacket> decode_gossip_packet(std::string_view bytes) {
  if (bytes.size() > kGossipPacketBytesMax) return std::nullopt;
  WireReader in(bytes);
  Decoder decoder{in};
  GossipPacket packet;
  packet_start(decoder, packet.head, packet.sender);
  while (decoder.more())
    decoder.check(decoder.block(packet.items.emplace_back(), kGossipPacketBytesMax));
  if (!in.ok()) return std::nullopt;
  return packet;
}

}  // namespace azimuth
