// Tests how the cluster's own values are checked, changed and spread. The nodes are real
// ClusterConfigs without a Redis, on a simulated network.
#include <map>
#include <memory>
#include <set>

#include "conf/cluster_values.h"
#include "conf/split_epoch.h"
#include "health/config/cluster_config.h"
#include "health/config/values_check.h"
#include "health/gossip/gossip.h"
#include "health/gossip/gossip_packet.h"
#include "tests/catch.h"

namespace azimuth::config_values_test {
namespace {

using config::ClusterConfig;
using config::Sight;
using config::Verdict;
using Is = Verdict::Kind;

ClusterValues value(const std::string& key, const char* text) {
  return {{key, *cluster_value(key, text)}};
}
ClusterValues durability(const char* text) { return value(kDurabilityKey, text); }
ClusterValues partition(const char* text) { return value(kPartitionKey, text); }
bool says(const std::string& text, const char* part) { return text.find(part) != text.npos; }

struct Node {
  std::unique_ptr<ClusterConfig> config;
  std::string file;
  bool up = true;
  bool in_sync = true;
  bool stalled = false;  // its workers take no new values
  bool saves = true;
  bool older = false;  // gossip shows it as release 0.6.0
};

// The members a, b and c, of which `leader` leads, and the sidecar s.
class Cluster {
 public:
  std::map<std::string, Node> nodes;
  std::string leader = "a";
  std::uint64_t epoch = 1;
  bool is_new = true;
  std::vector<config::ValuesChange> history;
  std::size_t questions = 0;

  explicit Cluster(InitialDurability initial = InitialDurability::kNone) {
    for (const char* id : {"a", "b", "c", "s"}) start(id, initial);
  }

  ClusterConfig& operator[](const std::string& id) { return *nodes.at(id).config; }
  const ClusterValues& values(const std::string& id) { return (*this)[id].values().values; }

  void start(const std::string& id, InitialDurability initial = InitialDurability::kNone) {
    Node& node = nodes[id];
    const config::Settings settings{id, false, id != "s", seconds(1), {}, {}};
    node.config = std::make_unique<ClusterConfig>(settings, *config::Store::load(node.file, {}));
    node.config->set_initial(initial);
    node.up = true;
  }

  void elect(const std::string& id) {
    leader = id;
    ++epoch;
  }

  void run(Duration time = seconds(4)) {
    for (const Instant end = now_ + time; now_ < end; now_ = now_ + milliseconds(20)) {
      for (auto& [id, node] : nodes) {
        if (node.up) turn(id, node);
      }
    }
  }

  void submit(const std::string& at, ClusterValues change, std::uint64_t id) {
    config::Request request{config::Request::Step::kCommit, {}};
    request.values = {std::move(change), "ann"};
    verdicts_.erase(id);
    (*this)[at].request(now_, id, std::move(request), seconds(8));
  }
  bool has_verdict(std::uint64_t id) const { return verdicts_.contains(id); }
  Verdict verdict(std::uint64_t id) {
    while (!has_verdict(id)) run(milliseconds(20));
    return verdicts_.at(id);
  }
  Verdict set(const std::string& at, ClusterValues change) {
    submit(at, std::move(change), ++last_id_);
    return verdict(last_id_);
  }

  Sight sight(const std::string& self) {
    Sight sight;
    sight.view.epoch = epoch;
    sight.view.leader = leader;
    sight.view.leading = self == leader;
    sight.view.leader_ready = !leader.empty();
    sight.view.lease_until = kNever;
    sight.view.quorum_copies = 2;
    sight.view.counted = sight.view.electorate.voters = {"a", "b", "c"};
    sight.is_new = is_new;
    sight.places = {"a", "b", "c"};
    for (const auto& [id, node] : nodes) {
      if (id == self) continue;
      (id == "s" ? sight.sidecars : sight.peers)
          .push_back({id, id != "s", node.up, false, node.in_sync, !node.older,
                      node.older ? 0 : node.config->stamp_in_force()});
    }
    return sight;
  }

 private:
  void turn(const std::string& id, Node& node) {
    node.config->on_group(now_, sight(id));
    const config::Outbox out = node.config->turn(now_, [&](const config::Save& save) -> Outcome {
      if (!node.saves) return make_error(ErrorCode::kInvalid, Fault::kSelf, "disk full");
      node.file = save.replaces ? save.bytes : node.file + save.bytes;
      return Done{};
    });
    if (!node.stalled) node.config->on_in_force(node.config->values().version);
    if (id == leader && node.config->may_lead()) is_new = false;
    for (const auto& each : out.datagrams) {
      if (nodes.at(each.to).up) (*this)[each.to].on_datagram(now_, id, each.bytes);
    }
    for (const auto& each : out.questions) {
      ++questions;
      const bool up = nodes.at(each.to).up;
      node.config->on_answer(now_, each.number,
                             up ? (*this)[each.to].answer(now_, each.bytes) : "");
    }
    verdicts_.insert(out.verdicts.begin(), out.verdicts.end());
    history.insert(history.end(), out.values_set.begin(), out.values_set.end());
  }

  Instant now_{1000};
  std::map<std::uint64_t, Verdict> verdicts_;
  std::uint64_t last_id_ = 100;
};

TEST_CASE("cluster values: a cluster without them asks and saves nothing") {
  Cluster cluster;
  cluster.run();
  CHECK(cluster["a"].may_lead());
  CHECK(cluster.questions == 0);
  for (const auto& [id, node] : cluster.nodes) CHECK(node.file.empty());
}

TEST_CASE("cluster values: at the OK every node uses them, and a restart keeps them") {
  Cluster cluster;
  const Verdict verdict = cluster.set("s", durability("quorum"));
  CHECK(verdict.kind == Is::kDone);
  CHECK(verdict.why.empty());
  for (const char* id : {"a", "b", "c", "s"}) CHECK(cluster.values(id) == durability("quorum"));
  CHECK(cluster.history == std::vector<config::ValuesChange>{{durability("quorum"), "ann"}});
  cluster.start("b");
  CHECK(cluster.values("b") == durability("quorum"));
}

TEST_CASE("cluster values: two changes at once are merged by key, and told in order") {
  Cluster cluster;
  cluster.run();
  cluster.submit("b", durability("quorum"), 2);
  cluster.submit("c", value("reads.wait_ms", "7"), 1);
  CHECK(cluster.verdict(1).kind == Is::kDone);
  CHECK(cluster.verdict(2).kind == Is::kDone);
  CHECK(cluster.values("s").size() == 2);
  REQUIRE(cluster.history.size() == 2);
  CHECK(cluster.history[0].values == durability("quorum"));
}

TEST_CASE("cluster values: a request that is repeated after a failover undoes no later change") {
  Cluster cluster;
  cluster.submit("c", durability("async"), 1);
  cluster.verdict(1);
  cluster.set("a", durability("quorum"));
  cluster.elect("b");
  cluster.submit("c", durability("async"), 1);
  CHECK(says(cluster.verdict(1).why, "a later change"));
  CHECK(cluster.values("b") == durability("quorum"));
  CHECK(cluster.history.size() == 2);
}

TEST_CASE("cluster values: there is no OK without a majority's disks or the leader's workers") {
  Cluster cluster;
  cluster.run();
  SECTION("disks") { cluster.nodes["b"].saves = cluster.nodes["c"].saves = false; }
  SECTION("workers") { cluster.nodes["a"].stalled = true; }
  CHECK(cluster.set("s", durability("quorum")).kind == Is::kUncertain);
}

TEST_CASE("cluster values: the OK names the nodes that may not use them") {
  Cluster cluster;
  cluster.run();
  cluster.nodes["c"].stalled = cluster.nodes["s"].stalled = cluster.nodes["b"].older = true;
  const Verdict verdict = cluster.set("a", durability("quorum"));
  CHECK(verdict.kind == Is::kDone);
  CHECK(verdict.why == "not confirmed yet by: c, s\nignored by nodes of release 0.6.0 or older: b");
  cluster.run(milliseconds(20));
  CHECK(cluster["c"].reads_until() < cluster["b"].reads_until());
}

TEST_CASE("cluster values: a leader that has missed a change is promoted once it uses it") {
  Cluster cluster;
  cluster.nodes["c"].up = false;
  REQUIRE(cluster.set("a", durability("quorum")).kind == Is::kDone);
  cluster.nodes["a"].up = false;
  cluster.nodes["c"].up = cluster.nodes["c"].stalled = true;
  cluster.elect("c");
  cluster.run();
  CHECK(cluster.values("c") == durability("quorum"));
  CHECK_FALSE(cluster["c"].may_lead());
  cluster.nodes["c"].stalled = false;
  cluster.run();
  CHECK(cluster["c"].may_lead());
}

TEST_CASE("cluster values: quorum without copies is refused, but can be undone") {
  Cluster cluster;
  REQUIRE(cluster.set("a", durability("quorum")).kind == Is::kDone);
  cluster.nodes["b"].in_sync = cluster.nodes["c"].in_sync = false;
  CHECK(cluster.set("s", durability("quorum")).kind == Is::kDone);
  CHECK(cluster["b"].record().find(config::quorum_marker()) != nullptr);
  CHECK(cluster.set("s", {{kDurabilityKey, ""}}).kind == Is::kDone);
  CHECK(cluster["b"].record().find(config::quorum_marker()) == nullptr);
  const Verdict verdict = cluster.set("s", durability("quorum"));
  CHECK(verdict.kind == Is::kRefused);
  CHECK(says(verdict.why, "Bring b, c back in sync"));
  CHECK(cluster.values("a").at(kDurabilityKey).empty());
}

TEST_CASE("cluster values: with merge, quorum gets no OK while a voter lacks it") {
  Cluster cluster;
  REQUIRE(cluster.set("a", partition("merge")).kind == Is::kDone);
  cluster.nodes["c"].saves = false;
  CHECK(cluster.set("a", durability("quorum")).kind == Is::kUncertain);
  CHECK(cluster.set("a", durability("quorum")).kind == Is::kUncertain);
  cluster.nodes["c"].saves = true;
  CHECK(cluster.set("a", durability("quorum")).kind == Is::kDone);
}

TEST_CASE("cluster values: no node uses merge before a majority has saved it") {
  Cluster cluster;
  cluster.run();
  cluster.nodes["b"].saves = cluster.nodes["c"].saves = false;
  CHECK(cluster.set("a", partition("merge")).kind == Is::kUncertain);
  cluster.start("a");
  for (const char* id : {"a", "b", "c", "s"}) CHECK(cluster.values(id).empty());
  cluster.nodes["b"].saves = cluster.nodes["c"].saves = true;
  cluster.elect("b");
  cluster.run();
  for (const char* id : {"a", "b", "c", "s"}) CHECK(cluster.values(id) == partition("merge"));
}

TEST_CASE("cluster values: the OK of a leader of 0.6.0 becomes a refusal") {
  Cluster cluster;
  cluster.submit("s", durability("quorum"), 1);
  ClusterConfig& sidecar = cluster["s"];
  sidecar.on_group(Instant{1000}, cluster.sight("s"));
  const auto asked = sidecar.turn(Instant{1000}, {}).questions;
  REQUIRE(asked.size() == 1);
  sidecar.on_answer(Instant{1000}, asked[0].number, encode(Verdict{Is::kDone}));
  const Verdict verdict = cluster.verdict(1);
  CHECK(verdict.kind == Is::kRefused);
  CHECK(says(verdict.why, "a runs release 0.6.0"));
}

TEST_CASE("cluster values: a sidecar follows the leader, and goes back only for a new cluster") {
  Cluster cluster;
  REQUIRE(cluster.set("a", durability("async")).kind == Is::kDone);
  cluster.nodes["c"].up = false;
  REQUIRE(cluster.set("a", durability("quorum")).kind == Is::kDone);
  ClusterValues expected = durability("quorum");
  const auto split_off_c = [&] {
    cluster.nodes["a"].up = cluster.nodes["b"].up = false;
    cluster.nodes["c"].up = true;
    cluster.leader = "c";
    while (!is_split_epoch(cluster.epoch)) ++cluster.epoch;
  };
  SECTION("no primary") { cluster.elect(""); }
  SECTION("a split's leader with older values") { split_off_c(); }
  SECTION("a restart beside a split's leader") {
    split_off_c();
    cluster.start("s");
    expected = durability("async");
  }
  SECTION("a restart while the leader's gossip shows no values") {
    cluster.nodes["a"].older = true;
    cluster.start("s");
  }
  SECTION("a new cluster") {
    for (const char* id : {"a", "b", "c"}) {
      cluster.nodes[id].file.clear();
      cluster.start(id);
    }
    expected.clear();
  }
  cluster.run();
  CHECK(cluster.values("s") == expected);
  const std::size_t questions = cluster.questions;
  cluster.run();
  CHECK(cluster.questions == questions);
}

TEST_CASE("cluster values: the founding value is saved by a majority before there is a primary") {
  Cluster cluster(InitialDurability::kQuorum);
  for (const char* id : {"b", "c"}) cluster.nodes[id].saves = cluster.nodes[id].in_sync = false;
  cluster.run();
  CHECK_FALSE(cluster["a"].may_lead());
  cluster.nodes["b"].saves = true;
  cluster.run();
  CHECK(cluster["a"].may_lead());
  CHECK(cluster.values("s") == durability("quorum"));
}

TEST_CASE("cluster values: an upgrade sets nothing") {
  Cluster cluster(InitialDurability::kQuorum);
  cluster.is_new = false;
  cluster.run();
  CHECK(cluster.values("a").empty());
}

TEST_CASE("cluster values: the async that a newer chart brings does not undo config set") {
  Cluster cluster;
  REQUIRE(cluster.set("a", durability("quorum")).kind == Is::kDone);
  cluster.run();
  cluster.start("c", InitialDurability::kAsync);
  cluster.run();
  CHECK(cluster.values("a") == durability("quorum"));
}

TEST_CASE("cluster values: the chart's quorum lasts through a return from 0.6.0") {
  const auto [founded, typed, expected] =
      GENERATE(table<InitialDurability, const char*, const char*>(
          {{InitialDurability::kQuorum, "", "quorum"},
           {InitialDurability::kAsync, "async", "quorum"},
           {InitialDurability::kQuorum, "async", "async"}}));
  Cluster cluster(founded);
  cluster.run();
  const ClusterValues change = *typed ? durability(typed) : ClusterValues{{kDurabilityKey, ""}};
  REQUIRE(cluster.set("a", change).kind == Is::kDone);
  cluster.run();
  config::Store saved_by_older = *config::Store::load(cluster.nodes["c"].file, {});
  saved_by_older.initial.reset();
  saved_by_older.rewrite();
  cluster.nodes["c"].file = saved_by_older.begin_save({}).bytes;
  cluster.start("c", InitialDurability::kQuorum);
  cluster.run();
  CHECK(cluster.values("a") == durability(expected));
}

TEST_CASE("cluster values: a changed initial_durability is taken once") {
  using Initial = InitialDurability;
  Cluster cluster(Initial::kQuorum);
  cluster.run();
  const auto restart = [&](const char* id, Initial initial) {
    cluster.start(id, initial);
    cluster.run();
  };
  const auto roll = [&](Initial initial, std::initializer_list<const char*> ids) {
    for (const char* id : ids) restart(id, initial);
  };
  SECTION("back and forth, while a pod is away with the update in between") {
    cluster.nodes["c"].up = false;
    roll(Initial::kAsync, {"b", "a"});
    CHECK(cluster.values("a") == durability("async"));
    roll(Initial::kQuorum, {"b", "a"});
    restart("c", Initial::kAsync);
    CHECK(cluster.values("a") == durability("quorum"));
    restart("c", Initial::kQuorum);
    CHECK(cluster.history.size() == 2);
  }
  SECTION("config set survives restarts, and the rest of a rolling update") {
    restart("c", Initial::kAsync);
    REQUIRE(cluster.set("a", durability("quorum")).kind == Is::kDone);
    roll(Initial::kAsync, {"b", "a", "c"});
    CHECK(cluster.values("a") == durability("quorum"));
  }
  SECTION("an unsafe change waits with a note, also over a restart") {
    roll(Initial::kAsync, {"c", "b", "a"});
    cluster.nodes["b"].in_sync = cluster.nodes["c"].in_sync = false;
    roll(Initial::kQuorum, {"c", "c"});
    CHECK(cluster.values("a") == durability("async"));
    const auto notes = cluster["a"].notes(Instant{});
    REQUIRE(notes.size() == 1);
    CHECK(says(notes[0].text, "initial_durability of c waits: `quorum` writes would fail"));
    const bool is_overruled = GENERATE(false, true);
    if (is_overruled) REQUIRE(cluster.set("a", durability("async")).kind == Is::kDone);
    cluster.nodes["b"].in_sync = true;
    cluster.run();
    roll(Initial::kQuorum, {"b", "a"});
    CHECK(cluster.values("a") == durability(is_overruled ? "async" : "quorum"));
    CHECK(cluster["a"].notes(Instant{}).empty());
  }
}

TEST_CASE("cluster values: which changes are unsafe") {
  Sight sight = Cluster().sight("a");
  const auto check = [&](const ClusterValues& present, const ClusterValues& change) {
    return config::check_change(present, change, true, sight);
  };
  const ClusterValues merge = partition("merge");
  CHECK(check(merge, partition("pause")).refusal.empty());
  CHECK(check({}, value("back_pressure.start_ms", "600000")).is_lasting);
  CHECK(check({}, value("cluster.prefer", "[\"b\", \"mars\"]")).remark ==
        "no member has the id, zone or region mars");
  SECTION("unmerged writes") {
    sight.unmerged = {"b"};
    CHECK(says(check(merge, partition("pause")).refusal, "unmerged at b"));
  }
  SECTION("a replica is behind") {
    sight.peers[1].in_sync = false;
    CHECK(says(check(merge, {{kPartitionKey, ""}}).refusal, "Bring c back in sync"));
    CHECK(check({}, partition("pause")).refusal.empty());
    CHECK(check({}, value(kConsistencyKey, "strong")).refusal.empty());
    sight.view.counted = {"a", "c"};
    CHECK(says(check({}, value(kConsistencyKey, "strong")).refusal, "`strong` reads would fail"));
  }
  SECTION("a voter has stopped") {
    sight.peers.pop_back();
    CHECK(check({}, durability("quorum")).refusal.empty());
    CHECK(check({}, merge).refusal.empty());
    CHECK(check(merge, durability("async")).refusal.empty());
    CHECK(says(check(merge, durability("quorum")).refusal, "Bring c back first"));
    sight.splits = true;  // by some voter's own file
    CHECK(says(check({}, durability("quorum")).refusal, "Bring c back first"));
  }
}

TEST_CASE("cluster values: Redis gets none of their items") {
  Cluster cluster;
  REQUIRE(cluster.set("a", durability("quorum")).kind == Is::kDone);
  config::Record record = cluster["a"].record();
  config::Memory memory;
  memory.set_process("run", "7.0");
  std::vector<Event> events;
  CHECK(config::LocalConfig(record, memory, events, {}).settled("another run"));
  const config::RecordVersion next = record.next_version(1);
  record.put({config::Kind::kSetting, "hz"}, {"20", next, next});
  config::LocalConfig local(record, memory, events, {});
  CHECK_FALSE(local.settled("run"));
  local.adopt({config::Kind::kSetting, "hz"});
  CHECK(local.settled("run"));
}

TEST_CASE("cluster values: their stamp survives records that release 0.6.0 has passed on") {
  const auto named = [](const std::string& id) {
    NodeRecord record;
    record.id = id;
    record.address = id + ":1";
    return record;
  };
  Gossip gossip(named("self"), {}, Instant{});
  NodeRecord stripped = named("new");
  const auto hear_directly = [&](std::uint32_t stamp) {
    NodeRecord whole = stripped;
    whole.takes_values = true;
    whole.values_stamp = stamp;
    gossip.on_packet(Instant{}, "new:1", GossipPacketWriter({}, whole).take(), 1);
    return gossip.find("new")->values_stamp;
  };
  CHECK(hear_directly(7) == 7);
  ++stripped.version;
  GossipPacketWriter forwarded({}, named("old"));
  REQUIRE(forwarded.add(stripped, {}));
  gossip.on_packet(Instant{}, "old:1", forwarded.take(), 1);
  CHECK(gossip.find("new")->takes_values);
  CHECK(gossip.find("new")->values_stamp == 7);
  CHECK(hear_directly(8) == 8);
}

}  // namespace
}  // namespace azimuth::config_values_test
