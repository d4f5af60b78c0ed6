// The entry point for requests from a front (the code that speaks a client's protocol). Each
// request is forwarded, answered by azimuth, or made to wait. Called on the thread that owns the
// client.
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
  // The request's entry is queued on client.dedicated, and the caller sends the bytes there.
  kStream,
};
// Decides whether to stream a large request of which only `beginning` has arrived. The whole
// request has at least `needed` bytes.
StreamDecision stream_decision(Worker& worker, Client& client, const RequestFrame& beginning,
                               uint64_t needed);

}  // namespace azimuth
