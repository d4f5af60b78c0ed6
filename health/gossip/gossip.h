// Who is there: SWIM with Lifeguard's suspicion, local health and refutation; records spread by
// piggyback, whole states by pages.
//
// Invariants: what is sent a period does not depend on the number of nodes; a record is overwritten
// only by the node that it is about (a higher incarnation or version), or by a verdict on it;
// memory is bounded by kGossipNodesMax. Packets come in decrypted and authenticated; one that does
// not parse changes nothing. Of two nodes that call themselves the same, one record stands, and one
// of the two falls silent. Pure; owned by the control thread. Sources: the SWIM paper (sections 3
// and 4), Lifeguard (arXiv 1707.00788). How it works: README.md.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "conf/instant.h"
#include "health/base/copy_needs.h"
#include "health/base/round_trip.h"
#include "health/gossip/clock_sight.h"

namespace azimuth {

// The times for a node that is near. For one that is not, they grow with its round trip.
struct GossipTimes {
  Duration probe_interval = milliseconds(200);  // one node is probed in each
  Duration probe_timeout = milliseconds(100);   // then others are asked to try (capped by RTT)
  // Least time under suspicion, with all confirming; grows with log10 of the nodes beyond ten.
  Duration suspicion = milliseconds(600);
  unsigned indirect_probes = 3;
  unsigned suspicion_most_factor = 4;  // most time, unconfirmed: suspicion times this
  unsigned remote_region_factor = 4;   // all times for nodes of another region
};

enum class NodeStatus : std::uint8_t { kAlive, kSuspect, kDead, kLeft };

// What a node says of itself. Everything but `status` and `incarnation` is its own to say.
struct NodeRecord {
  std::string id, zone, region;  // at most kNameBytesMax each
  // "host:port" of its peer endpoint, UDP and TCP; at most kGossipAddressBytesMax.
  std::string address;
  std::uint64_t boot = 0;         // differs at each start of its process
  std::uint32_t incarnation = 0;  // raised to refute a suspicion
  std::uint32_t version = 0;      // raised when anything below changes
  NodeStatus status = NodeStatus::kAlive;
  bool member = true;  // has a Redis
  bool wants_vote = true;
  bool has_state = false;
  bool redis_ready = false, redis_empty = true;
  bool readable = false;        // a replica that is in sync: may serve reads
  bool counts_reads = false;    // its Redis evicts what is read least (LocalRedis)
  bool hasty = false;           // by its clock keys expire before they do at the primary's Redis
  bool shares_config = false;   // its release keeps users and settings alike (health/config)
  bool outdated = false;        // its Redis may lack the cluster's latest users, and is not read
  bool users_alike = false;     // the leader has found its Redis's users to be the primary's
  bool direct_clients = false;  // are connected to its Redis (direct_clients.h)
  bool sentinels = false;       // likewise
  bool members_differ = false;  // it leads, and has found members with other users or settings
  bool can_leave = false;       // its release knows `azimuth leave` (leave.h)
  bool has_left = false;        // its cluster was dissolved
  bool forwards = false;        // there is no cluster yet, and it passes requests on to the source
  std::uint32_t bootstrap_expect = 1;
  bool tries_tcp = false;      // its release tries other members by TCP, and expects to be tried
  bool redis_loading = false;  // its Redis is reading its data at this moment
  bool knows_regions = false;  // its release obeys Electorate::region
  bool marks_cursors = false;  // its release does (session/scan_cursor.h)
  std::uint64_t epoch = 0;     // that it follows, or leads
  std::string leader;          // of that epoch, as it knows
  std::string replid;          // of its Redis
  std::uint64_t offset = 0;    // applied by its Redis
  // As a replica it follows the primary of `epoch` through this port of its node's; 0: it does not.
  std::uint16_t replica_port = 0;
  // Of the epoch that it leads: the offset where its history begins, and the epoch that it goes on
  // from (0: from nothing). For those who keep no state of the group.
  std::uint64_t begin = 0, after = 0;
  std::uint32_t founding = 0;  // of its group (GroupState), or the one that it follows; 0: none yet
  std::uint32_t release = 0;   // of its Redis (release_number); 0: not known
  // Where it serves clients (proxy/base/directory.h); opaque to gossip. Together with `address`, at
  // most kGossipAddressBytesMax.
  std::string listing = {};
  std::uint32_t lease_ms = 0;  // its cluster.lease_ms, if it has a Redis; 0: not known
  bool diverged = false;       // its Redis has failed to apply a write (LocalRedis)
  CopyNeeds needs = {};        // of its Redis, if that leads or has diverged

  bool lives() const { return status == NodeStatus::kAlive || status == NodeStatus::kSuspect; }
  friend bool operator==(const NodeRecord&, const NodeRecord&) = default;
};

struct GossipOutbox {
  struct Packet {
    std::string to;  // "host:port"
    std::string bytes;
  };
  std::vector<Packet> packets;
  enum class News : std::uint8_t {
    kJoined,
    kUpdated,
    kSuspect,
    kAlive,
    kDead,
    kLeft,
    kIdTaken,
    kClock
  };
  struct Event {
    News news;
    std::string id;
    // For people: who accuses; kIdTaken: whom we share our id with, and where; kClock: how far ours
    // is ahead of its.
    std::string text;
    std::string address = {};  // kIdTaken: where the other node's packets come from
  };
  std::vector<Event> events;
  std::vector<std::string> pinged;  // ids of the nodes whose pings_of() has changed
};

class Gossip {
 public:
  Gossip(NodeRecord self, GossipTimes times, Instant now);
  ~Gossip();

  // Numeric addresses to introduce ourselves to as long as nobody else is known, and now and then
  // after; at most kGossipSeedsMax, our own may be among them.
  void set_seeds(std::vector<std::string> seeds);
  // Own facts; id, boot, incarnation, version, status and `hasty` are kept by gossip itself. A
  // change is told at once; one of the offset alone goes along with what is sent anyway.
  void update_self(const NodeRecord& facts);
  void on_tick(Instant now, std::uint64_t random);
  // `from`: "host:port" that the packet came from.
  void on_packet(Instant now, std::string_view from, std::string_view bytes, std::uint64_t random);
  // What makes the time of day of an Instant here, since 1970; as often as it may have changed.
  void set_day(Duration since_1970);
  // How far that node's clock is ahead of ours; none: it does not say.
  std::optional<ClockSight::Ahead> clock_of(std::string_view id) const;
  // Empty for a node that is unknown or has not answered yet. A dead one has no `answers`.
  PingRecord pings_of(std::string_view id) const;
  // Pings a living node out of turn, at most every 50 ms. Its silence raises no suspicion.
  void ping(Instant now, std::string_view id);
  // Evidence from elsewhere that a node lives (an authenticated packet of any kind from it). It
  // excuses a few missing answers; a node that never answers is suspected all the same.
  void on_heard(Instant now, std::string_view id);
  // Says goodbye to a few nodes, which tell the others. Nothing is sent or heard after.
  void leave(Instant now, std::uint64_t random);

  Instant next_wakeup() const;
  [[nodiscard]] GossipOutbox take_outbox();
  const NodeRecord& self() const;
  const NodeRecord* find(std::string_view id) const;
  std::vector<const NodeRecord*> nodes() const;  // without self, by id
  // Lifeguard's local health: 0 is well, up to 4 means that we ourselves are late.
  unsigned local_health() const;
  // Another node has our id, and had it first: this one says nothing until that one is gone.
  bool id_taken() const;

 private:
  struct Machine;
  std::unique_ptr<Machine> machine_;
};

}  // namespace azimuth
