// Follows the steps of a switchover in the topology, so that subscribers can move to the
// "successor", the next primary (switchover.md). Owned by one worker.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

class Backend;
class Worker;

// Tells the dedicated connections and the relays (which carry other nodes' connections) when this
// node has named a successor, has stepped down, or is elected.
class Succession {
 public:
  explicit Succession(Backend& backend) : backend_(backend) {}

  // `step` identifies the hand-over step that is later reported to Process::worker_quiet.
  void on_topology(uint64_t step);
  // Whether this node has named its successor, but has not paused requests yet.
  bool announces() const { return announced_step_ != 0; }
  // Tells the control thread once all subscribers are connected to the successor, or the wait has
  // timed out.
  void check_ready();

  // Returns the node to which this node is handing over, or empty if there is none.
  const std::string& successor() const { return successor_; }
  // Whether this node is elected primary. Its Redis then has all the data that it will get from the
  // former primary.
  bool elected() const { return elected_; }

  // Call when the primary's node has turned a connection away because it holds requests for a
  // switchover. That is no outage, so hold_timeout_ms counts from the last such call.
  void on_far_hold();
  // Returns the time of the last on_far_hold(), or 0 if there was none.
  uint64_t far_hold_ms() const { return far_hold_ms_; }
  // Whether less than hold_timeout_ms has passed since then.
  bool far_hold_is_recent() const;
  // The timeout for a wait that cannot see such a hold. In a cluster it is at least as long as the
  // hold, and otherwise it is hold_timeout_ms.
  static uint32_t patience_ms(const Worker& worker);

 private:
  void step_down();

  Backend& backend_;
  std::string successor_;
  uint64_t epoch_ = 0;           // the epoch in which the successor was named
  uint64_t announced_step_ = 0;  // 0: nothing is to be reported
  uint64_t ready_by_ms_ = 0;
  uint64_t far_hold_ms_ = 0;
  bool elected_ = false;
};

}  // namespace azimuth
