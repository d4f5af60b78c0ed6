// Tests what `azimuth doctor` says about settings that earlier releases have advised.
#include "health/operations/outdated_advice.h"

#include <string>
#include <vector>

#include "tests/catch.h"

namespace azimuth::outdated_advice_test {
namespace {

std::string level_of(const std::optional<Finding>& finding) {
  return finding ? std::string(to_string(finding->level)) : "none";
}

std::string lazy_eviction_at(const std::string& server, const std::string& policy,
                             const char* value) {
  RedisSight sight{"here"};
  apply_info(sight.state, server + "\r\nmaxmemory:1000\r\nmaxmemory_policy:" + policy + "\r\n");
  return level_of(lazy_eviction_finding(sight, value));
}

TEST_CASE("lazy eviction is a warning where it evicts and is not the server's own default") {
  const std::string redis = "redis_version:8.8.0";
  const std::string valkey = "redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:";
  CHECK(lazy_eviction_at(redis, "allkeys-lru", "yes") == "warning");
  CHECK(lazy_eviction_at(redis, "volatile-ttl", "yes") == "warning");
  CHECK(lazy_eviction_at(redis, "noeviction", "yes") == "ok");
  CHECK(lazy_eviction_at(redis, "allkeys-lru", "no") == "none");
  CHECK(lazy_eviction_at(valkey + "7.2.5", "allkeys-lru", "yes") == "warning");
  CHECK(lazy_eviction_at(valkey + "8.0.0", "allkeys-lru", "yes") == "none");
}

TEST_CASE("merge.keys is a warning if it merges keys that nobody has named") {
  Settings settings;
  settings.cluster.emplace();
  settings.redis.emplace();
  CHECK(level_of(merge_keys_finding(settings)) == "none");
  const auto level_with = [&](const std::vector<std::string>& keys) {
    settings.merge.keys = keys;
    return level_of(merge_keys_finding(settings));
  };
  CHECK(level_with({"*"}) == "warning");
  CHECK(level_with({"!lock:*", "!job:*"}) == "warning");
  CHECK(level_with({"views:*", "**", "!lock:*"}) == "warning");
  CHECK(level_with({}) == "none");
  CHECK(level_with({"!*"}) == "none");
  CHECK(level_with({"views:*", "!views:admin"}) == "none");
  CHECK(level_with({"\\!*", "*:log"}) == "none");
  SECTION("both sides of a split are meant to merge") {
    settings.cluster->partition = Partition::kMerge;
    CHECK(level_with({"*"}) == "none");
  }
  SECTION("a node without a Redis merges nothing") {
    settings.redis.reset();
    CHECK(level_with({"*"}) == "none");
  }
}

}  // namespace
}  // namespace azimuth::outdated_advice_test
