// What a complete reply means for its client: the counters, the session's state, and whether the
// client may go on. Each request that Upstream::forward() counted ends in one of these functions,
// unless its client is cut first. Called on the thread that owns the client.
#pragma once

#include <cstddef>
#include <string>

#include "proxy/data/client.h"
#include "proxy/redis/connector.h"
#include "proxy/redis/reply_intake.h"

namespace azimuth {

// The bytes of these replies have been delivered already. `type` is a reply's first byte.
void on_run_replied(Worker& worker, Client& client, const Entry& first, const ReplyRun& run);
void on_replied(Worker& worker, const Entry& entry, char type, size_t bytes);
// A reply that was kept whole: it is delivered, or read by azimuth.
void on_whole_reply(Worker& worker, const Entry& entry, const std::string& text);
// The request is answered by an error of azimuth's.
void on_canned(Worker& worker, const Connector& connector, const Entry& entry);
// Call when the client has no outstanding replies. Returns its dedicated connection to the pool if
// possible, and resumes the client.
void on_drained(Worker& worker, Client& client);

}  // namespace azimuth
