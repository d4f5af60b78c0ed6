// When a replica may ask for its next full copy, after copies that came to nothing: its disk is too
// small, its Redis cannot read what the primary writes, the line breaks each time. Each costs the
// source a fork, and Redis itself asks again at once.
//
// Invariants: the first copy that fails is repeated at once, since its cause may have passed; from
// then on the pauses grow, up to a minute, until one has been taken over. Pure; owned by a tunnel's
// near end.
#pragma once

#include <cstdint>
#include <utility>

#include "conf/instant.h"
#include "health/base/backoff.h"

namespace azimuth {

class CopyRetry {
 public:
  // The source has answered that it will copy.
  void on_copy() { under_way_ = true; }
  // The replica goes on from what it has.
  void on_taken() {
    under_way_ = false;
    failures_ = 0;
    pauses_.reset();
  }
  // The connection has ended, or been refused. `random`: any 64 random bits.
  void on_end(Instant now, std::uint64_t random) {
    if (!std::exchange(under_way_, false)) return;
    if (++failures_ > 1) next_at_ = now + pauses_.next(random);
  }
  // Ended for a reason of this node's own: that says nothing about the copy.
  void on_called_off() { under_way_ = false; }

  Instant next_at() const { return next_at_; }

 private:
  Backoff pauses_{seconds(3), seconds(60)};
  Instant next_at_{};
  unsigned failures_ = 0;
  bool under_way_ = false;
};

}  // namespace azimuth
