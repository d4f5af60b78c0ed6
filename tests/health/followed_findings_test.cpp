// Tests what `azimuth doctor` says of the servers of a Redis Cluster, and of follow mode.
#include "health/operations/followed_findings.h"

#include <string>
#include <vector>

#include "tests/catch.h"

namespace azimuth::followed_findings_test {
namespace {

// Returns a map of one shard. The first zone is the primary's.
ShardMap shard_in(const std::vector<std::string>& zones) {
  Shard shard;
  shard.slots = {{0, 16383}};
  shard.primary.zone = zones.front();
  for (std::size_t i = 1; i < zones.size(); ++i) shard.replicas.emplace_back().zone = zones[i];
  return {{shard}};
}

TEST_CASE("doctor: min-replicas-to-write is suggested only where one loss cannot stop writes") {
  CHECK(min_replicas_finding(shard_in({"a", "b", "c"})));
  CHECK(min_replicas_finding(shard_in({"", "", ""})));
  CHECK_FALSE(min_replicas_finding(shard_in({"a", "b"})));
  CHECK_FALSE(min_replicas_finding(shard_in({"a", "b", "b"})));
  CHECK_FALSE(min_replicas_finding(shard_in({"a", "a", "b"})));
  ShardMap map = shard_in({"a", "b", "c"});
  map.shards[0].replicas[1].online = false;
  CHECK_FALSE(min_replicas_finding(map));
}

TEST_CASE("doctor: a missing AOF is a warning only where the user can add one") {
  RedisSight sight{"10.0.0.1:6379"};
  CHECK(old_data_finding(sight, false)->level == Finding::Level::kWarning);
  CHECK(old_data_finding(sight, true)->level == Finding::Level::kOk);
  sight.has_config_file = false;
  CHECK(old_data_finding(sight, false)->advice.find("REWRITE") == std::string::npos);
  sight.state.loading = true;
  CHECK_FALSE(old_data_finding(sight, false));
}

TEST_CASE("doctor: a lost replica pauses quorum writes for one and a half node timeouts") {
  ShardMap map;
  map.shards.emplace_back().replicas.resize(2);
  const Finding usual = quorum_pause_finding(map, 15000);
  CHECK(usual.level == Finding::Level::kWarning);
  CHECK(usual.text.find("about 23 s") != std::string::npos);
  CHECK(usual.advice.find("cluster-node-timeout 4000") != std::string::npos);
  CHECK(quorum_pause_finding(map, 4000).level == Finding::Level::kOk);
  map.shards[0].replicas.pop_back();
  CHECK(quorum_pause_finding(map, 15000).advice.empty());
}

TEST_CASE("doctor: the equal findings of a hundred servers take a line each") {
  Findings all;
  for (std::uint64_t i = 0; i < 100; ++i) {
    RedisSight sight{"10.0.0.1:" + std::to_string(7000 + i)};
    apply_info(sight.state, i < 98 ? "redis_version:7.0.15\r\n" : "redis_version:8.0.1\r\n");
    sight.state.memory_used = i << 20;
    for (const Finding& each : redis_findings(sight)) all.push_back(each);
  }
  const Findings groups = grouped_by_server(all);
  REQUIRE(groups.size() == 3);
  CHECK(groups[0].text.ends_with("10.0.0.1:7003 and 94 more, which --json lists"));
  CHECK(groups[1].name == "memory");
  CHECK(groups[2].text.ends_with("10.0.0.1:7098; likewise at 10.0.0.1:7099"));
}

}  // namespace
}  // namespace azimuth::followed_findings_test
