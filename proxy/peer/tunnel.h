// The near end of tunnels: a port on loopback, one for each epoch, that the local Redis replicates
// from. Its bytes travel on a stream to its source, the leader of the epoch or a member that feeds
// from there, whose Redis answers.
//
// Invariants: listens on 127.0.0.1 only; a connection that comes before the source is known is
// held, not refused (Redis would wait a second before the next), and so is one that follows copies
// which came to nothing (copy_retry.h); bytes of the primary reach Redis
// only as far as SyncGate has let them (I5); after cut() not one byte more does. At most
// kTunnelConnectionsMax connections: a newer one ends the oldest. Owned by one worker.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "health/redis/server_release.h"
#include "health/replication/copy_retry.h"
#include "proxy/base/event_loop.h"
#include "proxy/base/owned_list.h"
#include "proxy/net/acceptor.h"
#include "proxy/net/socket.h"
#include "proxy/net/tls_faults.h"
#include "proxy/peer/links.h"
#include "proxy/peer/relay_sync.h"
#include "proxy/peer/tunnel_batch.h"

namespace azimuth {

class TunnelListener {
 public:
  struct Hooks {
    // The gate has refused the primary's answer; `why` is what it saw.
    std::function<void(std::uint64_t epoch, const std::string& why)> on_refused;
    // How the replica catches up; now and then while it does.
    std::function<void(const SyncNews&)> on_sync = {};
    // The replica has connected, and has been sent nothing yet.
    std::function<void()> on_accepted = {};
  };

  // `links` outlives it. `announced`: see SyncGate; empty lets any replica in.
  TunnelListener(Links& links, std::uint64_t epoch, std::string announced, Hooks hooks);
  ~TunnelListener();

  // The port, chosen by the kernel. With `tls` it speaks only TLS.
  Result<std::uint16_t> open(std::shared_ptr<const TlsContext> tls = nullptr);
  // Where the source is, and the lineage that may be copied from it. May be called again: when its
  // address changes, connections that exist stay on their streams; when it is another node, they
  // end, and Redis dials again at once, to go on there. `offset_to_keep`: see SyncGate.
  void set_source(const SocketAddress& address, std::string_view node, std::string_view replid,
                  std::uint64_t offset_to_keep = 0);
  // Which server the local Redis is: a copy that it cannot load does not begin.
  void set_release(const ServerRelease& release);
  // Where it could accept nothing, for want of descriptors, it tries again.
  void accept_again();
  // Lets small writes that come in quick succession gather in `batch` for up to 5 ms. `batch` must
  // outlive this listener, and serve no other. Null ends the batches.
  void set_batch(TunnelBatch* batch);
  // Writes all that has gathered.
  void write_batch();
  // Closes everything at once; accepts nothing any more.
  void cut();

  std::uint64_t epoch() const { return epoch_; }
  // The node last given to set_source(); empty before the first call.
  const std::string& source() const { return node_; }
  std::size_t connections() const { return tunnels_.size(); }

 private:
  class Tunnel;
  void on_accept(int fd);
  void end_all();
  bool joins_batch(Tunnel& tunnel, std::string_view bytes);
  // Moves the batch to its tunnel's own queue.
  void take_batch();
  // Those that are held go on, as soon as they may.
  void begin_all();

  Links& links_;
  const std::uint64_t epoch_;
  const std::string announced_;
  Hooks hooks_;
  std::vector<char> scratch_;
  std::uint64_t accepted_ = 0;
  bool cut_ = false;
  Acceptor socket_;
  std::shared_ptr<const TlsContext> tls_;
  TlsRefusalLog tls_refusals_;
  CopyRetry retry_;
  Timer retry_timer_;
  struct {
    TunnelBatch* shared = nullptr;
    Tunnel* tunnel = nullptr;  // for which `shared` may hold bytes
    std::size_t bytes = 0;
    std::uint64_t first_ms = 0, last_ms = 0;  // when its first bytes came, and when any last did
    Timer timer;
  } batch_;
  std::mt19937_64 random_{std::random_device{}()};
  SocketAddress source_;
  std::string node_;
  std::string replid_;
  std::uint64_t offset_to_keep_ = 0;
  ServerRelease release_;
  OwnedList<Tunnel> tunnels_;
  std::vector<std::unique_ptr<Tunnel>> buried_;
};

}  // namespace azimuth
