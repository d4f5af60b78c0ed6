// Records a primary's offsets of the last few seconds. A replica's reported offset is compared with
// the offset that the primary had when it requested the report, so that the round trip does not
// count as lag. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>

#include "conf/instant.h"

namespace azimuth {

class OffsetTrail {
 public:
  struct Sample {
    Instant at{};
    std::uint64_t offset = 0;
  };

  // Records that the primary is at `offset`. `now` must not decrease between calls. Samples older
  // than `kept` are dropped, but the last two always remain.
  void add(Instant now, std::uint64_t offset, Duration kept) {
    samples_.push_back({now, offset});
    while (samples_.size() > 2 && samples_.front().at + kept < now) samples_.pop_front();
  }
  void clear() { samples_.clear(); }
  // Returns the newest sample, or null if there is none.
  const Sample* last() const { return samples_.empty() ? nullptr : &samples_.back(); }
  // Returns the last offset recorded up to `when`. If all samples are later, returns the oldest
  // sample's offset. Returns 0 if there are no samples.
  std::uint64_t at(Instant when) const {
    const auto later =
        std::ranges::find_if(samples_, [&](const Sample& each) { return each.at > when; });
    if (later != samples_.begin()) return std::prev(later)->offset;
    return samples_.empty() ? 0 : later->offset;
  }

 private:
  std::deque<Sample> samples_;  // the oldest first
};

}  // namespace azimuth
