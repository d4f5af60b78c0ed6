#include "health/shards/shard_survey.h"

#include <algorithm>
#include <utility>

#include "conf/letters.h"
#include "router/slots.h"

namespace azimuth {
namespace {

constexpr Duration kRevisitTroubled = seconds(1);
constexpr Duration kRevisitLeast = seconds(30);
// A home server that works gives way only to one that has been the better choice for this long.
constexpr Duration kHomeSettles = seconds(5);
// A server that has joined is the last choice for so long. After that all azimuths agree again.
constexpr Duration kNewFor = seconds(3600);
// With no view believed for this long, the seeds are asked again, and may lead to a new cluster.
constexpr Duration kClusterLost = seconds(5);
// After this long an older view is better than none. By then a server that is merely cut off has
// noticed it: this is twice the default cluster-node-timeout.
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

// --- news --------------------------------------------------------------------------------------

void ShardSurvey::on_replies(const Endpoint& asked, const std::string& reached,
                             std::span<const std::string> replies, Instant now) {
  if (find(asked) == nullptr) return;
  Server& server = servers_.at(to_string(asked));
  Result<ShardView> view = read_shard_view(replies, asked);
  if (!view.ok()) return on_trouble(asked, reached, view.error().message, now);
  const bool chosen = !view_.nodes.empty();
  const bool foreign = chosen && !is_same_cluster(*view, view_);
  const bool rebuilt = foreign && server.seed && server.belonged && now - view_at_ >= kClusterLost;
  if (foreign && !rebuilt) return on_trouble(asked, {}, "it belongs to another cluster", now);

  server.belonged = chosen;
  server.reached = reached;
  server.trouble.clear();
  server.own_id = view->teller;
  server.zone = view->teller_zone;
  const ShardView::Node* const itself = view->find(view->teller);
  server.replicates = itself != nullptr ? itself->replicates : "";
  server.isolated = view->isolated;
  server.well = true;
  // However large the cluster, that makes about one visit a second at most.
  server.due = now + std::max(kRevisitLeast, seconds(std::ssize(servers_)));
  if (!chosen) {
    server.first_view = std::move(*view);
  } else if (rebuilt || believes(*view, server, now)) {
    adopt(std::move(*view), asked, now);
  }
}

void ShardSurvey::on_trouble(const Endpoint& asked, const std::string& reached,
                             std::string_view why, Instant now) {
  if (find(asked) == nullptr) return;
  Server& server = servers_.at(to_string(asked));
  if (!reached.empty()) server.reached = reached;
  server.trouble = why.empty() ? "it answers with an empty error" : with_advice(why);
  server.well = false;
  server.due = now + kRevisitTroubled;
}

std::vector<std::string_view> ShardSurvey::info_question(const Endpoint& asked) const {
  return (find(asked) != nullptr ? find(asked)->divergence : Divergence()).question();
}

void ShardSurvey::on_info(const Endpoint& asked, std::string_view reply, Instant now) {
  if (find(asked) == nullptr) return;
  Server& server = servers_.at(to_string(asked));
  server.divergence.observe(InfoFields(reply), info_value(reply, "role") == "master");
  if (server.divergence.found()) server.due = now + kRevisitTroubled;
}

void ShardSurvey::suspect(std::string_view id) {
  for (auto& [name, server] : servers_) {
    if (server.id == id && server.well) server.due = {};
  }
}

// --- whose view counts -------------------------------------------------------------------------

bool ShardSurvey::believes(const ShardView& view, const Server& teller, Instant now) const {
  // Behind one name there may be many servers, so the id must be the same too.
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
  for (auto& [name, server] : servers_) server.id.clear();
  for (const ShardView::Node& node : view_.nodes) {
    if (node.endpoint.port == 0) continue;
    Server& server = servers_[to_string(node.endpoint)];
    server.endpoint = node.endpoint;
    if (server.id.empty() || !node.failed) server.id = node.id;
    const ShardView::Node* const old = before.find(node.id);
    if (old == nullptr && !before.nodes.empty()) server.new_until = now + kNewFor;
    if (old == nullptr || old->ip != node.ip || old->failed != node.failed ||
        old->primary != node.primary) {
      server.due = {};
    }
  }
  std::erase_if(servers_, [](auto& each) { return !each.second.seed && each.second.id.empty(); });
}

// Waits for every seed's answer or failure, because a write to the wrong cluster cannot be undone.
// A seed that goes down keeps its say, or an outage would settle a conflict.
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
    server.belonged = std::exchange(server.first_view, std::nullopt).has_value();
  }
}

// --- the map and the home server ---------------------------------------------------------------

void ShardSurvey::decide(Instant now) {
  if (view_.nodes.empty()) choose_cluster(now);
  if (view_.nodes.empty()) return;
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

ShardServer ShardSurvey::server_of(const ShardView::Node& node) const {
  ShardServer out{node.id, node.endpoint, {}, node.zone, !node.failed};
  if (const Server* const server = find(node.endpoint)) {
    out.address = has_numeric_host(node.endpoint) ? to_string(node.endpoint) : server->reached;
    if (out.zone.empty()) out.zone = server->zone;
    out.diverged = server->divergence.found();
  }
  for (const FollowedNode& seed : seeds_) {
    if (seed.zone.empty()) continue;
    if (seed.address == node.endpoint || find(seed.address)->own_id == node.id)
      out.zone = seed.zone;
  }
  return out;
}

ShardMap ShardSurvey::make_map() const {
  std::map<std::string_view, Shard> by_primary;
  for (const ShardView::Node& node : view_.nodes) {
    std::string_view primary = node.replicates;
    if (node.primary && node.slots.empty()) {
      if (node.failed) continue;  // a failover has replaced it
      // A new replica passes for a primary until gossip has spread. It knows better itself.
      if (const Server* const server = find(node.endpoint)) primary = server->replicates;
    }
    if (!primary.empty()) {
      by_primary[primary].replicas.push_back(server_of(node));
    } else if (node.primary) {
      by_primary[node.id].primary = server_of(node);
      by_primary[node.id].slots = node.slots;
    }
  }
  ShardMap map;
  for (auto& [id, shard] : by_primary) {
    if (!shard.primary.id.empty()) map.shards.push_back(std::move(shard));
  }
  const auto first_slot = [](const Shard& shard) {
    return shard.slots.empty() ? kSlotCount : shard.slots.front().first;
  };
  std::ranges::stable_sort(map.shards, {}, first_slot);
  return map;
}

// A new server may lack the users of the others. It takes a higher epoch than all of them when it
// gets its first slot, so the lowest epoch is chosen, on which all azimuths agree.
// Without a better one, the home server stays: it may only be busy.
void ShardSurvey::choose_home(Instant now) {
  const ShardServer* best = nullptr;
  std::pair<bool, std::uint64_t> best_rank;
  bool home_serves = false;
  for (const Shard& shard : map_->shards) {
    const Server* const server = find(shard.primary.endpoint);
    if (server == nullptr || !shard.primary.online || !server->trouble.empty()) continue;
    if (server->isolated && !view_.isolated) continue;
    const std::pair rank(now < server->new_until, view_.find(shard.primary.id)->epoch);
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
  // A server that was reached has the more telling trouble.
  const Server* shown = nullptr;
  for (const auto& [name, server] : servers_) {
    if (server.trouble.empty()) continue;
    if (shown == nullptr || (shown->reached.empty() && !server.reached.empty())) shown = &server;
  }
  if (shown == nullptr) return "the Redis Cluster has not been read yet";
  return what + ": " + to_string(shown->endpoint) + ": " + shown->trouble;
}

std::map<std::string, std::string> ShardSurvey::troubles() const {
  std::map<std::string, std::string> all;
  for (const auto& [name, server] : servers_) {
    if (!server.trouble.empty()) all.emplace(name, server.trouble);
    if (server.divergence.found()) all.emplace(name, "it " + std::string(kDivergedText));
  }
  return all;
}

std::vector<std::string> ShardSurvey::diverged() const {
  std::vector<std::string> names;
  for (const auto& [name, server] : servers_) {
    if (server.divergence.found()) names.push_back(name);
  }
  return names;
}

}  // namespace azimuth
