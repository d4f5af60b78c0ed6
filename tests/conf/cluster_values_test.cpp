// How a cluster's values combine with a node's own settings.
#include "conf/cluster_values.h"

#include <string>
#include <vector>

#include "conf/settings_table.h"
#include "tests/catch.h"

namespace azimuth::cluster_values_test {
namespace {

const std::string kQuorum = "\"quorum\"";

// A member with two listeners.
Settings member(const std::vector<std::string>& overrides = {}) {
  const SettingsResult result = parse_settings(R"(
[redis]
address = "127.0.0.1:6379"
[[listen]]
address = "127.0.0.1:6380"
[[listen]]
address = "127.0.0.1:6381"
[peer]
address = "127.0.0.1:7380"
[cluster]
name = "orders"
bootstrap_expect = 1
key_file = "/etc/azimuth/cluster.key"
)",
                                               "file", overrides);
  for (const SettingsError& error : result.errors) FAIL(to_string(error));
  return result.settings;
}

TEST_CASE("a listener follows the cluster unless it has a value, even the default") {
  const Settings used =
      with_cluster_values(member({"listen.1.durability=async"}), {{kDurabilityKey, kQuorum}});
  CHECK(used.listen[0].durability == Durability::kQuorum);
  CHECK(source_of(used, kDurabilityKey, 0) == ValueSource::kCluster);
  CHECK(used.listen[1].durability == Durability::kAsync);
  CHECK(source_of(used, kDurabilityKey, 1) == ValueSource::kOwn);
  CHECK(source_of(used, kConsistencyKey, 0) == ValueSource::kDefault);
}

TEST_CASE("a reload that adds or removes a line changes who decides") {
  const ClusterValues values = {{kDurabilityKey, kQuorum}};
  const Settings without = member();
  const Settings with = member({"listen.0.durability=async"});
  CHECK(value_of(with_cluster_values(without_restart(with, without), values), kDurabilityKey) ==
        kQuorum);
  CHECK(value_of(with_cluster_values(without_restart(without, with), values), kDurabilityKey) ==
        "\"async\"");
}

TEST_CASE("initial_durability holds only until the cluster has had a durability") {
  const Settings own = member({"cluster.initial_durability=quorum"});
  const Settings fresh = with_cluster_values(own, {});
  CHECK(fresh.listen[1].durability == Durability::kQuorum);
  CHECK(source_of(fresh, kDurabilityKey) == ValueSource::kInitial);
  for (const char* value : {"\"async\"", ""}) {
    CHECK(with_cluster_values(own, {{kDurabilityKey, value}}).listen[1].durability ==
          Durability::kAsync);
  }
}

TEST_CASE("every key of the cluster needs no restart, and takes the value that it shows") {
  for (const SettingRow& row : setting_rows()) {
    if (!row.cluster_wide) continue;
    const std::string key(row.name);
    INFO(key);
    CHECK_FALSE(row.needs_restart);
    CHECK_FALSE(is_secret(row));
    CHECK(cluster_key(row.key).value_or("") == key);
    const std::string value = cluster_value(key, example_text(row)).value_or("refused");
    const Settings used = with_cluster_values(member(), {{key, value}});
    CHECK(source_of(used, key) == ValueSource::kCluster);
    CHECK(value_of(used, key) == value);
  }
}

TEST_CASE("a wrong key or value is refused with what to write") {
  CHECK_THAT(cluster_key("durabilty").error().message, Catch::Contains("write durability"));
  CHECK_THAT(cluster_key("lease_ms").error().message, Catch::Contains("each node's settings"));
  CHECK_THAT(cluster_value(kDurabilityKey, "qorum").error().message, Catch::Contains("quorum"));
  CHECK_THAT(cluster_value("reads.wait_ms", "1001").error().message, Catch::Contains("1000"));
  CHECK_FALSE(check_cluster_values({{"back_pressure.start_ms", "6000"}}).ok());
  CHECK(
      check_cluster_values({{"back_pressure.start_ms", "6000"}, {"back_pressure.full_ms", "7000"}})
          .ok());
}

TEST_CASE("values that a node cannot use leave its settings valid") {
  const Settings own = member({"back_pressure.full_ms=600"});
  const Settings used = with_cluster_values(own, {{"back_pressure.start_ms", "1000"},
                                                  {kConsistencyKey, "\"of-a-later-release\""},
                                                  {"later.key", "1"},
                                                  {"node.workers", "2"},
                                                  {kDurabilityKey, kQuorum}});
  CHECK(used.from_cluster == ClusterValues{{kDurabilityKey, kQuorum}});
  CHECK(diff(own, used).size() == own.listen.size());
}

TEST_CASE("the sample file overrides no value of a cluster") {
  const std::vector<std::string> in_cluster = {"peer.address=127.0.0.1:7380", "cluster.name=orders",
                                               "cluster.bootstrap_expect=1",
                                               "cluster.key_file=/etc/azimuth/cluster.key"};
  const SettingsResult sample = parse_settings(annotated_defaults(), "sample", in_cluster);
  REQUIRE(sample.ok());
  CHECK(sample.settings.written.empty());
}

}  // namespace
}  // namespace azimuth::cluster_values_test
