// Builds the slot map of a Redis Cluster from polls of its servers.
//
// A "view" is one server's description of the cluster's nodes and slots. The "home server" is the
// primary that azimuth uses for logins and for commands without keys.
#include "health/shards/shard_survey.h"

#include <algorithm>
#include <set>
#include <utility>

#include "conf/letters.h"
#include "health/following/listed_replicas.h"
#include "router/slots.h"

namespace azimuth {
namespace {

constexpr Duration kRevisitTroubled = seconds(1);
constexpr Duration kRevisitLeast = seconds(30);
// A replica whose link is down for less than this is only connecting again, as after a failover.
constexpr Duration kUnlinkedAfter = seconds(5);
// A working home server is replaced only after another has been the better choice for this long.
constexpr Duration kHomeSettles = seconds(5);
// For this long, a newly joined server is the last choice as home server, since it may still lack
// the ACL users. The time is limited because an azimuth node that starts later cannot tell that the
// server is new. Once the time is over, all azimuth nodes agree on the home server.
constexpr Duration kNewFor = seconds(3600);
// If no view of the slots is accepted for this long, the configured addresses (seeds) are polled
// again. They may lead to a rebuilt cluster by then.
constexpr Duration kClusterLost = seconds(5);
// If no view of the slots was accepted for this long, even a view with lower epochs is accepted,
// unless its server is cut off from the majority. The time is twice the default
// cluster-node-timeout, so a server that is cut off has noticed that by then.
constexpr Duration kViewExpires = seconds(30);

std::string with_advice(std::string_view why) {
  if (why.find("cluster support disabled") != std::string_view::npos) {
    return "it is a single Redis, not a node of a cluster: give it as redis.address";
  }
  std::string text(why);
  if (why.starts_with("NOAUTH")) return "it needs a login: set redis.password (" + text + ")";
  if (why.starts_with("WRONGPASS")) {
    return "it refuses redis.username and redis.password (" + text + ")";
  }
  if (why.starts_with("NOPERM")) {
    return "azimuth's login needs +cluster|nodes +cluster|slots (" + text + ")";
  }
  return text;
}

bool has_numeric_host(const Endpoint& endpoint) {
  const auto of_ipv4 = [](char c) { return is_digit(c) || c == '.'; };
  return is_ipv6(endpoint) || std::ranges::all_of(endpoint.host, of_ipv4);
}

}  // namespace

ShardSurvey::ShardSurvey(const ShardSettings& settings) : seeds_(settings.nodes) {
  for (const FollowedNode& seed : seeds_) {
    Server& server = servers_[to_string(seed.address)];
    server.endpoint = seed.address;
    server.seed = true;
  }
}

// --- results of polls --------------------------------------------------------------------------

void ShardSurvey::on_replies(const Endpoint& asked, const std::string& reached,
                             std::span<const std::string> replies, Instant now) {
  if (find(asked) == nullptr) return;
  Server& server = servers_.at(to_string(asked));
  Result<ShardView> view = read_shard_view(replies, asked);
  if (!view.ok()) return on_trouble(asked, reached, view.error().message, now);
  const bool chosen = !view_.nodes.empty();
  const bool foreign = chosen && (!is_same_cluster(*view, view_) || has_split_off(*view, view_));
  const bool rebuilt = foreign && now - answered_at_ >= kClusterLost && is_rebuilt(*view, server);
  server.foreign = foreign && !rebuilt;
  if (server.foreign) {
    return on_trouble(asked, {},
                      "it belongs to another cluster than the shards that azimuth serves: list "
                      "only the right cluster's servers in shards.nodes, and restart the node",
                      now);
  }

  answered_at_ = now;
  server.answered = true;
  server.reached = reached;
  server.trouble.clear();
  server.own_id = view->teller;
  server.zone = view->teller_zone;
  const ShardView::Node* const itself = view->find(view->teller);
  server.replicates = itself != nullptr ? itself->replicates : "";
  server.well = true;
  // Schedule the server's next routine poll. The interval grows with the number of servers, so that
  // the whole cluster gets at most about one routine poll a second.
  server.due = now + std::max(kRevisitLeast, seconds(std::ssize(servers_)));
  note_isolation(server, view->isolated, now);
  note_hearsay(*view);
  if (!chosen) {
    server.first_view = std::move(*view);
  } else if (rebuilt || believes(*view, server, now)) {
    adopt(std::move(*view), asked, now);
  }
}

void ShardSurvey::on_trouble(const Endpoint& asked, const std::string& reached,
                             std::string_view why, Instant now, bool silent) {
  if (find(asked) == nullptr) return;
  Server& server = servers_.at(to_string(asked));
  if (!reached.empty()) server.reached = reached;
  server.trouble = why.empty() ? "it answers with an empty error" : with_advice(why);
  server.well = false;
  server.silent = silent;
  const KnownNode* const known = find_in(nodes_, server.id);
  server.due = now + (known != nullptr && known->gone ? kRevisitLeast : kRevisitTroubled);
}

// A cut concerns all servers at once, so service() must not wait for their routine polls, neither
// when the cut begins nor when it heals.
void ShardSurvey::note_isolation(Server& server, bool isolated, Instant now) {
  if (!std::exchange(server.isolated, isolated) && isolated) {
    for (auto& [name, other] : servers_) {
      if (other.well && !other.isolated && other.replicates.empty()) other.due = {};
    }
  }
  if (isolated && server.replicates.empty()) server.due = now + kRevisitTroubled;
}

std::vector<std::string_view> ShardSurvey::info_question(const Endpoint& asked) const {
  return (find(asked) != nullptr ? find(asked)->divergence : Divergence()).question();
}

void ShardSurvey::on_info(const Endpoint& asked, std::string_view reply, Instant now) {
  if (find(asked) == nullptr) return;
  Server& server = servers_.at(to_string(asked));
  server.divergence.observe(InfoFields(reply), info_value(reply, "role") == "master");
  server.writes_need_replicas = !info_value(reply, "min_slaves_good_slaves").empty();
  server.offset = InfoFields(reply).number("slave_repl_offset");
  const bool is_down = info_value(reply, "master_link_status") == "down";
  server.link_down_since =
      is_down ? std::optional(server.link_down_since.value_or(now)) : std::nullopt;
  server.unlinked = is_down && now - *server.link_down_since >= kUnlinkedAfter;
  if (server.divergence.found() || is_down) server.due = now + kRevisitTroubled;
}

void ShardSurvey::suspect(std::string_view id) {
  for (auto& [name, server] : servers_) {
    if (server.id == id && server.well) server.due = {};
  }
}

// --- whose view counts -------------------------------------------------------------------------

// Whether the unknown cluster in `view` has replaced the known cluster at the same addresses.
// `teller` is the server that gave `view`.
bool ShardSurvey::is_rebuilt(const ShardView& view, const Server& teller) const {
  // `our_seed` means that `teller` is a configured address whose server was never removed from the
  // known cluster. If that server never reported its node id, assume that it was not removed.
  const bool our_seed =
      teller.seed && teller.answered && (teller.own_id.empty() || knows(teller.own_id));
  if (our_seed && !teller.direct) return true;
  std::set<std::string> ours;
  for (const auto& [id, node] : nodes_) {
    // After CLUSTER RESET of a node, the other servers list it without an address. Then use the
    // last address that they listed for it (`hearsay`).
    ours.insert(to_string(node.endpoint.port != 0 ? node.endpoint : node.hearsay));
  }
  std::size_t shared = 0;
  for (const ShardView::Node& node : view.nodes) {
    if (node.endpoint.port != 0) shared += ours.erase(to_string(node.endpoint));
  }
  if (2 * shared > nodes_.size()) return true;
  return our_seed && 2 * shared > view.nodes.size();
}

bool ShardSurvey::believes(const ShardView& view, const Server& teller, Instant now) const {
  // Always believe the server that gave the current view. Compare its node id as well as the
  // endpoint, because one host name may lead to many servers.
  if (teller.endpoint == source_ && view.teller == view_.teller) return true;
  const ViewAge age = compare_views(view, view_);
  if (age.newer && !age.older) return true;
  const Server* const source = find(source_);
  const bool source_serves = source != nullptr && source->well && source->id == view_.teller &&
                             source->own_id == view_.teller && (!view_.isolated || view.isolated);
  if (source_serves) return false;
  return !age.older || (!view.isolated && (age.newer || now - view_at_ >= kViewExpires));
}

void ShardSurvey::adopt(ShardView view, const Endpoint& teller, Instant now) {
  source_ = teller;
  view_at_ = now;
  const ShardView before = std::exchange(view_, std::move(view));
  if (view_.nodes == before.nodes) return;
  std::erase_if(nodes_, [&](const auto& each) { return !knows(each.first); });
  for (const ShardView::Node& node : view_.nodes) {
    KnownNode& known = nodes_[node.id];
    const ShardView::Node* const old = before.find(node.id);
    if (old == nullptr && !before.nodes.empty()) known.new_until = now + kNewFor;
    const bool same = old != nullptr && old->ip == node.ip && old->failed == node.failed &&
                      old->primary == node.primary && old->suspected == node.suspected;
    // The replicas of a lost primary are asked for their last offsets.
    const ShardView::Node* const leader = view_.find(node.replicates);
    const bool orphaned = leader != nullptr && (leader->failed || leader->suspected);
    Server* const server = find_in(servers_, to_string(known.endpoint));
    if (server != nullptr && (!same || orphaned)) server->due = {};
  }
  note_hearsay(view_);
  // Poll an endpoint again at once if the node that last answered there has left the cluster. A
  // configured host name may lead to another of the cluster's servers by now.
  for (auto& [name, server] : servers_) {
    if (server.well && !knows(server.own_id)) server.due = {};
  }
  choose_addresses();
}

// Chooses the cluster to serve, from the first views of the configured addresses (seeds). Waits for
// every seed's answer or failure, because a write to the wrong cluster cannot be undone. A seed's
// view still counts after the seed goes down, so that an outage cannot decide between two clusters.
void ShardSurvey::choose_cluster(Instant now) {
  const ShardView* best = nullptr;
  Endpoint teller;
  conflict_.clear();
  for (const auto& [name, seed] : servers_) {
    if (seed.unasked()) return;
    if (!seed.first_view) continue;
    const ShardView& view = *seed.first_view;
    if (best != nullptr && !is_same_cluster(view, *best)) {
      conflict_ = to_string(teller) + " and " + name +
                  " belong to different clusters: list the nodes of one cluster in shards.nodes";
      return;
    }
    if (best != nullptr && !compare_views(view, *best).newer) continue;
    best = &view;
    teller = seed.endpoint;
  }
  if (best == nullptr) return;
  adopt(*best, teller, now);
  for (auto& [name, server] : servers_) {
    if (const auto view = std::exchange(server.first_view, std::nullopt)) note_hearsay(*view);
  }
}

// --- where a node is ---------------------------------------------------------------------------

void ShardSurvey::note_hearsay(const ShardView& view) {
  for (const ShardView::Node& node : view.nodes) {
    KnownNode* const known = find_in(nodes_, node.id);
    if (known == nullptr || node.id == view.teller || node.endpoint.port == 0) continue;
    known->hearsay = node.endpoint;
  }
}

// Returns the addresses at which to poll the node. The first one goes into the slot map.
//
// A server that has restarted with a new IP address still gives the old one in its own line of
// CLUSTER NODES. So for the server that gave the view, the address that other servers list is
// preferred.
std::vector<Endpoint> ShardSurvey::addresses_of(const ShardView::Node& node) const {
  const auto answers_at = [&](const Endpoint& at) {
    const Server* const server = find(at);
    return server != nullptr && server->well && server->own_id == node.id;
  };
  if (answers_at(node.endpoint)) return {node.endpoint};
  const KnownNode& known = nodes_.at(node.id);
  const bool by_hearsay = node.id == view_.teller && known.hearsay.port != 0;
  const Endpoint& listed = by_hearsay ? known.hearsay : node.endpoint;
  if (answers_at(known.endpoint)) return {known.endpoint, listed};
  // The view has no address for this owner of slots. That happens when two servers have swapped
  // addresses: each lists the other without one. The cluster's other servers still know the owner's
  // address, so try the one that they list (`hearsay`).
  if (listed.port == 0 && !node.slots.empty()) {
    if (answers_at(known.hearsay)) return {known.hearsay};
    return {listed, known.hearsay};
  }
  return {listed, node.endpoint};
}

void ShardSurvey::choose_addresses() {
  // Maps each endpoint to poll to its node id, which is empty if the slot map does not use that
  // endpoint.
  std::map<std::string, std::string> ids;
  for (const ShardView::Node& node : view_.nodes) {
    const std::vector<Endpoint> addresses = addresses_of(node);
    nodes_.at(node.id).endpoint = addresses.front();
    for (const Endpoint& each : addresses) {
      if (each.port == 0) continue;
      const std::string name = to_string(each);
      servers_[name].endpoint = each;
      servers_[name].direct = has_numeric_host(each);
      std::string& id = ids[name];
      if (each == addresses.front() && (id.empty() || !node.failed)) id = node.id;
    }
  }
  std::erase_if(servers_,
                [&](auto& each) { return !each.second.seed && !ids.contains(each.first); });
  for (auto& [name, server] : servers_) {
    const std::string former = std::exchange(server.id, ids[name]);
    if (former == server.id) continue;
    server.due = {};
    // The node has moved to another address. Discard its last answer at the old address, or
    // addresses_of() would choose the old address again.
    if (!former.empty() && former == server.own_id) server.well = false;
  }
}

// --- the map and the home server ---------------------------------------------------------------

void ShardSurvey::decide(Instant now) {
  if (view_.nodes.empty()) choose_cluster(now);
  if (view_.nodes.empty()) return;
  choose_addresses();
  note_gone(now);
  for (const auto& [name, server] : servers_) {
    if (!server.well || server.id.empty() || server.own_id.empty()) continue;
    if (server.own_id == server.id) continue;
    on_trouble(server.endpoint, {},
               "it answers as node " + server.own_id + ", but the cluster lists " + server.id +
                   " at this address",
               now);
  }
  ShardMap map = make_map();
  if (!map_ || *map_ != map) map_ = std::make_shared<const ShardMap>(std::move(map));
  choose_home(now);
}

// A node that is listed in the settings is never gone, since the operator expects it.
void ShardSurvey::note_gone(Instant now) {
  for (const ShardView::Node& node : view_.nodes) {
    KnownNode& known = nodes_.at(node.id);
    const Duration* const failed_for = find_in(view_.failed_for, node.id);
    known.failed_since =
        failed_for != nullptr ? earlier_of(known.failed_since, view_at_ - *failed_for) : kNever;
    const auto is_it = [&](const FollowedNode& seed) {
      return seed.address == known.endpoint || find(seed.address)->own_id == node.id;
    };
    known.gone = node.failed && node.slots.empty() &&
                 now - known.failed_since >= kServerGoneAfter &&
                 std::ranges::none_of(seeds_, is_it);
    known.was_gone = known.was_gone || known.gone;
  }
}

ShardServer ShardSurvey::server_of(const ShardView::Node& node) const {
  ShardServer out{node.id, nodes_.at(node.id).endpoint, {}, node.zone, !node.failed};
  out.electable = node.electable;
  out.gone = nodes_.at(node.id).gone;
  // A server of another cluster gets no address, so that no command is sent to it.
  if (const Server* const server = find(node); server != nullptr && !server->foreign) {
    out.address = has_numeric_host(out.endpoint) ? to_string(out.endpoint) : server->reached;
    if (out.zone.empty()) out.zone = server->zone;
    out.diverged = server->divergence.found();
    // Every replica loses its link when its primary dies, and can still be elected then.
    const ShardView::Node* const leader = server->unlinked ? view_.find(node.replicates) : nullptr;
    const Server* const primary = leader != nullptr ? find(*leader) : nullptr;
    out.linked = primary == nullptr || !primary->well;
    // If the view has no address for the node, its failure flag is meaningless. Use the poll's
    // result.
    if (node.endpoint.port == 0) out.online = server->well;
  }
  for (const FollowedNode& seed : seeds_) {
    if (seed.zone.empty()) continue;
    if (seed.address == out.endpoint || find(seed.address)->own_id == node.id) out.zone = seed.zone;
  }
  return out;
}

ShardMap ShardSurvey::make_map() const {
  ShardMap map;
  map.from_minority = view_.isolated;
  map.writes_need_replicas = std::ranges::any_of(
      servers_, [](const auto& each) { return each.second.writes_need_replicas; });
  std::map<std::string_view, Shard> by_primary;
  for (const ShardView::Node& node : view_.nodes) {
    std::string_view primary = node.replicates;
    if (node.primary && node.slots.empty()) {
      if (node.failed && node.endpoint.port != 0) map.replaced.push_back(server_of(node));
      if (node.failed) continue;
      // A primary without slots may really be a new replica: other servers list it as a primary
      // until the cluster's gossip has spread. So use the role that the server itself reports.
      if (const Server* const server = find(node)) primary = server->replicates;
    }
    if (!primary.empty()) {
      by_primary[primary].replicas.push_back(server_of(node));
    } else if (node.primary) {
      by_primary[node.id].primary = server_of(node);
      by_primary[node.id].slots = node.slots;
    }
  }
  for (auto& [id, shard] : by_primary) {
    if (!shard.primary.id.empty()) map.shards.push_back(std::move(shard));
  }
  const auto first_slot = [](const Shard& shard) {
    return shard.slots.empty() ? kSlotCount : shard.slots.front().first;
  };
  std::ranges::stable_sort(map.shards, {}, first_slot);
  return map;
}

// Chooses the home server, which checks logins and answers commands without keys. The primary with
// the lowest configuration epoch is chosen, so that all azimuth nodes agree. That rule also avoids
// a new server, which may lack the ACL users, because a server takes the highest epoch when it gets
// its first slot. An unresponsive home server is kept if there is no other candidate.
void ShardSurvey::choose_home(Instant now) {
  if (const Server* const server = home_ ? find(home_->endpoint) : nullptr) {
    if (server->foreign) home_.reset();
  }
  const ShardServer* best = nullptr;
  std::pair<bool, std::uint64_t> best_rank;
  bool home_serves = false;
  for (const Shard& shard : map_->shards) {
    const Server* const server = find(shard.primary.endpoint);
    if (server == nullptr || !shard.primary.online || !server->trouble.empty()) continue;
    if (server->isolated && !view_.isolated) continue;
    const std::pair rank(now < nodes_.at(shard.primary.id).new_until,
                         view_.find(shard.primary.id)->epoch);
    if (!shard.slots.empty() && (best == nullptr || rank < best_rank)) {
      best = &shard.primary;
      best_rank = rank;
    }
    if (!home_ || home_->id != shard.primary.id || !server->well) continue;
    home_ = shard.primary;
    home_serves = true;
  }
  if (best == nullptr) return preferred_.clear();
  if (std::exchange(preferred_, best->id) != best->id) preferred_since_ = now;
  if (home_serves && now - preferred_since_ < kHomeSettles) return;
  if (find(best->endpoint)->well) home_ = *best;
}

// --- results -----------------------------------------------------------------------------------

std::vector<Endpoint> ShardSurvey::wanted(Instant now) const {
  std::vector<Endpoint> out;
  const auto watch = [&](const ShardServer& each) {
    if (out.size() >= kWatched || !each.online) return;
    const Server* const server = find(each.endpoint);
    if (server != nullptr && server->trouble.empty()) add_once(out, each.endpoint);
  };
  if (map_) {
    for (const Shard& shard : map_->shards) watch(shard.primary);
    for (const Shard& shard : map_->shards) {
      for (const ShardServer& replica : shard.replicas) watch(replica);
    }
  }
  const bool lost = !map_ || now - view_at_ >= kClusterLost;
  std::multimap<Instant, const Server*> due;
  for (const auto& [name, server] : servers_) {
    const bool is_home = home_ && server.endpoint == home_->endpoint;
    if (is_home || server.endpoint == source_ || (lost && server.seed))
      add_once(out, server.endpoint);
    if (server.due <= now) due.emplace(server.due, &server);
  }
  const std::size_t most = out.size() + kVisitsMax;
  for (auto each = due.begin(); each != due.end() && out.size() < most; ++each) {
    add_once(out, each->second->endpoint);
  }
  return out;
}

std::vector<ShardServer> ShardSurvey::settled_primaries(Instant now) const {
  std::vector<ShardServer> out;
  if (!map_) return out;
  for (const Shard& shard : map_->shards) {
    const Server* const server = find(shard.primary.endpoint);
    const KnownNode* const known = find_in(nodes_, shard.primary.id);
    if (server == nullptr || known == nullptr || !server->well || !shard.primary.online) continue;
    if (shard.slots.empty() || now < known->new_until) continue;
    if (!server->isolated || view_.isolated) out.push_back(shard.primary);
  }
  const auto epoch = [this](const ShardServer& each) { return view_.find(each.id)->epoch; };
  std::ranges::stable_sort(out, {}, epoch);
  return out;
}

Topology ShardSurvey::topology() const {
  Topology topology;
  topology.followed = true;
  topology.shards = map_;
  if (!home_) {
    topology.why = why_vacant();
    return topology;
  }
  topology.members.push_back(
      {to_string(home_->endpoint), home_->zone, {}, home_->endpoint, home_->address});
  topology.primary = 0;
  return topology;
}

std::string ShardSurvey::why_vacant() const {
  if (!conflict_.empty()) return conflict_;
  const std::string what = map_ ? "no primary of the Redis Cluster has answered at the address "
                                  "that it announces"
                                : "the Redis Cluster has not been read";
  // Prefer the error of a server that was reached, which is more informative.
  const Server* shown = nullptr;
  for (const auto& [name, server] : servers_) {
    if (server.trouble.empty()) continue;
    if (shown == nullptr || (shown->reached.empty() && !server.reached.empty())) shown = &server;
  }
  if (shown == nullptr) return "the Redis Cluster has not been read yet";
  return what + ": " + to_string(shown->endpoint) + ": " + shown->trouble;
}

ShardService ShardSurvey::service() const {
  if (!map_) return {};
  return shard_service(*map_, [this](const ShardServer& each) -> ShardPoll {
    using enum ShardPoll::Result;
    const Server* const server = find(each.endpoint);
    if (server == nullptr || server->unasked()) return {};
    if (server->well) return {server->isolated ? kIsolated : kAnswers};
    return {server->silent ? kSilent : kRefuses, server->trouble};
  });
}

OutagePoll ShardSurvey::outage_poll(const ShardServer& server) const {
  const Server* const polled = find(server.endpoint);
  const ShardView::Node* const node = view_.find(server.id);
  if (polled == nullptr || node == nullptr) return {.answers = false};
  return {polled->trouble.empty(), node->suspected, polled->offset};
}

std::map<std::string, std::string> ShardSurvey::troubles() const {
  std::map<std::string, std::string> all;
  for (const auto& [name, server] : servers_) {
    if (!server.trouble.empty()) all.emplace(name, server.trouble);
    if (server.divergence.found()) all.emplace(name, "it " + std::string(kDivergedText));
  }
  return all;
}

std::vector<ReplicaUsers::Pair> ShardSurvey::replica_pairs() const {
  std::vector<ReplicaUsers::Pair> pairs;
  if (!map_) return pairs;
  const auto answers = [this](const ShardServer& each) {
    return each.online && knows(each.id) && id_at(each.endpoint) == each.id;
  };
  for (const Shard& shard : map_->shards) {
    if (!answers(shard.primary)) continue;
    for (const ShardServer& each : shard.replicas) {
      if (!answers(each)) continue;
      pairs.push_back(
          {each.endpoint, shard.primary.endpoint, nodes_.at(each.id).was_gone, each.electable});
    }
  }
  return pairs;
}

std::vector<std::string> ShardSurvey::diverged() const {
  std::vector<std::string> names;
  for (const auto& [name, server] : servers_) {
    if (server.divergence.found()) names.push_back(name);
  }
  return names;
}

}  // namespace azimuth
