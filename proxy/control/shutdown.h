// Tracks the phases of a node's shutdown, and their deadlines. The class Control does the work.
//
//   signal -> [the primary hands over] -> the workers drain -> [goodbye to the cluster] -> exit
//             [clients move elsewhere]
//
// In a Kubernetes scale-down, a pod first waits to be removed (health/operations/scaling.md).
//
// Invariants: a shutdown is never cancelled, and its deadline is never extended. Times are
// milliseconds from uv_now(). Pure; owned by the control thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

namespace azimuth {

class Shutdown {
 public:
  // Starts the shutdown and sets its deadlines. Call once, at the first termination signal.
  void begin(uint64_t now_ms, uint64_t drain_timeout_ms) {
    deadline_ms_ = now_ms + drain_timeout_ms + kGraceMs;
    serves_until_ms_ = now_ms + std::min(drain_timeout_ms / 2, kServesOnMsMax);
  }
  bool begun() const { return deadline_ms_ != kNoDeadline; }
  // Call at a second signal. Shortens the deadline to at most kGraceMs from now.
  void hurry(uint64_t now_ms) { deadline_ms_ = std::min(deadline_ms_, now_ms + kGraceMs); }
  // Returns true once the shutdown's final deadline has passed. A worker that is still running then
  // counts as stuck.
  bool stuck(uint64_t now_ms) const { return now_ms >= deadline_ms_; }

  // Whether the node should keep serving, to give clients time to find another node through
  // Sentinel or DNS.
  bool serves_on(uint64_t now_ms) const { return now_ms < serves_until_ms_; }
  // Ends the phase in which a primary hands its role to another member, and starts the phase in
  // which the workers drain their clients. Returns false if draining had already begun.
  bool begin_drain() {
    end_step_down();
    return !std::exchange(drains_, true);
  }

  // Starts the phase in which a primary hands its role to another member, and returns that phase's
  // time limit in ms. The limit leaves at least half of `drain_timeout_ms` for draining clients.
  uint64_t begin_step_down(uint64_t now_ms, uint64_t drain_timeout_ms) {
    const uint64_t within_ms = std::min(drain_timeout_ms / 2, kStepDownMsMax);
    step_down_deadline_ms_ = now_ms + within_ms;
    return within_ms;
  }
  void end_step_down() { step_down_deadline_ms_ = kNoDeadline; }
  bool stepping_down() const { return step_down_deadline_ms_ != kNoDeadline; }
  bool step_down_overdue(uint64_t now_ms) const { return now_ms >= step_down_deadline_ms_; }

 private:
  // Workers should exit by drain_timeout_ms. A worker that runs this much longer counts as stuck.
  static constexpr uint64_t kGraceMs = 5000;
  static constexpr uint64_t kStepDownMsMax = 5000;
  // The longest time that the node keeps serving after the signal. It exceeds the default of
  // dns.ttl_s, so that cached DNS answers that name this node expire first.
  static constexpr uint64_t kServesOnMsMax = 4000;
  static constexpr uint64_t kNoDeadline = UINT64_MAX;

  uint64_t deadline_ms_ = kNoDeadline;
  uint64_t step_down_deadline_ms_ = kNoDeadline;
  uint64_t serves_until_ms_ = 0;
  bool drains_ = false;
};

}  // namespace azimuth
