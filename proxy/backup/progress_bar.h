// One line on standard error that shows how far a step is. It draws nothing unless standard error
// is a terminal, and erases itself at the end of its scope.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "conf/instant.h"

namespace azimuth::backup {

class ProgressBar {
 public:
  ProgressBar();
  ~ProgressBar();
  ProgressBar(const ProgressBar&) = delete;
  ProgressBar& operator=(const ProgressBar&) = delete;

  // `percent` is 0 to 100. `bytes` are left out if 0.
  void show(std::string_view step, std::uint64_t percent, std::uint64_t bytes);

 private:
  const bool on_terminal_;
  std::string step_;
  Instant drawn_{};
};

}  // namespace azimuth::backup
