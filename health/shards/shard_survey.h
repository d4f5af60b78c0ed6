// Decides which servers of a Redis Cluster are asked, whose view is believed, and which one is the
// home server, and makes a Topology of it. The rules are in README.md. Pure.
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
#include "health/redis/divergence.h"
#include "health/shards/shard_view.h"
#include "router/topology.h"

namespace azimuth {

class ShardSurvey {
 public:
  // Servers that are asked all the time, besides the home server and the source of the map.
  static constexpr std::size_t kWatched = 3;
  // Further servers that are asked at one time, each over a connection that lasts one round.
  static constexpr std::size_t kVisitsMax = 8;

  explicit ShardSurvey(const ShardSettings& settings);

  // `replies` answer shard_questions(). `reached` is the numeric "host:port" behind `asked`, or
  // empty if no server was reached. News of an unknown endpoint is ignored.
  void on_replies(const Endpoint& asked, const std::string& reached,
                  std::span<const std::string> replies, Instant now);
  void on_trouble(const Endpoint& asked, const std::string& reached, std::string_view why,
                  Instant now);
  // The INFO command that this server is to be asked as well, and its reply.
  std::vector<std::string_view> info_question(const Endpoint& asked) const;
  void on_info(const Endpoint& asked, std::string_view reply, Instant now);
  // Has the server with this id asked soon.
  void suspect(std::string_view id);
  // Brings all below up to date with the news and the time.
  void decide(Instant now);

  // The servers to be connected to now.
  std::vector<Endpoint> wanted(Instant now) const;
  // Its map stays the same object for as long as it does not change.
  Topology topology() const;
  // What is wrong with servers of the cluster or of the settings, by endpoint.
  std::map<std::string, std::string> troubles() const;
  // The endpoints of the replicas that have failed to apply a write.
  std::vector<std::string> diverged() const;
  bool knows(std::string_view id) const { return view_.find(id) != nullptr; }
  std::size_t server_count() const { return servers_.size(); }

 private:
  struct Server {
    Endpoint endpoint;
    bool seed = false;      // in the settings
    bool direct = false;    // has been a node's numeric address, unlike a name or a load balancer
    std::string id;         // that the map has at this endpoint; empty: none
    Instant due;            // for a visit
    bool answered = false;  // ever, as a part of the cluster
    bool foreign = false;   // its last view was of another cluster
    // From its last answer as a part of the cluster:
    std::string reached, trouble, own_id, zone, replicates;
    bool isolated = false;
    bool well = false;
    Divergence divergence;
    std::optional<ShardView> first_view;  // of a seed, until the cluster is chosen

    bool unasked() const { return !well && trouble.empty(); }
  };

  // What outlasts the views of one node, and its changes of address.
  struct KnownNode {
    Endpoint endpoint;  // in the map
    Endpoint hearsay;   // where another server has last listed it
    Instant new_until;  // if it has joined while the cluster was known
  };

  const Server* find(const Endpoint& at) const { return find_in(servers_, to_string(at)); }
  const Server* find(const ShardView::Node& node) const {
    return find(nodes_.at(node.id).endpoint);
  }
  bool is_rebuilt(const ShardView& view, const Server& teller) const;
  bool believes(const ShardView& view, const Server& teller, Instant now) const;
  void adopt(ShardView view, const Endpoint& teller, Instant now);
  void choose_cluster(Instant now);
  void note_hearsay(const ShardView& view);
  std::vector<Endpoint> addresses_of(const ShardView::Node& node) const;
  void choose_addresses();
  void choose_home(Instant now);
  ShardServer server_of(const ShardView::Node& node) const;
  ShardMap make_map() const;
  std::string why_vacant() const;

  const std::vector<FollowedNode> seeds_;
  std::map<std::string, Server> servers_;  // by endpoint: the seeds and the nodes of `view_`
  ShardView view_;                         // without nodes until the cluster is chosen
  Endpoint source_;                        // whose view that is
  Instant view_at_;
  Instant answered_at_;                     // when any server of the cluster last gave a view
  std::map<std::string, KnownNode> nodes_;  // those of `view_`, by id
  std::string conflict_;  // why no cluster can be chosen
  std::shared_ptr<const ShardMap> map_;
  std::optional<ShardServer> home_;
  std::string preferred_;  // the id of the primary that should be home
  Instant preferred_since_;
};

}  // namespace azimuth
