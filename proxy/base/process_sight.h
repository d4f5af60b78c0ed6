// Reads what /proc says about another process. Any thread may call these functions.
#pragma once

#include <cstdint>
#include <optional>

#include "health/redis/process_pulse.h"

namespace azimuth {

// Returns nothing if the process with the PID `id` is gone, or if its files cannot be read.
std::optional<ProcessSight> read_process(std::uint64_t id);
// Whether /proc has no process with the PID `id`.
bool is_process_gone(std::uint64_t id);

}  // namespace azimuth
