// The wire format of gossip. Each packet is sent as one datagram.
//
//   version u8 | kind u8 | block: head | block: the sender's record | item ...   to the end
//   item = block: (block: record | number of accusers | their ids)
//
// Each block carries its length, so that a newer release may append fields; an older one skips
// them. Numbers, texts and blocks: health/base/wire.h.
//
// Invariants: every packet carries its sender's complete, current record, so any packet brings the
// receiver up to date on the sender. No packet exceeds kGossipPacketBytesMax. In a packet that
// decodes successfully, every field is within its size limit. All texts except NodeRecord::listing
// are printable ASCII without spaces. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/base/wire.h"
#include "health/gossip/node_record.h"

namespace azimuth {

enum class GossipKind : std::uint8_t {
  kPing = 1,         // asks for a kAck
  kPingRequest = 2,  // asks the receiver to ping `target` at `address` on the sender's behalf
  kAck = 3,          // reports that `target` has answered a ping
  kNack = 4,         // answers kPingRequest: `target` has not answered the sender's ping yet
  kPull = 5,         // asks for the records whose ids sort after `target`
  kPage = 6,         // answers kPull; an empty page means that no records follow
  kNews = 7,         // only carries records, and needs no answer
};

struct GossipHead {
  GossipKind kind = GossipKind::kNews;
  std::uint64_t number = 0;  // identifies a request; the answer repeats it
  std::string target;        // a node's id
  std::string address;       // kPingRequest: where the target is
  std::uint64_t day_ms = 0;  // the sender's Unix time; 0 if not given

  friend bool operator==(const GossipHead&, const GossipHead&) = default;
};

struct GossipItem {
  NodeRecord record;
  std::vector<std::string> accusers;  // if the node is suspected: the nodes whose probes failed

  friend bool operator==(const GossipItem&, const GossipItem&) = default;
};

struct GossipPacket {
  GossipHead head;
  NodeRecord sender;
  std::vector<GossipItem> items;
};

// Builds a packet piece by piece, as far as it has room.
class GossipPacketWriter {
 public:
  GossipPacketWriter(const GossipHead& head, const NodeRecord& sender);
  // Adds a record, without its accusers if space is short. Returns false, and adds nothing, if even
  // the record alone does not fit.
  bool add(const NodeRecord& record, const std::vector<std::string>& accusers);
  std::string take() { return out_.take(); }

 private:
  WireWriter out_;
};

std::optional<GossipPacket> decode_gossip_packet(std::string_view bytes);

}  // namespace azimuth
