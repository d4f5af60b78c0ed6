// Tests that a node of a release before 0.5.0 is refused, and that nobody takes it for gone.
#include <string>

#include "health/operations/findings.h"
#include "tests/catch.h"
#include "tests/health/gossip_network.h"
#include "tests/health/leadership_world.h"

namespace azimuth::refused_release_test {
namespace {

using gossip_test::Network;
using gossip_test::News;
using test::World;

NodeRecord of_release(const std::string& id, std::uint32_t features) {
  NodeRecord record = Network::record(id, Network::address(id));
  record.features = features;
  return record;
}

// Plays the node "old" by hand, since this release's Gossip would not do as the older one does.
struct BesideOld {
  // Returns the packets that `gossip` sends in reply.
  std::vector<GossipOutbox::Packet> hear(const NodeRecord& sender,
                                         GossipKind kind = GossipKind::kPull) {
    return hear(GossipPacketWriter({kind, 1, {}, {}}, sender));
  }
  std::vector<GossipOutbox::Packet> hear(GossipPacketWriter packet) {
    gossip.on_packet(now, "somewhere:1", packet.take(), 1);
    return take();
  }
  std::vector<GossipOutbox::Packet> take() {
    GossipOutbox outbox = gossip.take_outbox();
    for (const GossipOutbox::Event& event : outbox.events) news.push_back(event.news);
    return outbox.packets;
  }
  void pass(Duration time, bool old_answers) {
    for (const Instant end = now + time; now < end; now = now + milliseconds(100)) {
      gossip.on_tick(now, 1);
      for (const GossipOutbox::Packet& packet : take()) {
        if (old_answers && packet.to == old.address) hear(old, GossipKind::kAck);
      }
    }
  }

  Instant now{};
  Gossip gossip{of_release("self", kFeaturesOf050), {}, now};
  NodeRecord old = of_release("old", kFeaturesOf040);
  std::vector<News> news;
};

void refuse(World& world, const std::string& at, const std::string& old) {
  world.node(at).machine->on_refused(Instant{world.now()}, {old});
}

void end_refusal(World& world, const std::string& at) {
  world.node(at).machine->on_refused(Instant{world.now()}, {});
}

std::string why_at(World& world, const std::string& id) {
  return world.machine(id).view().why.text();
}

}  // namespace

TEST_CASE("the flags that releases 0.5.0 and 0.6.0 read are still sent") {
  const std::string packet =
      GossipPacketWriter({}, of_release("new", NodeRecord().features)).take();
  // shares_config, can_leave, knows_checkpoints, tries_tcp, knows_regions, marks_cursors and
  // answers_probes, by their names in those releases.
  CHECK(decode_gossip_packet(packet).value().sender.features == 0x0C152100);
}

TEST_CASE_METHOD(BesideOld, "a node before 0.5.0 gets no answer, and is reported once") {
  const auto [features, release] = GENERATE(table<std::uint32_t, std::string>(
      {{0, "0.2.0 or older"}, {kFeaturesOf030, "0.3.0"}, {kFeaturesOf040, "0.4.0"}}));
  old.features = features;
  old.member = old.wants_vote = GENERATE(true, false);
  CHECK(gossip.admits("unknown"));
  CHECK(hear(old).empty());
  pass(seconds(60), true);
  CHECK(news == std::vector{News::kRefused});
  CHECK(gossip.nodes().empty());
  CHECK_FALSE(gossip.admits("old"));
  CHECK_FALSE(gossip.admits("unknown"));

  const NodeAnswer answer{.address = old.address, .records = {gossip.refused().at("old").record}};
  const Finding finding = node_finding(answer, "orders");
  CHECK(finding.name == "release_refused");
  CHECK_THAT(finding.text, Catch::StartsWith("old at old.test:7380 runs azimuth " + release));
  CHECK_THAT(finding.advice, Catch::Contains("one release at a time"));
}

TEST_CASE_METHOD(BesideOld, "a refusal ends when the node is upgraded or stops") {
  hear(old);
  SECTION("it is upgraded") {
    CHECK_FALSE(hear(of_release("old", kFeaturesOf050)).empty());
    CHECK(gossip.find("old") != nullptr);
  }
  SECTION("it stops") { pass(seconds(15), false); }
  CHECK(news.at(1) == News::kRefusalEnded);
  CHECK(gossip.refused().empty());
  CHECK(gossip.admits("old"));
}

TEST_CASE_METHOD(BesideOld, "a node that goes back to 0.4.0 is refused in spite of its record") {
  hear(of_release("old", kFeaturesOf050));
  ++old.incarnation;
  pass(seconds(1), true);
  CHECK_FALSE(gossip.admits("old"));
  pass(seconds(30), true);
  CHECK(gossip.find("old")->status == NodeStatus::kDead);
}

TEST_CASE_METHOD(BesideOld, "a forwarded record without the flags makes gossip ask its node") {
  GossipPacketWriter packet({}, of_release("between", kFeaturesOf050));
  REQUIRE(packet.add(old, {}));
  const auto sent = hear(std::move(packet));
  CHECK(sent.at(0).to == old.address);
  CHECK(gossip.find("old") == nullptr);
  CHECK(gossip.refused().empty());
  hear(old, GossipKind::kAck);
  CHECK(gossip.admits("between"));
  CHECK_FALSE(gossip.admits("old"));
}

TEST_CASE_METHOD(BesideOld, "a node that is asked for its record is refused by its answer") {
  gossip.ask_for_record(old.address, old.id);
  const GossipOutbox::Packet ping = take().at(0);
  CHECK(ping.to == old.address);
  CHECK(decode_gossip_packet(ping.bytes).value().head.target == "old");
  hear(old, GossipKind::kAck);
  CHECK_FALSE(gossip.admits("old"));
}

TEST_CASE_METHOD(BesideOld, "the probe of an earlier `azimuth doctor` is answered") {
  NodeRecord probe = of_release("(probe)", 0);
  probe.status = NodeStatus::kLeft;
  CHECK(hear(probe).size() == 1);
  CHECK(news.empty());
}

TEST_CASE("I2: a node founds no cluster beside a refused member") {
  World world;
  world.add("a1", true, 1);
  world.start_redis("a1");
  world.start("a1");
  refuse(world, "a1", "b2");
  world.run(5000);
  CHECK(world.leader().empty());
  CHECK_THAT(why_at(world, "a1"), Catch::Contains("b2 is older than 0.5.0"));
  end_refusal(world, "a1");
  CHECK(world.run_until_settled());
}

TEST_CASE("I2: a node that refuses the other voters leads no split, and cannot declare them lost") {
  World world;
  test::three(world);
  REQUIRE(world.write("x"));
  world.run(500);
  world.isolate("c3");
  world.kill("c3");
  world.node("c3").settings.splits = true;
  world.start("c3");
  refuse(world, "c3", "a1");
  world.run(20'000);
  CHECK_FALSE(world.machine("c3").view().leading);
  CHECK_THAT(why_at(world, "c3"),
             Catch::Contains("a1 is older than 0.5.0") && !Catch::Contains("FORCE"));
  world.change_members("c3", Wish::Kind::kLoseConfirmed, "a1 b2", 1);
  CHECK_THAT(world.node("c3").results.at(0).text, Catch::Contains("a1 is older than 0.5.0"));

  world.kill("a1");
  world.kill("b2");
  end_refusal(world, "c3");
  CHECK(world.run_until([&] { return world.machine("c3").view().leading; }));
}

TEST_CASE("I5: no timer gives up a refused voter that may hold the most data") {
  World world;
  world.has_aofs = world.writes_checkpoints = true;
  world.uses_quorum = false;
  test::three(world).run(500);
  REQUIRE(world.write("x"));
  world.run(500);
  for (const char* id : {"a1", "b2", "c3"}) world.kill(id), world.kill_redis(id);
  world.run(3000);
  const bool forces = GENERATE(false, true);
  for (const char* id : {"b2", "c3"}) {
    if (forces) world.node(id).settings.force_after = seconds(5);
    world.start_redis_from_aof(id, {"x"});
    world.start(id);
    refuse(world, id, "a1");
  }
  const auto leads_within = [&](std::int64_t ms) {
    const std::int64_t end = world.now() + ms;
    while (world.leader().empty() && world.now() < end) world.run_to_next_event(50);
    return !world.leader().empty();
  };
  CHECK_FALSE(leads_within(90'000));
  for (const char* id : {"b2", "c3"}) end_refusal(world, id);
  CHECK(leads_within(90'000));
}

TEST_CASE("a majority elects a primary although it refuses the third voter") {
  World world;
  test::three(world);
  world.isolate("c3");
  for (const char* id : {"a1", "b2"}) refuse(world, id, "c3");
  REQUIRE(world.write("x"));
  world.run(500);
  REQUIRE(world.switch_over("a1", "b2").ok());
  CHECK(world.run_until([&] { return world.leader() == "b2"; }));
}

}  // namespace azimuth::refused_release_test
