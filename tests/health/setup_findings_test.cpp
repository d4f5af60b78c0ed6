// Tests which differences between nodes' settings become findings, and how setups reach the nodes.
#include "health/operations/setup_findings.h"

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "conf/cluster_values.h"
#include "conf/text.h"
#include "health/operations/setup_exchange.h"
#include "tests/catch.h"

namespace azimuth::setup_findings_test {
namespace {

using Catch::Contains;
using Overrides = std::vector<std::string>;

constexpr const char* kQuorum = "listen.0.durability=quorum";
const Overrides kTls = {"listen.0.tls_cert_file=/c", "listen.0.tls_key_file=/k"};

std::string meant(const std::string& word) {
  return "cluster.meant_differences=[\"" + word + "\"]";
}

// A node whose id begins with w is a witness, and one whose id begins with s is a sidecar.
NodeSetup setup_with(const std::string& id, Overrides overrides, const ClusterValues& values = {}) {
  std::string text =
      "[[listen]]\naddress = \"10.0.0.1:6380\"\n[peer]\naddress = \"10.0.0.1:7380\"\n"
      "[cluster]\nbootstrap_expect = 3\n"
      "name = \"c\"\nkey_file = \"/key\"\nseeds = [\"10.0.0.2:7380\"]\n";
  if (id.starts_with('w')) text += "voter = true\n";
  if (id < "s") text += "[redis]\naddress = \"127.0.0.1:6379\"\n";
  overrides.push_back("node.id=" + id);
  const SettingsResult parsed = parse_settings(text, "file", overrides);
  REQUIRE(joined(parsed.errors, "\n", [](const auto& each) { return to_string(each); }) == "");
  NodeSetup setup = setup_of(with_cluster_values(parsed.settings, values), values);
  setup.release = "0.7.0";
  return setup;
}

// Three members, a witness and a sidecar.
struct Scene {
  ClusterValues values = {};
  std::map<std::string, Overrides> own = {{"a", {}}, {"b", {}}, {"c", {}}, {"w", {}}, {"s", {}}};
  std::function<void(NodeSetups&)> change = [](NodeSetups&) {};

  void set(std::string_view ids, const Overrides& overrides) {
    for (const char id : ids) own[{id}].insert(own[{id}].end(), overrides.begin(), overrides.end());
  }
  Findings findings() const {
    NodeSetups setups;
    for (const auto& [id, overrides] : own) setups[id] = setup_with(id, overrides, values);
    change(setups);
    return setup_findings(setups, values);
  }
  std::string names() const { return joined(findings(), " ", std::mem_fn(&Finding::name)); }
  // The text and the advice of the only finding, which must have this name.
  std::string only(const std::string& name) const {
    REQUIRE(names() == name);
    const Finding found = findings().front();
    CHECK(found.level == Finding::Level::kWarning);
    return found.text + " | " + found.advice;
  }
};

TEST_CASE("nodes that are set up alike have no findings") {
  Scene scene;
  CHECK(scene.names().empty());
  scene.values = {{kDurabilityKey, "\"quorum\""}, {"reads.wait_ms", "9"}};
  CHECK(scene.names().empty());
  // Sidecars and witnesses may differ in what only members must share.
  scene.set("sw", {"reads.wait_ms=1", "listen.0.consistency=eventual", "sentinel.name=x"});
  scene.set("w", {"listen.0.durability=async"});
  scene.set("abc", kTls);
  scene.set("s", {"listen.0.address=127.0.0.1:6380"});
  scene.set("a", {"listen.1.address=127.0.0.1:6381"});
  CHECK(scene.names().empty());
}

TEST_CASE("a port that acknowledges more weakly than others is found") {
  Scene scene;
  scene.set("abs", {kQuorum});
  scene.set("a", {"listen.1.address=10.0.0.1:26379", "listen.1.protocol=sentinel"});
  CHECK(scene.only("weaker_port") ==
        "a failover can lose writes acknowledged at c (10.0.0.1:6380): durability is `async` "
        "there, but `quorum` at a (10.0.0.1:6380), b (10.0.0.1:6380) and s (10.0.0.1:6380) | run "
        "`azimuth config set durability quorum`. If it is meant, add to cluster.meant_differences "
        "\"listen.0.durability\" at c");
  SECTION("the advice mends it") { scene.values[kDurabilityKey] = "\"quorum\""; }
  SECTION("it is meant") { scene.set("c", {meant("listen.0.durability")}); }
  SECTION("the node was removed") {
    scene.change = [](NodeSetups& all) { all["c"].role = NodeSetup::Role::kRemoved; };
  }
  CHECK(scene.names().empty());
}

TEST_CASE("ports that override the cluster's quorum make one finding") {
  Scene scene{{{kDurabilityKey, "\"quorum\""}}};
  scene.set("abc", {"listen.1.address=10.0.0.1:6381", "listen.1.durability=async"});
  for (int i = 100; i < 400; ++i)
    scene.own["s" + std::to_string(i)] = {"listen.0.durability=async"};
  const std::string said = scene.only("weaker_port");
  CHECK_THAT(said,
             Contains("298 more: durability is `async` there, but `quorum` in the cluster's") &&
                 Contains("remove `durability = \"async\"` from the settings of a") &&
                 Contains("\"listen.1.durability\" at a, b and c"));
  CHECK(said.size() < 600);
}

TEST_CASE("one quorum port among async ones is the one to mark") {
  Scene scene;
  scene.set("a", {"listen.1.address=10.0.0.1:6381", "listen.1.durability=quorum"});
  CHECK_THAT(scene.only("weaker_port"), Contains("\"listen.1.durability\" at a"));
  scene.set("a", {meant("listen.1.durability")});
  CHECK(scene.names().empty());
}

TEST_CASE("a quorum port that all nodes have added is no difference, but an added async one is") {
  Scene scene;
  scene.set("abcs", {"listen.1.address=10.0.0.1:6381"});
  SECTION("quorum is added") {
    scene.set("abcs", {"listen.1.durability=quorum"});
    CHECK(scene.names().empty());
    scene.set("a", {kQuorum});
    CHECK_THAT(scene.only("weaker_port"), Contains("acknowledged at b (10.0.0.1:6380), c"));
  }
  SECTION("async is added") {
    scene.set("abcs", {kQuorum});
    CHECK_THAT(scene.only("weaker_port"), Contains("acknowledged at a (10.0.0.1:6381), b"));
  }
}

TEST_CASE("members that differ in a key of the cluster get advice that makes them equal") {
  Scene scene;
  SECTION("one has its own") {
    scene.set("c", {"reads.wait_ms=20"});
    CHECK(scene.only("settings_differ") ==
          "nodes differ in reads.wait_ms: 20 at c; 5 at a and b | remove reads.wait_ms from the "
          "settings of c, and reload. If it is meant, add to cluster.meant_differences "
          "\"reads.wait_ms\" at c");
    scene.set("c", {meant("reads.wait_ms")});
    CHECK(scene.names().empty());
  }
  SECTION("the witness was missed") {
    scene.set("abc", {"cluster.prefer=[\"a\"]"});
    CHECK_THAT(scene.only("settings_differ"),
               Contains("| run `azimuth config set cluster.prefer '[\"a\"]'`. If"));
  }
  SECTION("most override the cluster") {
    scene.values[kConsistencyKey] = "\"strong\"";
    scene.set("ab", {"listen.0.consistency=eventual"});
    CHECK_THAT(scene.only("settings_differ"),
               Contains("| remove listen.consistency from the settings of a and b"));
  }
  SECTION("the order of the ports does not matter") {
    scene.set("abc", {"listen.1.address=10.0.0.1:6381"});
    scene.set("ab", {"listen.0.consistency=eventual"});
    scene.set("c", {"listen.1.consistency=eventual"});
    CHECK(scene.names().empty());
  }
}

TEST_CASE("a setup says only whether a password is set") {
  const Overrides secrets = {"admin.address=127.0.0.1:9380", "admin.password=hidden-1",
                             "sentinel.password=hidden-2",   "redis.password=hidden-3",
                             "redis.username=hidden-4",      "listen.1.address=10.0.0.1:26379",
                             "listen.1.protocol=sentinel"};
  CHECK_THAT(encode(setup_with("a", secrets)), !Contains("hidden"));
  Scene scene;
  scene.set("abc", {"admin.address=127.0.0.1:9380"});
  scene.set("a", {"admin.password=hidden-1"});
  CHECK_THAT(scene.only("settings_differ"),
             Contains("not set at b and c; set at a | set admin.password at b and c"));
  scene.set("bc", {"admin.password=another-one"});
  CHECK(scene.names().empty());
}

TEST_CASE("a node that serves in plain text what others protect is found") {
  Scene scene;
  scene.set("abc", kTls);
  CHECK_THAT(scene.only("tls_differs"), Contains("plain text at s"));
  scene.set("s", {meant("tls")});
  CHECK(scene.names().empty());
  SECTION("a further port") {
    scene.set("c", {"listen.1.address=0.0.0.0:6381"});
    CHECK_THAT(scene.only("tls_differs"), Contains("TLS and plain text at c"));
  }
  SECTION("client certificates") {
    scene.set("a", {"listen.0.tls_ca_file=/ca"});
    CHECK_THAT(scene.only("tls_differs"), Contains("give the listeners of b and c"));
  }
}

TEST_CASE("nodes of 0.6.0 are reported, and more so if they ignore a value") {
  Scene scene{{{kDurabilityKey, "\"async\""}, {"reads.wait_ms", ""}}};
  scene.change = [](NodeSetups& all) { all["c"] = {}; };
  CHECK_THAT(scene.only("releases_differ"), Contains("0.6.0 or older at c; 0.7.0 at a, b and w"));
  scene.set("abw", {meant("release")});
  CHECK(scene.names().empty());
  scene.values[kDurabilityKey] = "\"quorum\"";
  CHECK_THAT(scene.only("values_ignored"),
             Contains("runs at c, and ignores the cluster's listen.durability |"));
  scene.set("a", {R"(cluster.meant_differences=["release", "older_nodes"])"});
  CHECK(scene.names().empty());
}

TEST_CASE("a value that a node skips is found") {
  Scene scene{{{"back_pressure.start_ms", "3000"}}};
  scene.set("s", {"back_pressure.full_ms=1000"});
  CHECK_THAT(scene.only("values_ignored"), Contains("back_pressure.start_ms at s"));
  scene.set("s", {meant("back_pressure.start_ms")});
  CHECK(scene.names().empty());
}

TEST_CASE("an awaited restart and a misspelt mark are found") {
  Scene scene;
  scene.change = [](NodeSetups& all) {
    all["b"].awaits_restart = all["s"].awaits_restart = {"node.workers"};
  };
  CHECK_THAT(scene.only("awaits_restart"), Contains("node.workers at b and s"));
  scene.set("bs", {meant("restart")});
  CHECK(scene.names().empty());
  scene.set("a", {meant("listen.1.tls_cert_file")});  // as certificate_name advises
  CHECK(scene.names().empty());
  scene.set("a", {meant("listen.durability")});
  CHECK_THAT(scene.only("meant_unknown"), Contains("such as \"listen.0.durability\""));
}

// The nodes a and b, which exchange their setups.
struct Pair {
  struct Side {
    NodeRecord record;
    NodeSetup own;
    std::optional<SetupExchange> exchange = {};
    bool knows_other = true;
  };

  Pair() { boot(a, "a"), boot(b, "b"); }
  static void boot(Side& side, const std::string& id) {
    side.record.id = id;
    side.record.tells_disk = true;
    side.own = setup_with(id, {});
    side.exchange.emplace(id, ++side.record.boot);
  }
  void deliver(Side& from, Side& to, const std::string& message) {
    CHECK(message.size() <= kGossipPacketBytesMax);
    if (loses(++sent)) return;
    for (const std::string& answer : to.exchange->on_message(now, from.record.id, message))
      deliver(to, from, answer);
  }
  void run(int for_seconds) {
    for (int i = 0; i < 2 * for_seconds; ++i, now = now + milliseconds(500)) {
      Side &from = i % 2 == 0 ? a : b, &to = i % 2 == 0 ? b : a;
      std::vector<const NodeRecord*> nodes;
      if (from.knows_other) nodes.push_back(&to.record);
      for (const auto& each : from.exchange->on_tick(now, from.own, {}, nodes))
        deliver(from, to, each.second);
    }
  }
  bool agree() const {
    const NodeSetups truth = {{"a", a.own}, {"b", b.own}};
    return *a.exchange->setups() == truth && *b.exchange->setups() == truth;
  }

  Side a, b;
  Instant now{1000};
  int sent = 0;
  std::function<bool(int)> loses = [](int) { return false; };
};

TEST_CASE("setups arrive despite lost datagrams, and then nothing is sent") {
  Pair pair;
  pair.loses = [](int number) { return number % 3 == 0; };
  pair.run(60);
  REQUIRE(pair.agree());
  SECTION("a setup of several parts") { pair.b.own.own["merge.keys"] = std::string(3000, 'k'); }
  SECTION("a restart") { Pair::boot(pair.b, "b"), pair.b.own.last_backup_unix_s = 7; }
  SECTION("one node takes the other for dead") {
    pair.a.knows_other = false;
    pair.run(2);
    CHECK_FALSE(pair.a.exchange->setups()->contains("b"));
    pair.a.knows_other = true;
  }
  pair.run(120);
  CHECK(pair.agree());
  const int sent = pair.sent;
  pair.run(120);
  CHECK(pair.sent == sent);
}

TEST_CASE("a silent node counts as older only if its record says so") {
  Pair pair;
  pair.loses = [](int) { return true; };
  pair.b.record.tells_disk = false;
  pair.run(3);
  CHECK(pair.a.exchange->setups()->at("b").is_older());
  CHECK_FALSE(pair.b.exchange->setups()->contains("a"));
  // The record may only have been forwarded by an older node.
  pair.loses = [](int) { return false; };
  pair.run(10);
  CHECK(pair.agree());
}

TEST_CASE("new values of the cluster get a few seconds to spread") {
  Pair pair;
  pair.run(10);
  pair.a.own.values_version = {1, 1};
  pair.a.own.ports[0].durability = Durability::kQuorum;
  pair.run(3);
  CHECK(pair.agree());
  CHECK(pair.a.exchange->findings().size() + pair.b.exchange->findings().size() == 0);
  pair.run(4);
  CHECK(pair.a.exchange->findings().size() + pair.b.exchange->findings().size() == 2);
}

}  // namespace
}  // namespace azimuth::setup_findings_test
