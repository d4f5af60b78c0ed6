#include "proxy/data/invariants.h"

#include "proxy/data/clients/client.h"
#include "proxy/data/connections/dedicated_upstream.h"

#ifdef AZIMUTH_INVARIANTS
namespace azimuth {

void check_invariants(const Client& client) {
  if (client.closing || client.close_after_flush || client.wait == Wait::kLeaving) return;
  if (client.dedicated != nullptr) {
    AZIMUTH_CHECK(client.dedicated->owner() == &client);
    AZIMUTH_CHECK(!client.dedicated->closed());
  } else {
    // On a shared connection, such a client's commands would run unqueued or unguarded.
    AZIMUTH_CHECK(!client.transaction.active());
    AZIMUTH_CHECK(!client.opaque);
  }
  if (client.owed.any()) return;
  AZIMUTH_CHECK(client.transaction.settled());
  AZIMUTH_CHECK(!client.refused || client.refused->replies.empty());
}

void check_invariants(const RequestQueue& queue) {
  AZIMUTH_CHECK(queue.sent() <= queue.taken());
  AZIMUTH_CHECK(queue.taken() + queue.unsent_bytes() == queue.end());
  AZIMUTH_CHECK(queue.empty() ? queue.begin() == queue.end() : queue.begin() <= queue.end());
}

}  // namespace azimuth
#endif
