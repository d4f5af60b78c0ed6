#include "tests/sim/lost_scenarios.h"

#include "health/leadership/era.h"

namespace azimuth::sim {

namespace {

// The first kOldVoters machines are the initial voters. They are in the region named "old".
constexpr std::size_t kOldVoters = 3;

bool holds(Stage& stage, bool what, std::size_t machine, const std::string& otherwise) {
  if (stage.going() && !what) stage.world.fail(machine, "liveness", otherwise);
  return stage.going();
}

std::size_t a_survivor(Stage& stage) {
  return kOldVoters + stage.world.random.below(stage.world.size() - kOldVoters);
}

// Sends the node `asked` an operator's declaration that `names` (here a region) is lost for good.
// Returns an empty string on success, or else the reason for the failure.
std::string say_lost(Stage& stage, std::size_t asked, Wish::Kind kind, const std::string& names) {
  const std::uint64_t wish = stage.world.members.ask(asked, kind, names);
  if (!stage.wait_for(seconds_of(15), [&] { return stage.world.members.answer(wish) != nullptr; }))
    return "no answer";
  return *stage.world.members.answer(wish);
}

// Waits for a healthy cluster. Then checks that an operator cannot declare the region "old" lost
// while its voters still answer.
bool begins_whole(Stage& stage) {
  if (!stage.cast()) return false;
  stage.pass(seconds_of(2));
  const std::size_t asked = a_survivor(stage);
  const std::string why = say_lost(stage, asked, Wish::Kind::kLoseConfirmed, "old");
  return holds(stage, why.ends_with("still answers"), asked, "gives up live voters: " + why);
}

bool new_voters_lead(Stage& stage) {
  const auto leads = [&] {
    for (std::size_t i = kOldVoters; i < stage.world.size(); ++i) {
      const Node& node = stage.world.node(i);
      if (node.running() && node.lease_holds(node.view().epoch) && node.view().leader_ready)
        return era_of(node.view().epoch) > 0;
    }
    return false;
  };
  return holds(stage, stage.wait_for(seconds_of(20), leads), kOldVoters, "no survivor leads");
}

// Declares the region "old" lost as an operator would, first without and then with confirmation.
// That makes members outside the region the new voters. One member outside the region is then
// restarted.
bool give_up_old_region(Stage& stage) {
  stage.pass(stage.world.random.between(seconds_of(2), seconds_of(5)));
  const std::size_t asked = a_survivor(stage);
  std::string why = say_lost(stage, asked, Wish::Kind::kLose, "old");
  if (!holds(stage, why.starts_with(kNotConfirmed), asked, "has no outlook: " + why)) return false;
  if (era_of(stage.world.node(asked).state()->promised) > 0)
    stage.world.fail(asked, "I1", "goes on without the operator's word");
  why = say_lost(stage, asked, Wish::Kind::kLoseConfirmed, "old");
  if (!holds(stage, why.empty(), asked, "does not go on: " + why)) return false;
  stage.pass(seconds_of(2));
  stage.faults.crash_node(a_survivor(stage), seconds_of(2));
  stage.pass(seconds_of(3));
  return new_voters_lead(stage);
}

void old_region_gives_way(Stage& stage) {
  stage.faults.heal();
  const bool whole = stage.wait_for(seconds_of(30), [&] { return stage.world.whole(); });
  if (!holds(stage, whole, 0, "does not give way: " + stage.world.why_not_whole())) return;
  stage.pass(seconds_of(3));
  if (!new_voters_lead(stage)) return;
  for (std::size_t i = 0; i < kOldVoters; ++i) {
    const Node& node = stage.world.node(i);
    holds(stage, !node.view().electorate.has(node.setup().id), i, "votes again");
  }
}

}  // namespace

void three_vote_and_the_others_read_afar(Plan& plan, Random& random) {
  plan.weather.far_round_trip = random.between(ms(80), ms(600));
  plan.weather.far_loss = random.chance(0.3) ? 0.05 : 0;
  plan.write_every = random.between(ms(30), ms(60));
  plan.changes_members = false;
  plan.loses_region = true;
  const bool third_region = random.chance(0.3);
  for (std::size_t i = 0; i < plan.machines.size(); ++i) {
    NodeSetup& node = plan.machines[i].node;
    plan.machines[i].joins_late = false;
    node.member = true;
    node.votes = i < kOldVoters;
    node.bootstrap_expect = node.votes ? kOldVoters : 0;
    node.zone = "z" + std::to_string(i);
    node.region = node.votes ? "old" : third_region && i == kOldVoters ? "third" : "new";
  }
}

// The primary's region crashes and is declared lost. Its machines later return, and must follow the
// new leader.
void primary_region_dies(Stage& stage) {
  if (!begins_whole(stage)) return;
  for (std::size_t i = 0; i < kOldVoters; ++i)
    stage.faults.crash_machine(i, seconds_of(200), false);
  if (give_up_old_region(stage)) old_region_gives_way(stage);
}

// An operator declares the primary's region lost, although the region is only cut off from the
// others. Its nodes go on acknowledging writes, and hold their own elections.
void region_is_given_up_alive(Stage& stage) {
  if (!begins_whole(stage)) return;
  const auto leader = stage.world.leader();
  for (std::size_t i = 0; i < kOldVoters; ++i)
    for (std::size_t other = kOldVoters; other < stage.world.size(); ++other) stage.part(i, other);
  if (!give_up_old_region(stage)) return;
  if (leader && stage.world.random.chance(0.5)) stage.faults.crash_node(*leader, seconds_of(2));
  stage.pass(stage.world.random.between(0, seconds_of(5)));
  old_region_gives_way(stage);
}

}  // namespace azimuth::sim
