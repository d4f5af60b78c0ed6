// Azimuth stores a replication position in Redis as a function library, called the checkpoint
// (checkpoint.h). These functions hide that library from replies, and remove it from dumps that
// clients restore.
//
// Invariant: errors and unrecognised input are returned unchanged. Pure.
#pragma once

#include <string>
#include <string_view>

namespace azimuth {

// Filters a complete reply to FUNCTION LIST or FUNCTION DUMP, in RESP2 or RESP3.
std::string libraries_without_checkpoint(std::string_view reply);
// Filters the payload of FUNCTION DUMP or RESTORE. A corrupt payload is returned unchanged.
std::string dump_without_checkpoint(std::string_view payload);

// Subtracts the checkpoint's library and its function from the counts in a complete reply to
// FUNCTION STATS. The caller must know that Redis has this library, because the reply does not show
// which libraries it counts.
std::string stats_without_checkpoint(std::string_view reply);
// Like stats_without_checkpoint(), for the text of INFO.
std::string info_without_checkpoint(std::string_view info);

}  // namespace azimuth
