// What one server of a Redis Cluster says about the cluster, read from its RESP2 replies.
//
// CLUSTER NODES gives roles, slots, epochs and failures on every release. CLUSTER SLOTS adds the
// hosts that clients are meant to use. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/endpoint.h"
#include "conf/result.h"
#include "router/shard_map.h"

namespace azimuth {

struct ShardView {
  struct Node {
    std::string id;
    Endpoint endpoint;  // port 0: the cluster has lost its address
    std::string ip;     // as the servers see each other
    std::string zone;   // Valkey 9 and later
    bool primary = false;
    std::string replicates;   // of a replica: its primary's id
    std::uint64_t epoch = 0;  // of a primary: the higher claim to a slot is the later one
    bool failed = false;
    std::vector<SlotRange> slots;  // ascending

    friend bool operator==(const Node&, const Node&) = default;
  };

  std::vector<Node> nodes;  // sorted by id. At least one has slots, and no slot is there twice
  std::string teller;       // the id of the server that was asked; empty: it does not say
  std::string teller_zone;  // Valkey 8 and later
  bool isolated = false;    // the teller does not reach a majority of the primaries

  // Null if there is none.
  const Node* find(std::string_view id) const;
};

// One line of CLUSTER NODES. The views point into it.
struct NodesLine {
  ShardView::Node node;  // without endpoint and zone
  std::string_view host_name, port;
  bool myself = false, suspected = false, joining = false;
  bool imports = false;  // a slot is on its way to this primary
  std::vector<std::string_view>
      migrates_to;  // ids of those to which its own slots are on their way
};
// Nothing if it is malformed.
std::optional<NodesLine> read_nodes_line(std::string_view text);

// The requests whose replies make a view.
std::vector<std::string> shard_questions();

// `asked` stands in for missing hosts. The error's message is a phrase about the server.
Result<ShardView> read_shard_view(std::span<const std::string> replies, const Endpoint& asked);

// Whether a server that has slots in `view` is part of `known`.
bool is_same_cluster(const ShardView& view, const ShardView& known);
// Whether `view` has never heard of most primaries of `known`, and gives their slots to servers
// other than their replicas. CLUSTER RESET SOFT keeps a server's id, so two clusters can have an id
// in common.
bool has_split_off(const ShardView& view, const ShardView& known);

// Both may be true, of different slots. A rival claim of the same epoch counts as older.
struct ViewAge {
  bool newer = false;
  bool older = false;
};
ViewAge compare_views(const ShardView& view, const ShardView& known);

}  // namespace azimuth
