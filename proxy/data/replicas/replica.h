// Reads at a replica: which reads go there, and how azimuth knows that the answers can be trusted.
//
// The replica is normally the one next door, this node's own Redis. If that does not follow the
// primary, and always for a sidecar, it is one of up to kReplicasReadMax others in the region,
// reached by streams of peer links (router/route.h, replicas_for). Each of them has a seat. One is
// this node's home, which gets every read that its gate lets pass unless it owes clearly more
// answers than another (router/route.h).
//
// Three things are known about a replica:
//   - How far it has applied the primary's history, at least. The tap pushes this
//     (base/applied.h); other nodes' replicas say it with their answers. It decides where a read
//     is worth trying, and wakes reads that wait for their floor.
//   - How old that state is (session/freshness.h). A member always has proofs of that, and passes
//     them on to those who read there. Where they will not do, the primary is asked.
//   - What the replica was when it read. A ROLE goes in front of each batch of reads, on the same
//     connection. Its answer names the port from which the replica replicates, and each epoch has
//     a port of its own. This proves that the reads behind it were answered by a replica that was
//     connected to this epoch's primary and had applied what the session has seen, whatever
//     anybody believed when they were sent.
// If that proof fails, or the replica is silent for kReplicaSilenceMsMax, the primary is asked
// instead for everything that the replica still owes. Nothing behind an unproved ROLE has reached
// a client by then.
//
// A session that reads here may have seen more than its floor says. That is harmless as long as it
// keeps reading here, because a Redis process that follows one primary only moves forward.
// `generation` counts the moments at which this may have ended; a floor from an older generation
// is complete again after one answer from the primary, or a later proof. So a session of one
// connection keeps its seat until the primary has answered it. A session of several connections,
// whose reads have positions (scopes.h), may read wherever its floor has been applied.
//
// Owned by one worker.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "proxy/base/event_loop.h"
#include "proxy/base/proof_board.h"
#include "proxy/data/clients/parking.h"
#include "proxy/data/replicas/lease_check.h"
#include "proxy/net/socket.h"
#include "proxy/peer/tunnel_batch.h"
#include "router/read_sample.h"
#include "router/route.h"
#include "router/topology.h"
#include "session/freshness.h"

namespace azimuth {

class Backend;
class ReplicaUpstream;

class Replica {
 public:
  explicit Replica(Backend& backend);
  void close() { timer_.close(); }

  // The replica in one seat.
  struct Place {
    int member = -1;  // index in the topology; -1: the seat is empty
    bool near = false;
    bool in_zone = false;  // in this node's zone
    std::uint64_t epoch = 0;
    std::uint16_t port = 0;  // that its Redis replicates from in this epoch
    std::uint64_t key = 0;   // hash of member, port and epoch; the same on all workers
    std::string node;        // if not near: the node's id
    SocketAddress address;   // if not near: the node's peer endpoint, or the followed server
    Endpoint server;         // if followed: what `address` was resolved from
    std::string replid;      // if followed: stands for the epoch in place of `port`

    friend bool operator==(const Place& a, const Place& b) {
      return a.member == b.member && a.near == b.near && a.epoch == b.epoch && a.port == b.port &&
             a.node == b.node && a.replid == b.replid && a.address == b.address;
    }
  };

  void set_topology(const Topology& topology);
  const Place& place(std::uint8_t seat) const { return places_[seat]; }
  bool there(std::uint8_t seat) const { return places_[seat].member >= 0; }
  static_assert(kReplicasReadMax == 2);
  bool there() const { return there(0) || there(1); }
  // The replica in use is this node's own.
  bool next_door() const { return places_[0].near || places_[1].near; }
  // Two replicas are in use, so one may lack what a client has seen at the other.
  bool several() const { return there(0) && there(1); }
  std::uint32_t generation() const { return generation_; }

  // Returns the connection for a read of `bytes`, and counts the reason. Null: the read goes to the
  // primary, or the client now waits briefly (Wait::kReplica) for a replica to reach its floor.
  Upstream* choose(Client& client, const CommandRow& row, std::size_t bytes);
  // Whether the client's next reads would follow its outstanding requests to the primary, and are
  // worth deferring instead (router/read_deferral.h). Cheap, and ignores the replica's state.
  bool may_defer(const Client& client) const;
  // Call if may_defer() is true and reads have arrived. Returns true if a replica is likely to take
  // them once the outstanding replies have come.
  bool takes_back(Client& client);
  // Whether a request of at least `bytes` is worth gathering, because a replica may answer it.
  bool may_take(const Client& client, const CommandRow& row, std::uint64_t bytes) const;
  // While the node is cut off: the connection that would now take a read which waits for the
  // primary, with its gate in place; null if none would.
  ReplicaUpstream* substitute(Client& client, std::size_t bytes);
  // Gets ready for the client's reads as its first read would, so that pick() knows the replica.
  // True: the client now waits briefly (Wait::kReplica).
  bool prepare_or_wait(Client& client);
  // Counts `reads` that follow earlier requests of the client to the primary, without choose().
  void count_followers(const Client& client, const Upstream& primary, std::uint32_t reads);
  // Where a read would go right now. pick() changes nothing; `row` is null for an unknown command.
  struct Pick {
    std::uint8_t seat = 0;
    Route route;
    ReplicaSight seen;
  };
  Pick pick(const Client& client, const CommandRow* row, const SessionView& view,
            const Scope::Sight& shared, bool blocks = false, std::size_t bytes = 0) const;

  LeaseCheck& leases() { return leases_; }
  // The proofs, with the newest one from this member's control thread. Call it at each tick too, so
  // that no proof is missed: a replica reaches an older proof's offset sooner.
  Freshness& freshness() const {
    if (proofs_.board.number() != proofs_.fetched) [[unlikely]]
      fetch_proof();
    return proofs_.known;
  }
  // The reads that are reported to the primary by TOUCH, for its eviction policy.
  ReadSample& sample() { return sample_; }
  // A connection to the replica has ended, so the next may reach another process. If it `failed` to
  // answer, a remote replica is avoided for a second.
  void on_lost(std::uint8_t seat, bool failed, std::uint64_t read_by_ms);
  // A connection of an earlier generation has answered reads, which ran before `read_by_ms`.
  void on_earlier_read(std::uint64_t read_by_ms) {
    generation_ms_ = std::max(generation_ms_, read_by_ms);
  }
  // Resumes the clients that wait for a connection to a replica, its first answer or its lease.
  void on_news();
  // The replica has reported its offset.
  void on_offset(std::uint8_t seat, std::uint64_t offset);
  // Resumes the clients whose floor has been applied, or whose time is up.
  void on_applied();
  // All connections to replicas, including replicas that have lost their seat.
  std::vector<ReplicaUpstream*>& connections() { return connections_; }
  // True while the timer that tends the connections is running.
  bool awake() const { return timer_.running(); }
  // Makes the client wait briefly (Wait::kEpoch) for this node to learn of `epoch`.
  void wait_for_epoch(Client& client, std::uint64_t epoch);

 private:
  ReplicaUpstream* connection(const Client& client, std::uint8_t seat) const;
  std::uint64_t applied(std::uint8_t seat) const;
  ReplicaSight sight(const Client& client, std::uint8_t seat, const Scope::Sight& shared,
                     std::size_t bytes = 0) const;
  Pick look(const Client& client, std::uint8_t seat, const CommandRow* row, const SessionView& view,
            const Scope::Sight& shared, bool blocks, std::size_t bytes) const;
  // True if the route leads to the seat's replica.
  bool goes_to_replica(const Pick& pick) const {
    return there(pick.seat) && pick.route.member == places_[pick.seat].member;
  }
  std::vector<Place> places_of(const Topology& topology) const;
  void move(std::uint8_t seat, Place place);
  void require(Client& client, ReplicaUpstream& upstream, const Pick& pick, const Position& floor);
  bool complete_floor(Client& client);
  bool wait_for_replica(Client& client, const Pick& pick);
  bool wait_for_lease(Client& client, const Pick& pick);
  void want_lease(const Client& client);
  bool has_reached(std::uint8_t seat, const Position& floor) const;
  struct Waiter;
  void wait(Client& client, const Position& floor);
  void watch(const Client& client, const Waiter& waiter, bool first);
  void note_reader(const Client& client);
  void on_timer();
  void start_timer(bool anew = false);
  void fetch_proof() const;
  void ask_for_proof();
  void count_reads();

  Worker& worker_;
  Backend& backend_;
  Timer timer_;
  std::uint64_t epoch_ = 0;
  std::array<Place, kReplicasReadMax> places_;  // by seat
  std::uint8_t home_ = 0;                       // the seat that this node prefers
  // By seat: the highest offset that a remote replica has reported in this epoch.
  std::array<std::uint64_t, kReplicasReadMax> reported_offsets_{};
  std::uint32_t generation_ = 1;
  // All that was read in earlier generations was read before this.
  std::uint64_t generation_ms_ = 0;
  std::uint64_t started_ms_ = 0;
  struct {
    int member = -1;
    std::uint64_t until_ms = 0;
  } avoided_;
  bool choose_anew_ = false;
  Reason last_detour_ = Reason::kNotReady;  // why a read last went to the primary
  mutable struct {
    const ProofBoard& board;
    std::uint64_t fetched = 0;  // the number of the last proof from `board`
    Freshness known = {};       // to be used through freshness()
  } proofs_;
  LeaseCheck leases_{worker_};
  ReadSample sample_;
  std::uint64_t ticked_ms_ = 0;
  std::uint64_t last_read_ms_ = 0;       // of a read that a replica could have answered
  Identity* last_reader_ = nullptr;      // that read's identity
  std::uint64_t asked_ms_ = 0;           // when proofs were last due
  std::uint64_t polled_ms_ = 0;          // when this worker last turned to the primary for one
  std::uint32_t tightest_bound_ms_ = 0;  // of recent bounded-staleness reads; 0: none
  struct Waiter {
    Ticket ticket;
    Position floor;
    std::uint64_t until_ms;
    std::uint8_t seat;      // kNoSeat: any will do
    bool for_news = false;  // instead of for `floor`
    TunnelBatch::Hold batch_hold = {};
  };
  std::vector<Waiter> waiters_;
  std::vector<ReplicaUpstream*> connections_;
};

}  // namespace azimuth
