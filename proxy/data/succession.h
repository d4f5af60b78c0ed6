// A worker's part in moving subscribers in a switchover (switchover.md). It tells the relays and
// the dedicated connections what the topology says of this node: that it has named a successor,
// that it has stepped down, or that it is elected. Owned by one worker.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

class Backend;

class Succession {
 public:
  explicit Succession(Backend& backend) : backend_(backend) {}

  // `step` numbers what the control thread waits for (Process::worker_quiet).
  void on_topology(uint64_t step);
  // The successor is named, and the pause has not begun.
  bool announces() const { return announced_step_ != 0; }
  // Tells the control thread once all subscribers stand by, or have had their time.
  void check_ready();

  // The node to which this one is handing over; empty: none.
  const std::string& successor() const { return successor_; }
  // This node's Redis has all that it will get from the former primary.
  bool elected() const { return elected_; }

 private:
  void step_down();

  Backend& backend_;
  std::string successor_;
  uint64_t epoch_ = 0;           // in which it was named
  uint64_t announced_step_ = 0;  // 0: nothing is to be reported
  uint64_t ready_by_ms_ = 0;
  bool elected_ = false;
};

}  // namespace azimuth
