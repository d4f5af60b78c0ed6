// Scenarios with network partitions under `partition = "merge"`. A side is a set of nodes that can
// still reach each other. Each side has its own leader and accepts writes. When the partition
// heals, one leader remains, and the other sides' writes are merged into its data.
#include "tests/sim/split_scenarios.h"

#include <algorithm>
#include <cstddef>
#include <vector>

#include "conf/split_epoch.h"

namespace azimuth::sim {
namespace {

using Side = std::vector<std::size_t>;

void part_into(Stage& stage, const std::vector<Side>& sides) {
  for (std::size_t machine = 0; machine < stage.world.size(); ++machine) stage.isolate(machine);
  for (const Side& side : sides) {
    for (const std::size_t a : side) {
      for (const std::size_t b : side) stage.part(a, b, false);
    }
  }
}

// Waits until the nodes of `side` have elected their own leader in a split epoch (an epoch without
// a majority), and all follow it. Returns the leader's machine. Fails the run after 12 s.
std::size_t expect_split(Stage& stage, const Side& side) {
  std::size_t leader = side.front();
  const auto goes_on = [&] {
    const GroupView& view = stage.world.node(side.front()).view();
    if (!view.leader_ready || !is_split_epoch(view.epoch)) return false;
    leader = stage.world.index_of(view.leader);
    return std::ranges::count(side, leader) != 0 &&
           std::ranges::all_of(side, [&](std::size_t each) {
             return stage.world.node(each).view().epoch == view.epoch;
           });
  };
  if (!stage.wait_for(seconds_of(12), goes_on) && stage.going())
    stage.world.fail(side.front(), "liveness", "its side does not go on");
  stage.pass(ms(500));
  return leader;
}

}  // namespace

void with_splits(Plan& plan, Random& random) {
  plan.splits = true;
  plan.weather.delay = random.between(us(50), ms(1));
  plan.write_every = random.between(ms(15), ms(40));
}

void chaos_with_splits(Plan& plan, Random& /*random*/) {
  plan = draw_plan(plan.seed, 0);
  plan.splits = true;
  plan.trouble = Trouble::kChaos;
  plan.trouble_for = seconds_of(30);
  plan.write_bytes_most = 200;
}

// Four nodes are partitioned into two pairs. The leader's pair acknowledges `quorum` writes until
// the leader's lease ends. Those writes must survive when the partition heals, although the other
// pair has written more data.
void two_against_two(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const Side first{cast->leader, cast->others[0]}, second{cast->others[1], cast->others[2]};
  part_into(stage, {first, second});
  expect_split(stage, first);
  stage.origin = expect_split(stage, second);
  stage.write_bytes_most = 2000;
  stage.pass(seconds_of(2));
}

// All three nodes end up isolated. The replica `early` is cut off first, and misses some `quorum`
// writes that the replica `late` still gets. These two later reconnect and form a majority, whose
// leader must have those writes.
void three_sides(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const std::size_t early = cast->others[1], late = cast->others[0];
  stage.isolate(early);
  stage.pass(ms(500));
  stage.isolate(late);
  for (const std::size_t each : {early, late, cast->leader}) expect_split(stage, {each});
  stage.faults.crash_node(early, ms(100));
  expect_split(stage, {early});
  stage.part(early, late, false);
  stage.other_leads(cast->leader, seconds_of(10));
}

// During a partition, a replica moves from the majority to the minority side. The replica has
// recent writes that the minority's leader lacks, and those writes must not be lost.
void one_changes_sides(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const Side& others = cast->others;
  stage.isolate(others[0]);
  expect_split(stage, {others[0]});
  part_into(stage, {{others[0], others[1]}, {cast->leader, others[2], others[3]}});
  expect_split(stage, {others[0], others[1]});
  stage.pass(seconds_of(1));
}

// The leader of a partition's minority side fails: its Redis dies, its azimuth crashes, or it is
// isolated. The other node of that side must take over.
void side_fails_over(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const Side& others = cast->others;
  Side side{others[0], others[1]}, majority{cast->leader, others[2], others[3]};
  if (stage.world.random.chance(0.5)) std::swap(side[0], majority[0]);
  part_into(stage, {side, majority});
  const std::size_t leader = expect_split(stage, side);
  const std::uint64_t fault = stage.world.random.below(3);
  if (fault == 0) stage.faults.kill_redis(leader, seconds_of(1));
  if (fault == 1) stage.faults.crash_node(leader, seconds_of(3));
  if (fault == 2) stage.isolate(leader);
  std::erase(side, leader);
  expect_split(stage, side);
  stage.pass(seconds_of(2));
}

// The primary and one replica form the minority side. As the partition heals, the replica learns of
// the majority's leader, but is isolated before its full resync. The replica then leads a side of
// its own. It still has the minority's writes, which the old primary is meanwhile merging into the
// majority's data.
void cut_again_while_healing(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  const Side& others = cast->others;
  const std::size_t replica = others[0];
  const Side side{cast->leader, replica};
  part_into(stage, {side, {others[1], others[2], others[3]}});
  stage.origin = expect_split(stage, side);
  stage.pass(seconds_of(1));
  stage.world.network.heal();
  const auto knows_winner = [&] {
    return !is_split_epoch(stage.world.node(replica).state()->forks.back().epoch);
  };
  stage.wait_for(seconds_of(10), knows_winner, us(100));
  stage.isolate(replica);
  stage.pass(seconds_of(6));
}

}  // namespace azimuth::sim
