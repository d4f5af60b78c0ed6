// The newest proof of freshness that a member's control thread has obtained
// (proxy/group/replication/proofs.h). A worker fetches it at each tick and before each use, so a
// new proof wakes no worker. The control thread writes; any thread may read.
#pragma once

#include <atomic>
#include <cstdint>
#include <mutex>

#include "conf/instant.h"
#include "conf/position.h"

namespace azimuth {

class ProofBoard {
 public:
  struct Proof {
    std::uint64_t number = 0;  // counts the proofs; 0: there is none
    Instant asked;             // by clock_now()
    Position position;         // the primary's, after `asked`
  };

  void set(Instant asked, Position position) {
    const std::lock_guard<std::mutex> lock(mutex_);
    proof_ = {proof_.number + 1, asked, position};
    number_.store(proof_.number, std::memory_order_relaxed);
  }
  // Returns get().number, without a lock.
  std::uint64_t number() const { return number_.load(std::memory_order_relaxed); }
  Proof get() const {
    const std::lock_guard<std::mutex> lock(mutex_);
    return proof_;
  }

 private:
  mutable std::mutex mutex_;
  Proof proof_;
  std::atomic<std::uint64_t> number_{0};
};

}  // namespace azimuth
