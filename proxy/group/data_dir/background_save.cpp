#include "proxy/group/data_dir/background_save.h"

#include <chrono>
#include <utility>

#include "proxy/base/clock.h"

namespace azimuth {

void BackgroundSave::start(std::function<Outcome()> save) {
  // The control thread blocks for at most this long, and answers no other node meanwhile. So the
  // value must stay well below the delay at which other nodes count this node's answers as late.
  constexpr std::chrono::milliseconds kHealthySave{20};
  AZIMUTH_CHECK(!pending());
  started_ = clock_now();
  // If no thread can be created, std::async defers `save`, and take_result() runs it on this
  // thread.
  result_ = std::async(std::move(save));
  result_.wait_for(kHealthySave);
}

std::optional<Outcome> BackgroundSave::take_result() {
  if (!pending() || result_.wait_for(std::chrono::seconds(0)) == std::future_status::timeout)
    return std::nullopt;
  return result_.get();
}

}  // namespace azimuth
