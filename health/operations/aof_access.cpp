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
  // A Redis 7.0 that starts without files writes an empty base file, and does not count it.
  constexpr std::uint64_t kEmptyBaseBytesMax = 256;
  const std::uint64_t appended = found - found_base;
  const bool has_uncounted_base = said_base == 0 && found_base <= kEmptyBaseBytesMax;
  if (has_uncounted_base && appended >= said_before && appended <= said_after) return true;
  if (found > said_after) return false;
  if (found >= said_before) return true;
  return may_be_cut_at_load && found_base == said_base && said_before - found <= cut_max;
}

}  // namespace azimuth
