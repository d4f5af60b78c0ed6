// Tests operators' requests: how they are sent, retried and timed out, when each kind counts as
// done, and which kinds may run at the same time.
#include "health/operations/operations.h"

#include <string>
#include <vector>

#include "conf/limits.h"
#include "tests/catch.h"

namespace azimuth::operations_test {

namespace {

using enum OperationKind;
using Ending = OperationResult::Kind;
using Texts = std::vector<std::string>;

GroupView led_by(const std::string& leader, std::uint64_t epoch, bool ready = true) {
  GroupView view;
  view.leader = leader;
  view.epoch = epoch;
  view.leader_ready = ready;
  return view;
}

// Models the node that has received an operator's request. The messages that it sends are only
// recorded in `sent`, and the test supplies the replies with say().
struct Asked {
  Operations operations;
  Instant now{1000};
  GroupView view = led_by("a1", 3);
  std::string obstacle;
  std::vector<Wish> sent;
  Texts answers;
  Ending ending = Ending::kDone;  // how the last answered operation ended

  void add(OperationKind kind, const Wish& wish) {
    const auto send = [this](const Wish& due) {
      sent.push_back(due);
      return obstacle;
    };
    operations.add(now, kind, wish, send, [this](const OperationResult& result) {
      CHECK(result.done() == (result.text.empty() || result.text == "report"));
      answers.push_back(result.text);
      ending = result.kind;
    });
    round();
  }
  void switch_over(const std::string& to) { add(kSwitchOver, {Wish::Kind::kSwitchOver, 7, to}); }
  void remove() { add(kMemberChange, {Wish::Kind::kRemove, 7, "d4"}); }
  void round() {
    operations.ask_due(now, view);
    operations.on_view(now, view);
  }
  void see(const GroupView& next) {
    view = next;
    round();
  }
  void wait() {
    REQUIRE(operations.next_wakeup() > now);
    REQUIRE(operations.next_wakeup() != kNever);
    now = operations.next_wakeup();
    round();
  }
  void wait_for_answer() {
    for (const std::size_t before = answers.size(); answers.size() == before;) wait();
  }
  void say(WishStanding standing, const std::string& text = {}, std::uint64_t id = 7) {
    operations.on_reply(now, {id, standing == WishStanding::kDone, text, standing});
    round();
  }
  // Gives this reply to each request, until the operation ends.
  void keep_saying(WishStanding standing, const std::string& text) {
    for (const std::size_t before = answers.size(); answers.size() == before;) {
      say(standing, text);
      if (answers.size() == before) wait();
    }
  }
};

}  // namespace

// --- switchovers ---------------------------------------------------------------------------------

TEST_CASE("a switchover is answered when the new primary is ready, and once") {
  Asked node;
  node.switch_over("b1");
  node.switch_over("");
  node.see(led_by("", 3, false));
  node.see(led_by("b1", 4, false));
  CHECK(node.answers.empty());
  node.see(led_by("b1", 4));
  CHECK(node.answers == Texts{"", ""});
  node.see(led_by("c1", 5));
  node.operations.end("late");
  CHECK(node.answers.size() == 2);
}

TEST_CASE("a switchover that is refused is asked for again for a little while") {
  Asked node;
  node.obstacle = "b1 is not in sync yet";
  node.switch_over("b1");
  node.obstacle.clear();
  node.wait();
  node.keep_saying(WishStanding::kTaken, "b1 is not in sync yet");
  CHECK(node.answers == Texts{"b1 is not in sync yet"});
  CHECK(node.sent.size() > 2);
  CHECK(node.now > Instant{1000} + seconds(1));
}

TEST_CASE("a switchover to any other member is done when another leads, whatever the cause") {
  Asked node;
  node.obstacle = "a switchover is under way";
  node.switch_over("");
  node.now = node.now + milliseconds(100);
  node.see(led_by("b1", 4, false));
  CHECK(node.sent.size() == 1);
  CHECK(node.answers.empty());
  node.see(led_by("b1", 4));
  CHECK(node.answers == Texts{""});
}

TEST_CASE("a switchover that fails says why") {
  Asked node;
  node.switch_over("b1");
  node.operations.end("the node is leaving");
  node.switch_over("b1");
  node.see(led_by("c1", 4));
  node.switch_over("b1");
  GroupView vacant = led_by("", 4, false);
  vacant.why = coded(WhyCode::kOther, "b1 does not answer");
  node.now = node.now + seconds(9);
  node.see(vacant);
  CHECK(node.answers.size() == 2);
  node.wait();
  CHECK(node.answers == Texts{"the node is leaving", "node c1 has become the primary instead",
                              "it was not done within 10 s: b1 does not answer"});
  CHECK(node.operations.next_wakeup() == kNever);
}

TEST_CASE("a switchover does not time out while its successor is said to catch up") {
  Asked node;
  node.switch_over("b1");
  for (int second = 0; second < 20; ++second) {
    node.operations.on_reply(node.now, {7, true, {}, WishStanding::kNotYet});
    node.now = node.now + seconds(1);
    node.round();
  }
  node.see(led_by("b1", 4));
  CHECK(node.answers == Texts{""});
}

TEST_CASE("a switchover that the primary abandons later ends with the primary's reason") {
  Asked node;
  node.switch_over("b1");
  node.operations.on_reply(node.now, {7, true, {}});
  node.now = node.now + seconds(5);
  node.say(WishStanding::kRefused, "another operation's reason", 8);
  node.say(WishStanding::kRefused, "b1 did not catch up in time");
  CHECK(node.answers == Texts{"b1 did not catch up in time"});
  CHECK(node.ending == Ending::kRefused);
}

// --- changes of members --------------------------------------------------------------------------

TEST_CASE("a change of members is asked for again until it is answered, and then no more") {
  Asked node;
  node.remove();
  node.wait();
  node.wait();
  CHECK(node.sent == std::vector<Wish>(3, {Wish::Kind::kRemove, 7, "d4"}));
  node.say(WishStanding::kDone, "", 8);
  CHECK(node.answers.empty());
  node.say(WishStanding::kDone);
  node.say(WishStanding::kDone);
  CHECK(node.answers == Texts{""});
  CHECK(node.operations.next_wakeup() == kNever);
}

TEST_CASE("a refusal is the last word; not yet is not, for a while") {
  Asked node;
  node.remove();
  node.say(WishStanding::kNotYet, "an election");
  CHECK(node.answers.empty());
  node.wait();
  node.say(WishStanding::kRefused, "the last member");
  CHECK(node.answers == Texts{"the last member"});
  node.remove();
  const Instant began = node.now;
  node.keep_saying(WishStanding::kNotYet, "no primary");
  CHECK(node.answers.back() == "no primary");
  CHECK(node.ending == Ending::kRefused);
  CHECK(node.now - began == seconds(6));
}

TEST_CASE("already is an error, unless a primary may have acted and died before it replied") {
  Asked node;
  node.remove();
  node.say(WishStanding::kAlready, "it is out already");
  CHECK(node.answers == Texts{"it is out already"});
  node.remove();
  node.wait();
  node.say(WishStanding::kNotYet, "an election");
  node.wait();
  node.say(WishStanding::kAlready, "it is out already");
  CHECK(node.answers == Texts{"it is out already", ""});
}

TEST_CASE("a change of members that cannot be sent ends with the obstacle") {
  Asked node;
  node.obstacle = "no node that votes answers";
  node.remove();
  node.wait_for_answer();
  CHECK(node.answers == Texts{"it was not done within 12 s: no node that votes answers"});
  CHECK(node.now == Instant{1000} + seconds(12));
  node.remove();
  node.operations.end("the node stops");
  CHECK(node.answers.back() == "the node stops");
}

TEST_CASE("a change of members that was sent and never answered has an unknown result") {
  Asked node;
  node.remove();
  node.wait_for_answer();
  CHECK_THAT(node.answers[0], Catch::Contains("not known whether it was done"));
  node.remove();
  node.wait();
  node.keep_saying(WishStanding::kNotYet, "no primary");
  CHECK_THAT(node.answers[1], Catch::Contains("not known whether it was done"));
  CHECK_THAT(node.answers[1], Catch::Contains("no primary"));
  CHECK(node.ending == Ending::kUnknown);
}

TEST_CASE("a region move that has begun is awaited under a new id for a minute") {
  Asked node;
  node.add(kRegionMove, {Wish::Kind::kMove, 5, "eu"});
  node.say(WishStanding::kDone, "", 5);
  node.wait();
  CHECK(node.sent.back() == Wish{Wish::Kind::kAwaitMove, 7, "eu"});
  node.keep_saying(WishStanding::kNotYet, "e1 does not vote yet");
  CHECK(node.ending == Ending::kUnfinished);
  CHECK(node.now == Instant{1000} + seconds(60));
}

// --- the other kinds -----------------------------------------------------------------------------

TEST_CASE("scaling asks until any reply comes, or until it is cancelled") {
  Asked node;
  node.add(kScaling, {Wish::Kind::kRemove, 7, "o-3"});
  while (node.now < Instant{100'000}) node.wait();
  node.say(WishStanding::kNotYet, "o-2 is not in sync");
  CHECK(node.ending == Ending::kUnfinished);
  node.add(kScaling, {Wish::Kind::kRemove, 7, "o-3"});
  node.operations.cancel(7);
  node.say(WishStanding::kDone);
  CHECK(node.answers.size() == 1);
  CHECK_FALSE(node.operations.has(kScaling));
}

TEST_CASE("a restore waits 15 s for its obstacle to go, and a takeover does not wait") {
  Asked node;
  node.obstacle = "not in sync";
  node.add(kTakeover, {{}, 7, {}});
  CHECK(node.answers == Texts{"not in sync"});
  node.add(kRestore, {{}, 7, {}});
  node.wait_for_answer();
  CHECK(node.now == Instant{1000} + seconds(15));
}

TEST_CASE("a takeover without a first primary is unfinished") {
  Asked node;
  node.view = led_by("", 0, false);
  node.add(kTakeover, {{}, 7, {}});
  node.wait_for_answer();
  CHECK(node.ending == Ending::kUnfinished);
  CHECK(node.sent.size() == 1);
}

TEST_CASE("a leave is asked for until the primary's node decides, falls silent or takes too long") {
  Asked node;
  node.add(kLeave, {{}, 7, {}});
  node.keep_saying(WishStanding::kNotYet, "b1 is not back");
  CHECK(node.ending == Ending::kUnfinished);
  CHECK(node.now == Instant{1000} + seconds(30));
  node.add(kLeave, {{}, 7, {}});
  node.say(WishStanding::kNotYet, "b1 is not back");
  node.wait();
  node.keep_saying(WishStanding::kTaken, {});
  CHECK(node.ending == Ending::kUnknown);
  CHECK(node.now == Instant{1000} + seconds(35));
  node.add(kLeave, {{}, 7, {}});
  node.say(WishStanding::kDone, "report");
  CHECK(node.answers.back() == "report");
}

TEST_CASE("I8: operations that wait are bounded") {
  Asked node;
  for (std::size_t i = 0; i <= kWishesMax; ++i) node.switch_over("b1");
  for (std::size_t i = 0; i <= kWishesMax; ++i) node.remove();
  CHECK(node.answers == Texts(2, "too many wait for one already"));
}

TEST_CASE("each procedure refuses the kinds in its row, and no others") {
  using Kinds = std::vector<OperationKind>;
  const auto refused = [](const UnderWay& under_way) {
    Kinds kinds = {kSwitchOver, kForce,   kMemberChange, kRegionMove,
                   kScaling,    kRestore, kLeave,        kTakeover};
    std::erase_if(kinds, [&](OperationKind kind) { return conflict_of(kind, under_way).empty(); });
    return kinds;
  };
  CHECK(refused({.node = "a1"}).empty());
  CHECK(refused({.node = "a1", .takeover = true}) == Kinds{kSwitchOver, kForce});
  CHECK(refused({.node = "a1", .switchover = true}) == Kinds{kLeave});
  CHECK(refused({.node = "a1", .restore = true}) == Kinds{kLeave});
  CHECK(refused({.node = "a1", .leave = true}) == Kinds{kRestore});
  CHECK(refused({.node = "a1", .dissolved = true}) ==
        Kinds{kSwitchOver, kForce, kMemberChange, kRegionMove});
}

}  // namespace azimuth::operations_test
