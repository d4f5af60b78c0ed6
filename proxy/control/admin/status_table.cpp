#include "proxy/control/admin/status_table.h"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <vector>

#include "conf/text.h"
#include "conf/units.h"
#include "health/operations/lease_lack_finding.h"
#include "health/replication/back_pressure.h"
#include "health/replication/catch_up.h"
#include "proxy/control/admin/history_text.h"
#include "proxy/control/admin/status_reader.h"
#include "proxy/live/plain_words.h"

namespace azimuth {
namespace {

// Formats the counts that are not zero, as in "reads 10, writes 2"; "none" if all are zero.
std::string counts(const Json& object) {
  std::string out;
  for (const auto& [key, value] : object.items()) {
    if (value.is_number() && value != 0) add_item(out, without_controls(key) + " " + value.dump());
  }
  return out.empty() ? "none" : out;
}

std::string redis_line(const Json& redis) {
  if (!redis.is_object()) return "none";
  std::string out = text_of(redis, "address") + ": " + text_of(redis, "status");
  if (is_true(redis, "loading")) out += ", loading its data set";
  if (redis.contains("reason")) out += " (" + text_of(redis, "reason") + ")";
  if (text_of(redis, "version") != "-") {
    const bool valkey = redis.contains("valkey_version");
    out += (valkey ? ", Valkey " + text_of(redis, "valkey_version")
                   : ", version " + text_of(redis, "version")) +
           ", " + text_of(redis, "role") + ", offset " + text_of(redis, "offset");
  }
  return out;
}

// Formats the address and the health of one Redis server or Sentinel. A node polls these in
// [follow] mode, in which it proxies externally managed servers.
std::string polled_line(const Json& polled) {
  const std::string trouble = text_of(polled, "trouble");
  const bool well = trouble == "-" && is_true(polled, "answers");
  return text_of(polled, "address") + ": " + (well ? "up" : trouble);
}

std::string latency_line(const Json& latency) {
  if (number_of(latency, "p99") == 0) return "-";
  return "p50 " + text_of(latency, "p50") + " us, p99 " + text_of(latency, "p99") + " us";
}

// Describes the delay that slow replicas add to writes, and lists replicas too slow to wait for.
std::string slowness_of(const Json& back_pressure) {
  std::string out;
  const bool is_own = is_true(back_pressure, "workers_at_limit");
  if (const double delay_us = number_of(back_pressure, "write_delay_us"); delay_us > 0) {
    char text[64];
    std::snprintf(text, sizeof text, "each waits %.2f ms%s", delay_us / 1000,
                  is_own ? "" : " for a replica that does not keep up");
    out = text;
  }
  if (is_own) add_item(out, "azimuth's workers are the limit (node.workers)", "; ");
  for (const auto& [id, replica] : member(back_pressure, "replicas").items()) {
    const bool hopeless = says(replica, "standing", ReplicaStanding::kHopeless);
    if (!hopeless && !says(replica, "standing", ReplicaStanding::kDrowned)) continue;
    const char* const what = hopeless ? " is left behind" : " is too far behind to be waited for";
    add_item(out, without_controls(id) + what, "; ");
  }
  return out;
}

// Lists the members that replicate from another replica. Empty if there are none.
std::string chains_of(const Json& status) {
  std::string out;
  for (const auto& [id, source] : member(member(status, "cluster"), "sources").items()) {
    if (!source.is_string() || source == member(status, "primary")) continue;
    add_item(out, without_controls(id) + " from " + without_controls(source.get<std::string>()));
  }
  return out;
}

std::string member_table(const Json& status, bool with_addresses) {
  const Json& members = member(status, "members");
  if (!members.is_array() || members.empty()) return "";
  TableRows rows = {{"member", "zone", "region", "role", "alive", "in sync", "position", "lag"}};
  if (with_addresses) rows[0].emplace_back("address");
  const Json& addresses = member(member(status, "cluster"), "addresses");
  for (const Json& each : members) {
    const Json& position = member(each, "position");
    const bool alive = is_true(each, "alive"), was_heard = !says(each, "role", NodeRole::kUnknown);
    rows.push_back(
        {text_of(each, "id"), text_of(each, "zone"), text_of(each, "region"), text_of(each, "role"),
         alive ? "yes" : "no", is_true(each, "ready") ? "yes" : "no",
         was_heard ? text_of(position, "epoch") + ":" + text_of(position, "offset") : "-",
         alive && text_of(status, "primary") != "-" ? text_of(each, "lag") : "-"});
    if (with_addresses) rows.back().push_back(text_of(addresses, text_of(each, "id").c_str()));
  }
  return in_columns(rows);
}

std::string shard_table(const Json& shards) {
  if (!shards.is_array() || shards.empty()) return "";
  TableRows rows = {
      {"shard", "slots", "server", "zone", "role", "online", "requests", "redirects"}};
  for (size_t i = 0; i < shards.size(); ++i) {
    const auto add = [&](const Json& server, const char* role, const std::string& slots) {
      rows.push_back({std::to_string(i), slots, text_of(server, "endpoint"),
                      text_of(server, "zone"), role, is_true(server, "online") ? "yes" : "no",
                      text_of(server, "requests"), text_of(server, "redirects")});
    };
    add(member(shards[i], "primary"), "primary", text_of(shards[i], "slot_count"));
    for (const Json& replica : member(shards[i], "replicas")) add(replica, "replica", "");
  }
  return in_columns(rows);
}

std::string size_of(const Json& object, const char* key) {
  return size_text(static_cast<uint64_t>(std::clamp(number_of(object, key), 0.0, 1e18)),
                   SizeStyle::kLong);
}

// Formats a full sync's progress, as far as known: "12.3 MiB of 40.0 MiB, 31 %, 8 s left".
std::string copied_so_far(const Json& copy) {
  std::string out = size_of(copy, "bytes");
  if (number_of(copy, "total_bytes") > 0) out += " of " + size_of(copy, "total_bytes");
  if (member(copy, "percent").is_number()) {
    out += is_true(copy, "estimated") ? ", about " : ", ";
    out += std::to_string(std::lround(number_of(copy, "percent"))) + " %";
  }
  if (member(copy, "seconds_left").is_number()) {
    out += ", " + text_of(copy, "seconds_left") + " s left";
  }
  return out;
}

// Says how and why the node's own Redis is catching up. Empty unless a sync is under way.
std::string sync_line(const Json& sync) {
  if (says(sync, "state", CatchUpState::kNone) || says(sync, "state", CatchUpState::kDone))
    return "";
  std::string out = text_of(sync, "state");
  if (out == "-") return "";
  if (text_of(sync, "how") != "-") out = text_of(sync, "how") + " sync, " + out;
  if (text_of(sync, "from") != "-") out += " from " + text_of(sync, "from");
  // The figures describe the transfer, so they say nothing about the load that follows it.
  if (number_of(sync, "bytes") > 0 && !says(sync, "state", CatchUpState::kLoading))
    out += ": " + copied_so_far(sync);
  return text_of(sync, "reason") == "-" ? out : out + " (" + text_of(sync, "reason") + ")";
}

// Describes a replica that is getting a full sync from this node, or is waiting for its turn.
std::string copy_line(const Json& copy) {
  std::string out = text_of(copy, "node") + ": " + text_of(copy, "state");
  if (number_of(copy, "bytes") > 0) out += ", " + copied_so_far(copy);
  return out + " (" + text_of(copy, "reason") + ")";
}

// Describes the node's running or most recent merge, which reconciles the writes that were accepted
// during a network split. Returns "" if the node has never merged.
std::string merge_line(const Json& merge) {
  std::string out = text_of(merge, "state");
  if (out == "-" || out == name_of(merge::kStageNames, merge::Stage::kNone)) return "";
  constexpr std::pair<const char*, const char*> kCounts[] = {
      {"keys", "keys"},
      {"keys_left", "left"},
      {"taken", "brought back"},
      {"merged", "combined"},
      {"superseded", "replaced by later writes"},
      {"set_aside", "set aside"}};
  for (const auto& [name, words] : kCounts) {
    if (number_of(merge, name) > 0) out += std::string(", ") + words + " " + text_of(merge, name);
  }
  return text_of(merge, "reason") == "-" ? out : out + " (" + text_of(merge, "reason") + ")";
}

std::string way_text(const Json& way) {
  return size_of(way, "bytes") + " (" + size_of(way, "wire") + " on the wire)";
}

std::string peer_table(const Json& peers) {
  if (!peers.is_array() || peers.empty()) return "";
  TableRows rows = {{"link to", "zone", "compressed", "sent", "received", "zstd"}};
  for (const Json& each : peers) {
    const Json &out = member(each, "out"), &in = member(each, "in");
    char cpu[32];
    std::snprintf(cpu, sizeof cpu, "%.2f s",
                  number_of(out, "zstd_seconds") + number_of(in, "zstd_seconds"));
    const std::string packs = number_of(each, "level") > 0 ? "level " + text_of(each, "level")
                              : number_of(each, "links_without_memory") > 0 ? "no memory"
                                                                            : "no";
    rows.push_back(
        {text_of(each, "node"), text_of(each, "zone"), packs, way_text(out), way_text(in), cpu});
  }
  return in_columns(rows);
}

// A risk is among the findings above the table, so its text is not repeated.
std::string placement_line(const Json& placement) {
  if (text_of(placement, "state") == PlacementReport::kAtRisk)
    return "at risk: " + names_of(placement, "zones_at_risk");
  return text_of(member(placement, "finding"), "text");
}

TableRows node_rows(const Json& status) {
  const Json &counters = member(status, "counters"), &shards = member(status, "shards");
  const Json &clients = member(counters, "clients"), &latency = member(counters, "latency_us");
  const std::string io = status.contains("io") ? ", " + text_of(status, "io") : "";
  const std::string role =
      shards.is_object() ? "proxy of a Redis Cluster" : text_of(status, "role");
  TableRows rows = {{"node", text_of(status, "node") + " (azimuth " + text_of(status, "version") +
                                 ", up " + text_of(status, "uptime_s") + " s" + io + ")"},
                    {"ready", is_true(status, "ready") ? "yes" : "no"},
                    {"role", role + (is_true(status, "isolated") ? ", isolated" : "") +
                                 (is_true(status, "draining") ? ", draining" : "")}};
  if (shards.is_object()) {
    rows.push_back({"shards", text_of(shards, "slots_served") + " slots served, home server " +
                                  text_of(shards, "home")});
    if (const std::string near = shards.value("near", ""); !near.empty())
      rows.push_back({"logins", "at " + near + ", the near primary"});
    if (shards.contains("placement"))
      rows.push_back({"zones", placement_line(member(shards, "placement"))});
  } else {
    rows.push_back({"primary", text_of(status, "primary") + ", epoch " + text_of(status, "epoch")});
  }
  if (std::string line = last_change_line(member(status, "history")); !line.empty())
    rows.push_back({"changed", std::move(line)});
  rows.push_back({"zone", text_of(status, "zone") + ", region " + text_of(status, "region")});
  rows.push_back({"listen", names_of(status, "listen")});
  rows.push_back({"redis", redis_line(member(status, "redis"))});
  rows.push_back({"clients", text_of(clients, "connected") + " now, " +
                                 text_of(clients, "accepted") + " accepted"});
  rows.push_back({"commands", counts(member(counters, "commands"))});
  rows.push_back({"errors", counts(member(counters, "errors"))});
  rows.push_back({"latency", "reads " + latency_line(member(latency, "reads")) + "; writes " +
                                 latency_line(member(latency, "writes"))});
  for (const Json& each : member(member(status, "follow"), "sentinels")) {
    rows.push_back({"sentinel", polled_line(each)});
  }
  for (const Json& each : member(member(status, "follow"), "servers")) {
    if (text_of(each, "trouble") != "-") rows.push_back({"server", polled_line(each)});
  }
  for (const auto& each : member(shards, "troubles").items()) {
    rows.push_back({"server", without_controls(each.key()) + ": " +
                                  text_of(member(shards, "troubles"), each.key().c_str())});
  }
  return rows;
}

std::string durability_line(const Json& by_address) {
  std::vector<std::string> parts;
  for (const auto& each : by_address.items())
    parts.push_back(text_of(by_address, each.key().c_str()) + " at " +
                    without_controls(each.key()));
  return joined(parts);
}

std::string reads_line(const Json& status) {
  const Json& cluster = member(status, "cluster");
  if (!is_true(cluster, "fresh_reads"))
    return "may be stale even with quorum: " + text_of(cluster, "fresh_reads_why");
  std::vector<std::string> lacking;
  for (const Json& each : member(status, "findings")) {
    if (text_of(each, "name") == kLeaseLackFinding) lacking.push_back(text_of(each, "subject"));
  }
  std::string line = "fresh on quorum connections";
  if (lacking.empty()) return line;
  return line + "; often not local at " + joined(lacking) + ", for lack of a read lease";
}

void add_cluster_rows(const Json& status, TableRows& rows) {
  const Json& cluster = member(status, "cluster");
  const auto add = [&](const char* label, const std::string& text) {
    if (!text.empty() && text != "-") rows.push_back({label, text});
  };
  std::string line = text_of(cluster, "name") + ", voters " + names_of(cluster, "voters");
  if (number_of(cluster, "sidecars") > 0) line += ", client nodes " + text_of(cluster, "sidecars");
  add("cluster", line);
  if (cluster.contains("primary_region")) {
    add("votes", "the members in " + text_of(cluster, "primary_region") +
                     ", by command; cluster.voter does not count");
  }
  const std::string former = names_of(cluster, "former_keys");
  add("key", names_of(cluster, "keys") + " (identifies the cluster key)" +
                 (former == "-" ? "" : "; still accepted: " + former));
  add("changed", last_change_line(member(cluster, "history")));
  add("prefer", text_of(cluster, "prefer"));
  for (const std::string& each : texts_of(member(cluster, "config"), "limits")) add("config", each);
  for (const std::string& each : texts_of(cluster, "bypass")) add("bypass", each);
  add("acks", durability_line(member(status, "durability")));
  add("writes", slowness_of(member(cluster, "back_pressure")));
  if (cluster.contains("fresh_reads")) add("reads", reads_line(status));
  add("replicates", chains_of(status));
  add("catches up", live::in_plain_words(sync_line(member(cluster, "sync"))));
  for (const auto& [id, step] : steps_in(status)) add("progress", id + " is " + step.text());
  add("merge", merge_line(member(cluster, "merge")));
  for (const Json& each : member(cluster, "copies")) add("copy to", copy_line(each));
}

// Formats the nodes that member_table() leaves out: witnesses (voters without a Redis) and nodes
// that were removed from the cluster.
std::string other_nodes(const Json& cluster) {
  TableRows rows;
  for (const Json& each : member(cluster, "witnesses")) {
    rows.push_back({"witness", text_of(each, "id") + " in zone " + text_of(each, "zone") +
                                   (is_true(each, "alive") ? ", alive" : ", dead")});
  }
  if (const std::string removed = names_of(cluster, "removed"); removed != "-")
    rows.push_back({"removed", removed});
  return in_columns(rows);
}

std::string last_resort_text(const live::Diagnosis& diagnosis) {
  for (const live::Notice& each : live::notices_of(diagnosis)) {
    if (each.last_resort.empty()) continue;
    return "The last resort can lose acknowledged writes.\n" +
           in_columns({{"problem", each.text},
                       {"try first", each.step},
                       {"last resort", each.last_resort}});
  }
  return diagnosis_text(diagnosis, false) + "This node has no further advice.\n";
}

}  // namespace

std::string diagnosis_text(const live::Diagnosis& diagnosis, bool for_doctor) {
  TableRows rows, later;
  bool advised_start = false;
  for (const std::string& each : diagnosis.notes)
    (diagnosis.clients_suffer ? later : rows).push_back({"note", each});
  for (const live::Notice& each : live::notices_of(diagnosis)) {
    TableRows& part = each.can_wait ? later : rows;
    const bool differs = !for_doctor && each.name == "members_differ";
    part.push_back(
        {differs ? "differs" : std::string(to_string(each.level)), without_controls(each.text)});
    if (each.step.empty() || (!for_doctor && advised_start && each.name == "missing")) continue;
    advised_start = advised_start || each.step.starts_with(live::kStartAzimuthAt);
    part.push_back({"", "to do: " + without_controls(each.step)});
    if (!each.last_resort.empty()) part.push_back({"", std::string(live::kLastResortHint)});
  }
  if (!later.empty()) rows.emplace_back();
  rows.insert(rows.end(), later.begin(), later.end());
  if (diagnosis.service.empty()) return in_columns(rows);
  return diagnosis.service + ". " + diagnosis.headline + ".\n" + in_columns(rows);
}

std::string with_commands_highlighted(std::string text) {
  for (size_t open = 0; (open = text.find('`', open)) != std::string::npos; ++open) {
    const size_t close = text.find_first_of("`\n", open + 1);
    if (close == std::string::npos || text[close] != '`') continue;
    text.replace(close, 1, "\033[m").replace(open, 1, "\033[1;36m");
  }
  return text;
}

Result<std::string> status_table(std::string_view document, StatusPart part) {
  const Json status = Json::parse(document, nullptr, false);
  if (!status.is_object() || !status.contains("node")) {
    return make_error(ErrorCode::kInvalid, Fault::kPeer, "what listens there is no azimuth");
  }
  const Json& cluster = member(status, "cluster");
  if (part == StatusPart::kMembers && cluster.is_object())
    return member_table(status, true) + other_nodes(cluster);
  const live::Diagnosis diagnosis = live::diagnose(report_in(status));
  if (part == StatusPart::kLastResort) return last_resort_text(diagnosis);
  TableRows rows = node_rows(status);
  if (cluster.is_object()) add_cluster_rows(status, rows);
  std::string text = diagnosis_text(diagnosis, false);
  for (const std::string& table :
       {in_columns(rows), member_table(status, false) + other_nodes(cluster),
        shard_table(member(member(status, "shards"), "list")),
        peer_table(member(cluster, "peers"))}) {
    if (!table.empty()) add_item(text, table, "\n");
  }
  return text;
}

}  // namespace azimuth
