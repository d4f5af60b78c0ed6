// Makes a worker at the primary's node carry writes to the voters before it takes more of them
// (health/replication/README.md, "Replication goes first").
//
// A connection to Redis is a *bulk writer* for a second after it had 32 KiB of requests to send at
// once, with `async` writes among them. While a voter's tunnel is behind, a bulk writer sends
// nothing and reads no reply, so its writes are not acknowledged either.
//
// Invariants: no other connection waits. A writer that has waited reads its replies before it sends
// again, or its next requests would close the gate in front of those replies. TunnelPriority bounds
// the wait. Owned by one worker.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <deque>

#include "health/replication/tunnel_priority.h"
#include "proxy/base/event_loop.h"
#include "proxy/base/tunnel_board.h"

namespace azimuth {

class ReplicationFirst;

// A connection to the primary's Redis.
class BulkWriter {
 public:
  BulkWriter() = default;
  BulkWriter(const BulkWriter&) = delete;
  BulkWriter& operator=(const BulkWriter&) = delete;

 protected:
  virtual ~BulkWriter();
  // Call with the unsent bytes of a connection that carries `async` writes.
  void on_writes(ReplicationFirst& gate, std::size_t bytes) {
    if (bytes >= kBulkBytes) become_bulk(gate);
  }
  bool writes_in_bulk() const { return gate_ != nullptr; }
  // True: neither send nor read until on_tunnels_drained().
  bool waits_for_tunnels() { return gate_ != nullptr && ask_gate(); }
  // Reads once without asking waits_for_tunnels(), and then goes on as usual.
  virtual void on_tunnels_drained() = 0;

 private:
  friend class ReplicationFirst;
  static constexpr std::size_t kBulkBytes = 32 * kKiB;
  void become_bulk(ReplicationFirst& gate);
  bool ask_gate();

  ReplicationFirst* gate_ = nullptr;  // null: it is no bulk writer
  std::uint64_t bulk_until_ms_ = 0;
  bool waits_ = false;
};

class ReplicationFirst {
 public:
  // `board` outlives it.
  ReplicationFirst(uv_loop_t* loop, const TunnelBoard& board) : loop_(loop), board_(board) {}

  // While this is off, no writer waits.
  void set_on(bool on) { on_ = on; }
  // Lets the waiting writers go on, if no tunnel is behind. Call in each turn, before any flush.
  void release() {
    if (!waiting_.empty()) release_waiting();
  }
  // Must be called before the loop ends. Nobody waits or is called afterwards.
  void close();

  // One voter's tunnel on this worker.
  class Tunnel {
   public:
    // `offset` is how far the tunnel has read, or 0 if it is not to go first now.
    void on_change(const ReplicationFirst& gate, std::uint64_t offset, bool line_is_full);
    bool is_behind() const { return priority_.is_behind(); }

   private:
    TunnelPriority priority_;
    TunnelBoard::Place place_;
  };

 private:
  friend class BulkWriter;
  bool is_shut() const;
  void release_waiting();

  uv_loop_t* loop_;
  const TunnelBoard& board_;
  std::deque<BulkWriter*> waiting_;
  Timer recheck_;  // a tunnel on another worker wakes nobody here
  bool on_ = true, closed_ = false;
};

}  // namespace azimuth
