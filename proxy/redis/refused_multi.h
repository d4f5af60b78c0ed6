// If Redis refuses a MULTI, the following commands run one by one. So on a client's dedicated
// connection, a command is only known to be part of a transaction once Redis has accepted the MULTI
// (data/transactions.md). Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>

#include "proxy/redis/request_queue.h"

namespace azimuth {

// Sets Entry::must_pass if the commands after the MULTI at index `multi` must not run outside a
// transaction. Returns whether the commands must wait for MULTI's reply. They also wait while their
// EXEC is missing, so that the transaction can move to another primary. `stops_exec` returns
// whether azimuth would stop an EXEC that the client sent now.
bool judge_multi(RequestQueue& queue, size_t multi, const std::function<bool()>& stops_exec);
// Returns the queue offset up to which requests may be sent: the end of the first MULTI whose
// commands must wait for its reply, or of the first DISCARD that replaces an EXEC. Returns
// kNoFence if there is neither.
uint64_t guard_multi(RequestQueue& queue, const std::function<bool()>& stops_exec);

// Call when Redis has refused the MULTI at the queue's front. Turns the transaction's other
// commands into ordinary requests, and returns the index after them.
size_t dissolve_transaction(RequestQueue& queue);

}  // namespace azimuth
