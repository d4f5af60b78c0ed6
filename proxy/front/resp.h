// The front (the handler of one client protocol) for RESP. It reads from clients, splits the input
// into requests, and dispatches each request.
//
// Requests are dispatched directly from the worker's receive buffer. Only requests that are partial
// or have to wait are copied, to `client.input`. Requests above kStreamThresholdBytes are streamed
// instead of buffered. Owned by one worker.
#pragma once

#include <string_view>

#include "proxy/command/dispatch.h"
#include "proxy/data/front.h"
#include "session/request_framer.h"

namespace azimuth {

class RespFront final : public Front {
 public:
  explicit RespFront(Worker& worker) : worker_(worker) {}

  void on_readable(Client& client) override;
  void on_resume(Client& client) override;
  // Takes RESP requests that another front, such as REST, has generated. The bytes may come in
  // pieces of any size. The client must not be waiting.
  void feed(Client& client, std::string_view bytes) {
    on_bytes(client, {}, bytes.data(), bytes.data() + bytes.size());
  }

 private:
  const RequestLimits& limits(const Client& client) const;
  void on_bytes(Client& client, const BlockRef& block, const char* p, const char* end);
  // The next two methods return a pointer to the first unconsumed byte.
  const char* dispatch_all(Client& client, const BlockRef& block, const char* p, const char* end);
  const char* finish_partial(Client& client, const char* p, const char* end);
  Step dispatch_rewritten(Client& client, const char* begin);
  void dispatch_input(Client& client);
  void read_along(Client& client);
  void protocol_error(Client& client, std::string_view reply);

  // These methods bring a busy connection back to its replica (router/read_deferral.h).
  bool defer(Client& client, std::string_view bytes);
  bool are_replica_reads(const Client& client, std::string_view bytes);

  // These methods handle requests that have arrived only in part.
  void keep_input(Client& client, const BlockRef& block, std::string_view bytes);
  void scan_partial(Client& client);
  void stream_input(Client& client);
  bool begin_stream(Client& client, const RequestCursor& cursor, const BlockRef& block,
                    std::string_view bytes);
  const char* continue_stream(Client& client, const BlockRef& block, const char* p,
                              const char* end);
  bool splice_stream(Client& client);
  void end_stream(Client& client, bool well_formed);

  Worker& worker_;
  RequestFrame frame_;  // The frame of the request that is being dispatched.
};

}  // namespace azimuth
