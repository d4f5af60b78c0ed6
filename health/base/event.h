// A log entry that a state machine returns to its caller. Pure.
#pragma once

#include <string>

#include "conf/settings.h"

namespace azimuth {

struct Event {
  std::string name;  // one of the event names in examples/manual/reference/events.md
  std::string text;  // a message for people, which no code may parse
  LogLevel level = LogLevel::kInfo;
  std::string node = {};  // the id of another node that the event is about, or empty
};

}  // namespace azimuth
