// Takes the checkpoint's library (checkpoint.h) out of what clients read and restore.
//
// Invariant: errors, and whatever else is not understood, stay as they are. Pure.
#pragma once

#include <string>
#include <string_view>

namespace azimuth {

// A whole reply to FUNCTION LIST or FUNCTION DUMP, in RESP2 or RESP3.
std::string libraries_without_checkpoint(std::string_view reply);
// The payload of FUNCTION DUMP or RESTORE. A damaged one stays damaged.
std::string dump_without_checkpoint(std::string_view payload);

// Counts do not show whether the library is among them, so call these only if Redis has it.
// A whole reply to FUNCTION STATS.
std::string stats_without_checkpoint(std::string_view reply);
// The text of INFO.
std::string info_without_checkpoint(std::string_view info);

}  // namespace azimuth
