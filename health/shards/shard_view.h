// What one server of a Redis Cluster says about the cluster, read from its RESP2 replies.
//
// CLUSTER NODES gives roles, slots, epochs and failures on every release. CLUSTER SLOTS adds the
// hosts that clients are meant to use. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "conf/instant.h"
#include "conf/result.h"
#include "router/shard_map.h"

namespace azimuth {

struct ShardView {
  struct Node {
    std::string id;
    Endpoint endpoint;  // the port is 0 if the cluster no longer knows the node's address
    std::string ip;     // The IP address that the servers use among themselves.
    std::string zone;   // the availability zone; only Valkey 9 and later report it
    bool primary = false;
    std::string replicates;  // For a replica, its primary's id.
    // A primary's configuration epoch. Of two claims to a slot, the higher epoch is newer.
    std::uint64_t epoch = 0;
    bool failed = false;
    std::vector<SlotRange> slots;  // The node's slot ranges, in ascending order.
    bool suspected = false;        // The server that gave the view gets no answer from this node.
    bool electable = true;         // false if the node has cluster-replica-no-failover

    friend bool operator==(const Node&, const Node&) = default;
  };

  // Sorted by id. At least one node has slots, and no slot has two owners.
  std::vector<Node> nodes;
  std::string teller;  // The id of the server that gave this view, or empty if unknown.
  // The availability zone of the server that gave this view. Only Valkey 8 and later report it.
  std::string teller_zone;
  // True if the server that gave this view cannot reach a majority of the primaries.
  bool isolated = false;
  // How long each failed node has been silent, by id. The time starts anew when the server that
  // gave this view restarts.
  std::map<std::string, Duration> failed_for;

  // Returns the node with this id, or null.
  const Node* find(std::string_view id) const;
};

// One parsed line of CLUSTER NODES. The string views point into the line's text.
struct NodesLine {
  ShardView::Node node;  // The fields `endpoint` and `zone` are not filled in.
  std::string_view host_name, port;
  bool myself = false, joining = false;
  // The Unix time of the node's last pong, or of the first ping that it has not answered.
  std::int64_t heard_ms = 0;
  bool imports = false;  // This primary is importing a slot.
  std::vector<std::string_view>
      migrates_to;  // The ids of the nodes to which this primary is migrating slots.
};
// Returns nullopt if the line is malformed.
std::optional<NodesLine> read_nodes_line(std::string_view text);

// The requests whose replies make a view.
std::vector<std::string> shard_questions();

// Parses the replies to shard_questions(). A node without a host gets the host of `asked`. An
// error's message describes the server, as in "it lists one server twice".
Result<ShardView> read_shard_view(std::span<const std::string> replies, const Endpoint& asked);

// Whether both views describe the same cluster. They do if some server that owns slots in `view`
// also appears in `known`, by its node id.
bool is_same_cluster(const ShardView& view, const ShardView& known);
// Whether `view` describes another cluster, although it may share a node id with `known`. That can
// happen because CLUSTER RESET SOFT keeps a server's id. The sign is that `view` lacks most
// primaries of `known`, and gives their slots to servers that were not their replicas.
bool has_split_off(const ShardView& view, const ShardView& known);

// How a view compares with the known one. It may be newer for some slots and older for others. A
// different owner with the same epoch counts as older.
struct ViewAge {
  bool newer = false;
  bool older = false;
};
ViewAge compare_views(const ShardView& view, const ShardView& known);

}  // namespace azimuth
