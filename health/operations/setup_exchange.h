// Brings each node's setup to the members and witnesses, and theirs to all nodes.
//
// A node tells another which version of the other's setup it has. If that is not the newest, the
// other sends its setup, in parts that fit a datagram. It also does so when its setup changes.
//
// Invariants: nodes whose setups do not change send nothing. Datagrams may be lost, repeated or
// reordered. A node of 0.6.0 is asked once a minute, and never answers. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "health/gossip/node_record.h"
#include "health/operations/findings.h"
#include "health/operations/node_setup.h"

namespace azimuth {

class SetupExchange {
 public:
  using Sends = std::vector<std::pair<std::string, std::string>>;  // a node's id, and a message

  SetupExchange(std::string id, std::uint64_t boot) : id_(std::move(id)), boot_(boot) {}

  // Call at least once a second. `nodes` are the other nodes that count, and all others are
  // forgotten. `values` are the cluster's.
  [[nodiscard]] Sends on_tick(Instant now, NodeSetup own, const ClusterValues& values,
                              const std::vector<const NodeRecord*>& nodes);
  // Returns the answers to `from`. A malformed message, or one of an unknown node, is ignored.
  [[nodiscard]] std::vector<std::string> on_message(Instant now, std::string_view from,
                                                    std::string_view message);

  // These two change only in on_tick(). The setups include this node's, and are never null.
  const std::shared_ptr<const NodeSetups>& setups() const { return setups_; }
  // The result of setup_findings(). A node is left out for a few seconds while new values of the
  // cluster spread.
  const Findings& findings() const { return findings_; }

 private:
  struct Peer {
    std::uint64_t boot = 0;
    std::optional<NodeSetup> setup = {};
    Instant received{};         // when `setup` arrived
    std::uint64_t version = 0;  // of `setup`; 0 if the node has sent none
    // The parts of a newer version, by their index.
    std::uint64_t parts_version = 0;
    std::map<std::uint64_t, std::string> parts = {};
    std::optional<std::uint64_t> has = {};  // its version of this node's setup, once it has said so
    Instant send_at{};
    unsigned tries = 0;
  };

  void set_own(Instant now, NodeSetup own);
  void keep_peers(const std::vector<const NodeRecord*>& nodes);
  void send_due(Instant now, const NodeRecord& node, Peer& peer, Sends& sends);
  std::vector<std::string> own_parts() const;
  void publish(Instant now, const ClusterValues& values);

  const std::string id_;
  const std::uint64_t boot_;
  NodeSetup own_;
  std::uint64_t version_ = 0;  // of `own_`
  Instant values_changed_{};
  std::map<std::string, Peer, std::less<>> peers_;
  Instant publish_at_{};  // kNever while the two fields below are up to date
  std::shared_ptr<const NodeSetups> setups_ = std::make_shared<NodeSetups>();
  Findings findings_;
};

}  // namespace azimuth
