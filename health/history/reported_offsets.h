// Remembers when the primary had which offset, as its lease renewals tell a follower. If that
// follower takes over, it can then say since when it may lack writes. Pure.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "conf/instant.h"
#include "health/base/offset_trail.h"

namespace azimuth::history {

class ReportedOffsets {
 public:
  struct Renewal {
    std::uint64_t epoch = 0, boot = 0, asked_ms = 0, offset = 0;  // as in Renew
    Instant arrived{};
  };

  // Call in each round of the node, before on_renewal(). A freeze shows as a gap.
  void on_round(Instant now);
  // Takes a renewal of a primary that is ready. Repeated and overtaken ones are ignored.
  void on_renewal(const Renewal& renewal);
  // Returns the last time at which the primary of `epoch` is known to have reported no more than
  // `offset`. The time that the report itself took is not deducted. Returns nothing if no such
  // report is remembered.
  std::optional<Instant> last_within(std::uint64_t epoch, std::uint64_t offset) const;

 private:
  Instant round_ = kNever;
  Instant frozen_{}, thawed_{};  // the rounds around the last gap
  Renewal last_;
  bool is_dated_ = false;  // `last_.arrived` is known, and not only bounded by `frozen_`
  std::deque<OffsetTrail::Sample> rises_;  // of the epoch of `last_`, oldest first
};

}  // namespace azimuth::history
