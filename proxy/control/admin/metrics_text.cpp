// Builds the response to GET /metrics, in Prometheus's text format, version 0.0.4.
//
// The manual's list of metrics is generated from the HELP texts here and in figures.h. So a text
// follows its metric's name as a string literal, and ends with "Labels: a, b." if there are any.
//
// Large because each metric is described where it is written.
#include <algorithm>
#include <charconv>
#include <utility>

#include "conf/split_epoch.h"
#include "health/operations/followed_findings.h"
#include "health/operations/setup_findings.h"
#include "proxy/control/admin/figures.h"
#include "proxy/control/admin/status.h"

namespace azimuth {

namespace {

using Labels = std::vector<MetricLabel>;

Labels labels_of(const MemberStatus& member) {
  return {{"member", member.id}, {"zone", member.zone}};
}
Labels labels_of(const PeerReport& peer) { return {{"peer", peer.node}, {"zone", peer.zone}}; }
Labels labels_of(const NamedCount& count) { return {{"kind", count.name}}; }

// Builds the response text. Each metric family gets its HELP and TYPE lines, then its samples.
class Text {
 public:
  // Begins a metric. By Prometheus's convention, a name ending in "_total" gets the type counter.
  void family(std::string_view name, std::string_view help, std::string_view type = "gauge") {
    name_ = name;
    out_.append("# HELP ").append(name).append(" ").append(help);
    out_.append("\n# TYPE ").append(name).append(" ");
    out_.append(name.ends_with("_total") ? "counter" : type).append("\n");
  }

  template <class Number>
  void sample(Number value, const Labels& labels = {}, std::string_view suffix = "") {
    out_.append(name_).append(suffix);
    char before = '{';
    for (const MetricLabel& label : labels) {
      out_ += std::exchange(before, ',');
      out_.append(label.name).append("=\"");
      for (const char c : label.value) {  // Prometheus escapes only backslash, quote and newline
        if (c == '\\' || c == '"' || c == '\n') out_ += '\\';
        out_ += c == '\n' ? 'n' : c;
      }
      out_ += '"';
    }
    out_ += labels.empty() ? " " : "} ";
    char digits[40];
    // The unary plus turns a bool into 0 or 1.
    out_.append(digits, std::to_chars(digits, digits + sizeof digits, +value).ptr).append("\n");
  }

  template <class Number>
  void single(std::string_view name, std::string_view help, Number value) {
    family(name, help);
    sample(value);
  }

  // Writes a metric with one sample per item. The sample's value is the item's `field`.
  template <class Items, class Field>
  void each(std::string_view name, std::string_view help, const Items& items, Field field) {
    family(name, help);
    for (const auto& item : items) sample(item.*field, labels_of(item));
  }

  // Writes a metric with one sample per entry of `counts`. Sample i has `label` set to names[i].
  template <class Names, class Counts>
  void counters(std::string_view name, std::string_view help, std::string_view label,
                const Names& names, const Counts& counts) {
    family(name, help);
    for (size_t i = 0; i < counts.size(); ++i) sample(counts[i], {{label, names[i]}});
  }

  std::string take() { return std::move(out_); }

 private:
  std::string out_;
  std::string_view name_;
};

void append_node_facts(Text& text, const NodeReport& node) {
  text.family(
      "azimuth_info",
      "Always 1. The labels describe this node. Labels: version, node, zone, region, role.");
  text.sample(1, {{"version", node.version},
                  {"node", node.id},
                  {"zone", node.zone},
                  {"region", node.region},
                  {"role", to_string(node.role)}});
  text.single("azimuth_uptime_seconds", "How long the process has been running.", node.uptime_s);
  text.single("azimuth_ready", "Whether the node can serve clients.", node.ready);
  text.family("azimuth_setup_differences",
              "How many findings say that nodes differ in their setup, or that an edit awaits a "
              "restart. Labels: finding.");
  for (const std::string_view name : kSetupFindingNames)
    text.sample(std::ranges::count(node.findings, name, &Finding::name), {{"finding", name}});
  text.single("azimuth_secrets_refused",
              "How many certificates, passwords and keys this node could not renew, because their "
              "new files are faulty.",
              std::ranges::count(node.why, WhyCode::kFileRefused, &Why::code));
  text.single("azimuth_epoch",
              "The epoch, which grows with each election. It is 0 without a cluster.", node.epoch);
  if (node.redis) {
    text.single("azimuth_redis_up", "Whether this node's Redis answers.",
                node.redis->status == RedisStatus::kUp);
    text.single("azimuth_redis_loading", "Whether this node's Redis is loading its data.",
                node.redis->loading);
    text.single("azimuth_redis_writes_fail", "Whether Redis lacks disk or memory for writes.",
                node.redis->writes_fail);
  }
  // The value 0 claims that there has never been a backup. Only a member with a Redis can know
  // that, because only such a node saves the time on disk. Other nodes forget the time when they
  // restart, so they omit the metric until their next backup.
  if (node.last_backup_unix_s != 0 || (node.cluster && node.redis)) {
    text.single("azimuth_last_backup_timestamp_seconds",
                "The Unix time at which a backup last succeeded at this node. A member with a "
                "Redis remembers it across restarts, and reports 0 before its first backup.",
                node.last_backup_unix_s);
  }
  text.single("process_resident_memory_bytes", "Resident memory size in bytes.",
              node.process.resident_bytes);
  text.single("process_cpu_seconds_total", "User and system CPU time spent in seconds.",
              node.process.cpu_seconds);
  text.single("process_open_fds", "Number of open file descriptors.", node.process.open_files);
  text.single("process_start_time_seconds", "Start time of the process, in seconds since 1970.",
              node.process.start_unix_time_s);
}

// Writes Redis's memory and key statistics. A node that proxies externally managed servers
// ([follow] or [shards]) writes labelled samples for each server. Any other node reports its own
// Redis. Servers that are down are left out, since their figures may be stale.
void append_usage(Text& text, const NodeReport& node) {
  std::vector<std::pair<Labels, const RedisUsage*>> servers;
  const auto add = [&](const std::string& server) {
    const auto known = node.usage.find(server);
    if (known != node.usage.end()) servers.emplace_back(Labels{{"server", server}}, &known->second);
  };
  if (node.follow) {
    for (const FollowReport::Polled& each : node.follow->servers) {
      if (each.answers) add(each.address);
    }
  } else if (node.shards) {
    for (const ShardsReport::Server& each : node.shards->servers) {
      if (each.trouble.empty()) add(each.endpoint);
    }
  } else if (node.redis && node.redis->status == RedisStatus::kUp && node.redis->usage) {
    servers.emplace_back(Labels(), &*node.redis->usage);
  }
  if (servers.empty()) return;
  const auto figure = [&](std::string_view name, std::string_view help, auto field) {
    text.family(name, help);
    for (const auto& [labels, usage] : servers) text.sample(usage->*field, labels);
  };
  figure("azimuth_redis_memory_bytes", "Redis's `used_memory`. Labels: server.",
         &RedisUsage::memory_bytes);
  figure("azimuth_redis_keys", "Keys in all databases. Labels: server.", &RedisUsage::keys);
  figure("azimuth_redis_hits_total", "Lookups that found their key. Labels: server.",
         &RedisUsage::hits);
  figure("azimuth_redis_misses_total", "Lookups that found no key. Labels: server.",
         &RedisUsage::misses);
  figure("azimuth_redis_evicted_keys_total", "Keys evicted at `maxmemory`. Labels: server.",
         &RedisUsage::evicted_keys);
  text.family("azimuth_redis_maxmemory_bytes",
              "Redis's `maxmemory`, or 0 if it has no limit. Labels: server, policy.");
  for (auto& [labels, usage] : servers) {
    labels.push_back({"policy", usage->policy});
    text.sample(usage->memory_bytes_max, labels);
  }
}

// Writes the traffic and compression metrics of the links to other nodes, labelled by peer.
void append_peers(Text& text, const std::vector<PeerReport>& peers) {
  const auto both_ways = [&](auto sample) {
    for (const PeerReport& peer : peers) {
      sample(peer, peer.out, "out");
      sample(peer, peer.in, "in");
    }
  };
  const auto bytes = [&](std::string_view name, std::string_view help, auto member) {
    text.family(name, help);
    both_ways([&](const PeerReport& peer, const WayReport& way, std::string_view direction) {
      for (size_t i = 0; i < kLinkKinds; ++i) {
        if (way.plain[i] == 0 && way.wire[i] == 0) continue;
        text.sample((way.*member)[i], {{"peer", peer.node},
                                       {"zone", peer.zone},
                                       {"direction", direction},
                                       {"kind", kLinkKindNames[i]}});
      }
    });
  };
  bytes("azimuth_peer_bytes_total",
        "Bytes exchanged with a living node, before compression. Replication has the kind "
        "`tunnels`. Labels: peer, zone, direction, kind.",
        &WayReport::plain);
  bytes("azimuth_peer_wire_bytes_total",
        "Bytes exchanged with a living node, after compression and without TCP and IP headers. "
        "Labels: peer, zone, direction, kind.",
        &WayReport::wire);
  text.family("azimuth_peer_compression_seconds_total",
              "CPU time spent on compressing (`out`) and decompressing (`in`). Labels: peer, zone, "
              "direction.");
  both_ways([&](const PeerReport& peer, const WayReport& way, std::string_view direction) {
    text.sample(way.zstd_seconds,
                {{"peer", peer.node}, {"zone", peer.zone}, {"direction", direction}});
  });
  text.each("azimuth_peer_compression_skipped_bytes_total",
            "Bytes sent uncompressed, because they do not shrink. Labels: peer, zone.", peers,
            &PeerReport::skipped);
  text.each("azimuth_peer_compression_without_memory_bytes_total",
            "Bytes sent uncompressed, because memory is short. Labels: peer, zone.", peers,
            &PeerReport::passed);
  text.each("azimuth_peer_compression_level",
            "The zstd level towards another node, or 0 if compression is off. Labels: peer, zone.",
            peers, &PeerReport::level);
}

void append_syncs(Text& text, const SyncsReport& syncs) {
  text.family("azimuth_syncs_total",
              "Syncs that this node's Redis has received (`got`) or sent (`given`). A sync is "
              "`partial`, `full`, or `broken` if it did not finish. Labels: side, how.");
  const auto samples = [&](std::string_view side, const SyncCounts& counts) {
    text.sample(counts.partial, {{"side", side}, {"how", "partial"}});
    text.sample(counts.full, {{"side", side}, {"how", "full"}});
    text.sample(counts.broken, {{"side", side}, {"how", "broken"}});
  };
  samples("got", syncs.got);
  samples("given", syncs.given);
  text.single("azimuth_copies_waited_total",
              "Full copies from this node's Redis that had to wait before they began.",
              syncs.given.waited);
  const auto waiting = static_cast<uint64_t>(
      std::ranges::count(syncs.copies, CopyState::kWaits, &CopyReport::state));
  text.family("azimuth_copies",
              "Full copies that this node's Redis is sending (`copying`), or has yet to begin "
              "(`waiting`). Labels: state.");
  text.sample(syncs.copies.size() - waiting, {{"state", "copying"}});
  text.sample(waiting, {{"state", "waiting"}});
  text.family("azimuth_copy_bytes",
              "Bytes sent so far to a replica that is getting a full copy. Labels: member.");
  for (const CopyReport& each : syncs.copies) {
    text.sample(each.progress.bytes(), {{"member", each.node}});
  }
  const bool goes_on = syncs.state >= CatchUpState::kAsking && syncs.state < CatchUpState::kDone;
  text.single("azimuth_sync_in_progress", "Whether this node's Redis is catching up.", goes_on);
  text.single("azimuth_sync_bytes", "Bytes that this node's Redis has received in its latest sync.",
              syncs.progress.bytes());
  text.family("azimuth_sync_percent", "Progress of the latest sync, if its size is known.");
  const auto percent = syncs.progress.percent();
  if (percent && !syncs.progress.is_estimate()) text.sample(*percent);
  text.single("azimuth_backlog_bytes", "The size of the backlog of this node's Redis.",
              syncs.redis.backlog_bytes);
  text.single("azimuth_backlog_wanted_bytes",
              "The size of the backlog that the write rate calls for.", syncs.redis.backlog_wanted);
  text.single("azimuth_write_bytes_per_second", "The rate of writes at this node's Redis.",
              static_cast<uint64_t>(syncs.redis.write_bytes_per_s));
}

void append_merges(Text& text, const merge::MergeReport& merges) {
  text.single("azimuth_merge_in_progress",
              "Whether this node is merging its unreplicated writes into the primary.",
              merges.last.under_way());
  text.single("azimuth_merge_keys_left", "Keys that wait to be merged.", merges.last.keys_left);
  text.family("azimuth_merges_total",
              "Merges that have ended as `done` or `failed`. Labels: outcome.");
  text.sample(merges.done, {{"outcome", "done"}});
  text.sample(merges.failed, {{"outcome", "failed"}});
  text.counters("azimuth_merge_keys_total", "Keys that merges have handled. Labels: outcome.",
                "outcome", merge::kVerdictNames, merges.counts);
  text.single("azimuth_merge_losers_total", "Lines added to the conflict log.", merges.losers);
}

void append_set_aside(Text& text, const NodeReport& node) {
  SetAsideByMember all = node.cluster->history->unresolved;
  for (const MemberStatus& each : node.members) all.try_emplace(each.id);
  text.family("azimuth_set_aside_writes",
              "Writes that are missing from the data, and wait in a member's conflict log. Those "
              "of a cache are left out. Every node reports all members. Labels: member.");
  for (const auto& [id, held] : all) text.sample(held.writes, {{"member", id}});
  text.family("azimuth_set_aside_files",
              "A member's snapshots and damaged files of unmerged writes, unless they are "
              "dismissed. Labels: member.");
  for (const auto& [id, held] : all) text.sample(held.files, {{"member", id}});
}

void append_member_facts(Text& text, const NodeReport& node) {
  text.single("azimuth_vacant", "Whether this node knows of no primary.", !node.primary);
  text.each("azimuth_member_alive", "Whether a member is alive. Labels: member, zone.",
            node.members, &MemberStatus::alive);
  text.each("azimuth_member_ready",
            "Whether a member is the primary or in sync with it. Labels: member, zone.",
            node.members, &MemberStatus::ready);
  text.each("azimuth_member_lag_bytes",
            "How far a member is behind the primary. Labels: member, zone.", node.members,
            &MemberStatus::lag_bytes);
}

void append_sentinels(Text& text, const FollowReport& follow) {
  text.family("azimuth_sentinel_up",
              "Whether a Sentinel answers for the master name. Labels: sentinel.");
  for (const FollowReport::Polled& each : follow.sentinels) {
    text.sample(each.answers && each.trouble.empty(), {{"sentinel", each.address}});
  }
}

void append_shard_facts(Text& text, const ShardsReport& report) {
  text.single("azimuth_shards_slots_served", "Slots whose primary is up, of 16384.",
              report.slots_served);
  text.family("azimuth_shards_zone_at_risk",
              "Whether the loss of a zone would stop slots, although the cluster has enough zones "
              "and shards to survive it. Absent while zones are unknown or slots are down. Labels: "
              "zone, first_step.");
  for (const auto& [zone, at_risk] : report.placement.zones_at_risk) {
    const std::string first_step = at_risk ? report.placement.first_step : "";
    text.sample(at_risk, {{"zone", zone}, {"first_step", first_step}});
  }
  text.family("azimuth_shard_slots", "Slots that a shard has. Labels: shard.");
  for (size_t i = 0; i < report.slots.size(); ++i) {
    text.sample(count_slots(report.slots[i]), {{"shard", std::to_string(i)}});
  }
  text.family("azimuth_shard_server_up",
              "Whether a server answers, even if its replication is broken. Labels: shard, server, "
              "role, zone.");
  for (const ShardsReport::Server& each : report.servers) {
    text.sample(each.trouble.empty(), {{"shard", std::to_string(each.shard)},
                                       {"server", each.endpoint},
                                       {"role", to_string(each.role())},
                                       {"zone", each.zone}});
  }
  using Counts = ShardCounts::Counts;
  const auto count = [&](std::string_view name, std::string_view help, uint64_t Counts::*field) {
    text.family(name, help);
    for (const ShardsReport::Server& each : report.servers) {
      text.sample(each.counts.*field,
                  {{"shard", std::to_string(each.shard)}, {"server", each.endpoint}});
    }
  };
  count("azimuth_shard_requests_total", "Requests sent to a server. Labels: shard, server.",
        &Counts::requests);
  count("azimuth_shard_redirects_total",
        "MOVED and ASK replies from a server. Labels: shard, server.", &Counts::redirects);
  count("azimuth_shard_connection_losses_total",
        "Connections to a server that failed or were lost. Labels: shard, server.",
        &Counts::losses);
}

void append_impairments(Text& text, const std::vector<MemberStatus>& members) {
  text.family("azimuth_member_impaired",
              "Whether a member is slow to reach or loses packets. Labels: member, zone.");
  for (const MemberStatus& each : members) {
    text.sample(static_cast<bool>(each.impairment), labels_of(each));
  }
  text.family("azimuth_member_bad_probes_percent",
              "The share of late or lost probes to an impaired member. The cause is `late`, "
              "`lost`, or `large_lost` if mainly large packets are lost. A healthy member has 0 "
              "and `none`. Labels: member, zone, cause.");
  for (const MemberStatus& each : members) {
    Labels labels = labels_of(each);
    labels.push_back({"cause", cause_name(each.impairment)});
    text.sample(each.impairment.percent, labels);
  }
}

void append_group_facts(Text& text, const NodeReport& node) {
  text.single("azimuth_leading", "Whether this node's Redis is the primary.",
              node.role == NodeRole::kPrimary);
  text.single("azimuth_isolated", "Whether this node is cut off from a majority of the voters.",
              node.isolated);
  text.single("azimuth_members_differ", "Whether members differ in users or Redis settings.",
              !std::ranges::all_of(node.cluster->config, &config::Note::is_limit));
  text.single("azimuth_split",
              "Whether this node's side of a split takes writes without a majority.",
              is_split_epoch(node.epoch));
  text.single("azimuth_read_lease_wait_seconds_total",
              "How long this node, as the primary, has held back `quorum` writes that had enough "
              "copies, because of read leases. Writes that wait together count once.",
              static_cast<double>(node.cluster->read_lease_wait_ms) / 1000);
  if (node.cluster->clock_ahead_ms) {
    text.single("azimuth_clock_ahead_seconds",
                "How far this machine's clock is ahead of the primary's.",
                static_cast<double>(*node.cluster->clock_ahead_ms) / 1000);
  }
  text.family("azimuth_member_round_trip_seconds",
              "The round trip from this node to a member. Labels: member, zone.");
  const auto round_trip = [&](const auto& each) {
    if (!each.round_trip_ms) return;
    text.sample(static_cast<double>(*each.round_trip_ms) / 1000,
                {{"member", each.id}, {"zone", each.zone}});
  };
  std::ranges::for_each(node.members, round_trip);
  std::ranges::for_each(node.cluster->witnesses, round_trip);
  append_impairments(text, node.members);
  if (node.role == NodeRole::kPrimary) {
    text.family("azimuth_replica_counts",
                "Whether writes are delayed when this replica lags. Only the primary reports it. "
                "Labels: member, zone.");
    for (const MemberStatus& each : node.members) {
      if (each.pressure) text.sample(each.pressure->standing == "counts", labels_of(each));
    }
  }
  text.family("azimuth_tunnel_source",
              "Always 1. The member replicates from the source. Labels: member, source.");
  for (const auto& [member, source] : node.cluster->sources) {
    text.sample(1, {{"member", member}, {"source", source}});
  }
  text.single("azimuth_tunnel_source_changes_total",
              "How often this node has told a replica to replicate from another member.",
              node.cluster->source_changes);
  text.each("azimuth_datagrams_total",
            "UDP datagrams between nodes, with kinds such as `sent`, `received` and `sent_bytes`. "
            "Labels: kind.",
            node.cluster->datagrams, &NamedCount::count);
  text.each("azimuth_peer_links",
            "TCP connections to other nodes. For example, `up` counts the open ones, and `lost` "
            "those lost so far. Labels: kind.",
            node.cluster->links, &NamedCount::count);
  append_peers(text, node.cluster->peers);
  if (node.cluster->syncs) append_syncs(text, *node.cluster->syncs);
  if (node.cluster->merges) append_merges(text, *node.cluster->merges);
  append_set_aside(text, node);
}

void append_history_facts(Text& text, const NodeReport& node) {
  text.single("azimuth_started_empty",
              "Whether a primary has started empty in the last hour, although the cluster had "
              "keys. A restore resets it.",
              std::ranges::count(node.findings, "started_empty", &Finding::name) != 0);
}

void append_followed_users(Text& text, const NodeReport& node) {
  text.single("azimuth_replicas_with_other_users",
              "Replicas that have missed a change of users, and could become a primary. Only in "
              "the follow and Redis Cluster modes.",
              count_replicas_with_other_users(node.findings));
}

void append_certificates(Text& text, const NodeReport& node) {
  const auto of_links = node.cluster ? node.cluster->certificate_ends_unix_s : std::nullopt;
  if (!of_links && node.certificates.empty()) return;
  text.family("azimuth_tls_certificate_expiry_timestamp_seconds",
              "The Unix time at which a certificate or its CA expires. The certificate between "
              "nodes has no label. Labels: use.");
  if (of_links) text.sample(*of_links);
  for (const CertificateExpiry& each : node.certificates) {
    text.sample(each.ends_unix_s, {{"use", each.use}});
  }
  text.family("azimuth_tls_certificate_renew_by_timestamp_seconds",
              "The Unix time by which to renew a certificate: two weeks before it expires, or when "
              "a fifth of its lifetime is left, whichever is later. Labels: use.");
  if (of_links) text.sample(node.cluster->certificate_renew_by_unix_s);
  for (const CertificateExpiry& each : node.certificates) {
    text.sample(each.renew_by_unix_s, {{"use", each.use}});
  }
}

// Returns the metric label for a command id. All commands unknown to azimuth share "(other)".
MetricLabel command_label(size_t id) {
  return {"command", id < all_commands().size() ? all_commands()[id].name : "(other)"};
}

void append_command_counts(Text& text, WorkerMetricsView workers) {
  text.family("azimuth_commands_total",
              "Commands from clients, except AUTH, HELLO, RESET and QUIT. The route is `reads` or "
              "`writes` for a shared connection to Redis, `dedicated` for a client's own, and "
              "`local` if azimuth itself answered. Labels: command, route.");
  for (size_t id = 0; id < kCommandIdCount; ++id) {
    for (size_t route = 0; route < kCommandRouteNames.size(); ++route) {
      uint64_t count = 0;
      for (const WorkerMetrics* worker : workers) count += worker->commands[id][route].get();
      if (count > 0) text.sample(count, {command_label(id), {"route", kCommandRouteNames[route]}});
    }
  }
}

// Prints only the buckets `first` to `last`, and +Inf.
// Buckets are cumulative, so a skipped bucket's count is included in the next printed one.
void append_histogram(Text& text, MetricLabel label, const HistogramTotal& histogram,
                      size_t first = 0, size_t last = Histogram::kBuckets) {
  const auto& [buckets, sum_us] = histogram;
  uint64_t count = 0;
  for (size_t i = 0; i < buckets.size(); ++i) {
    count += buckets[i];
    if (i < first || (i > last && i + 1 < buckets.size())) continue;
    char bound[40] = "+Inf";
    char* end = bound + 4;
    if (i + 1 < buckets.size()) {
      end = std::to_chars(bound, bound + sizeof bound,
                          static_cast<double>(Histogram::upper_us(i)) / 1e6)
                .ptr;
    }
    text.sample(count, {label, {"le", std::string_view(bound, end)}}, "_bucket");
  }
  text.sample(static_cast<double>(sum_us) / 1e6, {label}, "_sum");
  text.sample(count, {label}, "_count");
}

void append_latency(Text& text, WorkerMetricsView workers) {
  text.family("azimuth_command_duration_seconds",
              "A histogram of the time from request to reply, for `reads` and `writes`. A delay "
              "for a slow replica is not counted. Labels: route.",
              "histogram");
  append_histogram(text, {"route", "reads"}, total_of(workers, &WorkerMetrics::read_latency));
  append_histogram(text, {"route", "writes"}, total_of(workers, &WorkerMetrics::write_latency));
  text.family("azimuth_command_latency_seconds",
              "A histogram of the time from request to reply, for each command. Labels: command.",
              "histogram");
  for (size_t id = 0; id < kCommandIdCount; ++id) {
    HistogramTotal sum;
    for (const WorkerMetrics* worker : workers) sum.add(worker->command_latency[id]);
    if (sum.buckets == HistogramTotal().buckets) continue;  // the command has never run
    append_histogram(text, command_label(id), sum, Histogram::bucket_of(64),
                     Histogram::bucket_of(4'000'000));
  }
}

void append_counts_by_kind(Text& text, WorkerMetricsView workers) {
  text.family("azimuth_reads_total",
              "Reads, by the reason why they went to a replica or to the primary. Labels: reason.");
  const auto reads = total_of(workers, &WorkerMetrics::reads_by_reason);
  for (size_t i = 0; i < reads.size(); ++i) {
    text.sample(reads[i], {{"reason", to_string(static_cast<Reason>(i))}});
  }
  text.counters("azimuth_refusals_total",
                "Logins, commands and connections that were refused. Labels: cause.", "cause",
                kRefusalCauseNames, total_of(workers, &WorkerMetrics::refusals));
  text.counters("azimuth_client_connections_ended_total",
                "Client connections that have ended. Labels: reason.", "reason", kCutReasonNames,
                total_of(workers, &WorkerMetrics::connections_cut));
  text.counters(
      "azimuth_errors_total",
      "Error replies that clients got. All kinds but `redis` are azimuth's own. Labels: kind.",
      "kind", kErrorKindNames, total_of(workers, &WorkerMetrics::errors));
  text.family("azimuth_rest_responses_total", "Responses of the REST API. Labels: status.");
  const auto responses = total_of(workers, &WorkerMetrics::rest_responses);
  for (size_t i = 0; i < responses.size(); ++i) {
    text.sample(responses[i], {{"status", std::to_string(kRestStatuses[i])}});
  }
}

void append_figures(Text& text, WorkerMetricsView workers) {
  for (const WorkerFigure& figure : figures::kRows) {
    if (figure.metric.empty()) continue;
    if (!figure.help.empty()) text.family(figure.metric, figure.help);
    const Labels labels = figure.label.name.empty() ? Labels() : Labels{figure.label};
    const int64_t value = figure.read(workers);
    figure.is_us ? text.sample(static_cast<double>(value) / 1e6, labels)
                 : text.sample(value, labels);
  }
}

}  // namespace

std::string prometheus_text(const NodeReport& node, WorkerMetricsView workers) {
  Text text;
  append_node_facts(text, node);
  append_usage(text, node);
  if (node.changes() != nullptr) append_history_facts(text, node);
  if (node.cluster || node.follow) append_member_facts(text, node);
  if (node.follow || node.shards) append_followed_users(text, node);
  if (node.follow) append_sentinels(text, *node.follow);
  if (node.shards) append_shard_facts(text, *node.shards);
  if (node.cluster) append_group_facts(text, node);
  append_certificates(text, node);
  append_command_counts(text, workers);
  append_latency(text, workers);
  append_counts_by_kind(text, workers);
  append_figures(text, workers);
  return text.take();
}

}  // namespace azimuth
