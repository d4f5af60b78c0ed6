// What gossip, leadership and the local Redis know, put into the words of others: the topology that
// the workers route by, what leadership is told of a peer, what /status shows of the group.
//
// Invariants: members are nodes with a Redis, ordered by id, each once; the primary is named only
// when its Redis is promoted (commands may be sent there). Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "conf/endpoint.h"
#include "health/config/cluster_config.h"
#include "health/gossip/gossip.h"
#include "health/leadership/leadership.h"
#include "health/redis/local_redis.h"
#include "proxy/base/directory.h"
#include "proxy/group/status/report.h"
#include "proxy/peer/peer_node.h"
#include "router/topology.h"

namespace azimuth {

// One moment of the group, as one node sees it. The pointers are borrowed.
struct GroupSight {
  const NodeRecord& self;
  std::vector<const NodeRecord*> others;  // by id
  const GroupView& view;
  Endpoint redis;  // of a member
  const std::vector<Fork>& forks;
  // The other members that an election would wait for (MembersState::with_redis).
  std::span<const std::string> remembered = {};
};

// The ids of the members that other nodes do not read from, and that DNS and Sentinel answers leave
// out: the impaired members of each region's worst zone (I17). That zone has the highest share of
// bad probes, or the first name among equals. Avoiding several zones could overload the remaining
// ones.
std::vector<std::string> avoided_members(const GroupSight& sight);
// The remembered members that neither vote nor were removed.
std::vector<std::string> non_voters(const GroupSight& sight);
// Whether `node` votes, or is about to. A sidecar's `electorate` is empty.
bool has_or_gets_vote(const NodeRecord& node, const Electorate& electorate);
// The warnings about impaired members and slow disks, this node included.
Findings health_findings(const GroupSight& sight);
// Whether the cluster would wait for an operator after a power cut (health/operations/power_cut.h).
// Returns nullopt on a client node, and while no majority has a primary.
std::optional<Finding> power_cut_outlook(const GroupSight& sight, const policy::Core& core);
Topology topology_of(const GroupSight& sight);
// The other nodes of this group that are not known to be dead, sidecars included.
std::vector<PeerNode> living_peers(const GroupSight& sight);
// Those of them that say where they serve clients.
std::vector<DirectoryEntry> listed_peers(const GroupSight& sight);
// Who leads, for a node that neither votes nor has a Redis: leaders do not write to it, there may
// be thousands. What the newest epoch's leader says of itself. `known`: the newest epoch that it
// has heard of until now; it does not go back behind that.
GroupView view_by_gossip(const std::vector<const NodeRecord*>& others, std::uint64_t known,
                         std::uint32_t founding = 0);
// The voters of the group that such a node follows.
std::vector<std::string> voters_by_gossip(const std::vector<const NodeRecord*>& others,
                                          std::uint32_t founding);
// Another group in which most of those `voters` are now (GroupState::founding): they have lost
// their disks, and nobody can lead the old one any more. 0: none.
std::uint32_t founded_anew(const std::vector<const NodeRecord*>& others,
                           const std::vector<std::string>& voters, std::uint32_t founding);
// The history that a leader's record tells of, of which such a node keeps what it has heard:
// `forks` as far as this leader's goes on from there, and its own beginning. At most kForksMax
// epochs, and none before `first`: those of a group that was founded anew are called as the old
// one's.
void follow_history(std::vector<Fork>& forks, const NodeRecord& leader, std::uint64_t first = 0);
// All of it but the run id.
config::Sight config_sight(const NodeRecord& self, const std::vector<const NodeRecord*>& others,
                           const GroupView& view);
PeerFacts peer_facts(const NodeRecord& record);
// What a record says in `release`: kind, major and minor; 0: not known.
std::uint32_t release_number(const ServerRelease& release);
// Such a number for people: "Redis 7.0".
std::string release_text(std::uint32_t number);
// What a record says in `readable`: the primary is promoted, the replica in sync with it.
bool is_readable(const LocalRedis& local, const GroupView& view);
// Fills in role, epoch, primary, members, cluster and why.
void describe(const GroupSight& sight, NodeReport& report);

}  // namespace azimuth
