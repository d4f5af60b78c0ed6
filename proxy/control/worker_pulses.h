// Tracks which workers are running and whether their event loops still respond, for /healthz. Once
// a second, the control thread sends each worker a request to set a flag. A worker that leaves its
// flag unset for too long counts as stuck.
//
// Invariant: a worker has at most one unanswered request, so a stuck worker's mailbox does not fill
// up. Owned by the control thread; workers touch only their flags.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace azimuth {

class WorkerPulses {
 public:
  using Beat = std::shared_ptr<std::atomic<bool>>;

  void start(size_t workers) { pulses_.resize(workers); }
  void on_ended(size_t worker) { pulses_[worker].ended = true; }
  size_t running() const {
    return static_cast<size_t>(std::ranges::count(pulses_, false, &Pulse::ended));
  }

  // Starts a liveness check. Returns a cleared flag, which the caller must send to `worker` to be
  // set. Returns null if the worker has ended, or has not yet answered the previous check.
  Beat ask(size_t worker, uint64_t now_ms) {
    Pulse& pulse = pulses_[worker];
    if (pulse.ended) return nullptr;
    if (pulse.asked_ms != 0 && !pulse.beat->load(std::memory_order_relaxed)) return nullptr;
    pulse.asked_ms = std::max<uint64_t>(now_ms, 1);
    pulse.beat->store(false, std::memory_order_relaxed);
    return pulse.beat;
  }

  // Describes the first stuck worker. Returns an empty string if all respond.
  std::string why_unhealthy(uint64_t now_ms) const {
    for (size_t i = 0; i < pulses_.size(); ++i) {
      const Pulse& pulse = pulses_[i];
      if (pulse.ended || pulse.beat->load(std::memory_order_relaxed)) continue;
      const uint64_t silent_ms = now_ms - pulse.asked_ms;
      if (silent_ms <= kSilentMsMax) continue;
      return "worker " + std::to_string(i) + " has been silent for " + std::to_string(silent_ms) +
             " ms";
    }
    return "";
  }

 private:
  static constexpr uint64_t kSilentMsMax = 2000;

  struct Pulse {
    Beat beat = std::make_shared<std::atomic<bool>>(false);
    uint64_t asked_ms = 0;  // when the flag was last sent to the worker, or 0 if never
    bool ended = false;
  };
  std::vector<Pulse> pulses_;
};

}  // namespace azimuth
