// How long a change of primary kept one worker's writes waiting. Times are the worker's
// milliseconds. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

namespace azimuth {

class WritePause {
 public:
  // The worker gives up its primary, which has served nothing since `stalled_since_ms`.
  void begin(uint64_t stalled_since_ms) {
    if (!since_ms_) since_ms_ = stalled_since_ms;
  }
  // The primary of `epoch` can be used. Returns the pause, unless that primary is the first or the
  // same as before.
  std::optional<uint64_t> end(uint64_t now_ms, uint64_t epoch) {
    const std::optional<uint64_t> since_ms = std::exchange(since_ms_, std::nullopt);
    const uint64_t before = std::exchange(epoch_, epoch);
    if (!since_ms || before == 0 || before == epoch) return std::nullopt;
    return now_ms - *since_ms;
  }

 private:
  std::optional<uint64_t> since_ms_;
  uint64_t epoch_ = 0;
};

}  // namespace azimuth
