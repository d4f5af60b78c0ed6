// Tests that a slow disk only delays an election, and does not make the leader lose its lease.
#include "health/leadership/save_barrier.h"
#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::slow_disk_test {
namespace {

using test::Words;
using test::World;

void three_with_a_write(World& world, const Words& slow, std::int64_t save_ms) {
  three(world);
  REQUIRE(world.write("x"));
  world.run(1000);
  for (const std::string& id : slow) world.slow_down_disk(id, save_ms);
}

GroupState accepted(std::uint64_t epoch) {
  GroupState state;
  state.promised = state.accepted = epoch;
  state.electorate = {epoch, 3, {"a1", "b2", "c3"}};
  state.members.lease_ms = 1000;
  return state;
}

// Sends `message` while the disk still holds the state `on_disk` and a save of `next` is in
// progress. Returns the message that SaveBarrier lets out, which it may have altered. Returns
// nothing if the message must wait for the save.
template <class Message>
std::optional<Message> passes(const GroupState& on_disk, const GroupState& next, Message message) {
  SaveBarrier barrier(on_disk);
  LeadershipOutbox outbox;
  outbox.save = next;
  outbox.sends.push_back({"a1", message});
  barrier.add(outbox, {});
  REQUIRE(barrier.take_save() == next);
  const auto sends = barrier.take().sends;
  return sends.empty() ? std::nullopt : std::optional(std::get<Message>(sends.front().message));
}

}  // namespace

TEST_CASE("I1: each decision leaves after its own save, and not after an earlier one") {
  SaveBarrier barrier(accepted(1));
  for (const std::uint64_t epoch : {2U, 3U}) {
    LeadershipOutbox outbox;
    outbox.save = accepted(epoch);
    outbox.sends = {{"a1", Probe{epoch, 0}}, {"a1", Probe{epoch, 0}}};
    outbox.order = {OrderKind::kLead, epoch, {}, {}};
    GroupView view;
    view.epoch = epoch;
    barrier.add(outbox, view);
    CHECK(barrier.take_save().has_value() == (epoch == 2));
    const LeadershipOutbox early = barrier.take();
    CHECK(early.sends.empty());
    CHECK(early.order.kind == OrderKind::kFence);
  }
  for (const std::uint64_t epoch : {2U, 3U}) {
    barrier.end_save();
    CHECK(barrier.take_save().has_value() == (epoch == 2));
    const LeadershipOutbox outbox = barrier.take();
    REQUIRE(outbox.sends.size() == 1);
    CHECK(std::get<Probe>(outbox.sends.front().message).epoch == epoch);
    CHECK(outbox.order.epoch == epoch);
    CHECK(barrier.view().epoch == epoch);
    CHECK(barrier.state().promised == epoch);
  }
  CHECK_FALSE(barrier.holds());
}

TEST_CASE("I1, I2: the lease passes a save, but says only what is on the disk") {
  const GroupState on_disk = accepted(1);
  GroupState next = on_disk;
  next.electorate = {1, 4, {"a1", "b2"}};
  next.intact_run_id = "run";
  next.forks = {{1, "lineage", 0}};

  Grant grant;
  grant.epoch = 1;
  grant.granted = grant.intact = true;
  grant.electorate_version = 4;
  grant.lease_ms = 1000;
  const Grant granted = passes(on_disk, next, grant).value();
  CHECK(granted.granted);
  CHECK_FALSE(granted.intact);
  CHECK(granted.electorate_version == 3);
  CHECK_FALSE(passes(accepted(0), next, grant));
  grant.lease_ms = 2000;
  CHECK_FALSE(passes(on_disk, next, grant));

  Renew renew;
  renew.epoch = 1;
  renew.ready = true;
  renew.electorate = next.electorate;
  renew.forks = next.forks;
  const Renew renewed = passes(on_disk, next, renew).value();
  CHECK_FALSE(renewed.ready);
  CHECK(renewed.electorate == on_disk.electorate);
  CHECK(renewed.forks.empty());
  CHECK_FALSE(passes(accepted(0), next, renew));
}

TEST_CASE("I4: a replication source passes a save, and an earlier one never follows it") {
  SaveBarrier barrier(accepted(1));
  const auto order = [&](const std::string& source, bool saves, std::uint64_t epoch = 1) {
    LeadershipOutbox outbox;
    outbox.view_changed = true;
    if (saves) outbox.save = accepted(epoch);
    GroupView view;
    view.epoch = epoch;
    view.source = source;
    barrier.add(outbox, view);
    (void)barrier.take_save();
    return barrier.take().view_changed;
  };
  order("", false);
  CHECK(order("c3", true));
  CHECK(barrier.view().source == "c3");
  CHECK(order("", true));
  CHECK_FALSE(order("d4", true, 2));
  CHECK(barrier.view().source.empty());
  barrier.end_save();
  CHECK(barrier.view().source.empty());
  REQUIRE(barrier.take_save());
  barrier.end_save();
  CHECK(barrier.view().source == "d4");
}

TEST_CASE("a failover on slow disks takes a few saves") {
  const Words slow = GENERATE(Words{"b2"}, Words{"c3"}, Words{"b2", "c3"});
  const std::int64_t save_ms = GENERATE(60, 600, 1000, 2400);
  CAPTURE(slow, save_ms);
  World world;
  three_with_a_write(world, slow, save_ms);
  world.kill("a1");
  REQUIRE(world.run_until([&] { return world.write("y"); }, 1500 + 7 * save_ms));
  REQUIRE(world.run_until_settled(20'000));
  CHECK(world.node(world.leader()).redis.words == Words{"x", "y"});
  CHECK_FALSE(world.saw("lease_lost"));
}

TEST_CASE("a switchover on slow disks reaches the named member") {
  const Words slow = GENERATE(Words{"a1"}, Words{"b2"}, Words{"c3"}, Words{"a1", "b2", "c3"});
  const std::int64_t save_ms = GENERATE(300, 800, 2000);
  CAPTURE(slow, save_ms);
  World world;
  three_with_a_write(world, slow, save_ms);
  REQUIRE(world.switch_over("a1", "c3").ok());
  REQUIRE(world.run_until([&] { return world.write("y"); }, 1000 + 6 * save_ms));
  CHECK(world.leader() == "c3");
  CHECK_FALSE(world.saw("ballot_failed"));
}

TEST_CASE("a hanging disk at a voter that is not needed hardly delays a switchover") {
  World world;
  three_with_a_write(world, {"b2"}, 60'000);
  REQUIRE(world.switch_over("a1", "c3").ok());
  CHECK(world.run_until([&] { return world.leader() == "c3"; }, 500));
}

TEST_CASE("a cluster is founded on slow disks") {
  World world;
  for (const char* id : {"a1", "b2", "c3"}) world.add(id).save_ms = 1500;
  for (const char* id : {"a1", "b2", "c3"}) world.start(id);
  CHECK(world.run_until_settled(20'000));
}

TEST_CASE("a leader takes writes throughout its slow saves and those of its voters") {
  World world;
  three_with_a_write(world, {"a1", "b2", "c3"}, 2400);
  const auto pauses = [&] { return world.leader() != "a1"; };
  world.isolate("c3");
  CHECK_FALSE(world.run_until(pauses, 5000));
  CHECK_FALSE(world.node("a1").disk->members.behind.empty());
  world.change_members("a1", Wish::Kind::kRemove, "c3", 1);
  CHECK_FALSE(world.run_until(pauses, 12'000));
  CHECK(world.node("b2").disk->electorate.removes("c3"));
}

TEST_CASE("no force is advised while a living voter's disk hangs") {
  ConsensusState core({}, {}, Instant{});
  core.state.electorate.voters = {"b2"};
  PeerFacts& voter = core.peers["b2"].facts;
  voter.alive = true;
  const policy::Advice advice(core);
  const Why why{WhyCode::kOther, {}, {"waiting for b2"}, Remedy::kForce};
  // An election waits for a disk that is merely slow, so the advice does not blame the disk.
  voter.slow_save = seconds(1);
  CHECK(advice.with_safest_advice(why).text() == why.text());
  voter.slow_save = kSaveHangs;
  CHECK(advice.with_safest_advice(why).text() == "waiting for b2; the disk of b2 hangs: fix that");
  core.state.electorate.voters = {"b2", "dead", "lost"};
  CHECK(advice.with_safest_advice(why).text() == why.text());
}

// A promise is a voter's answer in an election. If promises from earlier rounds counted, a voter
// could lose its disk and be readmitted while a promise that it has forgotten still counts.
TEST_CASE("I1: a promise counts only in the round in which it was asked for") {
  World world;
  three_with_a_write(world, {"c3"}, 2400);
  world.rewrite = [](GroupMessage& message) {
    if (auto* const promise = std::get_if<Promise>(&message)) promise->round = 0;
  };
  world.filter = [](auto& from, auto&, const GroupMessage& message) {
    // Drop the probes of c3, so that b2 coordinates the election.
    return from != "c3" || !std::holds_alternative<Probe>(message);
  };
  world.kill("a1");
  CHECK_FALSE(world.run_until([&] { return world.count("elected") > 1; }));
}

}  // namespace azimuth::slow_disk_test
