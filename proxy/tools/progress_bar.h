// Shows on standard error how far a command's step is, and estimates the time left. A terminal gets
// a bar, which is erased at the end of the object's scope. Any other output gets a line every five
// seconds, so a quick command prints nothing there. Owned by the main thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "health/replication/long_step.h"

namespace azimuth {

class ProgressBar {
 public:
  ProgressBar();
  ~ProgressBar() { erase(); }
  ProgressBar(const ProgressBar&) = delete;
  ProgressBar& operator=(const ProgressBar&) = delete;

  // `percent` ranges from 0 to 100. Pass 0 for `percent` or `bytes` if it is unknown. The estimate
  // starts anew when `step` changes.
  void show(std::string_view step, std::uint64_t percent, std::uint64_t bytes = 0);
  // Call before printing anything else.
  void erase();

 private:
  void draw(std::uint64_t percent, const std::string& text);

  const bool on_terminal_;
  bool is_drawn_ = false;
  std::string step_;
  TimeLeft left_;
  Instant shown_;
};

}  // namespace azimuth
