// Builds the response to GET /metrics, in Prometheus's text format, version 0.0.4.
#include <algorithm>
#include <charconv>
#include <utility>

#include "conf/split_epoch.h"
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
  text.family("azimuth_info", "This node; always 1.");
  text.sample(1, {{"version", node.version},
                  {"node", node.id},
                  {"zone", node.zone},
                  {"region", node.region},
                  {"role", to_string(node.role)}});
  text.single("azimuth_uptime_seconds", "Seconds since the process began.", node.uptime_s);
  text.single("azimuth_ready", "Whether the node can serve clients.", node.ready);
  text.single("azimuth_epoch", "The current epoch; 0 without a cluster.", node.epoch);
  if (node.redis) {
    text.single("azimuth_redis_up", "Whether the local Redis answers.",
                node.redis->status == RedisStatus::kUp);
    text.single("azimuth_redis_loading", "Whether the local Redis loads its data set.",
                node.redis->loading);
    text.single("azimuth_redis_writes_fail", "Whether Redis lacks disk or memory for writes.",
                node.redis->writes_fail);
  }
  // The value 0 claims that there has never been a backup. Only a member with a Redis can know
  // that, because only such a node saves the time on disk. Other nodes forget the time when they
  // restart, so they omit the metric until their next backup.
  if (node.last_backup_unix_s != 0 || (node.cluster && node.redis)) {
    text.single("azimuth_last_backup_timestamp_seconds",
                "When a backup last succeeded at this node, in seconds since 1970; 0 if none has.",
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
  figure("azimuth_redis_memory_bytes", "Redis's used_memory.", &RedisUsage::memory_bytes);
  figure("azimuth_redis_keys", "Keys in all databases.", &RedisUsage::keys);
  figure("azimuth_redis_hits_total", "Lookups that found their key.", &RedisUsage::hits);
  figure("azimuth_redis_misses_total", "Lookups that found no key.", &RedisUsage::misses);
  figure("azimuth_redis_evicted_keys_total", "Keys evicted at maxmemory.",
         &RedisUsage::evicted_keys);
  text.family("azimuth_redis_maxmemory_bytes", "Redis's maxmemory; 0 means no limit.");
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
  bytes("azimuth_peer_bytes_total", "Bytes between nodes, before compression.", &WayReport::plain);
  bytes("azimuth_peer_wire_bytes_total",
        "Bytes between nodes on the wire, without TCP and IP headers.", &WayReport::wire);
  text.family("azimuth_peer_compression_seconds_total",
              "CPU time spent in zstd: compressing (out), decompressing (in).");
  both_ways([&](const PeerReport& peer, const WayReport& way, std::string_view direction) {
    text.sample(way.zstd_seconds,
                {{"peer", peer.node}, {"zone", peer.zone}, {"direction", direction}});
  });
  text.each("azimuth_peer_compression_skipped_bytes_total",
            "Bytes sent uncompressed, because they do not shrink.", peers, &PeerReport::skipped);
  text.each("azimuth_peer_compression_without_memory_bytes_total",
            "Bytes sent uncompressed, because memory is short.", peers, &PeerReport::passed);
  text.each("azimuth_peer_compression_level", "The zstd level towards a peer; 0 if off.", peers,
            &PeerReport::level);
}

void append_syncs(Text& text, const SyncsReport& syncs) {
  text.family("azimuth_syncs_total", "Syncs of this Redis (got) and from it (given).");
  const auto samples = [&](std::string_view side, const SyncCounts& counts) {
    text.sample(counts.partial, {{"side", side}, {"how", "partial"}});
    text.sample(counts.full, {{"side", side}, {"how", "full"}});
    text.sample(counts.broken, {{"side", side}, {"how", "broken"}});
  };
  samples("got", syncs.got);
  samples("given", syncs.given);
  text.single("azimuth_copies_waited_total", "Full copies that had to wait.", syncs.given.waited);
  const auto waiting = static_cast<uint64_t>(
      std::ranges::count(syncs.copies, CopyState::kWaits, &CopyReport::state));
  text.family("azimuth_copies", "Full copies of this node's Redis now.");
  text.sample(syncs.copies.size() - waiting, {{"state", "copying"}});
  text.sample(waiting, {{"state", "waiting"}});
  text.family("azimuth_copy_bytes", "Bytes sent of a full copy, by replica.");
  for (const CopyReport& each : syncs.copies) {
    text.sample(each.progress.bytes(), {{"member", each.node}});
  }
  const bool goes_on = syncs.state >= CatchUpState::kAsking && syncs.state < CatchUpState::kDone;
  text.single("azimuth_sync_in_progress", "Whether this node's Redis is catching up.", goes_on);
  text.single("azimuth_sync_bytes", "Bytes of the latest sync.", syncs.progress.bytes());
  text.family("azimuth_sync_percent", "Progress of the latest sync, if its size is known.");
  const auto percent = syncs.progress.percent();
  if (percent && !syncs.progress.is_estimate()) text.sample(*percent);
  text.single("azimuth_backlog_bytes", "The backlog of this node's Redis.",
              syncs.redis.backlog_bytes);
  text.single("azimuth_backlog_wanted_bytes", "The backlog's target size.",
              syncs.redis.backlog_wanted);
  text.single("azimuth_write_bytes_per_second", "The write rate.",
              static_cast<uint64_t>(syncs.redis.write_bytes_per_s));
}

void append_merges(Text& text, const merge::MergeReport& merges) {
  text.single("azimuth_merge_in_progress", "Whether this node has writes of a split to merge.",
              merges.last.under_way());
  text.single("azimuth_merge_keys_left", "Keys that wait to be merged.", merges.last.keys_left);
  text.family("azimuth_merges_total", "Merges that have ended, by outcome.");
  text.sample(merges.done, {{"outcome", "done"}});
  text.sample(merges.failed, {{"outcome", "failed"}});
  text.counters("azimuth_merge_keys_total", "Keys of merges, by outcome.", "outcome",
                merge::kVerdictNames, merges.counts);
  text.single("azimuth_merge_losers_total", "Lines added to the conflict log.", merges.losers);
}

void append_set_aside(Text& text, const NodeReport& node) {
  SetAsideByMember all = node.cluster->history->unresolved;
  for (const MemberStatus& each : node.members) all.try_emplace(each.id);
  text.family("azimuth_set_aside_writes", "A member's acknowledged writes that the data lacks.");
  for (const auto& [id, held] : all) text.sample(held.writes, {{"member", id}});
  text.family("azimuth_set_aside_files", "A member's files with writes that the data may lack.");
  for (const auto& [id, held] : all) text.sample(held.files, {{"member", id}});
}

void append_member_facts(Text& text, const NodeReport& node) {
  text.single("azimuth_vacant", "Whether this node knows of no primary.", !node.primary);
  text.each("azimuth_member_alive", "Whether a member is alive.", node.members,
            &MemberStatus::alive);
  text.each("azimuth_member_ready", "Whether a member is the primary or in sync with it.",
            node.members, &MemberStatus::ready);
  text.each("azimuth_member_lag_bytes", "How far a member is behind the primary.", node.members,
            &MemberStatus::lag_bytes);
}

void append_sentinels(Text& text, const FollowReport& follow) {
  text.family("azimuth_sentinel_up", "Whether a Sentinel answers for the master name.");
  for (const FollowReport::Polled& each : follow.sentinels) {
    text.sample(each.answers && each.trouble.empty(), {{"sentinel", each.address}});
  }
}

void append_shard_facts(Text& text, const ShardsReport& report) {
  text.single("azimuth_shards_slots_served", "Slots whose primary is up, of 16384.",
              report.slots_served);
  text.family("azimuth_shard_slots", "Slots that a shard has.");
  for (size_t i = 0; i < report.slots.size(); ++i) {
    text.sample(count_slots(report.slots[i]), {{"shard", std::to_string(i)}});
  }
  text.family("azimuth_shard_server_up", "Whether a server of a shard is up.");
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
  count("azimuth_shard_requests_total", "Requests sent to a server.", &Counts::requests);
  count("azimuth_shard_redirects_total", "MOVED and ASK from a server.", &Counts::redirects);
  count("azimuth_shard_connection_losses_total",
        "Connections to a server that failed or were lost.", &Counts::losses);
}

void append_impairments(Text& text, const std::vector<MemberStatus>& members) {
  text.family("azimuth_member_impaired", "Whether a member is slow to reach or loses packets.");
  for (const MemberStatus& each : members) {
    text.sample(static_cast<bool>(each.impairment), labels_of(each));
  }
  text.family("azimuth_member_bad_probes_percent",
              "The share of late or lost probes to an impaired member; 0 for other members.");
  for (const MemberStatus& each : members) {
    Labels labels = labels_of(each);
    labels.push_back({"cause", cause_name(each.impairment)});
    text.sample(each.impairment.percent, labels);
  }
}

void append_group_facts(Text& text, const NodeReport& node) {
  text.single("azimuth_leading", "Whether this node's Redis takes the writes.",
              node.role == NodeRole::kPrimary);
  text.single("azimuth_isolated", "Whether the node hears from no majority.", node.isolated);
  text.single("azimuth_members_differ", "Whether members differ in users or Redis settings.",
              !std::ranges::all_of(node.cluster->config, &config::Note::is_limit));
  text.single("azimuth_split", "Whether this side takes writes without a majority.",
              is_split_epoch(node.epoch));
  text.single("azimuth_read_lease_wait_seconds_total",
              "Time for which read leases have held back quorum writes.",
              static_cast<double>(node.cluster->read_lease_wait_ms) / 1000);
  if (node.cluster->clock_ahead_ms) {
    text.single("azimuth_clock_ahead_seconds",
                "How far this machine's clock is ahead of the primary's.",
                static_cast<double>(*node.cluster->clock_ahead_ms) / 1000);
  }
  text.family("azimuth_member_round_trip_seconds", "The round trip from this node to a member.");
  const auto round_trip = [&](const auto& each) {
    if (!each.round_trip_ms) return;
    text.sample(static_cast<double>(*each.round_trip_ms) / 1000,
                {{"member", each.id}, {"zone", each.zone}});
  };
  std::ranges::for_each(node.members, round_trip);
  std::ranges::for_each(node.cluster->witnesses, round_trip);
  append_impairments(text, node.members);
  if (node.role == NodeRole::kPrimary) {
    text.family("azimuth_replica_counts", "Whether the primary delays writes for this replica.");
    for (const MemberStatus& each : node.members) {
      if (each.pressure) text.sample(each.pressure->standing == "counts", labels_of(each));
    }
  }
  text.family("azimuth_tunnel_source", "1 for the member that a member replicates from.");
  for (const auto& [member, source] : node.cluster->sources) {
    text.sample(1, {{"member", member}, {"source", source}});
  }
  text.single("azimuth_tunnel_source_changes_total", "Changes of source that this node ordered.",
              node.cluster->source_changes);
  text.each("azimuth_datagrams_total", "Datagrams between nodes, by outcome.",
            node.cluster->datagrams, &NamedCount::count);
  text.each("azimuth_peer_links", "TCP links between nodes: current figures and totals.",
            node.cluster->links, &NamedCount::count);
  append_peers(text, node.cluster->peers);
  if (node.cluster->syncs) append_syncs(text, *node.cluster->syncs);
  if (node.cluster->merges) append_merges(text, *node.cluster->merges);
  append_set_aside(text, node);
}

void append_certificates(Text& text, const NodeReport& node) {
  const auto of_links = node.cluster ? node.cluster->certificate_ends_unix_s : std::nullopt;
  if (!of_links && node.certificates.empty()) return;
  text.family("azimuth_tls_certificate_expiry_timestamp_seconds",
              "When a certificate or its CA expires. Without a label: the one between nodes.");
  if (of_links) text.sample(*of_links);
  for (const CertificateExpiry& each : node.certificates) {
    text.sample(each.ends_unix_s, {{"use", each.use}});
  }
  text.family("azimuth_tls_certificate_renew_by_timestamp_seconds",
              "When the renewal of a certificate or its CA is overdue.");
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
  text.family("azimuth_commands_total", "Commands received, by name and route.");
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
  text.family("azimuth_command_duration_seconds", "From request to reply, by route.", "histogram");
  append_histogram(text, {"route", "reads"}, total_of(workers, &WorkerMetrics::read_latency));
  append_histogram(text, {"route", "writes"}, total_of(workers, &WorkerMetrics::write_latency));
  text.family("azimuth_command_latency_seconds", "From request to reply, by command.", "histogram");
  for (size_t id = 0; id < kCommandIdCount; ++id) {
    HistogramTotal sum;
    for (const WorkerMetrics* worker : workers) sum.add(worker->command_latency[id]);
    if (sum.buckets == HistogramTotal().buckets) continue;  // the command has never run
    append_histogram(text, command_label(id), sum, Histogram::bucket_of(64),
                     Histogram::bucket_of(4'000'000));
  }
}

void append_counts_by_kind(Text& text, WorkerMetricsView workers) {
  text.family("azimuth_reads_total", "Reads by the reason for where they went.");
  const auto reads = total_of(workers, &WorkerMetrics::reads_by_reason);
  for (size_t i = 0; i < reads.size(); ++i) {
    text.sample(reads[i], {{"reason", to_string(static_cast<Reason>(i))}});
  }
  text.counters("azimuth_refusals_total",
                "Logins, commands and connections that were refused, by cause.", "cause",
                kRefusalCauseNames, total_of(workers, &WorkerMetrics::refusals));
  text.counters("azimuth_client_connections_ended_total",
                "Client connections that ended, by reason.", "reason", kCutReasonNames,
                total_of(workers, &WorkerMetrics::connections_cut));
  text.counters("azimuth_errors_total", "Error replies that clients got, by kind.", "kind",
                kErrorKindNames, total_of(workers, &WorkerMetrics::errors));
  text.family("azimuth_rest_responses_total", "Responses of REST listeners, by status.");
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
  if (node.cluster || node.follow) append_member_facts(text, node);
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
