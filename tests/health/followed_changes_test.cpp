#include "health/following/followed_changes.h"

#include "tests/catch.h"

namespace azimuth::followed_changes_test {
namespace {

bool allows(const config::Value& user, const std::string& password, const char* rules,
            bool has_file = false) {
  const auto hash = [](std::string_view text) { return "h" + std::string(text); };
  return why_follower_locked_out(user, config::split(rules, ' '), password, has_file, hash).empty();
}

}  // namespace

TEST_CASE("followed changes: a replica is known by its address, or behind NAT by the count") {
  const std::string info =
      "$1\r\nrole:master\r\nslave0:ip=10.0.0.2,port=1,state=online,offset=9,lag=0\r\n"
      "slave1:ip=10.0.0.3,port=1,state=wait_bgsave,offset=0,lag=0\r\n"
      "slave2:ip=10.0.0.4,port=0,state=online,offset=0,lag=0\r\n";
  Topology topology = single_redis("a", "", "", tcp_endpoint("10.0.0.1", 1));
  CHECK(unknown_replicas(info, topology).size() == 2);
  topology.members.emplace_back().peer = "10.0.0.3:1";
  topology.members.emplace_back().peer = "192.168.0.2:1";
  CHECK(unknown_replicas(info, topology) == std::vector{tcp_endpoint("10.0.0.2", 1)});
  topology.members.back().readiness = Readiness::kReady;
  CHECK(unknown_replicas(info, topology).empty());
  CHECK(unknown_replicas("-ERR unknown command\r\n", topology).empty());
}

TEST_CASE("followed changes: azimuth keeps its password and the right to INFO") {
  for (const config::Value& user : {config::Value("on\n#hold\n+@all"), config::Value()}) {
    for (const char* rules : {"off", "reset", "<old", "resetpass >new", "-info", "-@dangerous"}) {
      CHECK(!allows(user, "old", rules));
    }
    for (const char* rules : {">new", "resetpass >old", "nopass", "-@all +info", "-psync"}) {
      CHECK(allows(user, "old", rules));
    }
  }
  CHECK(!allows("on\nnopass\n+@all", "", ">new"));
  CHECK(!allows("on\nnopass\n+@all", "any", ">new"));
  CHECK(allows("on\n+@all", "token", "-keys"));
}

TEST_CASE("followed changes: a password from a file may be replaced, but not just removed") {
  const config::Value user = "on\n#hold\n+@all";
  for (const char* rules : {"resetpass >new", ">new <old", "resetpass #hnew"})
    CHECK(allows(user, "old", rules, true));
  for (const char* rules : {"<old", ">new RESETPASS", "reset >new", "resetpass >new -info"})
    CHECK(!allows(user, "old", rules, true));
}

}  // namespace azimuth::followed_changes_test
