// What one worker knows of the read leases (health/replication/read_leases.md) of the replicas that
// it reads at.
//
// This node's own lease is checked when a read is routed. Another member's lease is checked at each
// batch's gate (peer/lease_note.h), and the last result only guides the routing. Owned by one
// worker.
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "conf/instant.h"
#include "conf/limits.h"
#include "conf/read_lease.h"
#include "proxy/data/clients/client.h"

namespace azimuth {

class ReplicaUpstream;
class Worker;

class LeaseCheck {
 public:
  explicit LeaseCheck(Worker& worker) : worker_(worker) {}

  // Whether the client's reads at a replica need a lease. That is never so outside a cluster.
  bool applies(const Client& client) const {
    return needs_read_lease(client.session.consistency, client.session.durability) && in_cluster();
  }

  // --- this node's replica
  // Returns its lease for the reads of `epoch` that have already arrived.
  ReadLease own(std::uint64_t epoch) const;
  // Has the control thread obtain a lease, and renew it for a while.
  void want_own();

  // --- another member's replica
  // Returns the last gate's result, or LeaseStanding::kAwaited if that is outdated.
  ReadLease expected(std::uint8_t seat) const;
  // Records a gate's result. Returns true if the reads that wait for this lease can go on.
  bool on_checked(std::uint8_t seat, LeaseStanding standing);
  // Call when another replica takes the seat.
  void forget(std::uint8_t seat) { seats_[seat] = {}; }
  // Asks for a missing lease now and then, since no batch of reads does.
  void poll(ReplicaUpstream& upstream);

  // --- waiting
  // Returns the time, on the worker's clock, until which a read that has found `standing` waits
  // before it is routed anew. Returns nothing if the read goes on now.
  std::optional<std::uint64_t> wait_until_ms(std::uint8_t seat, LeaseStanding standing);

 private:
  bool in_cluster() const;

  Worker& worker_;
  Instant wanted_at_;
  // When reads have first and last found the lease awaited, without any other result in between.
  struct Silence {
    std::uint64_t first_ms, last_ms;
  };
  struct Seat {
    LeaseStanding standing = LeaseStanding::kAwaited;
    std::uint64_t checked_ms = 0, polled_ms = 0;
    std::optional<Silence> silence;
  };
  std::array<Seat, kReplicasReadMax> seats_;
};

}  // namespace azimuth
