// A port on loopback through which the local Redis replicates from the source, the external Redis
// that is being migrated. Redis never learns the source's address, so it cannot resync from the
// source after the migration and overwrite newer data (I5). Redis also needs no TLS settings for
// the source.
//
// Invariants: there is one connection at a time, and a new connection replaces the old one. The
// source is read only as fast as Redis takes the bytes (I8). Owned by the control thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "health/replication/ack_filter.h"
#include "proxy/group/redis/redis_socket.h"
#include "proxy/net/acceptor.h"

namespace azimuth {

class SourceTunnel {
 public:
  explicit SourceTunnel(uv_loop_t* loop);

  // Starts listening if needed. Returns the port, or 0 on failure. With `tls`, the port speaks only
  // TLS.
  std::uint16_t open(std::shared_ptr<const TlsContext> tls);
  // Sets the source's address. A change closes the current connection. While the address has size
  // 0, connections are refused.
  void lead_to(const SocketAddress& source, TlsTarget tls);
  void close();
  // Returns why the source refused the last PSYNC, or an empty string if the source accepted that
  // PSYNC.
  const std::string& refusal() const { return refusal_; }
  // Returns whether Redis has connected since the last call.
  bool take_dialed() { return std::exchange(dialed_, false); }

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
  bool dialed_ = false;
  std::string refusal_;
};

}  // namespace azimuth
