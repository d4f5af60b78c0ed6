#include "health/operations/takeover.h"

#include <algorithm>
#include <array>
#include <random>
#include <string>
#include <vector>

#include "conf/limits.h"
#include "health/operations/source_survey.h"
#include "tests/catch.h"

namespace azimuth::takeover_test {

namespace {

// Three members and the external Redis that they take over from (the source). At each step, every
// member that has not paused its writes sends one write to the source.
struct Trio {
  struct Node {
    std::string id;
    Takeover machine{id, 1};
    std::uint64_t offset = 0;
    bool heard = true;
  };
  std::array<Node, 3> nodes{Node{"a"}, Node{"b"}, Node{"c"}};
  std::uint64_t written = 0;
  Instant now{1000};
  std::mt19937 random{7};
  unsigned loss_percent = 0;

  void step() {
    now = now + milliseconds(10);
    for (Node& node : nodes) {
      Takeover& machine = node.machine;
      if (!machine.holds() && !machine.committed()) ++written;
      if (!machine.committed() && random() % 2 == 0) node.offset = written;
      if (random() % 2 == 0) machine.on_drained({});
      machine.on_end(machine.wants_end(), "id", written);
      Takeover::Sight sight{TakeoverStage::kFollowing, {}, {}, "id", node.offset, {}, {}};
      for (const Node& other : nodes) {
        if (&other != &node) sight.others.push_back(other.id);
      }
      machine.on_sight(now, sight);
      const std::optional<TakeoverNotice> notice = machine.take_notice(now);
      for (Node& other : nodes) {
        if (!notice || &other == &node || !node.heard || random() % 100 < loss_percent) continue;
        other.machine.on_notice(node.id, *decode_takeover_notice(encode(*notice)));
      }
    }
  }
  void run(Duration time) {
    for (const Instant until = now + time; now < until;) step();
  }
  std::ptrdiff_t committed() const {
    return std::ranges::count_if(nodes, [](const Node& node) { return node.machine.committed(); });
  }
  std::uint64_t furthest() const {
    return std::ranges::max_element(nodes, {}, &Node::offset)->offset;
  }
};

}  // namespace

TEST_CASE("takeover: a member that sees direct clients pauses the source only after another has",
          "[takeover]") {
  Takeover b("b", 1);
  const Takeover::Sight sight{TakeoverStage::kFollowing, {}, {}, "id", 0, {"a", "c"}};
  TakeoverNotice notice;
  const auto hear = [&](const char* from, std::uint64_t attempt, TakeoverStage stage) {
    ++notice.number;
    notice.attempt = attempt;
    notice.stage = stage;
    b.on_notice(from, notice);
    b.on_sight(Instant{1000}, sight);
  };
  hear("a", 1, TakeoverStage::kDrained);
  hear("c", 1, TakeoverStage::kDrained);
  b.on_drained({});
  REQUIRE(b.wants_end() == 1);
  b.on_clients(true);
  CHECK_FALSE(b.has_checked_clients());
  hear("a", 1, TakeoverStage::kCaughtUp);
  b.on_clients(true);
  CHECK(b.has_checked_clients());
  hear("a", 2, TakeoverStage::kDrained);
  CHECK_FALSE(b.has_checked_clients());
}

TEST_CASE("takeover: once one has committed all do, and one has every write", "[takeover]") {
  unsigned completed = 0;
  for (unsigned seed = 0; seed < 100; ++seed) {
    Trio trio;
    trio.random.seed(seed);
    trio.run(seconds(1));
    REQUIRE(trio.nodes[seed % 3].machine.obstacle({}).empty());
    trio.loss_percent = seed;
    trio.nodes[seed % 3].machine.begin(trio.now, {});
    if (seed % 5 == 0) trio.nodes[(seed + 1) % 3].machine.begin(trio.now, {});
    trio.run(seconds(3));
    trio.loss_percent = 0;
    trio.run(seconds(10));
    CAPTURE(seed);
    REQUIRE(trio.committed() % 3 == 0);
    if (trio.committed() == 0) continue;
    ++completed;
    CHECK(trio.furthest() == trio.written);
  }
  CHECK(completed > 80);
}

TEST_CASE("takeover: a silent member is named, and the others go back", "[takeover]") {
  Trio trio;
  trio.run(seconds(1));
  trio.nodes[2].heard = false;
  trio.nodes[0].machine.begin(trio.now, {});
  trio.run(Takeover::kHoldMax + seconds(1));
  CHECK(trio.nodes[0].machine.failure().ends_with("no word from c"));
  for (const Trio::Node& node : trio.nodes) {
    CHECK(node.machine.own().stage == TakeoverStage::kFollowing);
  }
}

TEST_CASE("takeover: members that went back finish what another has committed", "[takeover]") {
  Trio trio;
  trio.run(seconds(1));
  trio.nodes[0].machine.resume({});
  trio.run(seconds(1));
  CHECK(trio.committed() == 3);
  CHECK(trio.furthest() == trio.written);
}

TEST_CASE("takeover: the first member calls the ballot only when all have committed",
          "[takeover]") {
  Trio trio;
  trio.run(seconds(1));
  trio.nodes[1].machine.begin(trio.now, {});
  for (int step = 0; step < 100; ++step) {
    trio.step();
    const bool others = trio.nodes[1].machine.committed() && trio.nodes[2].machine.committed();
    CHECK((others || trio.nodes[0].machine.awaits_commits()));
    CHECK_FALSE(trio.nodes[1].machine.awaits_commits());
  }
  CHECK_FALSE(trio.nodes[0].machine.awaits_commits());
}

TEST_CASE("takeover: a scale-down undoes the commit of a member that stays", "[takeover]") {
  const auto stays_committed = [](const Takeover::Sight& sight, const TakeoverTerms& terms) {
    Takeover takeover("a", 1);
    takeover.on_sight({}, {.members = 3});
    takeover.resume(terms);
    takeover.on_sight({}, sight);
    return takeover.committed();
  };
  CHECK_FALSE(stays_committed({.members = 2}, {}));
  CHECK(stays_committed({.members = 3}, {}));
  CHECK(stays_committed({.members = 2, .voted = true}, {}));
  CHECK(stays_committed({.members = 2, .leaves = true}, {}));
  CHECK(stays_committed({.members = 2}, {.without_source = true}));
}

TEST_CASE("takeover: without the source, one whole copy is enough, and needed", "[takeover]") {
  Takeover takeover("a", 1);
  takeover.on_sight({}, {TakeoverStage::kCopying, "it is lost", {}, {}, 0, {"b"}, {}});
  TakeoverNotice other;
  other.stage = TakeoverStage::kCopying;
  other.number = 1;
  takeover.on_notice("b", other);
  CHECK(takeover.obstacle({.without_source = true}).starts_with("no member has a whole copy"));
  other.stage = TakeoverStage::kCutOff;
  other.number = 2;
  takeover.on_notice("b", other);
  CHECK(takeover.obstacle({.without_source = true}).empty());
  CHECK(takeover.obstacle({}) == "a: it is lost");
}

TEST_CASE("takeover: the longest notice fits a datagram, and a cut one is refused", "[takeover]") {
  TakeoverNotice notice{UINT64_MAX,
                        UINT64_MAX,
                        TakeoverStage::kDrained,
                        UINT64_MAX,
                        {true, false, true},
                        std::string(kReasonBytesMax, 'x'),
                        std::vector<std::uint16_t>(kTakeoverPortsMax, UINT16_MAX)};
  const std::string bytes = encode(notice);
  CHECK(bytes.size() <= kGossipPacketBytesMax);
  CHECK(decode_takeover_notice(bytes) == notice);
  CHECK_FALSE(decode_takeover_notice(bytes.substr(0, bytes.size() - 1)));
}

TEST_CASE("source: only other clients that may write are named", "[takeover]") {
  const std::string list =
      "id=1 addr=10.0.0.1:100 laddr=10.0.0.9:6379 name= age=5 flags=N cmd=set\n"
      "id=2 addr=10.0.0.1:101 laddr=10.0.0.9:6379 name=cron age=5 flags=N cmd=get\n"
      "id=3 addr=10.0.0.2:102 name= age=5 flags=S cmd=replconf\n"
      "id=4 addr=10.0.0.2:103 name= age=5 flags=N cmd=slowlog|get\n"
      "id=5 addr=[::1]:104 name= age=5 flags=N cmd=ping\n";
  CHECK(source_writers(list, {{100}}) ==
        "10.0.0.1:101 (cron, last command get) and [::1]:104 (last command ping)");
  const std::vector<std::uint16_t> full(kTakeoverPortsMax, 100);
  CHECK(source_writers(list, {full, {104}}).empty());
  CHECK(source_writers(list, {full, {}}) == "[::1]:104 (last command ping)");
}

TEST_CASE("source: a client elsewhere is named although it has a member's port", "[takeover]") {
  const auto from = [](const std::string& address, const char* command = "set") {
    return "id=1 addr=" + address + " name= age=5 flags=N cmd=" + command + "\n";
  };
  // Two members share a NAT's address. Port 102 belongs to a connection that has been closed.
  const std::string own = from("192.0.2.1:100", "info") + from("192.0.2.1:101") +
                          from("192.0.2.1:200", "info") + from("192.0.2.1:201") +
                          from("10.0.0.3:300", "info") + from("10.0.0.3:301");
  const std::vector<std::vector<std::uint16_t>> members = {{100, 101, 102}, {200, 201}, {300, 301}};
  CHECK(source_writers(own, members).empty());
  for (const std::string direct : {"10.0.0.7:101", "10.0.0.7:102", "10.0.0.3:101"})
    CHECK(source_writers(from(direct) + own, members) == direct + " (last command set)");
}

TEST_CASE("source: a newer one and a replica are not copied", "[takeover]") {
  RedisState source;
  apply_info(source, "redis_version:8.0.2\r\nrole:master\r\nmaster_replid:abc\r\n");
  CHECK(why_not_copied(source, server_release("8.0.0", "", "")).empty());
  CHECK(why_not_copied(source, server_release("7.0.15", "", "")).find("upgrade") !=
        std::string::npos);
  // This version is newer than any that azimuth knows.
  apply_info(source, "redis_version:12.0.0\r\n");
  CHECK(why_not_copied(source, server_release("12.0.0", "", "")).empty());
  CHECK(why_not_copied(source, with_format(server_release("12.2.0", "", ""), 17)).empty());
  CHECK_FALSE(why_not_copied(source, server_release("8.8.0", "", "")).empty());
  apply_info(source, "role:slave\r\nmaster_host:10.0.0.1\r\nmaster_port:6379\r\n");
  CHECK(why_not_copied(source, {}).starts_with("it is a replica of 10.0.0.1:6379"));
}

TEST_CASE("source: users are set, kept and deleted as the source has them", "[takeover]") {
  const UserRules before = read_users({"user gone on nopass &* +@all", "user same off &*"});
  const UserRules after = read_users({"user old on #ab ~* +@all", "user same off &*"});
  const std::vector<std::vector<std::string>> expected = {
      {"ACL", "SETUSER", "old", "reset", "on", "#ab", "~*", "+@all", "allchannels"},
      {"ACL", "DELUSER", "gone"}};
  CHECK(commands_for_users(before, after, server_release("7.0.15", "", "")) == expected);
  CHECK(accepts_logins({"on", "#ab", "#cd"}, {"on", "#ab"}));
  CHECK_FALSE(accepts_logins({"on", "#ab"}, {"on", "nopass"}));
}

}  // namespace azimuth::takeover_test
