#include "proxy/control/admin/status.h"

#include <dirent.h>

#include <algorithm>
#include <ctime>
#include <nlohmann/json.hpp>
#include <numeric>

#include "conf/split_epoch.h"
#include "proxy/control/admin/figures.h"
#include "proxy/control/admin/history_text.h"
#include "proxy/control/admin/status_fields.h"
#include "proxy/control/admin/status_shards.h"
#include "proxy/control/system/memory.h"

namespace azimuth {

namespace {

constexpr size_t kRecordsInStatus = 5;

template <class Items, class JsonOf>
Json array_of(const Items& items, JsonOf json_of) {
  Json array = Json::array();
  for (const auto& each : items) array.push_back(json_of(each));
  return array;
}

// Builds a JSON object from (name, value) pairs.
template <class Items>
Json object_of(const Items& items) {
  Json object = Json::object();
  for (const auto& [name, value] : items) object[name] = value;
  return object;
}

template <size_t N>
Json by_name(const std::array<std::string_view, N>& names, const std::array<uint64_t, N>& values) {
  Json object = Json::object();
  for (size_t i = 0; i < N; ++i) object[std::string(names[i])] = values[i];
  return object;
}

Json reads_json(const std::array<uint64_t, kReasonCount>& reads) {
  Json object = Json::object();
  for (size_t i = 0; i < reads.size(); ++i) {
    if (reads[i] > 0) object[std::string(to_string(static_cast<Reason>(i)))] = reads[i];
  }
  return object;
}

Json latency_json(const HistogramTotal& latency) {
  return {{"p50", quantile_us(latency.buckets, 0.5)},
          {"p99", quantile_us(latency.buckets, 0.99)},
          {"p999", quantile_us(latency.buckets, 0.999)}};
}

template <class T>
Json or_null(const std::optional<T>& value) {
  return value ? Json(*value) : Json(nullptr);
}

Json impairment_json(const MemberStatus& member) {
  if (!member.impairment) return nullptr;
  return {{"percent", member.impairment.percent},
          {"cause", cause_name(member.impairment)},
          {"avoided", member.impairment.avoided},
          {"evidence", evidence_of(member.impairment, member.id)}};
}

Json member_json(const MemberStatus& member) {
  return {{"id", member.id},
          {"zone", member.zone},
          {"region", member.region},
          {"role", to_string(member.role)},
          {"alive", member.alive},
          {"ready", member.ready},
          {"position", {{"epoch", member.position.epoch}, {"offset", member.position.offset}}},
          {"lag", member.lag_bytes},
          {"round_trip_ms", or_null(member.round_trip_ms)},
          {"impaired", impairment_json(member)}};
}

Json way_json(const WayReport& way) {
  Json object = Json::object();
  for (size_t i = 0; i < kLinkKinds; ++i) {
    if (way.plain[i] == 0 && way.wire[i] == 0) continue;
    object[std::string(kLinkKindNames[i])] = {{"bytes", way.plain[i]}, {"wire", way.wire[i]}};
  }
  object["bytes"] = std::reduce(way.plain.begin(), way.plain.end());
  object["wire"] = std::reduce(way.wire.begin(), way.wire.end());
  object["zstd_seconds"] = way.zstd_seconds;
  return object;
}

Json peer_json(const PeerReport& peer) {
  return {{"node", peer.node},
          {"zone", peer.zone},
          {"compressed_links", peer.packed_links},
          {"level", peer.level},
          {"skipped_bytes", peer.skipped},
          {"links_without_memory", peer.starved_links},
          {"bytes_without_memory", peer.passed},
          {"out", way_json(peer.out)},
          {"in", way_json(peer.in)}};
}

Json progress_json(const CopyProgress& progress, double seconds) {
  Json object = {{"bytes", progress.bytes()},
                 {"total_bytes", nullptr},
                 {"percent", or_null(progress.percent())},
                 {"bytes_per_s", progress.bytes_per_s()},
                 {"seconds_left", or_null(progress.seconds_left())},
                 {"estimated", progress.is_estimate()},
                 {"seconds", seconds}};
  if (progress.total_bytes() != 0) object["total_bytes"] = progress.total_bytes();
  return object;
}

// Returns for how many seconds a replica can be disconnected before the replication backlog
// overflows, at the measured write rate. Returns null if nothing is being written.
Json backlog_seconds(const RedisNumbers& numbers) {
  constexpr double kYearSeconds = 86'400.0 * 365;
  if (numbers.write_bytes_per_s < 1) return nullptr;
  const double seconds = static_cast<double>(numbers.backlog_bytes) / numbers.write_bytes_per_s;
  return static_cast<std::int64_t>(std::min(seconds, kYearSeconds));
}

void add_syncs(Json& cluster, const SyncsReport& syncs) {
  Json sync = progress_json(syncs.progress, syncs.seconds);
  sync["state"] = to_string(syncs.state);
  sync["how"] = syncs.state == CatchUpState::kNone ? Json(nullptr) : Json(to_string(syncs.how));
  sync["from"] = syncs.source;
  sync["reason"] = syncs.reason;
  cluster["sync"] = std::move(sync);
  cluster["copies"] = array_of(syncs.copies, [](const CopyReport& each) {
    Json copy = progress_json(each.progress, each.seconds);
    copy["node"] = each.node;
    copy["state"] = to_string(each.state);
    copy["reason"] = each.reason;
    return copy;
  });
  const auto counts_json = [](const SyncCounts& counts) -> Json {
    return {{"partial", counts.partial}, {"full", counts.full}, {"broken", counts.broken}};
  };
  cluster["syncs"] = {{"got", counts_json(syncs.got)}, {"given", counts_json(syncs.given)}};
  cluster["syncs"]["given"]["waited"] = syncs.given.waited;
  cluster["backlog"] = {{"bytes", syncs.redis.backlog_bytes},
                        {"wanted_bytes", syncs.redis.backlog_wanted},
                        {"held_bytes", syncs.redis.backlog_held},
                        {"first_offset", syncs.redis.backlog_first},
                        {"write_bytes_per_s", static_cast<uint64_t>(syncs.redis.write_bytes_per_s)},
                        {"covers_s", backlog_seconds(syncs.redis)}};
}

Json steps_json(const StepsByMember& steps) {
  const auto if_known = [](uint64_t figure) { return figure != 0 ? Json(figure) : Json(nullptr); };
  Json object = Json::object();
  for (const auto& [id, step] : steps) {
    object[id] = {{"stage", name_of(kStepStageNames, step.stage)},
                  {"percent", if_known(step.percent)},
                  {"seconds_left", if_known(step.seconds_left)},
                  {"stalled_s", step.stalled_s}};
  }
  return object;
}

Json merge_json(const merge::MergeStatus& status) {
  Json object = {{"state", merge::kStageNames[static_cast<size_t>(status.stage)]},
                 {"id", status.id},
                 {"reason", status.reason},
                 {"tail_bytes", status.tail_bytes},
                 {"keys", status.keys},
                 {"keys_left", status.keys_left},
                 {"replaced", status.replaced},
                 {"missing", status.missing}};
  for (size_t i = 0; i < status.counts.size(); ++i) {
    object[std::string(merge::kVerdictNames[i])] = status.counts[i];
  }
  return object;
}

Json port_json(const PortSetup& port) {
  const auto protocol = static_cast<size_t>(port.protocol);
  return {{"address", port.address},
          {"protocol", protocol < kProtocolNames.size() ? kProtocolNames[protocol] : "unknown"},
          {"tls", port.tls},
          {"needs_certificate", port.needs_certificate},
          {"local", port.is_local},
          {"durability", to_string(port.durability)}};
}

Json setup_json(const NodeSetup& setup) {
  Json object = {{"role", to_string(setup.role)},
                 {"release", setup.is_older() ? kOlderRelease : setup.release},
                 {"older", setup.is_older()}};
  if (setup.is_older()) return object;
  object["ports"] = array_of(setup.ports, port_json);
  object["values"] = object_of(setup.values);
  object["own"] = object_of(setup.own);
  object["skipped"] = setup.skipped;
  object["values_version"] = {{"epoch", setup.values_version.epoch},
                              {"number", setup.values_version.number}};
  object["awaits_restart"] = setup.awaits_restart;
  object["meant_differences"] = setup.meant;
  object["certificates"] = object_of(setup.certificates);
  object["last_backup_unix_s"] = setup.last_backup_unix_s;
  return object;
}

Json cluster_json(const ClusterReport& cluster) {
  const auto witness_json = [](const WitnessStatus& each) -> Json {
    return {{"id", each.id},
            {"zone", each.zone},
            {"region", each.region},
            {"alive", each.alive},
            {"round_trip_ms", or_null(each.round_trip_ms)}};
  };
  Json object = {{"name", cluster.name},
                 {"voters", cluster.voters},
                 {"removed", cluster.removed},
                 {"witnesses", array_of(cluster.witnesses, witness_json)},
                 {"sidecars", cluster.sidecars},
                 {"switchover", cluster.switchover},
                 {"member_change", cluster.change},
                 {"wishes", object_of(cluster.wishes)},
                 {"aligned", config::split(cluster.aligned, '\n')},
                 {"datagrams", object_of(cluster.datagrams)},
                 {"links", object_of(cluster.links)},
                 {"peers", array_of(cluster.peers, peer_json)}};
  if (cluster.certificate_ends_unix_s) {
    object["certificate_ends"] = *cluster.certificate_ends_unix_s;
  }
  object["addresses"] = cluster.addresses;
  object["history"] = history_document(*cluster.history, kRecordsInStatus);
  object["keys"] = cluster.keys;
  object["former_keys"] = cluster.former_keys;
  if (const auto& source = cluster.source) {
    object["source"] = {{"address", source->address},
                        {"stage", source->stage},
                        {"text", source->text},
                        {"fails", source->fails},
                        {"obstacle", source->obstacle}};
  }
  if (!cluster.primary_region.empty()) object["primary_region"] = cluster.primary_region;
  if (!cluster.placing.empty()) object["prefer"] = cluster.placing;
  if (cluster.power_cut) object["power_cut"] = findings_json({*cluster.power_cut}).front();
  if (cluster.clock_ahead_ms) object["clock_ahead_ms"] = *cluster.clock_ahead_ms;
  if (cluster.lag_ms) object["lag_ms"] = *cluster.lag_ms;
  object["fresh_reads"] = cluster.why_not_fresh.empty();
  object["fresh_reads_why"] = cluster.why_not_fresh;
  object["config"] = {{"differences", Json::array()}, {"limits", Json::array()}};
  for (const config::Note& note : cluster.config) {
    object["config"][note.is_limit() ? "limits" : "differences"].push_back(note.text);
  }
  object["setups"] = Json::object();
  for (const auto& [id, setup] : *cluster.setups) object["setups"][id] = setup_json(setup);
  object["direct_clients"] = cluster.direct.clients;
  object["bypass"] = cluster.bypass;
  object["sources"] = object_of(cluster.sources);
  object["steps"] = steps_json(cluster.steps);
  if (cluster.syncs) add_syncs(object, *cluster.syncs);
  if (cluster.merges) object["merge"] = merge_json(cluster.merges->last);
  return object;
}

// Returns the delay that slow replicas add to writes, and each replica's back-pressure state. The
// result is deliberately a separate object in /status, and not part of each entry in "members".
// Users' scripts rely on those entries, so their set of fields must stay the same.
Json back_pressure_json(const NodeReport& node) {
  Json replicas = Json::object();
  for (const MemberStatus& each : node.members) {
    if (!each.pressure) continue;
    replicas[each.id] = {{"standing", each.pressure->standing}, {"lag", each.pressure->lag_bytes},
                         {"lag_ms", each.pressure->lag_ms},     {"age_ms", each.pressure->age_ms},
                         {"position", each.pressure->position}, {"weight", each.pressure->weight}};
  }
  return {{"write_delay_us", node.cluster->write_delay_us},
          {"workers_at_limit", node.cluster->workers_are_limit},
          {"replicas", replicas}};
}

Json follow_json(const FollowReport& follow) {
  const auto polled_json = [](const FollowReport::Polled& each) -> Json {
    return {{"address", each.address}, {"answers", each.answers}, {"trouble", each.trouble}};
  };
  return {{"name", follow.name},
          {"replid", follow.replid},
          {"holding", follow.holding},
          {"quorum_replicas", follow.quorum_replicas},
          {"servers", array_of(follow.servers, polled_json)},
          {"sentinels", array_of(follow.sentinels, polled_json)}};
}

template <class Enum>
std::string_view name_or_empty(std::optional<Enum> value) {
  return value ? to_string(*value) : "";
}

Json reasons_json(const Reasons& reasons) {
  Json list = Json::array();
  for (const Why& each : reasons) {
    list.push_back({{"code", to_string(each.code)},
                    {"nodes", each.nodes},
                    {"text", each.fact()},
                    {"advice", each.advice(Spelling::kShell)},
                    {"force", each.candidates}});
  }
  return list;
}

Json redis_json(const RedisFacts& redis) {
  Json object = {{"address", redis.address}, {"status", name_or_empty(redis.status)}};
  if (!redis.reason.empty()) object["reason"] = redis.reason;
  object["loading"] = redis.loading;
  object["version"] = redis.version;
  if (!redis.server_name.empty()) object["server_name"] = redis.server_name;
  if (!redis.valkey_version.empty()) object["valkey_version"] = redis.valkey_version;
  object["run_id"] = redis.run_id;
  object["role"] = name_or_empty(redis.role);
  object["replid"] = redis.replid;
  object["offset"] = redis.offset;
  return object;
}

Json counters_json(WorkerMetricsView workers) {
  Json counters = {{"commands", by_name(kCommandRouteNames, commands_by_route(workers))},
                   {"reads", reads_json(total_of(workers, &WorkerMetrics::reads_by_reason))},
                   {"errors", by_name(kErrorKindNames, total_of(workers, &WorkerMetrics::errors))}};
  counters["latency_us"] = {
      {"reads", latency_json(total_of(workers, &WorkerMetrics::read_latency))},
      {"writes", latency_json(total_of(workers, &WorkerMetrics::write_latency))}};
  counters["clients"]["ended"] =
      by_name(kCutReasonNames, total_of(workers, &WorkerMetrics::connections_cut));
  for (const WorkerFigure& figure : figures::kRows) {
    if (figure.json.empty()) continue;
    counters[Json::json_pointer(std::string(figure.json))] = figure.read(workers);
  }
  return counters;
}

}  // namespace

ProcessFacts read_process_facts() {
  ProcessFacts facts;
  facts.resident_bytes = process_resident_bytes();
  facts.cpu_seconds = static_cast<double>(process_cpu_us()) / 1e6;
  if (DIR* directory = opendir("/proc/self/fd")) {
    while (const dirent* entry = readdir(directory)) {
      if (entry->d_name[0] != '.') ++facts.open_files;
    }
    closedir(directory);
    // Do not count the descriptor that opendir() used.
    if (facts.open_files > 0) --facts.open_files;
  }
  static const int64_t start_s = std::time(nullptr);
  facts.start_unix_time_s = start_s;
  return facts;
}

uint64_t quantile_us(std::span<const uint64_t> buckets, double share) {
  const uint64_t total = std::reduce(buckets.begin(), buckets.end());
  if (total == 0) return 0;
  const double wanted = share * static_cast<double>(total);
  uint64_t seen = 0;
  for (size_t i = 0; i < buckets.size(); ++i) {
    seen += buckets[i];
    if (static_cast<double>(seen) >= wanted) return Histogram::upper_us(i);
  }
  return Histogram::upper_us(buckets.size() - 1);
}

void hide_users_and_clients(ClusterReport& cluster) {
  cluster.direct = {};
  cluster.bypass.clear();
  constexpr auto kUsers = config::Note::Kind::kUsers;
  if (std::erase_if(cluster.config, [](const auto& note) { return note.kind == kUsers; }) == 0)
    return;
  cluster.config.push_back({kUsers, "members differ in users; the admin listener says in which"});
}

std::string status_json_without_info(const NodeReport& node) {
  // Copy only the allowed fields, so that a field added later is hidden by default.
  NodeReport told;
  told.id = node.id;
  told.zone = node.zone;
  told.region = node.region;
  told.version = node.version;
  told.workers = node.workers;
  told.ready = node.ready;
  told.ready_for_reads = node.ready_for_reads;
  told.starting = node.starting;
  told.draining = node.draining;
  told.not_ready_reason = Why{WhyCode::kHidden};
  if (node.redis) told.redis.emplace();
  return status_json(told, {});
}

std::string status_json(const NodeReport& node, WorkerMetricsView workers) {
  Json document = {{"node", node.id},           {"zone", node.zone},
                   {"region", node.region},     {"role", to_string(node.role)},
                   {"epoch", node.epoch},       {"primary", or_null(node.primary)},
                   {"isolated", node.isolated}, {"ready", node.ready}};
  document["ready_for_reads"] = node.ready_for_reads;
  if (!node.ready) {
    document["not_ready_reason"] = node.not_ready_reason.text();
    document["not_ready_reasons"] = reasons_json(node.not_ready_reason);
  }
  if (!node.why.empty()) {
    document["why"] = node.why.text();
    document["reasons"] = reasons_json(node.why);
  }
  if (!node.findings.empty()) document["findings"] = findings_json(node.findings);
  if (is_split_epoch(node.epoch)) document["split"] = true;
  document["starting"] = node.starting;
  document["draining"] = node.draining;
  document["admin_password"] = node.admin_password;
  document["version"] = node.version;
  document["uptime_s"] = node.uptime_s;
  document["workers"] = node.workers;
  document["io"] = node.io;
  document["listen"] = node.listen;
  for (const auto& [address, durability] : node.durability)
    document["durability"][address] = to_string(durability);
  document["redis"] = node.redis ? redis_json(*node.redis) : Json(nullptr);
  document["members"] = array_of(node.members, member_json);
  document["cluster"] = node.cluster ? cluster_json(*node.cluster) : Json(nullptr);
  if (node.cluster) document["cluster"]["back_pressure"] = back_pressure_json(node);
  if (node.follow) document["follow"] = follow_json(*node.follow);
  if (node.shards) document["shards"] = shards_json(*node.shards, node.primary.value_or(""));
  if (node.seen) document["history"] = history_document(*node.seen, kRecordsInStatus);
  document["counters"] = counters_json(workers);
  document["process"] = {{"resident_bytes", node.process.resident_bytes},
                         {"cpu_seconds", node.process.cpu_seconds},
                         {"open_files", node.process.open_files}};
  return one_line(document);
}

std::string info_section(const NodeReport& node, WorkerMetricsView workers) {
  std::string text = "# Azimuth\r\n";
  const auto add = [&](std::string_view key, std::string_view value) {
    text.append("azimuth_").append(key).append(":");
    // A value may come from Redis or from a file, and so may contain line breaks. Replace them with
    // spaces, because they would corrupt INFO's line-based format.
    for (const char c : value) text += c == '\r' || c == '\n' ? ' ' : c;
    text += "\r\n";
  };
  add("version", node.version);
  add("node", node.id);
  add("zone", node.zone);
  add("region", node.region);
  add("role", to_string(node.role));
  add("epoch", std::to_string(node.epoch));
  add("primary", node.primary.value_or(""));
  add("ready", std::to_string(node.ready));
  if (node.cluster) {
    add("cluster", node.cluster->name);
    add("isolated", std::to_string(node.isolated));
    add("why", node.why.text());
    for (size_t i = 0; i < node.members.size(); ++i) {
      const MemberStatus& each = node.members[i];
      add("member" + std::to_string(i),
          "id=" + each.id + ",zone=" + each.zone + ",region=" + each.region +
              ",role=" + std::string(to_string(each.role)) +
              ",alive=" + std::to_string(each.alive) + ",ready=" + std::to_string(each.ready) +
              ",epoch=" + std::to_string(each.position.epoch) + ",offset=" +
              std::to_string(each.position.offset) + ",lag=" + std::to_string(each.lag_bytes));
    }
  }
  add("workers", std::to_string(node.workers));
  add("uptime_in_seconds", std::to_string(node.uptime_s));
  if (node.redis) {
    add("redis_address", node.redis->address);
    add("redis_status", name_or_empty(node.redis->status));
  }
  for (const WorkerFigure& figure : figures::kRows) {
    if (!figure.info.empty()) add(figure.info, std::to_string(figure.read(workers)));
  }
  return text;
}

}  // namespace azimuth
