// Holds back an epoch's first `async` write until this node has recorded that there is one
// (health/history/quorum_only.md). The gate is open unless the control thread closes it.
//
// Invariants: the gate is closed before the epoch gets its lease. A worker asks the gate before it
// checks the lease, because the gate of an epoch that has ended means nothing.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace azimuth {

class AsyncGate {
 public:
  struct Hooks {
    // Called on a worker's thread, for the first write that waits in `epoch`.
    std::function<void(std::uint64_t epoch, std::string node)> on_wanted;
    // Called on the control thread. The workers should try their waiting writes again.
    std::function<void()> on_opened = [] {};
  };
  // Call before the workers run.
  void set_hooks(Hooks hooks) { hooks_ = std::move(hooks); }

  // For the control thread.
  void close(std::uint64_t epoch) { open_from_.store(epoch + 1); }
  void open(std::uint64_t epoch) {
    if (open_from_.exchange(epoch) > epoch) hooks_.on_opened();
  }

  // Whether Redis may get an `async` write of `epoch`, which a client of `node` has sent. If not,
  // the control thread is asked to open the gate.
  bool admits(std::uint64_t epoch, std::string_view node) const {
    const std::uint64_t open_from = open_from_.load();
    if (epoch >= open_from) return true;
    if (epoch + 1 == open_from && wanted_.exchange(epoch) != epoch)
      hooks_.on_wanted(epoch, std::string(node));
    return false;
  }

 private:
  Hooks hooks_;
  std::atomic<std::uint64_t> open_from_{0};
  mutable std::atomic<std::uint64_t> wanted_{0};
};

}  // namespace azimuth
