// Formats the lines that `azimuth conflicts --apply --dry-run` prints. Pure.
#pragma once

#include <cstdint>
#include <string>

#include "proxy/merge/losers.h"

namespace azimuth::merge {

// What `--apply` does with one line of the conflict log.
enum class LineAction : std::uint8_t {
  kWrite,
  kReplace,   // it is written, and changes an existing value
  kLeaveOut,  // it is not written, whatever becomes of the rest of its entry
  kHoldBack,  // nothing of its entry is written
  kClose,     // there is nothing to write, as after an interrupted run that has written it
};

// Returns the action, the line as `azimuth conflicts` lists it, and a newline. With `json`, returns
// the file's own line with the further fields `action` and, unless it is empty, `why`.
std::string preview_of(const LoggedLine& line, LineAction action, const std::string& why,
                       bool json);

}  // namespace azimuth::merge
