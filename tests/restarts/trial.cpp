#include "tests/restarts/trial.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "tests/catch.h"

namespace azimuth::restarts {
namespace {

using test::Step;

// The one-way delay of the messages of the slow voter (Scene::slow). The node that runs an election
// waits so long for this voter that it resends its Prepare message, but not so long that it gives
// up on the answer.
constexpr std::int64_t kSlowMs = 40;
// The interval between client writes. It is shorter than kSlowMs on purpose, so that the slow voter
// always lacks at least one write.
constexpr std::int64_t kWriteEveryMs = 30;
constexpr std::int64_t kSkipMsMax = 20;
constexpr std::int64_t kOperatorMs = 6000;
constexpr std::int64_t kRecoveryMsMax = 30'000;

const char* in_words(Finds finds) {
  constexpr const char* kTexts[] = {"keeps running", "restarts with its data",
                                    "restarts with older data", "restarts empty"};
  return kTexts[static_cast<std::size_t>(finds)];
}

const char* in_words(Step::Kind kind) {
  constexpr const char* kTexts[] = {"is about to save", "has saved", "has sent a message",
                                    "is about to receive a message"};
  return kTexts[static_cast<std::size_t>(kind)];
}

bool is_of_ballot(const GroupMessage& message) {
  return std::holds_alternative<Prepare>(message) || std::holds_alternative<Promise>(message) ||
         std::holds_alternative<Elected>(message);
}

void leave_out_boot(GroupMessage& message) {
  if (auto* elected = std::get_if<Elected>(&message)) elected->boot = 0;
}

class Trial {
 public:
  Trial(const Scene& scene, std::span<const Injection> injections)
      : scene_(scene), procedure_(scene.procedure->make()), injections_(injections) {
    if (scene.cluster.has_old_coordinator) world_.rewrite = leave_out_boot;
    found_cluster(scene.cluster.voters);
    write_with_quorum("older");
    settle();
    for (const auto& [id, node] : world_.nodes()) older_[id] = {node.disk, node.redis};
    if (!scene.slow.empty()) world_.away[scene.slow] = world_.lags[scene.slow] = kSlowMs;
    write_with_quorum("before");
  }

  std::vector<Opening> play() {
    const bool disturbed = !injections_.empty();
    world_.on_step = [this](const Step& step) { on_step(step); };
    run_until("the procedure ends", [&] {
      if (procedure_->advance(world_)) return true;
      if (procedure_->has_writers() && world_.now() >= next_write_) write();
      return false;
    });
    settle();
    REQUIRE(injections_.empty());
    procedure_->check_result(world_, disturbed);
    world_.on_step = nullptr;
    write_with_quorum("after");
    return std::move(openings_);
  }

 private:
  struct Files {
    std::optional<GroupState> state;
    test::FakeRedis redis;
  };

  void found_cluster(const Words& voters) {
    const auto members = voters.size() - std::ranges::count(voters, kWitness);
    for (const std::string& id : voters) {
      world_.add(id, id != kWitness, static_cast<std::uint32_t>(members));
      world_.start(id);
    }
    run_until("all vote", [&] {
      return world_.leader() == kPrimary &&
             world_.machine(kPrimary).view().electorate.voters == voters;
    });
  }

  void write() {
    if (world_.write("w" + std::to_string(world_.now())))
      next_write_ = world_.now() + kWriteEveryMs;
  }

  // Writes `word` and waits until a quorum acknowledges it, repeating the write in each new epoch.
  // From then on, World checks that every later leader has this write.
  void write_with_quorum(const std::string& word) {
    std::uint64_t written_in = 0;  // the epoch in which the word was last written
    run_until("a write is acknowledged", [&] {
      if (written_in != world_.epoch() && world_.write(word)) written_in = world_.epoch();
      return world_.is_acknowledged(word);
    });
  }

  // Whether each voter has the leader's data and list of voters, and may vote.
  bool has_recovered() {
    if (!world_.settled()) return false;
    const Electorate& electorate = world_.machine(world_.leader()).state().electorate;
    return std::ranges::all_of(electorate.voters, [&](const std::string& voter) {
      const GroupState& state = world_.machine(voter).state();
      return state.electorate == electorate && !state.forgetful;
    });
  }

  void settle() {
    world_.run(1);
    run_until("the cluster recovers", [&] { return has_recovered(); });
  }

  void run_until(const char* goal, const std::function<bool()>& is_reached) {
    const std::int64_t end = world_.now() + kRecoveryMsMax;
    while (!is_reached()) {
      if (world_.now() >= end) FAIL("waited in vain until " << goal);
      let_operator_act();
      world_.run_to_next_event(kSkipMsMax);
    }
  }

  void on_step(const Step& step) {
    const std::size_t number = steps_++;
    if (injections_.empty()) return note_openings(number, step);
    if (injections_.front().at.step != number) return;
    const auto& [at, how] = injections_.front();
    injections_ = injections_.subspan(1);
    UNSCOPED_INFO(world_.now() << " STEP " << number << ", where " << step.node << " "
                               << in_words(step.kind) << ": " << at.node << " "
                               << in_words(how.node) << ", its Redis " << in_words(how.redis));
    restart_redis(at.node, how.redis);
    restart_node(at.node, how.node);
  }

  // Records which nodes could be restarted at this step. `step.node`, the node that acts, is
  // recorded at each of its steps. Any other node is recorded only once per millisecond, because
  // restarting an idle node has the same effect at every step of that millisecond.
  void note_openings(std::size_t number, const Step& step) {
    for (const auto& [id, node] : world_.nodes()) {
      const bool acts = id == step.node;
      const bool is_new = std::exchange(opened_at_[id], world_.now()) != world_.now();
      if (!node.machine || !(acts || is_new)) continue;
      openings_.push_back({number, id, node.settings.has_redis && node.redis.alive,
                           acts && (step.message == nullptr || is_of_ballot(*step.message))});
    }
  }

  void restart_redis(const std::string& id, Finds finds) {
    if (finds == Finds::kItsData) world_.start_redis_from_snapshot(id, world_.node(id).redis);
    if (finds == Finds::kOlderData) world_.start_redis_from_snapshot(id, older_[id].redis);
    if (finds == Finds::kNothing) world_.start_redis(id);
    // Once a majority of the voters have lost data, a joining member that has no vote yet may hold
    // more data than any voter. Only a forced election can make that member the leader, so allow
    // the simulated operator to step in.
    const Words& voters = scene_.cluster.voters;
    if (finds >= Finds::kOlderData && std::ranges::count(voters, id) != 0) lost_data_.insert(id);
    if (2 * lost_data_.size() > voters.size() && world_.nodes().size() > voters.size())
      operator_at_ = world_.now() + kOperatorMs;
  }

  void restart_node(const std::string& id, Finds finds) {
    if (finds == Finds::kNoRestart) return;
    world_.kill(id);
    if (finds == Finds::kOlderData) world_.node(id).disk = older_[id].state;
    if (finds == Finds::kNothing) lose_data_dir(id);
    world_.start(id);
  }

  // Erases the node's data_dir, without which the node cannot vote. The procedure under test may
  // disable a second voter (NamedProcedure::harmed). If the remaining voters are not a majority,
  // the cluster may be unable to elect a leader, so the simulated operator is scheduled to force an
  // election.
  void lose_data_dir(const std::string& id) {
    world_.node(id).disk.reset();
    const std::string& other = scene_.procedure->harmed;
    const std::size_t harmed = other.empty() || other == id ? 1 : 2;
    if (2 * harmed >= scene_.cluster.voters.size()) operator_at_ = world_.now() + kOperatorMs;
  }

  // Simulates an operator who steps in if there is still no leader at the time `operator_at_`. The
  // operator forces the election of the member with the most acknowledged writes. The command is
  // sent to a node that still has its data_dir.
  void let_operator_act() {
    if (!operator_at_ || world_.now() < *operator_at_ || !world_.leader().empty()) return;
    operator_at_ = world_.now() + kOperatorMs;
    const auto worth = [&](const std::string& id) {
      const Words& words = world_.node(id).redis.words;
      const auto is_acknowledged = [&](const auto& word) { return world_.is_acknowledged(word); };
      return std::pair(std::ranges::count_if(words, is_acknowledged), words.size());
    };
    for (const auto& [id, node] : world_.nodes()) {
      if (!node.machine || !node.disk || node.disk->forgetful) continue;
      Words members;
      for (const auto& other : world_.nodes())
        if (!node.disk->electorate.removes(other.first)) members.push_back(other.first);
      if (world_.force(id, std::ranges::max(members, {}, worth)).ok()) return;
    }
  }

  const Scene& scene_;
  World world_;
  std::unique_ptr<Procedure> procedure_;
  std::span<const Injection> injections_;  // the restarts that are still to come
  std::map<std::string, Files> older_;
  std::int64_t next_write_ = 0;
  // The time at which the simulated operator may force an election. It is unset if the cluster must
  // recover unaided.
  std::optional<std::int64_t> operator_at_;
  std::set<std::string> lost_data_;  // the voters whose Redis has restarted with older or no data
  std::size_t steps_ = 0;
  std::vector<Opening> openings_;
  // For each node, the time of the last step that note_openings() considered for a restart.
  std::map<std::string, std::int64_t> opened_at_;
};

}  // namespace

std::vector<Opening> play(const Scene& scene, const std::vector<Injection>& injections) {
  return Trial(scene, injections).play();
}

}  // namespace azimuth::restarts
