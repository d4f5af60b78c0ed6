// Shares this member's read lease (health/replication/read_leases.h) with the workers.
//
// Invariant: a reader never sees a lease's end without an offset that covers its floor, and never
// mixes two epochs. Only the control thread sets the lease; any thread may read it.
#pragma once

#include <atomic>
#include <cstdint>

#include "health/replication/read_leases.h"

namespace azimuth {

class ReadLeaseBoard {
 public:
  void set(const HeldLease& held) {
    if (held.epoch != epoch_.load()) epoch_.store(0);
    offset_.store(held.offset);
    until_ms_.store(held.until.ms);
    heard_until_ms_.store(held.heard_until.ms);
    exempt_.store(held.exempt);
    epoch_.store(held.epoch);
  }
  // Loads the fields in the opposite order of set().
  HeldLease get() const {
    HeldLease held{epoch_.load(), exempt_.load()};
    held.heard_until.ms = heard_until_ms_.load();
    held.until.ms = until_ms_.load();
    held.offset = offset_.load();
    return held.epoch == epoch_.load() ? held : HeldLease{};
  }

 private:
  std::atomic<std::uint64_t> epoch_{0}, offset_{0};
  std::atomic<std::int64_t> until_ms_{0}, heard_until_ms_{0};
  std::atomic<bool> exempt_{false};
};

}  // namespace azimuth
