// Tracks the phases of a node's shutdown, and their deadlines. The class Control does the work.
//
//   signal -> [the primary hands over] -> the workers drain -> [goodbye to the cluster] -> exit
//
// In a Kubernetes scale-down, a pod first waits to be removed (health/operations/scaling.md).
//
// Invariants: a shutdown is never cancelled, and its deadline is never extended. Times are
// milliseconds from uv_now(). Pure; owned by the control thread.
#pragma once

#include <algorithm>
#include <cstdint>

namespace azimuth {

class Shutdown {
 public:
  // Call once, at the first signal.
  void begin(uint64_t now_ms, uint64_t drain_timeout_ms) {
    deadline_ms_ = now_ms + drain_timeout_ms + kGraceMs;
  }
  bool begun() const { return deadline_ms_ != kNoDeadline; }
  // Call at a further signal: only the grace period remains.
  void hurry(uint64_t now_ms) { deadline_ms_ = std::min(deadline_ms_, now_ms + kGraceMs); }
  // Returns true if the workers should have ended long ago.
  bool stuck(uint64_t now_ms) const { return now_ms >= deadline_ms_; }

  // Returns how long the hand-over may take. At least half of the timeout is left for clients.
  uint64_t begin_step_down(uint64_t now_ms, uint64_t drain_timeout_ms) {
    const uint64_t within_ms = std::min(drain_timeout_ms / 2, kStepDownMsMax);
    step_down_deadline_ms_ = now_ms + within_ms;
    return within_ms;
  }
  void end_step_down() { step_down_deadline_ms_ = kNoDeadline; }
  bool stepping_down() const { return step_down_deadline_ms_ != kNoDeadline; }
  bool step_down_overdue(uint64_t now_ms) const { return now_ms >= step_down_deadline_ms_; }

 private:
  // Workers end at drain_timeout_ms. One that still runs this much later never will.
  static constexpr uint64_t kGraceMs = 5000;
  static constexpr uint64_t kStepDownMsMax = 5000;
  static constexpr uint64_t kNoDeadline = UINT64_MAX;

  uint64_t deadline_ms_ = kNoDeadline;
  uint64_t step_down_deadline_ms_ = kNoDeadline;
};

}  // namespace azimuth
