// What must hold of a client and of a connection's queue between two steps of a worker. A broken
// invariant aborts. The checks run for each request, so only the `dev` build and the simulator have
// them. Pure.
#pragma once

namespace azimuth {

class RequestQueue;
struct Client;

#ifdef AZIMUTH_INVARIANTS
// Call before a request of the client is dispatched, and when it has had all its replies.
void check_invariants(const Client& client);
// Call before the queue is flushed.
void check_invariants(const RequestQueue& queue);
#else
template <typename Checked>
void check_invariants(const Checked&) {}
#endif

}  // namespace azimuth
