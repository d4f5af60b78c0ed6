// Tests the advice for slots of a Redis Cluster that are not served.
#include "health/shards/shard_outage.h"

#include <map>
#include <string>

#include "tests/catch.h"

namespace azimuth::shard_outage_test {
namespace {

using Catch::Contains;

// Three shards with two replicas each. A server's id is its port: 10, 20 and 30 are the primaries.
struct Outage {
  Outage() {
    const auto server = [](int port) {
      return ShardServer{std::to_string(port), tcp_endpoint("h", static_cast<std::uint16_t>(port)),
                         "", ""};
    };
    int port = 0;
    for (const SlotRange slots : {SlotRange{0, 9}, SlotRange{10, 19}, SlotRange{20, 16383}}) {
      port += 10;
      map.shards.push_back({server(port), {server(port + 1), server(port + 2)}, {slots}});
    }
  }
  void lose(std::initializer_list<const char*> ids) {
    for (const char* const id : ids) polls[id] = {.answers = false, .suspected = true};
  }
  std::string advice() {
    return outage_advice(map, [this](const ShardServer& each) { return polls[each.id]; });
  }

  ShardMap map;
  std::map<std::string, OutagePoll> polls;  // by id
};

TEST_CASE_METHOD(Outage, "with a majority, FORCE is advised at the replica with the most writes") {
  map.shards[0].primary.online = false;
  polls["12"].offset = 5;
  CHECK_THAT(advice(), Catch::StartsWith("start h:10, or wait") &&
                           Contains("-p 12 CLUSTER FAILOVER FORCE`") && !Contains("TAKEOVER"));
  map.shards[0].replicas[1].diverged = true;
  CHECK_THAT(advice(), Contains("-p 11 CLUSTER FAILOVER FORCE`"));
}

TEST_CASE_METHOD(Outage, "a replica that may have no copy is not promoted without a warning") {
  lose({"10"});
  polls["11"].offset = 1;
  CHECK_THAT(advice(), Contains("FORCE") && Contains("Check DBSIZE first at h:11:"));
  polls["11"].offset = 500;
  CHECK_THAT(advice(), !Contains("DBSIZE"));
  map.from_minority = true;
  lose({"20"});
  CHECK_THAT(advice(), Contains("TAKEOVER") && Contains("Check DBSIZE first at h:21:"));
}

TEST_CASE_METHOD(Outage, "a shard without a replica in reach gets no failover") {
  lose({"10", "11", "12"});
  CHECK_THAT(advice(), !Contains("FAILOVER") && Contains("--cluster fix h:30 --cluster-fix-with"));
}

TEST_CASE_METHOD(Outage, "a primary that only this node misses is not given up") {
  polls["10"].answers = false;
  map.shards[0].replicas.clear();
  CHECK_THAT(advice(), Catch::StartsWith("if the server runs") && !Contains("--cluster fix"));
  polls["20"].answers = false;
  CHECK_THAT(advice(), Catch::StartsWith("first check") && !Contains("FAILOVER"));
}

TEST_CASE_METHOD(Outage, "without a majority, TAKEOVER follows a check, and has its risk") {
  map.from_minority = true;
  lose({"10", "20", "11"});
  polls["22"].offset = 5;
  CHECK_THAT(advice(), Catch::StartsWith("first check") && !Contains("FORCE") &&
                           Contains("-p 12 CLUSTER FAILOVER TAKEOVER`") &&
                           Contains("-p 22 CLUSTER FAILOVER TAKEOVER`") &&
                           Contains("two primaries"));
  lose({"12"});
  CHECK_THAT(advice(), Contains("TAKEOVER") && Catch::EndsWith("in reach to replace h:10"));
  lose({"21", "22"});
  CHECK_THAT(advice(), !Contains("FAILOVER"));
}

TEST_CASE_METHOD(Outage, "primaries that answer this node are not replaced") {
  map.from_minority = true;
  polls["10"].suspected = polls["20"].suspected = true;
  CHECK_THAT(advice(), Catch::StartsWith("mend the network between the servers"));
}

TEST_CASE_METHOD(Outage, "slots without a server are assigned, not failed over") {
  map.shards[0].slots = {{1, 9}};
  CHECK_THAT(advice(), Catch::StartsWith("run `redis-cli --cluster fix h:30`"));
  map.shards[2].primary.endpoint = tcp_endpoint("::1", 30);
  CHECK_THAT(advice(), Catch::StartsWith("run `redis-cli --cluster fix ::1:30`"));
}

}  // namespace
}  // namespace azimuth::shard_outage_test
