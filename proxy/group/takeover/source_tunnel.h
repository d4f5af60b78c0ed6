// A port on loopback through which the local Redis replicates from the source. Redis never learns
// the source's address, so it cannot go back there by itself (I5), and needs no TLS settings for
// it.
//
// Invariants: one connection at a time, and a newer one replaces it. The source is read only as
// fast as Redis takes the bytes (I8). Owned by the control thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "health/replication/ack_filter.h"
#include "proxy/group/redis/redis_socket.h"
#include "proxy/net/acceptor.h"

namespace azimuth {

class SourceTunnel {
 public:
  explicit SourceTunnel(uv_loop_t* loop);

  // Listens unless it does already, and returns the port; 0 if none can be had. With `tls`, the
  // port speaks only TLS.
  std::uint16_t open(std::shared_ptr<const TlsContext> tls);
  // Where connections lead. Another address ends the one that there is; one of size 0 lets none in.
  void lead_to(const SocketAddress& source, TlsTarget tls);
  void close();
  // What the source said instead of accepting the last PSYNC; empty if it accepted.
  const std::string& refusal() const { return refusal_; }

 private:
  void on_accept(int fd);
  void from_replica(std::string_view bytes);
  void from_source(std::string_view bytes);
  void cut();

  uv_loop_t* loop_;
  Acceptor listener_;
  std::uint16_t port_ = 0;
  std::shared_ptr<const TlsContext> listener_tls_;
  SocketAddress address_;
  TlsTarget tls_;
  RedisSocket replica_, source_;
  AckFilter requests_;
  bool asks_sync_ = false;  // PSYNC has been sent, and not answered
  std::string refusal_;
};

}  // namespace azimuth
