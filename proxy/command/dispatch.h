// The entry point for requests from a front (the code that speaks a client's protocol). Each
// request is forwarded, answered by azimuth, or made to wait. Called on the thread that owns the
// client.
#pragma once

#include <cstdint>

#include "proxy/command/forwarding.h"

namespace azimuth {

Step dispatch(Worker& worker, Client& client, const Request& request);

// The fast path for pipelines. Forwards the leading commands in [p, end) that need no special
// handling, on the connection that carries the client's outstanding requests. Returns a pointer to
// the first request that was not forwarded, and so needs dispatch(). `frame` is scratch space.
const char* forward_run(Worker& worker, Client& client, RequestFrame& frame, const BlockRef& block,
                        const char* p, const char* end);

enum class StreamDecision : uint8_t {
  kGather,  // Buffer the request until it is complete, and then dispatch it.
  kWait,
  // The caller sends the request's bytes to client.dedicated as they arrive. That connection
  // already expects the reply.
  kStream,
};
// Decides whether to stream a large request of which only `beginning` has arrived. The whole
// request has at least `needed` bytes.
StreamDecision stream_decision(Worker& worker, Client& client, const RequestFrame& beginning,
                               uint64_t needed);

}  // namespace azimuth
