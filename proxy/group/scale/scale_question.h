// Asks the Kubernetes API for the `replicas` of one StatefulSet, as this pod's service account.
// This GET is all that azimuth ever sends there.
//
// Invariants: one request is open at a time, and is bounded in time and size. The service account's
// token goes only to a server whose certificate is verified by ca.crt, and never appears in a
// message. Owned by the control thread.
#pragma once

#include <uv.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/operations/scaling.h"
#include "proxy/group/redis/redis_socket.h"
#include "proxy/net/name_lookup.h"

namespace azimuth {

class ScaleQuestion {
 public:
  // `on_ended` is called from the event loop when the connection to the API server has ended. The
  // owner should then call poll() to get the answer.
  ScaleQuestion(uv_loop_t* loop, const ClusterSettings& cluster, std::function<void()> on_ended);

  // Starts a new request, and cancels any that is still open.
  void ask(Instant now);
  // Returns the result of the last ask() once it is ready, and nullopt before and after that. Call
  // this several times a second, because it also drives the name lookup and the timeout.
  std::optional<ScaleAnswer> poll(Instant now);
  void close();

 private:
  void connect();
  void read_reply(std::string_view why_closed);
  void fail(std::string trouble, std::string advice);
  void fail_to_reach(std::string_view why);

  const std::string set_, directory_;
  std::optional<Endpoint> server_;  // the API server's address; unset outside Kubernetes
  NameLookup lookup_;
  // The API server's addresses. connect() uses the last entry, which is removed if the attempt
  // fails.
  std::vector<SocketAddress> addresses_;
  // The cached TLS context. A failure resets it, so that the next request reads ca.crt again.
  std::shared_ptr<const TlsContext> tls_;
  RedisSocket socket_;

  std::optional<Instant> asked_;  // when the open request began; unset if none is open
  std::string request_, reply_;
  std::optional<ScaleAnswer> answer_;
};

}  // namespace azimuth
