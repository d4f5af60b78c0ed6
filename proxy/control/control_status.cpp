// What the node says about itself: the admin pages on the control thread, and the board that the
// workers read.
#include <algorithm>
#include <utility>

#include "health/operations/dial_finding.h"
#include "health/operations/secret_finding.h"
#include "health/operations/setup_findings.h"
#include "proxy/base/clock.h"
#include "proxy/control/admin/admin_login.h"
#include "proxy/control/control.h"
#include "proxy/control/system/listening.h"
#include "proxy/data/clients/login_rule.h"
#include "proxy/data/worker.h"
#include "proxy/live/diagnosis.h"

namespace azimuth {
namespace {

// How old the process's facts may be on an admin page, and on the board. The board is refreshed
// often, and counting open files is slow when there are many.
constexpr uint64_t kFactsAgeMsMax = 1000;
constexpr uint64_t kBoardFactsAgeMsMax = 10'000;

RedisFacts redis_facts(const RedisSettings& settings, const RedisWatch* watch) {
  RedisFacts facts;
  facts.address = to_string(settings.address);
  facts.status = RedisStatus::kDown;
  if (watch == nullptr) return facts;
  const RedisState& state = watch->probe().state();
  facts.status = watch->probe().status();
  facts.reason = watch->trouble();
  if (facts.reason.empty()) {
    facts.reason = trouble_with_writes(state).text();
    facts.writes_fail = !facts.reason.empty();
  }
  facts.loading = watch->probe().loading();
  facts.version = state.version;
  facts.server_name = state.server_name;
  facts.valkey_version = state.valkey_version;
  facts.run_id = state.run_id;
  facts.replid = state.replid;
  facts.role = state.role;
  facts.offset = state.offset;
  facts.usage = watch->usage();
  return facts;
}

Why why_redis_not_ready(const std::string& address, const RedisWatch* watch) {
  if (watch == nullptr) return {WhyCode::kRedisUnasked, {}, {address}};
  const auto because = [&](WhyCode code) { return Why{code, {}, {address, watch->trouble()}}; };
  if (watch->probe().status() == RedisStatus::kDown) return because(WhyCode::kRedisDown);
  if (watch->probe().status() == RedisStatus::kStuck) return because(WhyCode::kRedisStuck);
  if (!watch->trouble().empty()) return because(WhyCode::kRedisUnusable);
  return watch->probe().loading() ? because(WhyCode::kRedisLoading) : Why{};
}

void add_reason(Reasons& why, WhyCode code, const std::string& sentence) {
  if (!why.repeats(sentence)) why.add(coded(code, sentence));
}

// Whether a replica that has been in sync in this epoch answers `eventual` reads here.
bool reads_while_cut_off(const Topology& topology, const NodeReport& node) {
  if (!topology.cut_off() || node.draining || node.role == NodeRole::kRemoved ||
      node.role == NodeRole::kWitness)
    return false;
  if (node.redis && (node.redis->loading || node.redis->status != RedisStatus::kUp)) return false;
  const int replica = replica_for(topology, node.zone, node.region, 0, -1);
  return replica >= 0 &&
         topology.members[static_cast<size_t>(replica)].readiness != Readiness::kNotReady;
}

}  // namespace

AdminResponse Control::admin_response(std::string_view path) {
  if (path == "/healthz") {
    const std::string sick = pulses_.why_unhealthy(uv_now(&loop_));
    if (!sick.empty()) return {.status = 503, .body = "not well: " + sick + "\n"};
  }
  if (path == "/config") return config_page();
  if (auto page = site_->serve(path, {admin_->has_password(), admin_->asked_locally()})) {
    return {200, std::string(page->content_type), std::move(page->body)};
  }
  board_.refresh_facts(kFactsAgeMsMax);
  NodeReport node = node_status();
  node.admin_password = admin_->has_password();
  return admin_page(path, node, metrics());
}

// A member that is in sync has the cluster's users. If it needs no login, neither does anybody.
bool Control::may_operate(std::string_view authorization) {
  if (!group_) return true;  // each operation is refused then
  const auto is_proved = [&](const ClusterKeys& keys) {
    return proves_password(authorization, operations_password(keys));
  };
  const std::optional<RedisSettings>& redis = settings_->redis;
  return std::ranges::any_of(group_->messenger().ring().keys(), is_proved) ||
         (redis && redis->username.empty() && redis->password.empty() &&
          admin_response("/readyz/synced").status == 200);
}

NodeReport Control::node_status() {
  NodeReport node = status_without_secrets();
  for (Finding& each : findings()) node.findings.push_back(std::move(each));
  for (const std::string& each : certificates_.expired(*settings_)) {
    add_reason(node.why, WhyCode::kCertificateExpired, each);
    node.findings.push_back(certificate_expired(each));
  }
  for (const auto& [secret, fault] : files_.faults()) {
    node.findings.push_back(secret_refused(secret, fault));
    add_reason(node.why, WhyCode::kFileRefused, node.findings.back().text);
  }
  if (node.cluster)
    node.findings.append_range(secrets_refused_elsewhere(*node.cluster->setups, node.id));
  for (const Finding& each : listener_secrets_.faults()) {
    add_reason(node.why, WhyCode::kListenerLogin, each.text);
    node.findings.push_back(each);
  }
  if (node.redis && node.redis->writes_fail)
    node.findings.push_back(
        writes_fail(node.redis->address, trouble_with_writes(watch_->probe().state())));
  if (site_) site_->add_findings(node);
  if (!node.primary) advise_without_primary(node.findings);
  node.starting = starting_ = starting_ && live::is_still_starting(node);
  return node;
}

NodeReport Control::status_without_secrets() {
  NodeReport node;
  node.id = settings_->node.id;
  node.zone = settings_->node.zone;
  node.region = settings_->node.region;
  node.version = AZIMUTH_VERSION;
  node.epoch = topology_->epoch;
  node.workers = settings_->node.workers;
  node.io = name_of(kIoNames, process_.rings.empty() ? Io::kEpoll : Io::kIoUring);
  node.uptime_s = board_.uptime_s();
  node.listen = front_door_.listening();
  for (size_t i = 0; i < node.listen.size(); ++i) {
    const ListenSettings& each = in_force_->listen[i];
    if (each.protocol != Protocol::kSentinel) node.durability[node.listen[i]] = each.durability;
  }
  node.certificates = certificates_.expiries(*settings_);
  node.draining = shutdown_.begun();
  node.not_ready_reason = why_not_ready();
  node.ready = node.ready_for_reads = node.not_ready_reason.empty();
  node.process = board_.facts();
  if (admin_) node.last_backup_unix_s = admin_->transfers().last_backup.unix_s(*settings_);
  if (const auto redis = watched_redis()) node.redis = redis_facts(*redis, watch_.get());
  if (following_) {
    following_->describe(node);
    add_reason(node.why, WhyCode::kRedisMode, trouble_with_mode());
    add_reason(node.why, WhyCode::kLogin, trouble_with_login());
    return node;
  }
  if (group_) {
    group_->describe(node);
    for (const auto& [number, result] : wishes_) {
      node.cluster->wishes.emplace_back(std::to_string(number), progress_text(result));
    }
    node.cluster->aligned = aligned_;
    const Gossip& gossip = group_->messenger().gossip();
    for (const MemberStatus& each : node.members) {
      const NodeRecord* const record = each.id == node.id ? &gossip.self() : gossip.find(each.id);
      if (record != nullptr) node.cluster->addresses[each.id] = record->address;
    }
    wiring_->syncs().describe(clock_now(), group_->pilot(), *node.cluster);
    if (const LongStep step = wiring_->syncs().step(clock_now()); step.stage != StepStage::kNone)
      node.cluster->steps[node.id] = step;
    if (site_) site_->add_steps(node);
    append_links(*node.cluster);
    add_reason(node.why, WhyCode::kLogin, trouble_with_login());
    node.ready_for_reads |=
        reads_while_cut_off(*topology_, node) && listener_secrets_.why_not_ready().empty();
    return node;
  }
  // A single Redis takes the writes, unless it is itself somebody's replica.
  const bool replica = node.redis->role == RedisRole::kReplica;
  node.role = replica ? NodeRole::kReplica : NodeRole::kPrimary;
  if (!replica) node.primary = node.id;
  const bool alive = watch_ && watch_->probe().status() != RedisStatus::kDown;
  const bool ready = watch_ && watch_->probe().ready();
  const auto offset = static_cast<uint64_t>(std::max<int64_t>(node.redis->offset, 0));
  node.members = {{node.id, node.zone, node.region, node.role, alive, ready, {node.epoch, offset}}};
  add_reason(node.why, WhyCode::kLogin, trouble_with_login());
  add_reason(node.why, WhyCode::kRedisMode, trouble_with_mode());
  return node;
}

// Lists the findings that /status shows.
Findings Control::findings() const {
  Findings all = group_ ? group_->findings() : Findings{};
  if (!group_ && !awaits_restart_.empty()) all.push_back(awaits_restart(keys_awaiting_restart()));
  if (edits_.finding()) all.push_back(*edits_.finding());
  if (wiring_) wiring_->syncs().add_findings(clock_now(), all);
  if (supervised_ != nullptr && group_) {
    for (Finding& each : supervised_->file_findings()) all.push_back(std::move(each));
  }
  const RedisPilot* const pilot = group_ ? group_->pilot() : nullptr;
  const std::optional<RedisSettings> redis = watched_redis();
  if (!redis || !watch_) return all;
  const std::string address = to_string(redis->address);
  const bool in_pod = settings_->cluster && !settings_->cluster->stateful_set.empty();
  if (auto unreadable = aof_.finding(address, in_pod)) all.push_back(std::move(*unreadable));
  if (watch_->probe().status() == RedisStatus::kDown) {
    if (watch_->trouble().empty()) return all;  // no connection attempt has failed yet
    // A Redis that drops its old data is silent, and a restart would only repeat the copy.
    const LongStep step = wiring_ ? wiring_->syncs().step(clock_now()) : LongStep{};
    if (step.stage == StepStage::kFlush && step.moves()) return all;
    all.push_back(supervised_ != nullptr
                      ? supervised_->down_finding()
                      : redis_unreachable(address, watch_->trouble(), watch_->is_untrusted(),
                                          redis_listens_at_));
  } else if (lent_.used) {
    const std::string& error = watch_->login_error();
    const std::string listener = to_string(settings_->listen[lent_.listener].address);
    if (!error.empty()) all.push_back(secret_fails(listener, "Redis refuses the secret: " + error));
  } else if (!watch_->login_error().empty()) {
    all.push_back(login_refused(address, watch_->login_error(), group_ != nullptr));
  } else if (watch_->probe().state().refusal == RedisRefusal::kNoAuth) {
    all.push_back(login_refused(address, "NOAUTH", group_ != nullptr));
  } else if (pilot != nullptr && !pilot->trouble().empty()) {
    all.push_back(command_refused(pilot->trouble()));
  } else if (pilot != nullptr && pilot->missed_port(clock_now()) != 0) {
    all.push_back(not_connecting(address, pilot->missed_port(clock_now())));
  }
  return all;
}

void Control::gather_findings() {
  if (group_) group_->try_nodes(certificates_.current());
  if (group_ && watch_) aof_.on_tick(clock_now(), *watch_);
  const std::optional<RedisSettings> redis = watched_redis();
  const bool down = redis && watch_ && watch_->probe().status() == RedisStatus::kDown;
  redis_listens_at_ = down ? listening_elsewhere(redis->address) : "";
}

// Login problems go into the status, because a client that cannot log in cannot ask for the reason.
std::string Control::trouble_with_login() const {
  if (const std::string shut = LoginRule::why_shut(); !shut.empty()) {
    return "no new client is served: " + shut;
  }
  const std::string refused = watch_ ? watch_->login_error() : std::string();
  return refused.empty() ? refused
                         : "azimuth's own login at this node's Redis (redis.username, "
                           "redis.password) is refused: " +
                               refused;
}

std::string Control::trouble_with_mode() const {
  const std::optional<RedisSettings> redis = watched_redis();
  if (settings_->shards || !redis || !watch_ || watch_->probe().state().mode != "cluster")
    return "";
  return "this Redis is a node of a Redis Cluster, so clients will see MOVED: write --redis "
         "cluster://" +
         to_string(redis->address) + ", or list it under [shards]";
}

Reasons Control::why_not_ready() const {
  if (shutdown_.begun()) return Why{WhyCode::kDraining};
  if (const std::string why = listener_secrets_.why_not_ready(); !why.empty())
    return coded(WhyCode::kListenerLogin, why);
  Reasons reasons;
  if (group_) {
    reasons = group_->why_not_ready();
  } else if (const std::optional<RedisSettings> redis = watched_redis()) {
    const Why why = why_redis_not_ready(to_string(redis->address), watch_.get());
    reasons = following_ ? following_->why_not_ready(why, starting_) : why;
  } else {
    reasons = coded(WhyCode::kNoPrimary, "there is no primary: " + topology_->why);
  }
  if (!reasons.empty()) return reasons;
  if (!LoginRule::why_shut().empty()) return coded(WhyCode::kLogin, trouble_with_login());
  return group_ || following_ ? coded(WhyCode::kNoConnection, why_not_forwarding()) : Why{};
}

// A node may know the primary from datagrams and still be unable to connect to it. Short outages do
// not count: requests wait while the connection is made again.
std::string Control::why_not_forwarding() const {
  int64_t away_ms = 0;
  for (const WorkerMetrics* worker : metrics()) {
    away_ms = std::max(away_ms, worker->upstream_away_ms.get());
  }
  if (topology_->vacant() || away_ms <= static_cast<int64_t>(settings_->hold.timeout_ms)) return "";
  const bool near = topology_->primary == topology_->local;
  const std::string& primary = topology_->members[static_cast<size_t>(topology_->primary)].id;
  const std::string whom = topology_->source ? "the source"
                           : near            ? "this node's Redis"
                                             : primary + ", the primary,";
  return "no connection to " + whom + " can be made, for " + std::to_string(away_ms / 1000) +
         " s: link_lost and upstream_lost in the log say why";
}

void Control::append_links(ClusterReport& report) const {
  uint64_t up = 0, streams = 0, made = 0, accepted = 0, lost = 0, failed = 0, refused = 0;
  uint64_t relays = 0, in = 0, out = 0, corrupt = 0, windows = 0;
  for (const auto& worker : process_.workers) {
    const LinkMetrics& each = worker->peers().metrics();
    up += static_cast<uint64_t>(std::max<int64_t>(each.links.get(), 0));
    streams += static_cast<uint64_t>(std::max<int64_t>(each.streams.get(), 0));
    relays += static_cast<uint64_t>(std::max<int64_t>(each.relays.get(), 0));
    windows += static_cast<uint64_t>(std::max<int64_t>(each.window_bytes.get(), 0));
    made += each.links_made.get();
    accepted += each.links_accepted.get();
    lost += each.links_lost.get();
    failed += each.links_failed.get();
    refused += each.links_unsafe.get() + each.links_foreign.get() + each.links_crowded.get();
    corrupt += each.links_corrupt.get();
    in += each.bytes_in.get();
    out += each.bytes_out.get();
    add_traffic(report.peers, each.traffic);
  }
  drop_departed(report.peers, group_->peers());
  report.links = {{"up", up},         {"streams", streams},   {"relays", relays},
                  {"made", made},     {"accepted", accepted}, {"lost", lost},
                  {"failed", failed}, {"refused", refused},   {"corrupt", corrupt},
                  {"bytes_in", in},   {"bytes_out", out},     {"window_bytes", windows}};
  if (auto own = certificates_.current()) {
    report.certificate_ends_unix_s = own->ends_unix_s;
    report.certificate_renew_by_unix_s = own->renew_by_unix_s;
  }
}

std::vector<std::string> Control::keys_awaiting_restart() const {
  std::vector<std::string> keys;
  for (const SettingChange& each : awaits_restart_) keys.push_back(each.key);
  return keys;
}

void Control::share_setup() {
  NodeSetup own = setup_of(*settings_, group_->config().values());
  own.release = AZIMUTH_VERSION;
  own.values_version = group_->config().values_version();
  own.awaits_restart = keys_awaiting_restart();
  for (const CertificateExpiry& each : certificates_.with_links(*settings_))
    own.certificates[each.use] = static_cast<uint64_t>(std::max<int64_t>(each.ends_unix_s, 0));
  for (const auto& [secret, fault] : files_.faults()) own.refused_secrets.push_back(secret);
  const int64_t backup_s = admin_ ? admin_->transfers().last_backup.unix_s(*settings_) : 0;
  own.last_backup_unix_s = static_cast<uint64_t>(std::max<int64_t>(backup_s, 0));
  group_->share_setup(std::move(own));
}

void Control::refresh_board() {
  // The group has no values before open(), which also makes the site.
  if (group_ && site_) share_setup();
  board_.refresh_facts(kBoardFactsAgeMsMax);
  NodeReport report = node_status();
  front_door_.refresh(clock_now(), report, group_);
  board_.publish(std::move(report));
}

std::vector<const WorkerMetrics*> Control::metrics() const {
  std::vector<const WorkerMetrics*> all;
  for (const auto& worker : process_.workers) all.push_back(&std::as_const(*worker).metrics());
  return all;
}

void Control::take_pulses() {
  for (size_t i = 0; i < process_.workers.size(); ++i) {
    const WorkerPulses::Beat beat = pulses_.ask(i, uv_now(&loop_));
    if (!beat) continue;
    process_.workers[i]->post_quietly(
        [beat](Worker&) { beat->store(true, std::memory_order_relaxed); });
  }
}

}  // namespace azimuth
