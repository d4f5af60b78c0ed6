// Tests which primary of a Redis Cluster checks a node's logins in place of the home server.
#include "health/shards/near_primary.h"

#include <array>
#include <set>
#include <string>
#include <vector>

#include "tests/catch.h"

namespace azimuth::near_primary_test {
namespace {

const std::string kUsers = "*1\r\n$3\r\nann\r\n", kOtherUsers = "*1\r\n$3\r\nbob\r\n";
constexpr int kHome = -1;

// Primary number `n` has the port `n`.
ShardServer primary(int n, const std::string& zone) {
  const Endpoint endpoint = tcp_endpoint("10.0.0.1", static_cast<std::uint16_t>(n));
  return {"n" + std::to_string(n), endpoint, to_string(endpoint), zone};
}

struct Node {
  explicit Node(const std::string& zone) { choice.set_zone(zone); }

  // Runs `rounds` seconds. Returns all choices that were made, even those between two answers.
  std::set<int> run(int rounds) {
    std::set<int> seen;
    for (int i = 0; i < rounds; ++i, now = now + seconds(1)) {
      for (const ShardServer& each : primaries)
        choice.on_poll(each.endpoint, milliseconds(took_ms.at(each.endpoint.port)), now);
      choice.decide(home, primaries);
      choice.on_users_asked();
      seen.insert(chosen());
      for (const Endpoint& each : choice.compared(now)) {
        ++asked;
        choice.on_users(each, users.at(each.port), now);
        seen.insert(chosen());
      }
    }
    return seen;
  }
  int chosen() const { return choice.chosen(now) ? choice.chosen(now)->endpoint.port : kHome; }
  int after(int rounds) {
    run(rounds);
    return chosen();
  }

  NearPrimary choice;
  std::vector<ShardServer> primaries = {primary(0, "a"), primary(1, "b"), primary(2, "c"),
                                        primary(3, "b")};
  ShardServer home = primaries[0];
  std::array<int, 4> took_ms = {1, 1, 1, 1};
  std::array<std::string, 4> users = {kUsers, kUsers, kUsers, kUsers};
  Instant now{1'000'000};
  int asked = 0;
};

TEST_CASE("near primary: one in the node's zone") {
  Node node("b");
  REQUIRE(node.after(1) == 1);

  SECTION("stays, and only two servers are asked") {
    std::ranges::reverse(node.primaries);
    CHECK(node.run(100) == std::set{1});
    CHECK(node.asked == 2 * 101);
  }
  SECTION("stays while the home server is lost and replaced") {
    node.users[0] = "";
    CHECK(node.run(3) == std::set{1});
    node.home = node.primaries[2];
    CHECK(node.run(30) == std::set{1});
  }
  SECTION("stays while users change at all servers") {
    node.users.fill(kOtherUsers);
    CHECK(node.run(3) == std::set{1});
  }
  SECTION("is left at the first comparison that differs") {
    node.users.at(GENERATE(0U, 1U)) = kOtherUsers;
    CHECK(node.after(1) == kHome);
    CHECK(node.choice.obstacle(node.now) == "10.0.0.1:1 has other users than 10.0.0.1:0");
    node.users.fill(kUsers);
    CHECK(node.after(1) == 1);
  }
  SECTION("is left if its users change while the home server is silent") {
    node.users = {"", kOtherUsers};
    CHECK(node.after(2) == kHome);
  }
  SECTION("is left if the home server's users stay unknown") {
    node.users[0] = "";
    CHECK(node.after(10) == kHome);
  }
  SECTION("is left while it does not answer") {
    node.users[1] = GENERATE("", "-BUSY");
    CHECK(node.after(1) == kHome);
    node.users[1] = kUsers;
    CHECK(node.after(1) == 1);
  }
  SECTION("does not pass its comparison on to its successor") {
    node.users[3] = kOtherUsers;
    node.primaries.erase(node.primaries.begin() + 1);
    CHECK(node.run(3) == std::set{kHome});
  }
  SECTION("gives way to a home server in the same zone") {
    node.home = node.primaries[3];
    CHECK(node.run(3) == std::set{kHome});
    CHECK(node.asked == 2);
  }
}

TEST_CASE("near primary: none if the users cannot be compared, and hardly any questions") {
  Node node("b");
  node.users.fill(GENERATE(as<std::string>(), "-NOPERM no", "-ERR unknown command 'acl'",
                           "*" + std::string(NearPrimary::kUsersBytesMax, '1')));
  CHECK(node.run(600) == std::set{kHome});
  CHECK(node.asked == 2);
  node.users.fill(kUsers);
  CHECK(node.after(1) == 1);
}

TEST_CASE("near primary: the quickest, if none is in the node's zone") {
  Node node(GENERATE("", "d"));
  if (GENERATE(false, true)) {
    for (ShardServer& each : node.primaries) each.zone.clear();
  }

  SECTION("the usual delay between zones changes nothing") {
    node.took_ms = {5, 0, 0, 0};
    CHECK(node.run(60) == std::set{kHome});
    CHECK(node.asked == 0);
  }
  SECTION("a home server that is often slow stays") {
    for (int i = 0; i < 10; ++i) {
      node.took_ms[0] = 200;
      CHECK(node.run(4) == std::set{kHome});
      node.took_ms[0] = 1;
      node.run(1);
    }
  }
  SECTION("a burst of slow polls counts as one") {
    node.run(10);
    for (int i = 0; i < 20; ++i)
      node.choice.on_poll(node.home.endpoint, seconds(1),
                          node.now + milliseconds(std::int64_t{10} * i));
    CHECK(node.run(1) == std::set{kHome});
  }
  SECTION("a slow server is left, and gets no second chance until its successor is slow") {
    node.took_ms = {200, 9, 2, 200};
    CHECK(node.after(5) == 2);
    node.took_ms = {0, 0, 9, 0};
    CHECK(node.run(100) == std::set{2});
    node.took_ms[2] = 200;
    CHECK(node.after(5) == kHome);
  }
}

}  // namespace
}  // namespace azimuth::near_primary_test
