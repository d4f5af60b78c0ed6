#include "proxy/group/data_dir/background_save.h"

#include <chrono>
#include <utility>

#include "proxy/base/clock.h"

namespace azimuth {

void BackgroundSave::start(std::function<Outcome()> save, Duration wait) {
  AZIMUTH_CHECK(!pending());
  started_ = clock_now();
  // If no thread can be created, std::async defers `save`, and take_result() runs it on this
  // thread.
  result_ = std::async(std::move(save));
  result_.wait_for(std::chrono::milliseconds(wait.ms));
}

std::optional<Outcome> BackgroundSave::take_result() {
  if (!pending() || result_.wait_for(std::chrono::seconds(0)) == std::future_status::timeout)
    return std::nullopt;
  return result_.get();
}

}  // namespace azimuth
