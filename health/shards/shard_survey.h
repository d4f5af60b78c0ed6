// Decides which servers of a Redis Cluster to poll, whose view of the slots to believe, and which
// primary is the home server (which carries pub/sub and answers commands without keys). The result
// is a Topology. A "seed" is an address from the settings. The rules are in README.md. Pure.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "conf/settings.h"
#include "health/base/lookup.h"
#include "health/following/replica_users.h"
#include "health/redis/divergence.h"
#include "health/shards/shard_outage.h"
#include "health/shards/shard_service.h"
#include "health/shards/shard_view.h"
#include "router/topology.h"

namespace azimuth {

class ShardSurvey {
 public:
  // How many servers are polled constantly, in addition to the home server and the server whose
  // view of the slots is currently believed.
  static constexpr std::size_t kWatched = 3;
  // How many further servers may be polled at the same time. Each gets a temporary connection,
  // which serves a single poll.
  static constexpr std::size_t kVisitsMax = 8;

  explicit ShardSurvey(const ShardSettings& settings);

  // `replies` answer shard_questions(). `reached` is the numeric "host:port" behind `asked`, or
  // empty if no server was reached. An unknown endpoint is ignored.
  void on_replies(const Endpoint& asked, const std::string& reached,
                  std::span<const std::string> replies, Instant now);
  // `silent` says that the server has neither answered nor refused the connection.
  void on_trouble(const Endpoint& asked, const std::string& reached, std::string_view why,
                  Instant now, bool silent = false);
  // info_question() returns the INFO command to add to a poll, and on_info() takes its reply.
  std::vector<std::string_view> info_question(const Endpoint& asked) const;
  void on_info(const Endpoint& asked, std::string_view reply, Instant now);
  // Schedules an early poll of the server with this node id.
  void suspect(std::string_view id);
  // Recomputes the results of the getters below.
  void decide(Instant now);

  // Returns the servers that the caller should be polling now.
  std::vector<Endpoint> wanted(Instant now) const;
  // Returns the current topology. Its `shards` points to the same object until the slot map
  // changes, so callers can detect a change by comparing pointers.
  Topology topology() const;
  // Judges the current map by the latest polls.
  ShardService service() const;
  // `server` must be in a map that this survey has made.
  OutagePoll outage_poll(const ShardServer& server) const;
  // Returns a description of each server's current problem, by endpoint.
  std::map<std::string, std::string> troubles() const;
  // The endpoints of the replicas that have failed to apply a write.
  std::vector<std::string> diverged() const;
  // Returns the replicas whose users are compared with their primary's.
  std::vector<ReplicaUsers::Pair> replica_pairs() const;
  bool knows(std::string_view id) const { return view_.find(id) != nullptr; }
  const std::optional<ShardServer>& home() const { return home_; }
  // Returns the primaries that own slots, answer, and have not newly joined. The oldest
  // configuration epoch comes first.
  std::vector<ShardServer> settled_primaries(Instant now) const;
  // Returns the node id with which `asked` has answered its last poll, or "" if that has failed.
  std::string id_at(const Endpoint& asked) const {
    return find(asked) != nullptr && find(asked)->well ? find(asked)->own_id : "";
  }
  std::size_t server_count() const { return servers_.size(); }

 private:
  struct Server {
    Endpoint endpoint;
    bool seed = false;  // The endpoint is from the settings.
    // The endpoint has been a node's own IP address, not a name or a load balancer.
    bool direct = false;
    std::string id;         // The node id that the slot map lists at this endpoint, or empty.
    Instant due;            // When the next poll is due.
    bool answered = false;  // The server has answered at least once as a member of this cluster.
    bool foreign = false;   // The server's last answer described another cluster.
    // The following fields describe the server's latest poll. An answer from another cluster counts
    // as a failed poll.
    std::string reached, trouble, own_id, zone, replicates;
    bool isolated = false;
    bool well = false;
    bool silent = false;
    bool writes_need_replicas = false;
    std::uint64_t offset = 0;                // the replication offset, in bytes
    std::optional<Instant> link_down_since;  // when a replica's link was first seen down
    bool unlinked = false;                   // that link has stayed down for a while
    Divergence divergence;
    std::optional<ShardView> first_view;  // A seed's view, kept until the cluster is chosen.

    bool unasked() const { return !well && trouble.empty(); }
  };

  // The state of a node that survives new views and changes of address.
  struct KnownNode {
    Endpoint endpoint;  // The node's address in the slot map.
    Endpoint hearsay;   // The address that another server last listed for this node.
    Instant new_until;  // A node that joined after the first view counts as new until this time.
    Instant failed_since = kNever;
    bool gone = false;  // as in ShardServer
    bool was_gone = false;
  };

  const Server* find(const Endpoint& at) const { return find_in(servers_, to_string(at)); }
  const Server* find(const ShardView::Node& node) const {
    return find(nodes_.at(node.id).endpoint);
  }
  bool is_rebuilt(const ShardView& view, const Server& teller) const;
  bool believes(const ShardView& view, const Server& teller, Instant now) const;
  void adopt(ShardView view, const Endpoint& teller, Instant now);
  void note_isolation(Server& server, bool isolated, Instant now);
  void choose_cluster(Instant now);
  void note_hearsay(const ShardView& view);
  std::vector<Endpoint> addresses_of(const ShardView::Node& node) const;
  void choose_addresses();
  void note_gone(Instant now);
  void choose_home(Instant now);
  ShardServer server_of(const ShardView::Node& node) const;
  ShardMap make_map() const;
  std::string why_vacant() const;

  const std::vector<FollowedNode> seeds_;
  std::map<std::string, Server> servers_;  // The seeds and the nodes of `view_`, by endpoint.
  ShardView view_;                         // The accepted view. Empty until the cluster is chosen.
  Endpoint source_;                        // The server that gave `view_`.
  Instant view_at_;
  Instant answered_at_;                     // when any server of the cluster last gave a view
  std::map<std::string, KnownNode> nodes_;  // The nodes of `view_`, by id.
  std::string conflict_;                    // why no cluster can be chosen
  std::shared_ptr<const ShardMap> map_;
  std::optional<ShardServer> home_;
  std::string preferred_;  // the id of the primary that is the best choice as home server
  Instant preferred_since_;
};

}  // namespace azimuth
