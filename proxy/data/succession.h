// Follows the steps of a switchover in the topology, so that subscribers can move to the successor
// (switchover.md). Owned by one worker.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

class Backend;

// Tells the relays and the dedicated connections what the topology says of this node: that it has
// named a successor, that it has stepped down, or that it is elected.
class Succession {
 public:
  explicit Succession(Backend& backend) : backend_(backend) {}

  // `step` identifies the hand-over step that is later reported to Process::worker_quiet.
  void on_topology(uint64_t step);
  // The successor is named, and the pause has not begun.
  bool announces() const { return announced_step_ != 0; }
  // Tells the control thread once all subscribers are connected to the successor, or the wait has
  // timed out.
  void check_ready();

  // The node to which this one is handing over; empty: none.
  const std::string& successor() const { return successor_; }
  // This node's Redis has all that it will get from the former primary.
  bool elected() const { return elected_; }

 private:
  void step_down();

  Backend& backend_;
  std::string successor_;
  uint64_t epoch_ = 0;           // the epoch in which the successor was named
  uint64_t announced_step_ = 0;  // 0: nothing is to be reported
  uint64_t ready_by_ms_ = 0;
  bool elected_ = false;
};

}  // namespace azimuth
