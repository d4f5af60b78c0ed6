// Tests how members are added and removed to match the `replicas` field of a Kubernetes
// StatefulSet.
#include "health/operations/scaling.h"

#include "conf/pod_name.h"
#include "leadership_world.h"
#include "tests/catch.h"

namespace azimuth::scaling_test {

using azimuth::test::Words;
using azimuth::test::World;

namespace {

Instant at(std::int64_t ms) { return Instant{1000 + ms}; }

std::string pod(std::uint32_t ordinal) { return pod_name("o", ordinal); }

GroupView view_of(std::uint32_t voters, const std::string& leader, Words removed = {}) {
  GroupView view;
  view.epoch = view.electorate.version = 1;
  view.leader = leader;
  for (std::uint32_t i = 0; i < voters; ++i) view.electorate.voters.push_back(pod(i));
  view.electorate.removed = std::move(removed);
  return view;
}

PodLives living(std::uint32_t count) {
  PodLives pods;
  for (std::uint32_t i = 0; i < count; ++i) pods[i] = {true, 1, at(0)};
  return pods;
}

Words due(std::uint32_t replicas, const PodLives& pods, const GroupView& view,
          const std::string& set = "o") {
  Words words;
  for (const Wish& each : changes_due(set, {at(100), replicas}, pods, view)) {
    words.push_back((each.kind == Wish::Kind::kAdd ? "+" : "-") + each.node);
  }
  return words;
}

ScaleAnswer refusal(std::int64_t ms) { return {at(ms), 0, "403", "give it a Role"}; }

// Returns the Scaling of the pod number `ordinal`, which sees the first `alive` pods as alive.
Scaling seeing(std::uint32_t ordinal, std::uint32_t alive, GroupView view, ScaleAnswer answer) {
  Scaling scaling("o", ordinal, 3, at(0));
  view.leading = view.leader == pod(ordinal);
  for (std::uint32_t i = 0; i < alive; ++i) scaling.on_node(at(0), pod(i), 1, true);
  scaling.on_view(at(0), view);
  REQUIRE(scaling.take_question(answer.asked));
  scaling.on_answer(std::move(answer));
  scaling.on_view(at(100), view);
  return scaling;
}

}  // namespace

TEST_CASE("a pod's name is its StatefulSet's and a plain number") {
  CHECK(pod_ordinal("orders", "orders-0") == 0U);
  CHECK(pod_ordinal("a-1", "a-1-12") == 12U);
  for (const char* name : {"orders", "orders-", "orders-01", "orders-1x", "orders--1", "orders_1",
                           "orderz-1", "orders-eu-1", "orders-4294967296"}) {
    CHECK_FALSE(pod_ordinal("orders", name));
  }
  CHECK_FALSE(pod_ordinal("", "-1"));
}

TEST_CASE("surplus pods go, the dead first and the primary last") {
  CHECK(due(3, living(3), view_of(3, "o-0")).empty());
  CHECK(due(3, living(5), view_of(6, "o-0")) == Words{"-o-5", "-o-3", "-o-4"});
  CHECK(due(3, living(5), view_of(5, "o-3")) == Words{"-o-4"});
  CHECK(due(3, living(5), view_of(4, "o-3", {"o-4"})) == Words{"-o-3"});
  // The pod o-3 is surplus, because `replicas` is 3. It has no vote yet, but is removed because it
  // would soon get one.
  CHECK(due(3, living(4), view_of(3, "o-0")) == Words{"-o-3"});
}

TEST_CASE("a dead pod without a vote goes too, because a region move would wait for its vote") {
  PodLives pods = living(5);
  pods[3].alive = false;
  CHECK(due(3, pods, view_of(3, "o-0")) == Words{"-o-3", "-o-4"});
  CHECK(due(4, pods, view_of(3, "o-0", {"o-4"})).empty());
}

TEST_CASE("a dead pod that was removed and then forgotten is not removed again") {
  Scaling scaling = seeing(0, 4, view_of(3, "o-0"), {at(50), 3});
  scaling.on_node(at(150), "o-3", 1, false);
  GroupView view = view_of(3, "o-0", {"o-3"});
  view.leading = true;
  scaling.on_view(at(200), view);
  view.electorate.removed.clear();
  scaling.on_view(at(300), view);
  CHECK_FALSE(scaling.wish(at(300)));
}

TEST_CASE("removed pods below replicas are let in, and other names are left alone") {
  GroupView view = view_of(1, "o-0", {"far-1", "o-1", "o-2", "o-3"});
  view.electorate.voters.emplace_back("o-witness");
  CHECK(due(3, living(1), view) == Words{"+o-1", "+o-2"});
}

TEST_CASE("nobody is removed for 0 replicas, by a stale answer, or if no voter would stay") {
  CHECK(due(0, living(3), view_of(3, "o-0", {"o-3"})).empty());
  PodLives pods = living(5);
  pods[4].since = at(100);
  CHECK(due(3, pods, view_of(4, "o-0")).empty());
  GroupView view = view_of(3, "o-1");
  std::erase(view.electorate.voters, "o-0");
  CHECK(due(1, living(3), view).empty());
}

TEST_CASE("a StatefulSet of members without a vote shrinks too") {
  CHECK(due(1, living(2), view_of(3, "o-0"), "r") == Words{"-r-1"});
}

TEST_CASE("a surplus pod that only the saved state knows is removed, unless it is forgotten") {
  const GroupView view = view_of(3, "o-0");
  Scaling scaling = seeing(0, 3, view, {at(50), 3});
  policy::Core core({}, {}, at(0));
  core.state.members.with_redis = {"far", "o-1", "o-11", "o-2"};
  const auto wished = [&] {
    scaling.on_members(core);
    scaling.on_view(at(200), view);
    return scaling.wish(at(10'000)).value_or(Wish{}).node;
  };
  CHECK(wished() == "o-11");
  core.state.members.removals = {{"o-11", 1, 1, true}};
  CHECK(wished().empty());
}

TEST_CASE("a forgotten pod is added before it starts, and needs no removal if it never does") {
  GroupView view = view_of(3, "o-0");
  view.leading = true;
  Scaling scaling = seeing(0, 3, view, {at(50), 4});
  policy::Core core({}, {}, at(0));
  core.state.members.removals = {{"o-3", 1, 1, true}, {"o-4", 1, 2, true}};
  const auto wished = [&] {
    scaling.on_members(core);
    scaling.on_view(at(200), view);
    return scaling.wish(at(10'000)).value_or(Wish{});
  };
  CHECK(wished() == Wish{Wish::Kind::kAdd, 0, "o-3"});
  note_removal(core.state.members.removals, {"o-3", 1, 3, false});
  CHECK(wished().node.empty());
  scaling.on_answer({at(150), 3});
  CHECK(wished().node.empty());
}

TEST_CASE("the primary changes members at once, and another pod when it has not") {
  CHECK(seeing(0, 5, view_of(5, "o-0"), {at(50), 3}).wish(at(100)));
  Scaling replica = seeing(1, 5, view_of(5, "o-0"), {at(50), 3});
  CHECK_FALSE(replica.wish(at(100)));
  CHECK(replica.wish(at(5000)));
  CHECK_FALSE(seeing(1, 3, view_of(2, "o-0", {"o-2"}), {at(50), 3}).wish(at(5000)));
  CHECK(seeing(1, 3, view_of(2, "far", {"o-2"}), {at(50), 3}).wish(at(5000)));
}

TEST_CASE("a new primary asks before it changes members") {
  GroupView view = view_of(5, "o-0");
  Scaling scaling = seeing(1, 5, view, {at(50), 3});
  view.epoch = 2;
  view.leading = true;
  scaling.on_view(at(200), view);
  CHECK_FALSE(scaling.wish(at(200)));
  CHECK(scaling.take_question(at(200)));
}

TEST_CASE("the primary asks at once when it sees a pod beyond replicas") {
  Scaling scaling = seeing(0, 3, view_of(3, "o-0"), {at(50), 3});
  CHECK_FALSE(scaling.take_question(at(200)));
  scaling.on_node(at(200), "o-3", 7, true);
  CHECK(scaling.take_question(at(200)));
}

TEST_CASE("a removal that has to wait makes way for the next, and status says why") {
  Scaling scaling = seeing(0, 3, view_of(3, "o-0"), {at(50), 1});
  CHECK(scaling.findings(at(5000)).at(0).text.ends_with("a removal is under way"));
  CHECK(scaling.wish(at(100)).value_or(Wish{}).node == "o-1");
  scaling.on_result(at(100), {OperationResult::Kind::kUnfinished, "o-2 is not in sync"});
  CHECK(scaling.wish(at(400)).value_or(Wish{}).node == "o-2");
  CHECK(scaling.findings(at(400)).empty());
  CHECK(scaling.findings(at(5000)).at(0).text.ends_with("replicas is 1: o-2 is not in sync"));
}

TEST_CASE("replicas that are well ask seldom") {
  CHECK(seeing(0, 3, view_of(3, "o-0"), {at(50), 3}).take_question(at(2050)));
  CHECK(seeing(1, 2, view_of(3, "o-0"), {at(50), 3}).take_question(at(2050)));
  CHECK_FALSE(seeing(1, 3, view_of(3, "o-0"), {at(50), 3}).take_question(at(19'000)));
}

TEST_CASE("a pod that is told to stop waits for one answer, and if it is surplus for its removal") {
  Scaling scaling = seeing(4, 5, view_of(5, "o-0"), {at(50), 5});
  scaling.on_stop(at(1000));
  REQUIRE(scaling.take_question(at(1000)));
  CHECK_FALSE(scaling.may_stop(at(1000)));
  CHECK(scaling.may_stop(at(3000)));
  for (const ScaleAnswer& answer : {ScaleAnswer{at(1000), 5}, {at(1000), 0}, refusal(1000)}) {
    scaling.on_answer(answer);
    CHECK(scaling.may_stop(at(1001)));
  }
  scaling.on_answer({at(1000), 3});
  CHECK_FALSE(scaling.may_stop(at(60'000)));
  CHECK(scaling.may_stop(at(61'000)));
  scaling.on_view(at(1100), view_of(4, "o-0"));
  CHECK_FALSE(scaling.may_stop(at(1100)));
  GroupView out = view_of(4, "o-0", {"o-4"});
  out.removed = true;
  scaling.on_view(at(1200), out);
  CHECK(scaling.may_stop(at(1200)));
}

TEST_CASE("the API's number founds a group, and the file's only if it is above 1") {
  const auto founders = [](std::uint32_t written, const ScaleAnswer& answer, std::int64_t ms) {
    Scaling scaling("o", 0, written, at(0));
    scaling.on_answer(answer);
    return scaling.count(at(ms)).founders;
  };
  CHECK(founders(1, {at(0), 3}, 10) == 3);
  CHECK(founders(3, {at(0), 1}, 10) == 0);
  CHECK(founders(3, {at(0), 1}, 2000) == 1);
  CHECK(founders(3, refusal(0), 10) == 0);
  CHECK(founders(3, refusal(0), 5000) == 3);
  CHECK(founders(1, refusal(0), 500'000) == 0);
  CHECK(founders(0, {at(0), 3}, 500'000) == 0);
}

TEST_CASE("two pods hold the budget while dead surplus voters leave no vote to spare") {
  const auto holders = [](std::uint32_t alive, std::uint32_t voters, const ScaleAnswer& answer) {
    Words found;
    for (std::uint32_t i = 0; i < alive; ++i) {
      const Scaling scaling = seeing(i, alive, view_of(voters, "o-1"), answer);
      if (!scaling.why_budget_is_held().empty()) found.push_back(pod(i));
    }
    return found;
  };
  CHECK(holders(3, 5, {at(50), 3}) == Words{"o-0", "o-2"});
  CHECK(holders(3, 4, refusal(50)) == Words{"o-0", "o-2"});
  CHECK(holders(5, 9, refusal(50)) == Words{"o-3", "o-4"});
  CHECK(holders(5, 7, refusal(50)).empty());
  // With `replicas` at 5, Kubernetes still expects the two dead pods. The PodDisruptionBudget
  // already counts them as missing, so no other pod has to appear unready to block evictions.
  CHECK(holders(3, 5, {at(50), 5}).empty());
  CHECK(holders(2, 3, refusal(50)).empty());
}

TEST_CASE("pods found a group by name, whatever their files say") {
  World world;
  const auto start = [&](std::uint32_t ordinal) {
    world.add(pod(ordinal), true, 1 + ordinal).settings.stateful_set = "o";
    world.start(pod(ordinal));
    world.node(pod(ordinal)).machine->on_pods(Instant{world.now()}, {0, 3});
  };
  for (const std::uint32_t ordinal : {0U, 3U, 4U, 5U}) start(ordinal);
  world.run(5000);
  CHECK(world.epoch() == 0);
  CHECK(world.machine("o-3").view().why.text().starts_with("waiting for o-1 and o-2"));
  start(1);
  start(2);
  CHECK(world.run_until_settled());
}

TEST_CASE("a pod that has seen members of a group founds no second one, except by force") {
  World world;
  world.add("o-0", true, 1).settings.stateful_set = "o";
  world.start("o-0");
  PeerFacts gone;
  gone.member = gone.wants_vote = gone.has_state = true;
  world.node("o-0").machine->on_peer(Instant{world.now()}, "o-1", gone);
  world.node("o-0").machine->on_pods(Instant{world.now()}, {1, 1});
  world.run(5000);
  CHECK(world.epoch() == 0);
  REQUIRE(world.force("o-0", "o-0").ok());
  CHECK(world.run_until_settled());
}

TEST_CASE("a single pod without an answer founds a group only by force") {
  World world;
  world.add("o-0", true, 1).settings.stateful_set = "o";
  world.start("o-0");
  world.run(5000);
  CHECK(world.epoch() == 0);
  REQUIRE(world.force("o-0", "o-0").ok());
  CHECK(world.run_until_settled());
}

}  // namespace azimuth::scaling_test
