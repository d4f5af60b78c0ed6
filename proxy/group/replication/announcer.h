// Tells the members of the primary's region how far the primary has written, without waiting for
// the replication stream. They make their `causal` reads reach that offset (proxy/data/proofs.md).
//
//   leader --HasOffset, unasked--> member --> its floor, and those who read its replica
//
// Invariants: an offset is sent one tick after it was seen, so the stream has had a head start, and
// only under a lease of its epoch. A primary that nobody writes to sends nothing. Pure; owned by
// the control thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "conf/position.h"
#include "health/leadership/leadership.h"
#include "health/leadership/leadership_messages.h"
#include "router/topology.h"

namespace azimuth {

class Announcer {
 public:
  // A write is announced within two ticks. A tick outlasts the time for which the stream may be
  // held back (peer.compression_delay_ms).
  static constexpr std::uint64_t tick_ms(std::uint64_t delay_ms) {
    return std::max<std::uint64_t>(delay_ms + 2, 7);
  }

  struct Hooks {
    std::function<void(const std::string& node, const GroupMessage&)> send;
    std::function<void()> start_timer;  // on_tick() is to be called once, in a tick
    std::function<void(Position)> on_announced;
  };

  // `view` is the one that the node publishes, and must outlive this object.
  Announcer(const GroupView& view, Hooks hooks) : view_(view), hooks_(std::move(hooks)) {}

  // While this node leads: the tap has received the stream of `replid` up to `offset`.
  void on_written(std::string_view replid, std::uint64_t offset);
  // `leased`: this node holds the lease of the view's epoch.
  void on_tick(const Topology& topology, bool leased);
  // True: the message was for this, and nothing else follows from it.
  bool on_message(const std::string& from, const GroupMessage& message) const;

 private:
  void start_tick();

  const GroupView& view_;
  const Hooks hooks_;
  Position written_;
  std::optional<Position> due_;  // at the next tick; nothing: no timer runs
};

}  // namespace azimuth
