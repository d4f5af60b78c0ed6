// Tests the two-phase commit of `azimuth leave`, which dissolves a cluster, with lost and late
// messages, failing disks and restarts.
#include "health/operations/leave.h"

#include <algorithm>
#include <array>
#include <memory>
#include <random>

#include "tests/catch.h"

namespace azimuth::leave_test {
namespace {

using leave::Answer;
using leave::Job;
using leave::Question;
using leave::Stage;
using leave::State;

const std::array<std::string, 3> kNames = {"a", "b", "c"};

// Three members, of which "a" leads.
class World {
 public:
  explicit World(unsigned seed) : random_(seed) {
    for (std::size_t i = 0; i < kNames.size(); ++i) start(i);
  }

  void step(bool faults) {
    faults_ = faults;
    now_ = now_ + milliseconds(50);
    if (happens(2)) start(random_() % kNames.size());
    if (random_() % 10 == 0) {
      nodes_[0].machine->answer(now_, {Question::Kind::kWish, {random_()}}, sight(0), random_());
    }
    for (std::size_t i = 0; i < kNames.size(); ++i) turn(i);
    std::erase_if(mail_, [this](Letter& letter) { return random_() % 2 == 0 && deliver(letter); });
    check_invariants();
  }

  bool all_done() const {
    return std::ranges::all_of(nodes_, [](const Node& n) { return n.disk.stage == Stage::kDone; });
  }
  const std::string& report() const { return nodes_[0].disk.report; }

 private:
  struct Node {
    State disk;
    std::unique_ptr<leave::Machine> machine;
    std::optional<Job> job;
    unsigned boot = 0;
  };
  struct Letter {
    std::size_t from, to;
    unsigned boot;
    Question question;
    std::optional<Answer> answer = {};
  };

  bool happens(unsigned percent) { return faults_ && random_() % 100 < percent; }

  void start(std::size_t i) {
    Node& node = nodes_[i];
    ++node.boot;
    node.job.reset();
    // The simulated disk sometimes stores the state although it reports a failure, as a real disk
    // may.
    const auto disk = [this, &node](const State& state) -> Outcome {
      const bool fails = happens(20);
      if (!fails || happens(50)) node.disk = leave::decode_state(encode(state)).value();
      return fails ? Outcome(system_fault("disk")) : Outcome(Done{});
    };
    node.machine = std::make_unique<leave::Machine>(kNames[i], node.disk, disk);
  }

  leave::Sight sight(std::size_t self) const {
    leave::Sight seen{1, "a"};
    for (std::size_t i = 0; i < kNames.size(); ++i) {
      if (i == self) continue;
      seen.others.push_back({.id = kNames[i], .has_left = nodes_[i].machine->is_final()});
    }
    return seen;
  }

  void turn(std::size_t i) {
    Node& node = nodes_[i];
    if (node.job) {
      Job job = *std::exchange(node.job, std::nullopt);
      if (job.kind != Job::Kind::kCheck) REQUIRE(nodes_[0].disk.stage >= Stage::kLeft);
      job.failed = happens(10);
      job.text = kNames[i];
      node.machine->on_job(now_, job);
    }
    if (now_ < node.machine->next_wakeup()) return;
    leave::Outbox out = node.machine->turn(now_, sight(i));
    node.job = out.job;
    for (const auto& [to, question] : out.questions) {
      mail_.push_back({i, static_cast<std::size_t>(to[0] - 'a'), node.boot,
                       leave::decode_question(encode(question)).value()});
    }
  }

  // Delivers the letter's question on the first call, and its answer on the second. Either may be
  // lost. Returns true once the letter needs no further delivery.
  bool deliver(Letter& letter) {
    const bool lost = happens(10);
    if (!lost && !letter.answer) {
      letter.answer = leave::decode_answer(encode(
          nodes_[letter.to].machine->answer(now_, letter.question, sight(letter.to), random_())));
      return false;
    }
    if (lost) letter.answer.reset();
    const Node& asker = nodes_[letter.from];
    if (asker.boot == letter.boot) {
      asker.machine->on_answer(kNames[letter.to], letter.question, letter.answer);
    }
    return true;
  }

  // Checks that once the primary has decided to leave, no other member can hold an election, even
  // after a restart.
  void check_invariants() const {
    if (!nodes_[0].machine->has_left()) return;
    for (const Node& node : {std::cref(nodes_[1]), std::cref(nodes_[2])}) {
      REQUIRE(node.disk.stage != Stage::kMember);
      REQUIRE(node.machine->state().stage != Stage::kMember);
    }
  }

  std::mt19937_64 random_;
  Instant now_{};
  bool faults_ = false;
  std::array<Node, 3> nodes_;
  std::vector<Letter> mail_;
};

}  // namespace

TEST_CASE("I2: a leave is decided only while all are pledged, and ends when the faults do") {
  for (unsigned seed = 0; seed < 200; ++seed) {
    INFO("seed " << seed);
    World world(seed);
    for (int i = 0; i < 200; ++i) world.step(true);
    for (int i = 0; i < 1000 && !world.all_done(); ++i) world.step(false);
    REQUIRE(world.all_done());
    CHECK(world.report() == "abc");
  }
}

TEST_CASE("a leave.state that is cut short is not read") {
  const std::string bytes = encode(State{Stage::kDone, {1, 2, "a", {"b"}}, "report"});
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    CHECK(!leave::decode_state(bytes.substr(0, size)));
  }
}

}  // namespace azimuth::leave_test
