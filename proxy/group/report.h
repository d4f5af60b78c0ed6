// What a node reports about itself and its group: the facts behind /status, /metrics, /readyz and
// the status page. Plain values, gathered by the control thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/position.h"
#include "proxy/group/peer_report.h"
#include "proxy/group/sync_report.h"

namespace azimuth {

// As the primary has it: how far a replica is behind by its own word, and what it makes of that.
struct MemberPressure {
  std::string standing;  // "counts", "drowned", "hopeless", "catching-up", "away"
  uint64_t lag_bytes = 0;
  int64_t lag_ms = 0;
  double position = 0;  // on the ramp: 1 is its end
  double weight = 1;
};

struct MemberStatus {
  std::string id, zone, region;
  std::string role;  // "primary", "replica"
  bool alive = false;
  bool ready = false;
  Position position;
  uint64_t lag_bytes = 0;                       // behind the primary
  std::optional<MemberPressure> pressure = {};  // of a replica, in the primary's own report
};

// A node without a Redis that votes.
struct WitnessStatus {
  std::string id, zone, region;
  bool alive = false;
};

// Of datagrams between nodes; see proxy/peer.
struct NamedCount {
  std::string name;
  uint64_t count = 0;
};

// How what an operator asked for went: "under way", "done", or kWishRefused and why.
inline constexpr std::string_view kWishRefused = "refused: ";
struct WishOutcome {
  uint64_t id = 0;
  std::string how;
};

// What a node of a cluster says beside its members.
struct ClusterReport {
  std::string name;
  std::vector<std::string> voters;
  std::vector<std::string> removed;  // taken out by an operator
  std::vector<WitnessStatus> witnesses;
  uint64_t sidecars = 0;            // others that do not vote, as far as they are known
  std::string switchover;           // how the last one went that was asked of this node
  std::string change;               // the same, of the last change of members
  std::vector<WishOutcome> wishes;  // of the last ones asked for by POST, each by its number
  // How far this member's clock is ahead of the primary's; none: not known, or it is the primary.
  std::optional<int64_t> clock_ahead_ms;
  uint32_t write_delay_us = 0;      // of the primary: that each write waits, for a replica's sake
  // Whose stream a member's Redis takes: of all at the primary, of itself at a replica.
  std::vector<std::pair<std::string, std::string>> sources;
  uint64_t source_changes = 0;  // that this node, as the primary, has ordered
  std::vector<NamedCount> datagrams;
  std::vector<NamedCount> links;     // the first three are of now, the others since the start
  std::vector<PeerReport> peers;     // what the links have carried
  std::optional<SyncsReport> syncs;  // of a member
  std::optional<int64_t> certificate_ends_unix_s;  // none: links are made by the key alone
};

struct RedisFacts {
  std::string address;
  std::string status;  // "up", "stuck", "down"
  std::string reason;  // why it is not up, or why writes fail
  bool loading = false;
  bool writes_fail = false;  // for want of disk or memory
  std::string version, run_id, replid;
  std::string server_name, valkey_version;  // of a Valkey, whose `version` is a Redis's
  std::string role;  // in Redis's eyes: "master", "replica", "unknown"
  int64_t offset = -1;
};

struct ProcessFacts {
  uint64_t resident_bytes = 0;
  double cpu_seconds = 0;
  uint64_t open_files = 0;
  int64_t start_unix_time_s = 0;
};

struct NodeReport {
  std::string id, zone, region, version;
  std::string role;  // "primary", "replica", "witness", "sidecar"
  uint64_t epoch = 0;
  std::optional<std::string> primary;  // a node id
  bool isolated = false;
  std::string why;  // there is no primary, or what else people have to know
  bool ready = false;
  std::string not_ready_reason;  // for /readyz and people
  bool draining = false;
  uint32_t workers = 0;
  uint64_t uptime_s = 0;
  std::vector<std::string> listen;  // endpoints as text
  std::optional<RedisFacts> redis;  // none: a sidecar
  std::vector<MemberStatus> members;
  std::optional<ClusterReport> cluster;
  ProcessFacts process;
};

}  // namespace azimuth
