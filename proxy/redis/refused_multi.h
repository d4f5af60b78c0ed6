// If Redis refuses a MULTI, it runs the commands behind it one by one. So on a client's own
// connection, a command is only known to be queued once its MULTI has passed
// (data/transactions.md). Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>

#include "proxy/redis/request_queue.h"

namespace azimuth {

// Finds the first MULTI whose commands must not run without it, and sets its Entry::must_pass.
// Returns the place behind that MULTI, up to which requests may be sent, or kNoFence.
// `stops_exec`: whether azimuth would stop an EXEC that the client sent now.
uint64_t guard_multi(RequestQueue& queue, const std::function<bool()>& stops_exec);

// Redis has refused the MULTI at the front. Makes ordinary requests of the rest of its transaction,
// and returns the index behind them.
size_t dissolve_transaction(RequestQueue& queue);

}  // namespace azimuth
