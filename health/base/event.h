// A line for the log, as a state machine gives it out. Pure.
#pragma once

#include <string>

#include "conf/settings.h"

namespace azimuth {

struct Event {
  std::string name;  // one of those in examples/manual/metrics.md
  std::string text;  // for people only
  LogLevel level = LogLevel::kInfo;
  std::string node = {};  // another node that it is about; empty: none
};

}  // namespace azimuth
