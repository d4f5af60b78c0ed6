#include "proxy/control/admin/metrics_text.h"

#include <algorithm>
#include <charconv>

#include "conf/split_epoch.h"

namespace azimuth {

namespace {

// Label values: backslash, quote and newline are escaped, and nothing else.
void append_label_value(std::string& out, std::string_view text) {
  for (const char c : text) {
    if (c == '\\' || c == '"' || c == '\n') out += '\\';
    out += c == '\n' ? 'n' : c;
  }
}

struct Label {
  std::string_view name, value;
};

// One metric family after another: its HELP and TYPE, then its samples.
class Text {
 public:
  void family(std::string_view name, std::string_view type, std::string_view help) {
    name_ = name;
    out_.append("# HELP ").append(name).append(" ").append(help);
    out_.append("\n# TYPE ").append(name).append(" ").append(type).append("\n");
  }

  template <class Number>
  void sample(Number value, std::initializer_list<Label> labels = {},
              std::string_view suffix = "") {
    out_.append(name_).append(suffix);
    if (labels.size() > 0) {
      char open = '{';
      for (const Label& label : labels) {
        out_ += open;
        out_.append(label.name).append("=\"");
        append_label_value(out_, label.value);
        out_ += '"';
        open = ',';
      }
      out_ += '}';
    }
    out_ += ' ';
    number(value);
    out_ += '\n';
  }

  template <class Number>
  void counter(std::string_view name, std::string_view help, Number value) {
    family(name, "counter", help);
    sample(value);
  }
  template <class Number>
  void gauge(std::string_view name, std::string_view help, Number value) {
    family(name, "gauge", help);
    sample(value);
  }

  // One sample for each of `names`, as the value of `label`.
  template <class Names, class Counts>
  void counters(std::string_view name, std::string_view help, std::string_view label,
                const Names& names, const Counts& counts) {
    family(name, "counter", help);
    for (size_t i = 0; i < counts.size(); ++i) sample(counts[i], {{label, names[i]}});
  }

  std::string take() { return std::move(out_); }

 private:
  template <class Number>
  void number(Number value) {
    char digits[40];
    const auto end = std::to_chars(digits, digits + sizeof digits, value).ptr;
    out_.append(digits, end);
  }

  std::string out_;
  std::string_view name_;
};

void append_node_facts(Text& text, const NodeReport& node) {
  text.family("azimuth_info", "gauge", "This node; always 1.");
  text.sample(1, {{"version", node.version},
                  {"node", node.id},
                  {"zone", node.zone},
                  {"region", node.region},
                  {"role", node.role}});
  text.gauge("azimuth_uptime_seconds", "Seconds since the process began.", node.uptime_s);
  text.gauge("azimuth_ready", "Whether the node can serve clients.", node.ready ? 1 : 0);
  text.gauge("azimuth_epoch", "The leadership's number; 0 without a cluster.", node.epoch);
  if (node.redis) {
    text.gauge("azimuth_redis_up", "Whether the local Redis answers.",
               node.redis->status == "up" ? 1 : 0);
    text.gauge("azimuth_redis_loading", "Whether the local Redis loads its data set.",
               node.redis->loading ? 1 : 0);
    text.gauge(
        "azimuth_redis_writes_fail",
        "Whether the local Redis takes no writes, or would take none as the primary, for want "
        "of disk or memory.",
        node.redis->writes_fail ? 1 : 0);
  }
  text.gauge("process_resident_memory_bytes", "Resident memory size in bytes.",
             node.process.resident_bytes);
  text.counter("process_cpu_seconds_total", "User and system CPU time spent in seconds.",
               node.process.cpu_seconds);
  text.gauge("process_open_fds", "Number of open file descriptors.", node.process.open_files);
  text.gauge("process_start_time_seconds", "Start time of the process, in seconds since 1970.",
             node.process.start_unix_time_s);
}

// What the links have carried, by the peer at their other end.
void append_peers(Text& text, const std::vector<PeerReport>& peers) {
  const auto both_ways = [&](auto sample) {
    for (const PeerReport& peer : peers) {
      sample(peer, peer.out, "out");
      sample(peer, peer.in, "in");
    }
  };
  const auto bytes = [&](std::string_view name, std::string_view help, auto member) {
    text.family(name, "counter", help);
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
        "Bytes between the nodes before compression and encryption, by what they are for.",
        &WayReport::plain);
  bytes("azimuth_peer_wire_bytes_total",
        "Bytes between the nodes on the wire (without TCP's and IP's headers); what several kinds "
        "sent in one turn is shared out in proportion.",
        &WayReport::wire);
  text.family("azimuth_peer_compression_seconds_total", "counter",
              "CPU time spent in zstd: compressing (out), decompressing (in).");
  both_ways([&](const PeerReport& peer, const WayReport& way, std::string_view direction) {
    text.sample(way.zstd_seconds,
                {{"peer", peer.node}, {"zone", peer.zone}, {"direction", direction}});
  });
  const auto of_peers = [&](std::string_view name, std::string_view type, std::string_view help,
                            auto field) {
    text.family(name, type, help);
    for (const PeerReport& peer : peers) {
      text.sample(peer.*field, {{"peer", peer.node}, {"zone", peer.zone}});
    }
  };
  of_peers("azimuth_peer_compression_skipped_bytes_total", "counter",
           "Bytes to another zone that were not compressed, since they do not shrink.",
           &PeerReport::skipped);
  of_peers("azimuth_peer_compression_without_memory_bytes_total", "counter",
           "Bytes to another zone that were not compressed, since all memory for that was used.",
           &PeerReport::passed);
  of_peers("azimuth_peer_compression_level", "gauge",
           "The level of zstd in use towards a peer; 0: nothing is compressed.",
           &PeerReport::level);
}

void append_syncs(Text& text, const SyncsReport& syncs) {
  text.family("azimuth_syncs_total", "counter",
              "How replicas have caught up: this node's Redis with the primary (got), others with "
              "it (given).");
  const auto samples = [&](std::string_view side, const SyncCounts& counts) {
    text.sample(counts.partial, {{"side", side}, {"how", "partial"}});
    text.sample(counts.full, {{"side", side}, {"how", "full"}});
    text.sample(counts.broken, {{"side", side}, {"how", "broken"}});
  };
  samples("got", syncs.got);
  samples("given", syncs.given);
  text.counter("azimuth_copies_waited_total",
               "Full copies of this node's Redis that had to wait for another one.",
               syncs.given.waited);
  const auto waiting = static_cast<uint64_t>(
      std::count_if(syncs.copies.begin(), syncs.copies.end(),
                    [](const CopyReport& each) { return each.state == CopyState::kWaits; }));
  text.family("azimuth_copies", "gauge", "Full copies of this node's Redis now.");
  text.sample(syncs.copies.size() - waiting, {{"state", "copying"}});
  text.sample(waiting, {{"state", "waiting"}});
  text.family("azimuth_copy_bytes", "gauge", "How much of a full copy is out, by replica.");
  for (const CopyReport& each : syncs.copies) {
    text.sample(each.progress.bytes(), {{"member", each.node}});
  }
  const bool goes_on = syncs.state >= CatchUpState::kAsking && syncs.state < CatchUpState::kDone;
  text.gauge("azimuth_sync_in_progress", "Whether this node's Redis is catching up.",
             goes_on ? 1 : 0);
  text.gauge("azimuth_sync_bytes", "What the last, or present, catching up has brought.",
             syncs.progress.bytes());
  text.family("azimuth_sync_percent", "gauge", "Of it, where its size is known.");
  const auto percent = syncs.progress.percent();
  if (percent && !syncs.progress.is_estimate()) text.sample(*percent, {});
  text.gauge("azimuth_backlog_bytes", "The backlog of this node's Redis.",
             syncs.redis.backlog_bytes);
  text.gauge("azimuth_backlog_wanted_bytes", "What it is to be, by the measured rate of writes.",
             syncs.redis.backlog_wanted);
  text.gauge("azimuth_write_bytes_per_second", "The rate of writes that it is measured by.",
             static_cast<uint64_t>(syncs.redis.write_bytes_per_s));
}

void append_merges(Text& text, const merge::MergeReport& merges) {
  text.gauge("azimuth_merge_in_progress", "Whether this node has writes of a split to merge.",
             merges.last.under_way() ? 1 : 0);
  text.gauge("azimuth_merge_keys_left", "Keys that wait to be merged.", merges.last.keys_left);
  text.family("azimuth_merges_total", "counter", "Merges that have ended, by outcome.");
  text.sample(merges.done, {{"outcome", "done"}});
  text.sample(merges.failed, {{"outcome", "failed"}});
  text.counters("azimuth_merge_keys_total", "Their keys, by outcome.", "outcome",
                merge::kVerdictNames, merges.counts);
  text.counter("azimuth_merge_losers_total", "Lines added to the conflict log.", merges.losers);
}

void append_member_facts(Text& text, const NodeReport& node) {
  text.gauge("azimuth_vacant", "Whether the cluster has no primary, as far as the node knows.",
             node.primary ? 0 : 1);
  const auto of_members = [&](std::string_view name, std::string_view help, auto value) {
    text.family(name, "gauge", help);
    for (const MemberStatus& each : node.members) {
      text.sample(value(each), {{"member", each.id}, {"zone", each.zone}});
    }
  };
  of_members("azimuth_member_alive", "Whether a member lives, as this node sees it.",
             [](const MemberStatus& each) { return each.alive ? 1 : 0; });
  of_members("azimuth_member_ready", "Whether a member is the primary or in sync with it.",
             [](const MemberStatus& each) { return each.ready ? 1 : 0; });
  of_members("azimuth_member_lag_bytes", "How far a member is behind the primary.",
             [](const MemberStatus& each) { return each.lag_bytes; });
}

void append_sentinels(Text& text, const FollowReport& follow) {
  text.family("azimuth_sentinel_up", "gauge", "Whether a Sentinel answers for the master name.");
  for (const FollowReport::Polled& each : follow.sentinels) {
    text.sample(each.answers && each.trouble.empty() ? 1 : 0, {{"sentinel", each.address}});
  }
}

void append_shard_facts(Text& text, const ShardsReport& report) {
  text.gauge("azimuth_shards_slots_served", "Slots whose primary is up, of 16384.",
             report.slots_served);
  text.family("azimuth_shard_slots", "gauge", "Slots that a shard has.");
  for (size_t i = 0; i < report.slots.size(); ++i) {
    text.sample(count_slots(report.slots[i]), {{"shard", std::to_string(i)}});
  }
  text.family("azimuth_shard_server_up", "gauge", "Whether a server of a shard is up.");
  for (const ShardsReport::Server& each : report.servers) {
    text.sample(each.trouble.empty() ? 1 : 0, {{"shard", std::to_string(each.shard)},
                                               {"server", each.endpoint},
                                               {"role", each.role()},
                                               {"zone", each.zone}});
  }
  using Counts = ShardCounts::Counts;
  const auto count = [&](std::string_view name, std::string_view help, uint64_t Counts::*field) {
    text.family(name, "counter", help);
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

void append_group_facts(Text& text, const NodeReport& node) {
  text.gauge("azimuth_leading", "Whether this node's Redis takes the writes.",
             node.role == "primary" ? 1 : 0);
  text.gauge("azimuth_isolated", "Whether the node hears from no majority.", node.isolated ? 1 : 0);
  text.gauge("azimuth_members_differ", "Whether members differ in users or Redis settings.",
             std::ranges::all_of(node.cluster->config, &config::Note::is_limit) ? 0 : 1);
  text.gauge("azimuth_split", "Whether the node is on a side that went on without a majority.",
             is_split_epoch(node.epoch) ? 1 : 0);
  if (node.cluster->clock_ahead_ms) {
    text.gauge("azimuth_clock_ahead_seconds",
               "How far this machine's clock is ahead of the primary's.",
               static_cast<double>(*node.cluster->clock_ahead_ms) / 1000);
  }
  text.family("azimuth_member_round_trip_seconds", "gauge",
              "The round trip from this node to a member or witness, as gossip measures it.");
  const auto round_trip = [&](const auto& each) {
    if (!each.round_trip_ms) return;
    text.sample(static_cast<double>(*each.round_trip_ms) / 1000,
                {{"member", each.id}, {"zone", each.zone}});
  };
  std::ranges::for_each(node.members, round_trip);
  std::ranges::for_each(node.cluster->witnesses, round_trip);
  if (node.role == "primary") {
    text.family("azimuth_replica_counts", "gauge",
                "As the primary has it: whether writes wait for that replica; 0 when it is "
                "hopeless, drowned, away, without a vote or has yet to catch up.");
    for (const MemberStatus& each : node.members) {
      if (!each.pressure) continue;
      text.sample(each.pressure->standing == "counts" ? 1 : 0,
                  {{"member", each.id}, {"zone", each.zone}});
    }
  }
  text.family("azimuth_tunnel_source", "gauge",
              "1 for the node from whose Redis a member's takes the stream; of all members at the "
              "primary, of itself elsewhere.");
  for (const auto& [member, source] : node.cluster->sources) {
    text.sample(1, {{"member", member}, {"source", source}});
  }
  text.counter("azimuth_tunnel_source_changes_total",
               "Members that this node, as the primary, has told to take the stream elsewhere.",
               node.cluster->source_changes);
  text.family("azimuth_datagrams_total", "counter",
              "Datagrams between the nodes: sent, received, and dropped by reason.");
  for (const NamedCount& each : node.cluster->datagrams) {
    text.sample(each.count, {{"kind", each.name}});
  }
  text.family(
      "azimuth_peer_links", "gauge",
      "Links between the nodes, streams on them, relays to the local Redis; and counts since "
      "the start.");
  for (const NamedCount& each : node.cluster->links) {
    text.sample(each.count, {{"kind", each.name}});
  }
  append_peers(text, node.cluster->peers);
  if (node.cluster->syncs) append_syncs(text, *node.cluster->syncs);
  if (node.cluster->merges) append_merges(text, *node.cluster->merges);
}

void append_certificates(Text& text, const NodeReport& node) {
  const auto of_links = node.cluster ? node.cluster->certificate_ends_unix_s : std::nullopt;
  if (!of_links && node.certificates.empty()) return;
  text.family("azimuth_tls_certificate_expiry_timestamp_seconds", "gauge",
              "When a certificate of this node, or a CA above it, ends: seconds since 1970. "
              "Without a label, the one for links.");
  if (of_links) text.sample(*of_links, {});
  for (const CertificateExpiry& each : node.certificates) {
    text.sample(each.ends_unix_s, {{"use", each.use}});
  }
}

void append_command_counts(Text& text, WorkerMetricsView workers) {
  text.family("azimuth_commands_total", "counter",
              "Commands by name and by the way they went: reads and writes on shared connections, "
              "on dedicated ones, or answered locally.");
  const auto rows = all_commands();
  for (size_t id = 0; id < kCommandIdCount; ++id) {
    for (size_t route = 0; route < kCommandRouteNames.size(); ++route) {
      uint64_t count = 0;
      for (const WorkerMetrics* worker : workers) count += worker->commands[id][route].get();
      if (count == 0) continue;
      const std::string_view name = id < rows.size() ? rows[id].name : "(other)";
      text.sample(count, {{"command", name}, {"route", kCommandRouteNames[route]}});
    }
  }
}

void append_reads(Text& text, const CounterTotals& totals) {
  text.family("azimuth_reads_total", "counter", "Reads by the reason for where they went.");
  for (size_t i = 0; i < totals.reads.size(); ++i) {
    text.sample(totals.reads[i], {{"reason", to_string(static_cast<Reason>(i))}});
  }
  text.counter("azimuth_floors_lost_total",
               "Sessions of which a failover has lost something that they had written or read.",
               totals.floors_lost);
  text.counter("azimuth_gates_closed_total",
               "Times that a replica was not to be believed, and its reads went to the primary.",
               totals.gates_closed);
}

// Buckets below `first` and above `last` are merged into the next one shown.
void append_histogram(Text& text, Label label, std::span<const uint64_t> buckets, uint64_t sum_us,
                      size_t first = 0, size_t last = Histogram::kBuckets) {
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

// Only commands that were used have series, and all that the table lacks share one name.
void append_command_latency(Text& text, WorkerMetricsView workers) {
  text.family("azimuth_command_latency_seconds", "histogram",
              "From a request framed to its reply framed, by command.");
  const auto rows = all_commands();
  for (size_t id = 0; id < kCommandIdCount; ++id) {
    std::array<uint64_t, Histogram::kBuckets> buckets{};
    uint64_t sum_us = 0;
    for (const WorkerMetrics* worker : workers) {
      for (size_t i = 0; i < buckets.size(); ++i)
        buckets[i] += worker->command_latency[id].bucket(i);
      sum_us += worker->command_latency[id].sum_us();
    }
    if (buckets == decltype(buckets){}) continue;
    append_histogram(text, {"command", id < rows.size() ? rows[id].name : "(other)"}, buckets,
                     sum_us, Histogram::bucket_of(64), Histogram::bucket_of(4'000'000));
  }
}

void append_clients(Text& text, const CounterTotals& totals) {
  text.counter("azimuth_client_connections_accepted_total", "Client connections accepted.",
               totals.connections_accepted);
  text.gauge("azimuth_client_connections", "Client connections open now.",
             totals.connections_current);
  text.counters("azimuth_client_connections_ended_total",
                "Client connections that ended, by reason.", "reason", kCutReasonNames, totals.cut);
  text.family("azimuth_client_bytes_total", "counter", "Bytes from and to clients.");
  text.sample(totals.client_bytes_in, {{"direction", "in"}});
  text.sample(totals.client_bytes_out, {{"direction", "out"}});
  text.gauge("azimuth_client_buffered_bytes",
             "Requests held and replies not yet taken, of all clients.", totals.buffered_bytes);
  text.counters("azimuth_errors_total", "Error replies that clients got, by kind.", "kind",
                kErrorKindNames, totals.errors);
  text.family("azimuth_rest_responses_total", "counter", "Responses of REST listeners, by status.");
  for (size_t i = 0; i < kRestStatuses.size(); ++i) {
    text.sample(totals.rest_responses[i], {{"status", std::to_string(kRestStatuses[i])}});
  }
}

void append_upstream(Text& text, const CounterTotals& totals) {
  text.family("azimuth_upstream_bytes_total", "counter", "Bytes from (in) and to (out) Redis.");
  text.sample(totals.upstream_bytes_in, {{"direction", "in"}});
  text.sample(totals.upstream_bytes_out, {{"direction", "out"}});
  text.counter("azimuth_upstream_connects_total", "Connections made to Redis.",
               totals.upstream_connects);
  text.counter("azimuth_upstream_connect_failures_total",
               "Connections to Redis that could not be made.", totals.upstream_connect_failures);
  text.gauge("azimuth_upstream_connections", "Connections to Redis open now.",
             totals.upstream_connections);
  text.gauge("azimuth_upstream_queued_requests", "Requests that wait for a connection.",
             totals.upstream_queued);
  text.gauge("azimuth_upstream_in_flight_requests", "Requests sent and not yet answered.",
             totals.upstream_in_flight);
  text.family("azimuth_dedicated_connections", "gauge",
              "Connections to Redis kept for one client at a time.");
  text.sample(totals.dedicated_in_use, {{"state", "in_use"}});
  text.sample(totals.dedicated_idle, {{"state", "idle"}});
  text.gauge("azimuth_write_delay_seconds",
             "How long each write waits now, since a replica does not keep up.",
             static_cast<double>(totals.write_delay_now_us) / 1e6);
  text.counter("azimuth_writes_delayed_total", "Times that a client's writes were made to wait so.",
               totals.writes_delayed);
  text.counter("azimuth_write_delay_seconds_total", "How long they have waited so, in all.",
               static_cast<double>(totals.write_delay_us) / 1e6);
  text.counter("azimuth_commands_resent_total",
               "Commands sent again: known not to have run, or reads.", totals.commands_resent);
  text.counter("azimuth_scripts_reloaded_total", "Scripts loaded again after NOSCRIPT.",
               totals.scripts_reloaded);
}

}  // namespace

std::string prometheus_text(const NodeReport& node, WorkerMetricsView workers) {
  const CounterTotals totals = add_up(workers);
  Text text;
  append_node_facts(text, node);
  if (node.cluster || node.follow) append_member_facts(text, node);
  if (node.follow) append_sentinels(text, *node.follow);
  if (node.shards) append_shard_facts(text, *node.shards);
  if (node.cluster) append_group_facts(text, node);
  append_certificates(text, node);
  append_command_counts(text, workers);
  append_reads(text, totals);
  text.family("azimuth_command_duration_seconds", "histogram",
              "From a request framed to its reply framed.");
  append_histogram(text, {"route", "reads"}, totals.read_latency, totals.read_latency_sum_us);
  append_histogram(text, {"route", "writes"}, totals.write_latency, totals.write_latency_sum_us);
  append_command_latency(text, workers);
  text.counters("azimuth_refusals_total",
                "Logins, commands and connections that were refused, by cause.", "cause",
                kRefusalCauseNames, totals.refusals);
  append_clients(text, totals);
  append_upstream(text, totals);
  return text.take();
}

}  // namespace azimuth
