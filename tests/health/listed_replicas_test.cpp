// Tests which of the addresses in the Sentinels' lists azimuth polls, when most of them are dead.
#include "health/following/listed_replicas.h"

#include <format>
#include <string>
#include <vector>

#include "health/base/lookup.h"
#include "health/following/follower.h"
#include "session/request_framer.h"
#include "tests/catch.h"

namespace azimuth::listed_replicas_test {
namespace {

constexpr int kPrimary = 1, kLiving = 2, kDead = 3;
constexpr Duration kDay = seconds(86'400);

Endpoint at(int port) { return tcp_endpoint("10.0.0.1", port); }

std::string words(const std::vector<std::string>& all) {
  return encode_request(std::vector<std::string_view>(all.begin(), all.end()));
}

std::string up(int port) {
  const std::string text = std::to_string(port);
  return words({"ip", "10.0.0.1", "port", text, "runid", text, "flags", "slave"});
}

std::string down(int port, Duration time) {
  return words({"ip", "10.0.0.1", "port", std::to_string(port), "runid", "", "flags",
                "s_down,slave,disconnected", "s-down-time", std::to_string(time.ms)});
}

// A dead address, as a Sentinel lists it just after its own restart.
std::string unreached(int port) {
  return words({"ip", "10.0.0.1", "port", std::to_string(port), "runid", "", "flags", "slave"});
}

std::string list_of(const std::vector<std::string>& entries) {
  std::string list = std::format("*{}\r\n", entries.size());
  for (const std::string& each : entries) list += each;
  return list;
}

std::vector<std::string> behind_dead_ones(const std::string& last) {
  std::vector<std::string> entries;
  for (int port = 1000; port < 1150; ++port)
    entries.push_back(port % 2 == 0 ? down(port, seconds(60)) : unreached(port));
  entries.push_back(last);
  return entries;
}

struct Watched {
  explicit Watched(std::vector<FollowedNode> nodes = {})
      : follower([&] {
          FollowSettings settings;
          settings.sentinels = {at(100), at(101)};
          settings.nodes = std::move(nodes);
          return settings;
        }()) {}

  // Each Sentinel answers with its list of replicas.
  void poll(const std::vector<std::string>& first, const std::vector<std::string>& second) {
    for (const int port : {100, 101}) {
      const std::vector<std::string> replies = {
          words({"ip", "10.0.0.1", "port", "1"}), words({"10.0.0.1", "1"}),
          list_of(port == 100 ? first : second), list_of(sentinels), "-NOPERM\r\n"};
      follower.sentinels().on_replies(at(port), to_string(at(port)), replies, now);
    }
    follower.decide(now);
  }
  void poll(const std::vector<std::string>& both) { poll(both, both); }
  bool knows(int port) const { return follower.find(at(port)) != nullptr; }

  Follower follower;
  std::vector<std::string> sentinels;
  Instant now{1000};
};

}  // namespace

TEST_CASE("listed replicas: the living ones come first") {
  Watched group;
  SECTION("among the servers, also if only one Sentinel knows them") {
    group.poll(behind_dead_ones(up(kLiving)), behind_dead_ones(up(4)));
    CHECK((group.knows(kLiving) && group.knows(4)));
    CHECK(group.follower.servers().size() == kDiscoveredMax);
  }
  SECTION("and then the one that went down last") {
    group.poll(behind_dead_ones(up(kLiving)));
    group.now = group.now + seconds(1);
    group.poll(behind_dead_ones(up(kLiving)));
    group.poll(behind_dead_ones(down(kLiving, seconds(1))));
    CHECK(group.knows(kLiving));
  }
  SECTION("among the Sentinels") {
    group.sentinels = behind_dead_ones(up(102));
    group.sentinels.insert(group.sentinels.begin(), down(103, kDay));
    group.poll({});
    const auto& seats = group.follower.sentinels().seats();
    CHECK(find_by(seats, &SentinelPanel::Seat::address, at(102)) != nullptr);
    CHECK(find_by(seats, &SentinelPanel::Seat::address, at(103)) == nullptr);
  }
}

TEST_CASE("listed replicas: an address that is down for long is gone") {
  Watched group;
  group.poll({down(kDead, kServerGoneAfter - seconds(1))}, {unreached(kDead)});
  CHECK(group.knows(kDead));
  group.now = group.now + seconds(1);
  group.poll({down(kDead, kServerGoneAfter)}, {unreached(kDead)});
  REQUIRE(!group.knows(kDead));

  SECTION("also after all Sentinels have restarted") {
    group.poll({unreached(kDead)});
    CHECK(!group.knows(kDead));
    group.poll({down(kDead, seconds(1))});
    CHECK(!group.knows(kDead));
  }
  SECTION("until one Sentinel reaches it, and then its next outage is new") {
    group.poll({down(kDead, kDay)}, {up(kDead)});
    CHECK((group.knows(kDead) && group.follower.sentinels().replicas().has_returned(at(kDead))));
    group.poll({down(kDead, kDay)}, {down(kDead, seconds(1))});
    CHECK(group.knows(kDead));
  }
  SECTION("until the primary lists it") {
    const std::string info = "$1\r\nrole:master\r\nslave0:ip=10.0.0.1,port=3,state=online\r\n";
    group.follower.on_info(at(kPrimary), {"10.0.0.1:1", info}, group.now);
    group.poll({down(kDead, kDay)});
    CHECK(group.knows(kDead));
  }
}

TEST_CASE("listed replicas: a server from the settings is never gone") {
  Watched group({{at(kDead), ""}});
  group.poll({down(kDead, kDay)});
  CHECK(group.knows(kDead));
}

}  // namespace azimuth::listed_replicas_test
