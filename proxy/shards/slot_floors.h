// The floor of each slot: when a primary last showed this node's clients something of it. A replica
// may answer for the slot once it is known to have all that its primary had at that time
// (copies.h).
//
// Invariant (I4): a reply is noted here before its bytes leave, and a read looks here after its
// bytes have arrived. Times are nanoseconds of monotonic_ns(). All workers share it, without a
// lock.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>

#include "router/slots.h"

namespace azimuth::shards {

class SlotFloors {
 public:
  struct Moment {
    uint64_t ns = 0;
    bool by_read = false;  // the reply was one that a replica could have given
  };

  // `slot` is at most kSlotCount, which stands for all slots.
  void note(uint16_t slot, Moment moment) {
    const uint64_t packed = moment.ns * 2 + (moment.by_read ? 1 : 0);
    uint64_t before = moments_[slot].load();
    while (before < packed && !moments_[slot].compare_exchange_weak(before, packed)) {
    }
  }
  Moment last(uint16_t slot) const {
    const uint64_t packed = std::max(moments_[slot].load(), moments_[kSlotCount].load());
    return {packed / 2, packed % 2 != 0};
  }

 private:
  std::array<std::atomic<uint64_t>, kSlotCount + 1> moments_{};
};

}  // namespace azimuth::shards
