#include "proxy/group/follow/shard_watch.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "conf/limits.h"
#include "proxy/base/log.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr std::uint64_t kShardTickMs = 25;
constexpr Duration kShardRoundEvery = seconds(1);
constexpr Duration kShardRoundGapLeast = milliseconds(50);
// The limit is high, because CLUSTER SLOTS repeats a shard's servers for each of up to 16,384 slot
// ranges.
constexpr std::size_t kShardReplyBytesMax = 16 * kMiB;

// Logs the failovers between two maps, and changes in the number of shards or assigned slots.
void log_map_change(const ShardMap& before, const ShardMap& now) {
  const std::vector<SlotRange> gaps = now.unassigned();
  const bool gaps_changed = gaps != before.unassigned();
  if (gaps_changed || now.shards.size() != before.shards.size()) {
    log_info("shards_map", {{"shards", now.shards.size()}, {"unassigned", count_slots(gaps)}});
  }
  if (gaps_changed && !gaps.empty()) {
    log_warning("shards_not_whole", {{"reason", "no server has the slots " + slots_text(gaps)}});
  }
  for (const Shard& shard : now.shards) {
    const auto index = shard.slots.empty() ? std::nullopt : before.shard_of(shard.slots[0].first);
    if (!index) continue;
    const Shard& old = before.shards[*index];
    for (const ShardServer& replica : old.replicas) {
      if (replica.id != shard.primary.id) continue;
      log_info("shards_failover", {{"slots", slots_text(shard.slots)},
                                   {"primary", to_string(shard.primary.endpoint)},
                                   {"former", to_string(old.primary.endpoint)}});
    }
  }
}

void log_shard_change(const Topology& before, const Topology& now) {
  const ShardMap unread;
  if (now.shards != before.shards)
    log_map_change(before.shards ? *before.shards : unread, *now.shards);
  if (now.why != before.why && !now.why.empty())
    log_warning("shards_unread", {{"reason", now.why}});
  if (!now.vacant() && (before.vacant() || before.members[0].peer != now.members[0].peer)) {
    log_info("shards_home", {{"server", now.members[0].id}, {"addr", now.members[0].peer}});
  }
}

}  // namespace

ShardWatch::ShardWatch(uv_loop_t* loop, const ShardSettings& shards, ShardCounts& counts,
                       OnTopology on_topology)
    : Followed(loop, std::move(on_topology)), counts_(counts), survey_(shards) {
  topology_ = std::make_shared<const Topology>(survey_.topology());
}

void ShardWatch::set_settings(const Settings& settings) {
  if (!settings.redis) return;
  near_.set_zone(settings.node.zone);
  const RedisSettings& redis = *settings.redis;
  access_ = {redis.username, redis.password,
             [this](const Endpoint& each) { return tls_.target(each); },
             milliseconds(redis.connect_timeout_ms), kShardReplyBytesMax};
  users_.set_settings(redis, access_);
}

void ShardWatch::start(const TlsContexts& tls) {
  tls_ = tls;
  timer_.start(0, kShardTickMs);
}

void ShardWatch::close() {
  polls_.clear();
  near_.close();
  users_.close();
  Followed::close();
}

void ShardWatch::describe(NodeReport& node) const {
  node.role = NodeRole::kFollower;
  node.usage = usage_;
  history_.describe(node);
  const ShardMap unread;
  const ShardMap& map = topology_->shards ? *topology_->shards : unread;
  ShardCounts::ByServer counts = counts_.all();
  ShardsReport& report = node.shards.emplace();
  report.troubles = troubles_;
  if (topology_->near_primary) report.near = to_string(topology_->near_primary->endpoint);
  const auto add = [&](const ShardServer& server, bool primary) {
    const std::string endpoint = server.endpoint.port == 0 ? server.id : to_string(server.endpoint);
    std::string trouble = server.online ? "" : "the cluster counts it as failed";
    if (report.troubles.contains(endpoint)) trouble = report.troubles.at(endpoint);
    report.servers.push_back({report.slots.size(), primary, server.id, endpoint, server.address,
                              server.zone, trouble, counts[server.id]});
  };
  const ShardService service = survey_.service();
  report.slots_served = service.slots_served;
  report.why = service.why_unserved;
  if (const std::vector<SlotRange> gaps = map.unassigned(); !gaps.empty()) {
    report.why = "the cluster is not whole: no server has the slots " + slots_text(gaps);
  }
  for (const Shard& shard : map.shards) {
    add(shard.primary, true);
    for (const ShardServer& replica : shard.replicas) add(replica, false);
    report.slots.push_back(shard.slots);
  }
  if (!report.why.empty()) {
    report.why +=
        ". With cluster-require-full-coverage, all shards refuse commands until that ends";
    const auto poll = [this](const ShardServer& each) { return survey_.outage_poll(each); };
    node.findings.push_back(shard_down(report.why, outage_advice(map, poll)));
  }
  // Advice to move primaries or replicas must wait until the outage is over.
  report.placement = report.why.empty() ? placement_ : report_placement({});
  if (report.placement.state == PlacementReport::kAtRisk)
    node.findings.push_back(report.placement.finding);
  node.why = topology_->vacant() ? coded(WhyCode::kNoPrimary, topology_->why)
                                 : coded(WhyCode::kShardDown, report.why);
  node.why.add(coded(WhyCode::kNoConnection, service.why_cut_off));
  if (const Member* const home = topology_->primary_member()) node.primary = home->id;
  for (const std::string& server : survey_.diverged())
    node.findings.push_back(replica_diverged(server));
  users_.describe(node.findings);
}

// Another primary soon replaces a lost home server, or else all nodes have lost it alike.
Why ShardWatch::why_not_ready(Why of_primary, bool starting) const {
  const ShardService service = survey_.service();
  if (!service.why_cut_off.empty()) return coded(WhyCode::kNoConnection, service.why_cut_off);
  return service.reaches_cluster && !starting ? Why{} : std::move(of_primary);
}

// --- polling -----------------------------------------------------------------------------------

void ShardWatch::on_timer() {
  // `gap` is the shortest time between two rounds of polls. The gap grows with the cluster, because
  // a larger slot map costs the servers more to report.
  const Duration gap = std::max(kShardRoundGapLeast,
                                milliseconds(static_cast<std::int64_t>(survey_.server_count())));
  const Duration waited = now() - round_at_;
  const bool round = waited >= kShardRoundEvery || (waited >= gap && doubted_.exchange(false));
  if (round && now() >= history_due_) ask_for_history();
  for (PolledServer& each : polls_) {
    round || !each.idle() ? each.poll() : each.resolve();
  }
  near_.poll();
  users_.poll();
  if (!round) return;
  round_at_ = now();
  read_counts();
  decide_soon();
}

// Around a change of primary, the history needs the INFO of that shard's servers.
void ShardWatch::ask_for_history() {
  history_due_ = now() + kShardRoundEvery;
  const std::vector<std::string> ids = observers_.wanted(now());
  for (const std::string& id : ids) survey_.suspect(id);
  for (PolledServer& each : polls_) {
    if (is_in(survey_.id_at(each.endpoint()), ids)) each.look_closer();
  }
}

// Reports a server as suspect if the workers have lost a connection to it. The server may be down,
// or its name may have a new address.
void ShardWatch::read_counts() {
  ShardCounts::ByServer before = std::exchange(counted_, counts_.all());
  for (const auto& [id, counts] : counted_) {
    if (counts.losses != before[id].losses) survey_.suspect(id);
    if (!survey_.knows(id)) counts_.forget(id);
  }
}

void ShardWatch::match_polls() {
  std::vector<Endpoint> missing = survey_.wanted(now());
  for (const Endpoint& each : near_.compared()) add_once(missing, each);
  polls_.remove_if(
      [&missing](const PolledServer& each) { return std::erase(missing, each.endpoint()) == 0; });
  for (const Endpoint& each : missing) polls_.emplace_back(loop_, each, access_, hooks()).poll();
}

PolledServer::Hooks ShardWatch::hooks() {
  PolledServer::Hooks hooks;
  hooks.questions = [this](const Endpoint& asked, bool thorough) {
    std::vector<std::string> questions = shard_questions();
    if (thorough) questions.push_back(own_request(survey_.info_question(asked)));
    return questions;
  };
  hooks.on_round = [this](const PolledServer& from, const PolledServer::Round& round) {
    near_.on_poll(from.endpoint(), round.took);
    if (round.thorough) note_usage(from.endpoint(), round.replies.back());
    const std::span replies(round.replies.data(), round.replies.size() - (round.thorough ? 1 : 0));
    survey_.on_replies(from.endpoint(), address_text(from.address(), false), replies, now());
    if (round.thorough) survey_.on_info(from.endpoint(), round.replies.back(), now());
    const std::string_view info = round.thorough ? round.replies.back() : std::string_view();
    observers_.on_poll(survey_.id_at(from.endpoint()),
                       {info, round.thorough, now() - round.took, now()});
    decide_soon();
  };
  hooks.on_trouble = [this](const PolledServer& from, Contact contact, const std::string& why) {
    if (contact != Contact::kRefuses && from.has_untried_address()) return;
    observers_.on_failed_poll(from.endpoint(), access_.timeout, now());
    const bool reached = contact == Contact::kRefuses;
    survey_.on_trouble(from.endpoint(), reached ? address_text(from.address(), false) : "", why,
                       now(), !reached && !(contact == Contact::kDown && from.was_refused()));
    decide_soon();
  };
  return hooks;
}

// --- publishing --------------------------------------------------------------------------------

void ShardWatch::decide() {
  survey_.decide(now());
  std::optional<ShardServer> near = near_.decide(survey_);
  match_polls();
  auto logged = std::exchange(troubles_, survey_.troubles());
  for (const auto& [server, why] : troubles_) {
    if (logged[server] != why) log_warning("shards_trouble", {{"server", server}, {"reason", why}});
  }
  Topology topology = survey_.topology();
  topology.near_primary = std::move(near);
  observers_.decide(topology.shards, now(), SeenHistory::unix_ms(), history_.records());
  history_.log_ended();
  if (topology == *topology_) return;
  if (topology.shards != topology_->shards && observers_.awaits_a_primary()) {
    history_due_ = now();
    doubt();
  }
  if (topology.shards != topology_->shards) placement_ = report_placement(*topology.shards);
  log_shard_change(*topology_, topology);
  publish(std::move(topology));
}

}  // namespace azimuth
