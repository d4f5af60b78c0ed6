// What a node's process holds in memory: gone when it ends. Owned by its Node.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "proxy/group/replication/copies.h"
#include "tests/sim/azimuth_process.h"
#include "tests/sim/node.h"
#include "tests/sim/world.h"

namespace azimuth::sim {

// The stand-in for proxy/group/config/config_keeper.h.
struct Node::Keeper {
  Keeper(config::Settings settings, config::Store store)
      : machine(std::move(settings), std::move(store)) {}

  config::ClusterConfig machine;
  config::Sight sight;
  std::map<std::uint64_t, TakeVerdict> requests;
  bool peers_changed = true;
  bool due = true;       // the machine has had an input, or its wake-up has come
  bool crashed = false;  // at a save of this turn
  Instant wakeup = kNever;
  // What the last turn has published.
  Instant reads_until{};
  bool outdated = false;
  // The connection to Redis.
  std::uint64_t redis = 0;       // the generation of the process; 0: not connected
  std::uint64_t connection = 0;  // counts; replies of an older one are void
  Instant connect_at{};
};

struct Node::Process {
  Process(World& world, Node& node, std::size_t index, const NodeRecord& record,
          const LeadershipSettings& settings, std::optional<GroupState> saved, Instant now)
      : gossip(record, GossipTimes{}, now),
        leadership(settings, std::move(saved), record.boot, now),
        workers(world, index, node.clock_, node.standstill_, node.worker_settings()),
        copies(workers.shared().lease.safe,
               [&node](const std::string& to, const GroupMessage& message) {
                 node.send(to, message);
               }),
        announcer(published, node.announcer_hooks()) {}

  Gossip gossip;
  Leadership leadership;
  std::unique_ptr<RedisPilot> pilot;  // of a member
  std::unique_ptr<Keeper> keeper;     // where the plan changes users
  AzimuthProcess workers;
  Copies copies;

  // What has been passed on, so that only what is new is.
  std::map<std::string, PeerFacts> told_peers;
  LocalRedis told_redis;
  NodeRecord told_record;
  RedisOrder told_order;
  bool told_any_redis = false;
  bool unsaved = false;  // the last save has failed
  bool departs = false;
  // Otherwise it has no lease, and sends nothing but gossip.
  bool has_say() const { return !unsaved && !departs; }

  Time armed = 0;  // the tick that is under way
  std::uint64_t ticks = 0;
  Time ticks_since = 0;

  // The pilot's connection.
  std::uint64_t connection = 0;  // counts; commands and replies of an older one are void
  bool connected = false;
  Time command_due = 0, reply_due = 0;

  // The tap and the tunnel.
  bool want_tap = false;
  enum class Tap : std::uint8_t { kNone, kAttaching, kAttached } tap = Tap::kNone;
  std::uint64_t tap_number = 0;
  std::string tap_replid;  // whose stream it is
  Time tap_due = 0;
  std::uint64_t want_tunnel = 0, tunnel_epoch = 0;
  std::uint16_t tunnel_port = 0;
  std::string wanted_source, source;  // of the tunnel: that it was told, that it has
  std::uint64_t followed_epoch = 0;

  // What the worker is told.
  GroupView published;
  Announcer announcer;
  // Of a sidecar: what it knows by gossip alone.
  GroupView heard;
  std::vector<Fork> history;
  bool topology_stale = true;
  std::shared_ptr<const Topology> topology = std::make_shared<const Topology>();
  std::string promoted;  // run_id of the process that was last seen promoted

  // The data path of those who only write.
  std::uint64_t in_flight = 0;
  std::uint64_t reign = 0;  // counts; what has not been answered when it ends is given up
  bool told_drained = false;
  std::vector<Awaited> awaited;  // writes that wait until enough voters have them
  bool asks_again = false;       // ... who are asked anew in a moment
  // How many replicas must have a quorum write: as its workers and links are told while it leads;
  // and what leaders have told on the links to them, by machine and epoch.
  std::size_t quorum = 0;
  std::vector<std::string> counted;  // of whom
  std::map<std::pair<std::size_t, std::uint64_t>, std::size_t> told_quorum;
  std::uint64_t upstream = 0;  // the Redis process that the workers are connected to; 0: none
  Time upstream_from = 0;      // they connect anew from here on
};

}  // namespace azimuth::sim
