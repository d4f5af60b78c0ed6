#include "health/operations/aof_access.h"

namespace azimuth {

std::string AofAccess::why_unreadable() const {
  switch (state) {
    case State::kUnknown:
    case State::kOff:
    case State::kReadable:
      return "";
    case State::kChanging:
      return "Redis was replacing its files";
    case State::kDenied:
      return "azimuth has no permission to read " + file;
    case State::kAbsent:
      return file + " does not exist where azimuth runs";
    case State::kForeign:
      return "where azimuth runs, " + file + " is not the file of this Redis";
    case State::kUnnamed:
      return "Redis does not answer CONFIG GET dir";
    case State::kNoPreamble:
      return "Redis 6 runs with aof-use-rdb-preamble no";
    case State::kFailed:
      return "azimuth cannot read " + file + ": " + error;
  }
  return "";
}

bool AofSizes::match() const {
  if (found > said_after) return false;
  if (found >= said_before) return true;
  return may_be_cut_at_load && found_base == said_base && said_before - found <= cut_max;
}

}  // namespace azimuth
