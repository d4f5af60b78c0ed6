// Counters, the slow log, and the documents made of them.
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <sstream>

#include "proxy/base/slowlog.h"
#include "proxy/control/admin/admin_server.h"
#include "proxy/control/admin/status.h"
#include "proxy/control/admin/status_table.h"
#include "tests/catch.h"

namespace azimuth::admin_pages_test {

namespace {

struct Node {
  std::unique_ptr<WorkerMetrics> first = std::make_unique<WorkerMetrics>();
  std::unique_ptr<WorkerMetrics> second = std::make_unique<WorkerMetrics>();
  std::vector<const WorkerMetrics*> workers{first.get(), second.get()};
  NodeReport status;

  Node() {
    status.id = "a1";
    status.zone = "z1";
    status.region = "r1";
    status.version = "0.1.0";
    status.role = NodeRole::kPrimary;
    status.epoch = 7;
    status.primary = "a1";
    status.ready = true;
    status.workers = 2;
    status.listen = {"127.0.0.1:6380"};
    status.redis = RedisFacts{};
    status.redis->address = "127.0.0.1:6379";
    status.redis->status = RedisStatus::kUp;
    status.members.push_back({"a1", "z1", "r1", NodeRole::kPrimary, true, true, {7, 1234}, 0});
  }
};

// name{label="value",...} number
bool is_sample(std::string_view line) {
  const auto skip_name = [&line] {
    size_t n = 0;
    while (n < line.size() && (std::islower(line[n]) != 0 || line[n] == '_')) ++n;
    line.remove_prefix(n);
    return n > 0;
  };
  if (!skip_name()) return false;
  if (line.starts_with('{')) {
    do {
      line.remove_prefix(1);
      if (!skip_name() || !line.starts_with("=\"")) return false;
      line.remove_prefix(2);
      while (!line.empty() && line[0] != '"') {
        line.remove_prefix(std::min<size_t>(line.size(), line[0] == '\\' ? 2 : 1));
      }
      if (line.empty()) return false;
      line.remove_prefix(1);
    } while (line.starts_with(','));
    if (!line.starts_with('}')) return false;
    line.remove_prefix(1);
  }
  if (!line.starts_with(' ')) return false;
  line.remove_prefix(1);
  return !line.empty() && line.find_first_not_of("-+.e0123456789") == std::string_view::npos;
}

std::map<std::string, std::string> samples_of(const std::string& text) {
  std::map<std::string, std::string> samples;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with('#')) continue;
    const size_t space = line.rfind(' ');
    samples[line.substr(0, space)] = line.substr(space + 1);
  }
  return samples;
}

}  // namespace

TEST_CASE("histogram buckets end at powers of two") {
  CHECK(Histogram::bucket_of(0) == 0);
  CHECK(Histogram::bucket_of(1) == 0);
  CHECK(Histogram::bucket_of(2) == 1);
  CHECK(Histogram::bucket_of(3) == 2);
  CHECK(Histogram::bucket_of(4) == 2);
  CHECK(Histogram::bucket_of(5) == 3);
  CHECK(Histogram::bucket_of(uint64_t{1} << 26) == 26);
  CHECK(Histogram::bucket_of((uint64_t{1} << 26) + 1) == 27);
  CHECK(Histogram::bucket_of(~uint64_t{0}) == 27);
  for (uint64_t us = 1; us < 5000; ++us) {
    const size_t bucket = Histogram::bucket_of(us);
    REQUIRE(us <= Histogram::upper_us(bucket));
    REQUIRE((bucket == 0 || us > Histogram::upper_us(bucket - 1)));
  }
}

TEST_CASE("quantiles name the bucket that holds them") {
  std::array<uint64_t, Histogram::kBuckets> buckets{};
  CHECK(quantile_us(buckets, 0.5) == 0);
  buckets[3] = 90;
  buckets[10] = 10;
  CHECK(quantile_us(buckets, 0.5) == 8);
  CHECK(quantile_us(buckets, 0.9) == 8);
  CHECK(quantile_us(buckets, 0.99) == 1024);
}

TEST_CASE("reasons may name Redis's address, and are not for users without INFO") {
  NodeReport node;
  node.redis.emplace().reason = "Redis at 10.1.2.3 is stuck";
  node.why = node.not_ready_reason = coded(WhyCode::kOther, node.redis->reason);
  CHECK_THAT(status_json_without_info(node), !Catch::Contains("10.1.2.3"));
}

TEST_CASE("counts of all workers add up, unknown commands share a row") {
  Node node;
  const auto get = static_cast<size_t>(CommandId::kGet);
  node.first->count_command(get, CommandRoute::kReads, 3);
  node.second->count_command(get, CommandRoute::kReads);
  node.second->count_command(1u << 20, CommandRoute::kWrites, 2);
  node.first->count_error(ErrorKind::kUncertain);
  node.second->count_cut(CutReason::kIdle);
  node.first->connections_current.add(5);
  node.first->connections_current.add(-2);
  node.second->connections_current.set(4);
  const auto samples = samples_of(prometheus_text(node.status, node.workers));
  CHECK(samples.at("azimuth_commands_total{command=\"get\",route=\"reads\"}") == "4");
  CHECK(samples.at("azimuth_commands_total{command=\"(other)\",route=\"writes\"}") == "2");
  CHECK(samples.at("azimuth_errors_total{kind=\"uncertain\"}") == "1");
  CHECK(samples.at("azimuth_client_connections_ended_total{reason=\"idle\"}") == "1");
  CHECK(samples.at("azimuth_client_connections") == "7");
  CHECK(samples.count("azimuth_commands_total{command=\"set\",route=\"writes\"}") == 0);
}

TEST_CASE("each of the workers' figures has its released names in /status, INFO and /metrics") {
  Node node;
  int number = 100;
  const auto check = [&](auto member, const char* path, const std::string& key,
                         const std::string& metric) {
    CAPTURE(path);
    (*node.first.*member).add(++number);
    (*node.second.*member).add(1000);
    const std::string total = std::to_string(number + 1000);
    const auto status = nlohmann::json::parse(status_json(node.status, node.workers));
    CHECK(status.at("counters").at(nlohmann::json::json_pointer(path)).dump() == total);
    const std::string info = info_section(node.status, node.workers);
    CHECK((key.empty() || info.find("\nazimuth_" + key + ":" + total + "\r") != info.npos));
    const std::string text = prometheus_text(node.status, node.workers);
    CHECK(samples_of(text).at("azimuth_" + metric) == total);
    const char* const type =
        std::is_same_v<decltype(member), Gauge WorkerMetrics::*> ? " gauge" : " counter";
    CHECK_THAT(text,
               Catch::Contains("# TYPE azimuth_" + metric.substr(0, metric.find('{')) + type));
  };
  using W = WorkerMetrics;
  check(&W::connections_current, "/clients/connected", "connected_clients", "client_connections");
  check(&W::connections_accepted, "/clients/accepted", "total_connections_received",
        "client_connections_accepted_total");
  check(&W::client_bytes_in, "/clients/bytes_in", "client_bytes_in",
        R"(client_bytes_total{direction="in"})");
  check(&W::client_bytes_out, "/clients/bytes_out", "client_bytes_out",
        R"(client_bytes_total{direction="out"})");
  check(&W::buffered_bytes, "/clients/buffered_bytes", "buffered_bytes", "client_buffered_bytes");
  check(&W::upstream_connections, "/upstream/connections", "upstream_connections",
        "upstream_connections");
  check(&W::upstream_connects, "/upstream/connects", "upstream_connects",
        "upstream_connects_total");
  check(&W::upstream_connect_failures, "/upstream/connect_failures", "upstream_connect_failures",
        "upstream_connect_failures_total");
  check(&W::upstream_in_flight, "/upstream/in_flight", "upstream_in_flight",
        "upstream_in_flight_requests");
  check(&W::upstream_queued, "/upstream/queued", "upstream_queued", "upstream_queued_requests");
  check(&W::dedicated_in_use, "/upstream/dedicated_in_use", "dedicated_in_use",
        R"(dedicated_connections{state="in_use"})");
  check(&W::dedicated_idle, "/upstream/dedicated_idle", "dedicated_idle",
        R"(dedicated_connections{state="idle"})");
  check(&W::upstream_bytes_in, "/upstream/bytes_in", "", R"(upstream_bytes_total{direction="in"})");
  check(&W::upstream_bytes_out, "/upstream/bytes_out", "",
        R"(upstream_bytes_total{direction="out"})");
  check(&W::writes_delayed, "/writes_delayed/count", "", "writes_delayed_total");
  check(&W::commands_resent, "/commands_resent", "commands_resent", "commands_resent_total");
  check(&W::scripts_reloaded, "/scripts_reloaded", "", "scripts_reloaded_total");
  check(&W::floors_lost, "/floors_lost", "", "floors_lost_total");
  check(&W::gates_closed, "/gates_closed", "", "gates_closed_total");
  check(&W::unleased_reads, "/reads_without_lease", "", "reads_without_lease_total");

  // The present delay is that of the slowest worker, not a sum.
  node.first->write_delay_now_us.set(7);
  node.second->write_delay_now_us.set(9);
  node.second->write_delay_us.add(11);
  CHECK(
      nlohmann::json::parse(status_json(node.status, node.workers))["counters"]["writes_delayed"] ==
      nlohmann::json({{"count", 1115}, {"us", 11}, {"now_us", 9}}));
}

TEST_CASE("the Prometheus text is well formed, every family once, histograms cumulative") {
  Node node;
  node.status.zone = "a \"quoted\"\\zone\nwith a newline";
  node.first->read_latency.record(3, 10);
  node.first->read_latency.record(1000);
  node.second->read_latency.record(100'000'000);
  const std::string text = prometheus_text(node.status, node.workers);
  std::set<std::string> families;
  std::string family;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    CAPTURE(line);
    if (line.starts_with("# ")) {
      std::istringstream words(line.substr(2));
      std::string kind, name, rest;
      REQUIRE(words >> kind >> name >> rest);
      if (kind == "HELP") {
        family = name;
        CHECK(families.insert(family).second);
      } else {
        CHECK(kind == "TYPE");
        CHECK((rest == "counter" || rest == "gauge" || rest == "histogram"));
      }
      CHECK(name == family);
    } else {
      REQUIRE(is_sample(line));
      CHECK(line.starts_with(family));
    }
  }
  CHECK(text.ends_with('\n'));
  const auto samples = samples_of(text);
  const std::string name = "azimuth_command_duration_seconds";
  CHECK(samples.at(name + "_bucket{route=\"reads\",le=\"2e-06\"}") == "0");
  CHECK(samples.at(name + "_bucket{route=\"reads\",le=\"4e-06\"}") == "10");
  CHECK(samples.at(name + "_bucket{route=\"reads\",le=\"0.001024\"}") == "11");
  CHECK(samples.at(name + "_bucket{route=\"reads\",le=\"67.108864\"}") == "11");
  CHECK(samples.at(name + "_bucket{route=\"reads\",le=\"+Inf\"}") == "12");
  CHECK(samples.at(name + "_count{route=\"reads\"}") == "12");
  CHECK(samples.at(name + "_sum{route=\"reads\"}") == "100.00103");
}

TEST_CASE("a metric's HELP text lists the labels of its samples") {
  Node node;
  node.first->count_command(0, CommandRoute::kReads);
  node.first->command_latency[0].record(1);
  node.status.members[0].pressure = MemberPressure{};
  node.status.members[0].round_trip_ms = 1;
  node.status.certificates.emplace_back();
  node.status.follow = FollowReport{};
  node.status.follow->sentinels = node.status.follow->servers = {{"server", true, ""}};
  node.status.usage["server"] = RedisUsage{};
  node.status.shards.emplace().slots.emplace_back();
  node.status.shards->servers.emplace_back();
  ClusterReport& cluster = node.status.cluster.emplace();
  cluster.sources.emplace_back("b1", "a1");
  cluster.datagrams = cluster.links = {{"lost", 1}};
  cluster.peers.emplace_back().out.plain[0] = 1;
  cluster.syncs.emplace().copies.emplace_back();
  cluster.merges.emplace();

  std::string help;
  std::istringstream lines(prometheus_text(node.status, node.workers));
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with("# HELP ")) help = line;
    if (line.starts_with('#')) continue;
    std::string labels;
    for (size_t end = line.find('='); end != line.npos; end = line.find('=', end + 1)) {
      const size_t start = line.find_last_of("{,", end) + 1;
      const std::string label = line.substr(start, end - start);
      if (label != "le") labels.append(labels.empty() ? "Labels: " : ", ").append(label);
    }
    CAPTURE(line);
    CHECK(help.substr(std::min(help.find("Labels: "), help.size() - 1)) == labels + ".");
  }
}

TEST_CASE("/status has its released fields") {
  Node node;
  node.first->count_read(Reason::kOnlyNode);
  auto status = nlohmann::json::parse(status_json(node.status, node.workers));
  CHECK(status["node"] == "a1");
  CHECK(status["zone"] == "z1");
  CHECK(status["region"] == "r1");
  CHECK(status["role"] == "primary");
  CHECK(status["epoch"] == 7);
  CHECK(status["primary"] == "a1");
  CHECK(status["isolated"] == false);
  CHECK(status["ready"] == true);
  CHECK(status["members"][0]["id"] == "a1");
  CHECK(status["members"][0]["alive"] == true);
  CHECK(status["members"][0]["position"]["offset"] == 1234);
  CHECK(status["members"][0]["lag"] == 0);
  CHECK(status["counters"]["reads"]["only-node"] == 1);
  CHECK(status["redis"]["status"] == "up");

  node.status.primary.reset();
  node.status.redis.reset();
  node.status.ready = false;
  node.status.not_ready_reason = coded(WhyCode::kOther, "bad bytes \xff\xfe");
  status = nlohmann::json::parse(status_json(node.status, node.workers));
  CHECK(status["primary"].is_null());
  CHECK(status["redis"].is_null());
  CHECK(status["not_ready_reason"].get<std::string>().starts_with("bad bytes"));
}

TEST_CASE("the status and the metrics name an impaired member") {
  Node node;
  node.status.cluster.emplace();
  node.status.members.push_back({"b1", "z2", "r1", NodeRole::kReplica, true, true, {7, 1000}, 234});
  node.status.members[1].impairment = {35, Impairment::Cause::kLost, true};
  const auto status = nlohmann::json::parse(status_json(node.status, node.workers));
  CHECK(status["members"][0].at("impaired").is_null());
  CHECK(status["members"][1]["impaired"] ==
        nlohmann::json{{"percent", 35},
                       {"cause", "lost"},
                       {"avoided", true},
                       {"evidence", "35 % of the probes to b1 are lost"}});
  const auto samples = samples_of(prometheus_text(node.status, node.workers));
  CHECK(samples.at(R"(azimuth_member_impaired{member="a1",zone="z1"})") == "0");
  CHECK(samples.at(R"(azimuth_member_impaired{member="b1",zone="z2"})") == "1");
  CHECK(samples.at(R"(azimuth_member_bad_probes_percent{member="b1",zone="z2",cause="lost"})") ==
        "35");
}

TEST_CASE("a node of a cluster tells of the group, everywhere") {
  Node node;
  node.status.primary.reset();
  node.status.role = NodeRole::kReplica;
  node.status.isolated = true;
  node.status.why = coded(WhyCode::kOther, "no word from <b1>");
  node.status.members.push_back(
      {"b1", "z2", "r1", NodeRole::kReplica, false, false, {7, 1000}, 234});
  ClusterReport& cluster = node.status.cluster.emplace();
  cluster.name = "orders";
  cluster.voters = {"a1", "b1", "w1"};
  cluster.witnesses = {{"w1", "z3", "r1", true}};
  cluster.sidecars = 5;
  cluster.datagrams = {{"dropped_wrong_key", 3}};
  cluster.links = {{"up", 2}};
  const auto status = nlohmann::json::parse(status_json(node.status, node.workers));
  CHECK(status["isolated"] == true);
  CHECK(status["why"] == "no word from <b1>");
  CHECK(status["cluster"]["name"] == "orders");
  CHECK(status["cluster"]["voters"] == nlohmann::json({"a1", "b1", "w1"}));
  CHECK(status["cluster"]["witnesses"][0]["id"] == "w1");
  CHECK(status["cluster"]["sidecars"] == 5);
  CHECK(status["cluster"]["datagrams"]["dropped_wrong_key"] == 3);
  CHECK(status["cluster"]["links"]["up"] == 2);
  CHECK(status["members"][1]["lag"] == 234);
  const auto samples = samples_of(prometheus_text(node.status, node.workers));
  CHECK(samples.at("azimuth_vacant") == "1");
  CHECK(samples.at("azimuth_leading") == "0");
  CHECK(samples.at("azimuth_isolated") == "1");
  CHECK(samples.at("azimuth_member_alive{member=\"b1\",zone=\"z2\"}") == "0");
  CHECK(samples.at("azimuth_member_lag_bytes{member=\"b1\",zone=\"z2\"}") == "234");
  CHECK(samples.at("azimuth_datagrams_total{kind=\"dropped_wrong_key\"}") == "3");
  const std::string page = status_page(node.status, node.workers);
  CHECK(page.find("no word from &lt;b1&gt;") != std::string::npos);
  CHECK(page.find("orders") != std::string::npos);
}

TEST_CASE("how replicas catch up is told at both ends") {
  Node node;
  SyncsReport& syncs = node.status.cluster.emplace().syncs.emplace();
  CopyReport& copy = syncs.copies.emplace_back();
  copy.node = "b1";
  copy.state = CopyState::kCopies;
  copy.reason = "first copy";
  copy.progress.begin(Instant{0});
  copy.progress.on_bytes(Instant{1000}, 250, 1000);
  syncs.copies.emplace_back().node = "c1";
  syncs.given.waited = 1;
  syncs.state = CatchUpState::kStreaming;
  syncs.how = SyncHow::kPartial;
  syncs.source = "a1";
  syncs.got.partial = 7;
  syncs.redis.backlog_bytes = 1000;
  syncs.redis.write_bytes_per_s = 100;
  const auto status = nlohmann::json::parse(status_json(node.status, node.workers));
  const auto& cluster = status["cluster"];
  CHECK(cluster["copies"][0]["node"] == "b1");
  CHECK(cluster["copies"][0]["state"] == "copying");
  CHECK(cluster["copies"][0]["percent"] == 25);
  CHECK(cluster["copies"][0]["seconds_left"] == 3);
  CHECK(cluster["copies"][1]["state"] == "waiting");
  CHECK(cluster["copies"][1]["percent"].is_null());
  CHECK(cluster["sync"]["how"] == "partial");
  CHECK(cluster["sync"]["state"] == "streaming");
  CHECK(cluster["sync"]["from"] == "a1");
  CHECK(cluster["syncs"]["got"]["partial"] == 7);
  CHECK(cluster["backlog"]["covers_s"] == 10);
  const auto samples = samples_of(prometheus_text(node.status, node.workers));
  CHECK(samples.at("azimuth_copies{state=\"copying\"}") == "1");
  CHECK(samples.at("azimuth_copies{state=\"waiting\"}") == "1");
  CHECK(samples.at("azimuth_syncs_total{side=\"got\",how=\"partial\"}") == "7");
  CHECK(samples.at("azimuth_copy_bytes{member=\"b1\"}") == "250");
  CHECK(samples.at("azimuth_sync_in_progress") == "1");
  const auto table = status_table(status_json(node.status, node.workers));
  REQUIRE(table.ok());
  CHECK(table->find("partial sync, streaming from a1") != std::string::npos);
  CHECK(table->find("b1: copying, 250 bytes of 1000 bytes, 25 %, 3 s left (first copy)") !=
        std::string::npos);
  CHECK(table->find("c1: waiting") != std::string::npos);
}

TEST_CASE("during a load, status shows the load's progress and advises waiting") {
  Node node;
  node.status.ready = false;
  node.status.primary.reset();
  node.status.cluster.emplace().steps["b1"] = {StepStage::kLoad, 40, 12};
  SyncsReport& syncs = node.status.cluster->syncs.emplace();
  syncs.state = CatchUpState::kLoading;
  syncs.progress.on_bytes(Instant{1000}, 1000, 1000);
  const auto table = status_table(status_json(node.status, node.workers));
  REQUIRE(table.ok());
  CHECK_THAT(*table, Catch::Contains("b1 is loading its data (40 %, 12 s left)"));
  CHECK_THAT(*table, Catch::Contains("to do: wait until the data is loaded at b1"));
  CHECK_THAT(*table, !Catch::Contains("100 %"));
}

TEST_CASE("how much of a copy has come is a metric only where it is no guess") {
  Node node;
  SyncsReport& syncs = node.status.cluster.emplace().syncs.emplace();
  syncs.progress.begin(Instant{0});
  syncs.progress.on_bytes(Instant{1000}, 250, 0);
  const auto samples = [&] { return samples_of(prometheus_text(node.status, node.workers)); };
  syncs.progress.on_share(0.5, true);
  CHECK_FALSE(samples().contains("azimuth_sync_percent"));
  syncs.progress.on_share(0.5);
  CHECK(samples().at("azimuth_sync_percent") == "50");
}

TEST_CASE("what the links have carried is told peer by peer, added up over the workers") {
  LinkTraffic first, second;
  PeerTraffic& there = *first.of("b1", "z2", true);
  there.out.add({8, 0, 0, 1000}, 210);
  there.out.zstd_ns.add(1'500'000'000);
  there.packed.add(1);
  there.level.set(5);
  there.skipped.add(77);
  there.passed.add(99);
  there.starved.add(1);
  PeerTraffic& again = *second.of("b1", "z2", true);
  again.in.add({0, 500, 0, 0}, 100);
  again.packed.add(1);
  again.level.set(3);
  second.of("c1", "z1", true)->out.add({16, 0, 0, 0}, 38);
  Node node;
  ClusterReport& cluster = node.status.cluster.emplace();
  add_traffic(cluster.peers, first);
  add_traffic(cluster.peers, second);
  const auto status = nlohmann::json::parse(status_json(node.status, node.workers));
  const auto& peers = status["cluster"]["peers"];
  REQUIRE(peers.size() == 2);
  CHECK(peers[0]["node"] == "b1");
  CHECK(peers[0]["zone"] == "z2");
  CHECK(peers[0]["compressed_links"] == 2);
  CHECK(peers[0]["level"] == 5);
  CHECK(peers[0]["skipped_bytes"] == 77);
  CHECK(peers[0]["links_without_memory"] == 1);
  CHECK(peers[0]["bytes_without_memory"] == 99);
  CHECK(peers[0]["out"]["tunnels"]["bytes"] == 1000);
  CHECK(peers[0]["out"]["tunnels"]["wire"] == 209);
  CHECK(peers[0]["out"]["control"]["wire"] == 1);
  CHECK(peers[0]["out"]["wire"] == 210);
  CHECK(peers[0]["out"]["zstd_seconds"] == 1.5);
  CHECK(peers[0]["in"]["commands"]["bytes"] == 500);
  CHECK(peers[1]["compressed_links"] == 0);
  CHECK(peers[1]["level"] == 0);
  const auto samples = samples_of(prometheus_text(node.status, node.workers));
  const std::string b1 = "{peer=\"b1\",zone=\"z2\",direction=\"out\"";
  CHECK(samples.at("azimuth_peer_bytes_total" + b1 + ",kind=\"tunnels\"}") == "1000");
  CHECK(samples.at("azimuth_peer_wire_bytes_total" + b1 + ",kind=\"tunnels\"}") == "209");
  CHECK(samples.at("azimuth_peer_compression_seconds_total" + b1 + "}") == "1.5");
  CHECK(samples.at("azimuth_peer_compression_level{peer=\"b1\",zone=\"z2\"}") == "5");
  CHECK(
      samples.at("azimuth_peer_compression_without_memory_bytes_total{peer=\"b1\",zone=\"z2\"}") ==
      "99");
  const auto table = status_table(status_json(node.status, node.workers));
  REQUIRE(table.ok());
  CHECK(table->find("level 5") != std::string::npos);
  CHECK(table->find("1008 bytes (210 bytes on the wire)") != std::string::npos);
}

TEST_CASE("only peers that live stay in the report") {
  std::vector<PeerReport> peers = {{"gone", "z"}, {"b1", "z"}, {std::string(kOtherPeers), ""}};
  drop_departed(peers, {{"b1", "10.0.0.2:7380"}});
  REQUIRE(peers.size() == 2);
  CHECK(peers[0].node == "b1");
}

TEST_CASE("Redis's figures are metrics only while that Redis answers") {
  Node node;
  const auto samples = [&] { return samples_of(prometheus_text(node.status, node.workers)); };
  const RedisUsage usage =
      read_usage(
          "used_memory:900\r\nmaxmemory:1000\r\nmaxmemory_policy:noeviction\r\nevicted_keys:4\r\n"
          "keyspace_hits:5\r\nkeyspace_misses:6\r\ndb0:keys=7,expires=1\r\n")
          .value();
  node.status.redis->usage = usage;
  CHECK(samples().at("azimuth_redis_memory_bytes") == "900");
  CHECK(samples().at("azimuth_redis_maxmemory_bytes{policy=\"noeviction\"}") == "1000");
  CHECK(samples().at("azimuth_redis_evicted_keys_total") == "4");
  CHECK(samples().at("azimuth_redis_hits_total") == "5");
  CHECK(samples().at("azimuth_redis_misses_total") == "6");
  CHECK(samples().at("azimuth_redis_keys") == "7");
  node.status.redis->status = RedisStatus::kDown;
  CHECK_FALSE(samples().contains("azimuth_redis_keys"));

  node.status.usage = {{"up:1", usage}, {"down:1", usage}, {"gone:1", usage}};
  node.status.follow.emplace().servers = {{"up:1", true, ""}, {"down:1", false, "refused"}};
  CHECK(samples().at("azimuth_redis_keys{server=\"up:1\"}") == "7");
  CHECK_FALSE(samples().contains("azimuth_redis_keys{server=\"down:1\"}"));
  CHECK_FALSE(samples().contains("azimuth_redis_keys{server=\"gone:1\"}"));
}

TEST_CASE("a query's value is found by its whole name, and decoded") {
  CHECK(query_value("to=b1", "to") == "b1");
  CHECK(query_value("x=1&to=b%2D1&to=c", "to") == "b-1");
  CHECK(query_value("auto=b1&t=2", "to").empty());
  CHECK(query_value("to", "to").empty());
  CHECK(query_value("to=50%", "to") == "50%");
  CHECK(query_value("to=%4", "to") == "%4");
  CHECK(query_value("to=%zz", "to") == "%zz");
  CHECK(query_value("", "to").empty());
}

TEST_CASE("the status page loads nothing and quotes everything") {
  Node node;
  node.status.id = "<script>alert(1)</script>";
  node.status.redis->reason = "a & \"b\"";
  const std::string page = status_page(node.status, node.workers);
  CHECK(page.find("<script") == std::string::npos);
  CHECK(page.find("&lt;script&gt;") != std::string::npos);
  CHECK(page.find("a &amp; &quot;b&quot;") != std::string::npos);
  CHECK(page.find("src=") == std::string::npos);
  CHECK(page.find("http://") == std::string::npos);
  CHECK(page.find("https://") == std::string::npos);
}

TEST_CASE("the pages by path") {
  Node node;
  CHECK(admin_page("/healthz", node.status, node.workers).status == 200);
  CHECK(admin_page("/readyz", node.status, node.workers).status == 200);
  CHECK(admin_page("/status", node.status, node.workers).content_type == "application/json");
  CHECK(admin_page("/metrics", node.status, node.workers).content_type == kPrometheusContentType);
  CHECK(admin_page("/tables", node.status, node.workers).body.starts_with("<!doctype html>"));
  CHECK(admin_page("/statusx", node.status, node.workers).status == 404);
  node.status.ready = false;
  node.status.not_ready_reason = coded(WhyCode::kOther, "Redis is down");
  CHECK(admin_page("/healthz", node.status, node.workers).status == 200);
  CHECK(admin_page("/readyz", node.status, node.workers).status == 503);
  CHECK(admin_page("/readyz", node.status, node.workers).body == "not ready: Redis is down\n");
}

TEST_CASE("a primary tells what it makes of its replicas' lag") {
  Node node;
  node.status.role = NodeRole::kPrimary;
  MemberStatus replica{"b1", "z2", "r1", NodeRole::kReplica, true, true, {7, 1000}, 234};
  replica.pressure = MemberPressure{"hopeless", 500, 1500, 1.25, 0.5, 1800};
  node.status.members.push_back(replica);
  node.status.cluster.emplace().write_delay_us = 2500;
  node.first->writes_delayed.add(3);
  node.second->write_delay_us.add(4'500'000);
  node.second->write_delay_now_us.set(2500);
  const auto status = nlohmann::json::parse(status_json(node.status, node.workers));
  CHECK(status["cluster"]["back_pressure"]["write_delay_us"] == 2500);
  CHECK(status["cluster"]["back_pressure"]["replicas"]["b1"] ==
        nlohmann::json({{"standing", "hopeless"},
                        {"lag", 500},
                        {"lag_ms", 1500},
                        {"age_ms", 1800},
                        {"position", 1.25},
                        {"weight", 0.5}}));
  CHECK(status["cluster"]["back_pressure"]["replicas"].size() == 1);
  const auto samples = samples_of(prometheus_text(node.status, node.workers));
  CHECK(samples.at("azimuth_replica_counts{member=\"b1\",zone=\"z2\"}") == "0");
  CHECK(samples.at("azimuth_write_delay_seconds") == "0.0025");
  CHECK(samples.at("azimuth_writes_delayed_total") == "3");
  CHECK(samples.at("azimuth_write_delay_seconds_total") == "4.5");
  const auto table = status_table(status_json(node.status, node.workers));
  REQUIRE(table.ok());
  CHECK(table->find("each waits 2.50 ms") != std::string::npos);
  CHECK(table->find("b1 is left behind") != std::string::npos);
}

TEST_CASE("process facts are those of this process") {
  const ProcessFacts facts = read_process_facts();
  CHECK(facts.resident_bytes > 1000000);
  CHECK(facts.open_files >= 3);
  CHECK(facts.start_unix_time_s > 1600000000);
}

TEST_CASE("a slow log entry is clipped as Redis clips its own") {
  std::atomic<uint64_t> ids{10};
  Slowlog log(ids, 1000, 8);
  CHECK_FALSE(log.is_slow(999));
  CHECK(log.is_slow(1000));
  const std::vector<std::string_view> few = {"SET", "k"};
  log.record(1, 2000, few, 2, "127.0.0.1:5", "me");
  const std::string big(200, 'x');
  std::vector<std::string_view> many(32, "a");
  many[1] = big;
  log.record(2, 3000, many, 32, "", "");
  log.record(3, 3000, std::span(many).first(16), 40, "", "");
  many.resize(40, "b");
  log.record(4, 3000, many, 40, "", "");

  const auto entries = merge_slowlogs({log.copy()}, 100);
  REQUIRE(entries.size() == 4);
  CHECK(entries[0].id == 13);
  CHECK(entries[0].args.size() == 32);
  CHECK(entries[0].args[31] == "... (9 more arguments)");
  CHECK(entries[1].args.size() == 17);
  CHECK(entries[1].args[16] == "... (24 more arguments)");
  CHECK(entries[2].args.size() == 32);
  CHECK(entries[2].args[1] == std::string(128, 'x') + "... (72 more bytes)");
  CHECK(entries[3].args == std::vector<std::string>{"SET", "k"});
  CHECK(entries[3].client_address == "127.0.0.1:5");
  CHECK(entries[3].client_name == "me");
}

TEST_CASE("the slow log keeps the newest, over all workers and through a change of its size") {
  std::atomic<uint64_t> ids{0};
  Slowlog first(ids, 0, 4), second(ids, 0, 4);
  const std::vector<std::string_view> args = {"GET"};
  const auto ids_of = [&] {
    std::vector<uint64_t> out;
    for (const auto& entry : merge_slowlogs({first.copy(), second.copy()}, 5)) {
      out.push_back(entry.id);
    }
    return out;
  };
  for (int i = 0; i < 10; ++i) (i % 2 == 0 ? first : second).record(i, 1, args, 1, "", "");
  CHECK(first.size() == 4);
  CHECK(ids_of() == std::vector<uint64_t>{9, 8, 7, 6, 5});
  first.configure(0, 2);
  CHECK(ids_of() == std::vector<uint64_t>{9, 8, 7, 6, 5});
  first.configure(0, 3);
  for (int i = 0; i < 4; ++i) first.record(i, 1, args, 1, "", "");
  CHECK(ids_of() == std::vector<uint64_t>{13, 12, 11, 9, 7});
  first.configure(0, 0);
  first.record(0, 1, args, 1, "", "");
  CHECK(first.size() == 0);
  second.reset();
  CHECK(ids_of().empty());
}

}  // namespace azimuth::admin_pages_test
