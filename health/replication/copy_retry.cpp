#include "health/replication/copy_retry.h"

#include <utility>

namespace azimuth {

void CopyRetry::on_taken() {
  under_way_ = false;
  failures_ = 0;
  pauses_.reset();
}

void CopyRetry::on_end(Instant now, std::uint64_t random) {
  if (!std::exchange(under_way_, false)) return;
  if (++failures_ > 1) next_at_ = now + pauses_.next(random);
}

}  // namespace azimuth
