// Other nodes forward their clients' commands to the primary's node, in "command streams" on a link
// (a TCP connection between nodes). The primary's node sends three values back: the write delay
// (PACE), how many replicas a `quorum` write needs (QUORUM), and the safe offset, which enough
// voters hold (SAFE).
//
// Invariants: all three values are sent on a link before its first command stream opens. None is
// sent while the link has no command stream. A new quorum is sent ahead of every reply that Redis
// gave after the change (I3). Only the node that opened a link accepts these values. Used on the
// worker's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "proxy/base/lease.h"
#include "proxy/base/quorum_count.h"
#include "proxy/net/socket.h"
#include "proxy/peer/frame.h"

namespace azimuth {

class Link;
class Links;

// One link's latest PACE, QUORUM and SAFE values. The node that opened the link stores the values
// that it has received. The node that accepted the link stores the values that it has sent.
struct LinkNews {
  std::uint32_t pace_us = 0;
  std::uint64_t pace_sent_ms = 0;
  std::optional<std::uint16_t> quorum;
  std::optional<Position> safe;
  // Until this time, the peer wants to be sent each new safe offset.
  std::uint64_t safe_awaited_until_ms = 0;
  std::uint64_t await_sent_ms = 0;
  std::size_t command_streams = 0;  // the number of command streams that the peer has open
};

// Sends and receives the PACE, QUORUM and SAFE frames on all links of one worker. The worker's
// Links object owns this object.
class PrimaryNews {
 public:
  explicit PrimaryNews(Links& links) : links_(links) {}

  // --- at the primary's node
  //
  // Sets how long other nodes must delay each write, for back-pressure. 0 means no delay.
  void set_pace(std::uint32_t delay_us);
  // Sets where the quorum is read from. `count` must outlive this object.
  void set_quorum(const QuorumCount& count) { quorum_ = &count; }
  // Tells the peers how many replicas a `quorum` write needs, if that number has changed.
  void look_at_quorum();
  // Sets where the safe offset is read from. `awaited` is called when a peer has `quorum` writes
  // under way. `lease` must outlive this object.
  void set_safe(const Lease& lease, std::function<void()> awaited) {
    lease_ = &lease;
    awaited_ = std::move(awaited);
  }
  // Sends a changed safe offset to the peers that are waiting for it. Returns false if no peer is
  // waiting.
  bool tell_safe();
  // Whether a `quorum` write waits for replicas. If one does, the replication stream must not be
  // held back.
  bool awaits_copies() const;

  // --- at the other nodes
  //
  // Returns the write delay that the node at `address` asks for, or 0 if there is no link to it.
  std::uint32_t pace_us(const SocketAddress& address) const;
  void on_pace_changed(std::function<void()> changed) { pace_changed_ = std::move(changed); }
  void on_safe_changed(std::function<void()> changed) { safe_changed_ = std::move(changed); }

  // --- called by links
  //
  // Call when the peer has opened a command stream.
  void on_commands_opened(Link& link);
  // Sends the write delay if it has changed enough and was not sent a moment ago.
  void tell_pace(Link& link);
  // For the next kTellCopiesMs, makes the peer send each new safe offset at once.
  void await_safe(Link& link);
  void on_pace(Link& link, std::string_view payload);
  static void on_quorum(Link& link, std::string_view payload);
  void on_await(Link& link);
  void on_safe(Link& link, std::string_view payload);
  // Call when a link that this node opened has died. The write delay that the link's peer had asked
  // for no longer applies. No callback may run at that point, so report_lost_pace() reports the
  // change in the event loop's next iteration.
  void on_link_dead(const Link& link);
  void report_lost_pace();

 private:
  static void send_quorum(Link& link, std::uint16_t since, std::uint16_t now);
  static void send_safe(Link& link, Position safe);

  Links& links_;
  std::uint32_t own_pace_us_ = 0;
  bool pace_lost_ = false;
  const QuorumCount* quorum_ = nullptr;
  QuorumCount::Seen quorum_sent_;
  const Lease* lease_ = nullptr;
  std::function<void()> awaited_, pace_changed_, safe_changed_;
};

}  // namespace azimuth
