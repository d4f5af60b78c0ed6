// Tests the findings of `azimuth doctor` and `azimuth status` that are hard to provoke with real
// processes.
#include "health/operations/findings.h"

#include <string>
#include <vector>

#include "health/operations/aof_findings.h"
#include "health/operations/overcommit_finding.h"
#include "health/replication/sync_gate.h"
#include "tests/catch.h"

namespace azimuth::findings_test {
namespace {

using Names = std::vector<std::string>;

NetworkSight two_sound_nodes() {
  NetworkSight sight{"a1", "orders", 1, "10.0.0.1:7380"};
  sight.others.push_back({"10.0.0.2:7380", NodeAnswer::Tcp::kAnswers, "", true, "b1", "orders", 2});
  return sight;
}

Names faults(const Findings& findings) {
  Names names;
  for (const Finding& each : findings) {
    if (each.level == Finding::Level::kOk) continue;
    CHECK(!each.advice.empty());
    names.push_back(std::string(to_string(each.level)) + " " + each.name);
  }
  return names;
}

std::string login_error_after(const std::string& replies) {
  SyncGate gate("id");
  gate.on_primary(replies);
  return gate.login_error();
}

}  // namespace

TEST_CASE("clocks differ only by more than the doubt of the measurement") {
  NetworkSight sight = two_sound_nodes();
  sight.others[0].clock = {milliseconds(-900), milliseconds(850)};
  CHECK(faults(network_findings(sight)).empty());
  sight.others[0].clock = {milliseconds(-900), milliseconds(2)};
  CHECK(faults(network_findings(sight)) == Names{"warning clock"});
  CHECK_THAT(network_findings(sight).back().text, Catch::Contains("b1 is 900 ms behind"));
}

TEST_CASE("an advertised address of another machine may be NAT while the others reach this node") {
  NetworkSight sight = two_sound_nodes();
  sight.advertise_is_local = false;
  sight.advertised = NodeAnswer{sight.advertise};
  CHECK(faults(network_findings(sight)) == Names{"warning wrong_advertise"});
  sight.doubted = true;
  sight.unreached_by = {"b1"};
  CHECK(faults(network_findings(sight)) == Names{"problem wrong_advertise"});
  sight.advertised->boot = sight.boot;
  CHECK(faults(network_findings(sight)) == Names{"problem tcp_blocked"});
}

TEST_CASE("a loopback address is no address for other machines, and no firewall is blamed") {
  NetworkSight sight = two_sound_nodes();
  sight.advertise = "127.0.0.1:7380";
  sight.others[0].udp = false;
  CHECK(faults(network_findings(sight)) == Names{"problem wrong_advertise"});
}

TEST_CASE("one node at two addresses is no namesake, and two nodes with one id are") {
  NetworkSight sight = two_sound_nodes();
  sight.others.push_back(sight.others[0]);
  sight.others[1].address = "10.0.0.3:7380";
  CHECK(faults(network_findings(sight)).empty());
  sight.others[1].boot = 3;
  CHECK(faults(network_findings(sight)) == Names{"problem same_id"});
  sight.others[1].cluster = "carts";
  CHECK(faults(network_findings(sight)) == Names{"problem other_cluster"});
}

TEST_CASE("an old server, a node of a Redis Cluster and too high a maxmemory are named") {
  RedisSight sight{"127.0.0.1:6379"};
  apply_info(sight.state, "redis_version:5.0.7\r\nredis_mode:cluster\r\nmaxmemory:2000\r\n");
  sight.machine_bytes = 1000;
  CHECK(faults(redis_findings(sight)) ==
        Names{"problem version", "problem mode", "warning memory"});
}

TEST_CASE("nobody is advised to set a maxmemory below the data") {
  const auto advice = [](const std::string& used) {
    RedisSight sight{"127.0.0.1:6379"};
    apply_info(sight.state, "redis_version:7.0.15\r\nused_memory:" + used + "\r\n");
    sight.machine_bytes = 1000;
    return redis_findings(sight).back().advice;
  };
  CHECK(advice("500").starts_with("set maxmemory"));
  CHECK(advice("700").starts_with("add memory"));
}

TEST_CASE("the seconds that a crash of all can lose follow from Redis's settings") {
  RedisSight sight{"127.0.0.1:6379"};
  const auto says = [&](const char* save, const char* fsync, const char* skips, const char* words) {
    const std::optional<Finding> found = crash_loss_finding(sight, save, fsync, skips);
    return found && found->text.find(words) != std::string::npos &&
           (found->level == Finding::Level::kOk) == sight.appends;
  };
  CHECK_FALSE(crash_loss_finding(sight, "", "always", "no").has_value());
  CHECK(says("60 1", "always", "no", " 60 seconds"));
  CHECK(says("3600 1 300 100 900 1", "everysec", "no", " 900 seconds"));
  CHECK(says("60 1000", "everysec", "no", "however old"));
  sight.appends = true;
  CHECK(says("60 1", "everysec", "no", " 2 seconds"));
  CHECK(says("", "always", "no", " 0 seconds"));
  CHECK(says("", "always", "yes", " 30 seconds"));
  CHECK(says("", "no", "no", " 30 seconds"));
}

TEST_CASE("CONFIG SET appendonly is advised only to a Redis that has a file to keep it in") {
  RedisSight sight{"127.0.0.1:6379"};
  const auto names = [&](const char* words) {
    return how_to_turn_aof_on(sight).find(words) != std::string::npos;
  };
  CHECK((names("CONFIG SET") && names("CONFIG REWRITE")));
  sight.has_config_file = false;
  CHECK((names("--appendonly yes") && !names("CONFIG")));
  sight.in_pod = true;
  CHECK((names("redis.appendonly=true") && !names("CONFIG")));
}

TEST_CASE("overcommit is a warning only where a fork may fail") {
  RedisSight sight{"127.0.0.1:6379"};
  sight.machine_bytes = 1000;
  const auto warns = [&](bool member, int policy) {
    const std::optional<Finding> found = overcommit_finding(sight, member, policy);
    return found && found->level == Finding::Level::kWarning;
  };
  CHECK_FALSE(warns(true, 0));
  CHECK(warns(true, 2));
  sight.state.memory_max = 600;
  CHECK(warns(true, 0));
  CHECK_FALSE(warns(true, 1));
  CHECK_FALSE(warns(false, 0));
  sight.appends = true;
  CHECK(warns(false, 0));
}

TEST_CASE("the gate notes a refused login, but not the NOAUTH that answers the first PING") {
  CHECK(login_error_after("-NOAUTH required\r\n+OK\r\n+OK\r\n").empty());
  CHECK(login_error_after("-NOAUTH required\r\n-WRONGPASS no\r\n") == "WRONGPASS no");
  CHECK(login_error_after("-NOAUTH required\r\n-NOAUTH again\r\n") == "NOAUTH again");
  CHECK(login_error_after("+PONG\r\n-ERR AUTH without password\r\n") ==
        "ERR AUTH without password");
}

TEST_CASE("no advice gives away a path that other services may use") {
  const auto advice = [](const std::string& path, const std::string& folder) {
    return file_denied({"listen.key_file",
                        path,
                        "azimuth",
                        999,
                        false,
                        folder,
                        {"", "/etc/azimuth", "/srv/my azimuth", "/srv/cache"}})
        .advice;
  };
  CHECK(advice("/etc/azimuth/server.key", "") ==
        "run `sudo chown azimuth /etc/azimuth/server.key`");
  CHECK(advice("/etc/ssl/private/azimuth.key", "/etc/ssl/private").find("sudo") ==
        std::string::npos);
  CHECK(advice("/etc/redis/server.key", "").find("sudo") == std::string::npos);
  CHECK(advice("/srv/my azimuth/server.key", "") ==
        "run `sudo chown azimuth '/srv/my azimuth/server.key'`");
  CHECK(advice("/etc/ssl/azimuth.key", "").find("sudo") == std::string::npos);
  CHECK(advice("/etc/azimuth-other/server.key", "").find("sudo") == std::string::npos);
  CHECK(advice("/srv/cache/server.key", "") == "run `sudo chown azimuth /srv/cache/server.key`");

  RedisSight sight;
  sight.denied_folder = "/home/redis-fan";
  CHECK(cannot_save(sight).advice == "give Redis a folder of its own as `dir`");
  sight.folder_is_shared = false;
  sight.denied_folder = "/";
  CHECK(cannot_save(sight).advice == "give Redis a folder of its own as `dir`");
}

TEST_CASE("an impaired member and a slow disk are named with their evidence") {
  NodeRecord record;
  record.id = "b1";
  record.zone = "zb";
  record.impairment = {35, Impairment::Cause::kLost, true};
  record.slow_save_tenths = 12;
  Findings all;
  add_record_findings(record, all);
  REQUIRE(faults(all) == Names{"warning member_impaired", "warning disk_slow"});
  CHECK(all[0].text == "b1 in zone zb is impaired: 35 % of the probes to b1 are lost");
  CHECK_THAT(all[1].text, Catch::EndsWith("1.2 s"));
}

TEST_CASE("neither TLS nor a firewall is blamed where the records show loss or a slow disk") {
  NetworkSight sight = two_sound_nodes();
  NodeRecord& record = sight.records.emplace_back();
  const auto advice = [&] { return network_findings(sight).at(0).advice; };
  SECTION("loss at either end") {
    record.id = GENERATE("a1", "b1");
    sight.others[0].tcp = NodeAnswer::Tcp::kRefuses;
    CHECK_THAT(advice(), Catch::Contains("tls"));
    record.impairment = {35, Impairment::Cause::kLost, true};
    CHECK_THAT(advice(), Catch::Contains("are lost") && !Catch::Contains("tls"));
  }
  SECTION("a disk") {
    record.id = "b1";
    record.slow_save_tenths = 200;
    sight.others[0].udp = false;
    CHECK_THAT(advice(), Catch::Contains("disk") && !Catch::Contains("firewall"));
    record.status = NodeStatus::kDead;
    CHECK_THAT(advice(), Catch::Contains("disk") && Catch::Contains("firewall"));
  }
}

}  // namespace azimuth::findings_test
