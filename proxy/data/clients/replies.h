// What a complete reply means for its client: the counters, the session's state, and whether the
// client may go on. Each request that Upstream::forward() counted ends in one of these functions,
// unless its client is disconnected first. Called on the thread that owns the client.
#pragma once

#include <cstddef>
#include <string>

#include "proxy/data/clients/client.h"
#include "proxy/redis/connector.h"
#include "proxy/redis/reply_intake.h"

namespace azimuth {

// Call these two for replies whose bytes have already been delivered to the client. `type` is a
// reply's first byte.
void on_run_replied(Worker& worker, Client& client, const Entry& first, const ReplyRun& run);
void on_replied(Worker& worker, const Entry& entry, char type, size_t bytes);
// Handles a reply that was buffered whole. Azimuth delivers the reply to the client, or consumes
// it.
void on_whole_reply(Worker& worker, const Entry& entry, const std::string& text);
// Answers the request with azimuth's own error, which `entry.canned` selects.
void on_canned(Worker& worker, const Connector& connector, const Entry& entry);
// Call when the client has no outstanding replies. Returns its dedicated connection to the pool if
// possible, and resumes the client.
void on_drained(Worker& worker, Client& client);

}  // namespace azimuth
