// Where a front hands over its client's requests. Each is forwarded, answered by azimuth, or has to
// wait for its turn. Called on the thread that owns the client.
#pragma once

#include <cstdint>

#include "proxy/command/forwarding.h"

namespace azimuth {

Step dispatch(Worker& worker, Client& client, const Request& request);

// Forwards the plain commands in [p, end) to the upstream that owes the client replies. Returns the
// first request that needs dispatch(). `frame` is scratch space.
const char* forward_run(Worker& worker, Client& client, RequestFrame& frame, const BlockRef& block,
                        const char* p, const char* end);

enum class StreamDecision : uint8_t {
  kGather,  // azimuth must see the request whole
  kWait,
  kStream,  // its entry is queued on client.dedicated, where its bytes are to follow
};
// For a large request of which only the `beginning` has come. It takes at least `needed` bytes.
StreamDecision stream_decision(Worker& worker, Client& client, const RequestFrame& beginning,
                               uint64_t needed);

}  // namespace azimuth
