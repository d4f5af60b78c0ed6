// What a worker's links carry, by peer and by what it is for: bytes before they were packed and
// encrypted, bytes on the wire, and what packing cost. Frames other than DATA are `control`.
//
// What several kinds send in one turn is packed together: its bytes on the wire are shared out in
// proportion to what each put in. The wire is TLS's: the headers of TCP and IP are not counted.
//
// Invariants: one writer, the worker; anyone may read at any time, and reads values that are each
// true, though not all of one instant. There are at most kLinkPeersCountedMax entries. When they
// run out, the oldest that no link uses makes room; failing that, a peer counts under kOtherPeers.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/limits.h"
#include "proxy/base/metrics.h"

namespace azimuth {

enum class LinkKind : std::uint8_t { kControl, kCommands, kReads, kTunnels };
inline constexpr std::array<std::string_view, 4> kLinkKindNames = {"control", "commands", "reads",
                                                                   "tunnels"};
inline constexpr std::size_t kLinkKinds = kLinkKindNames.size();
inline constexpr std::string_view kOtherPeers = "(others)";

// Bytes by kind.
using KindBytes = std::array<std::size_t, kLinkKinds>;

// Shares `wire` out in proportion to `plain`; the parts add up to it. All of it is control's where
// there is nothing else.
KindBytes share_out(const KindBytes& plain, std::size_t wire);

struct WayTraffic {  // in one direction
  std::array<Counter, kLinkKinds> plain, wire;
  Counter zstd_ns;  // of this thread's CPU

  void add(const KindBytes& plain_bytes, std::size_t wire_bytes);
};

struct PeerTraffic {
  PeerTraffic(std::string node_id, std::string zone_name)
      : node(std::move(node_id)), zone(std::move(zone_name)) {}

  const std::string node, zone;
  WayTraffic out, in;
  Counter skipped;  // bytes out that were not packed, since they look as if they would not shrink
  Counter passed;   // ... and since there was no memory for it
  Gauge packed;     // links to it, and from it, on which this side packs
  Gauge starved;    // ... and on which it would, and has no memory
  Gauge level;      // of zstd, the one that was last chosen
};

class LinkTraffic {
 public:
  // For the writer, once for each link. Only a `member` may use the second half of the entries.
  std::shared_ptr<PeerTraffic> of(std::string_view node, std::string_view zone, bool member);
  std::vector<std::shared_ptr<const PeerTraffic>> all() const;

 private:
  mutable std::mutex mutex_;                         // guards the list, not the counters
  std::vector<std::shared_ptr<PeerTraffic>> peers_;  // oldest first
  std::shared_ptr<PeerTraffic> others_;              // null until it is needed
};

// Counts the bytes of one link. Plain bytes are gathered by kind until their size on the wire is
// known, and then booked to the peer exactly once.
class LinkMeter {
 public:
  // The peer is known from its HELLO on. The handshake's bytes are booked then.
  void set_peer(std::shared_ptr<PeerTraffic> peer) { peer_ = std::move(peer); }
  PeerTraffic& peer() const { return *peer_; }

  void count_out(LinkKind kind, std::size_t n) { out_[static_cast<std::size_t>(kind)] += n; }
  void count_in(LinkKind kind, std::size_t n) { in_[static_cast<std::size_t>(kind)] += n; }
  // The plain bytes counted since the last call took `wire_bytes` on the wire.
  void book_out(std::size_t wire_bytes);
  void book_in(std::size_t wire_bytes);

  const KindBytes& unbooked_out() const { return out_; }
  // Unbooked bytes that came as data of streams, and so were limited by a window.
  std::size_t stream_bytes_in() const;

 private:
  std::shared_ptr<PeerTraffic> peer_;
  KindBytes out_{}, in_{};
  std::size_t wire_in_ = 0;
};

}  // namespace azimuth
