#include "tests/sim/values_operator.h"

#include <string>

#include "conf/cluster_values.h"
#include "proxy/group/group.h"
#include "tests/sim/world.h"

namespace azimuth::sim {
namespace {

constexpr Duration kChangeWithin = seconds(5);  // hold.timeout_ms, as in the product

ChangeFate fate_in(const config::Verdict& verdict) {
  using Kind = config::Verdict::Kind;
  if (verdict.kind == Kind::kDone) return ChangeFate::kDone;
  const bool is_refused = verdict.kind == Kind::kRefused || verdict.kind == Kind::kDown;
  return is_refused ? ChangeFate::kRefused : ChangeFate::kUncertain;
}

std::string change_text(std::size_t change) { return "change of values " + std::to_string(change); }

}  // namespace

std::size_t ValuesOperator::set(std::size_t machine, const ClusterValues& values) {
  const std::size_t change = world_.values.on_asked(values);
  std::string text = change_text(change) + " is asked for:";
  for (const auto& [key, value] : values) text.append(" ").append(key).append("=").append(value);
  world_.trace(machine, text);
  Node& node = world_.node(machine);
  if (!node.running()) {
    world_.values.on_answered(change, ChangeFate::kRefused);
    return change;
  }
  const auto take = [this, change, machine](const config::Verdict& verdict) {
    if (!world_.node(machine).running()) return;
    const ChangeFate fate = fate_in(verdict);
    const char* const how = fate == ChangeFate::kDone      ? " is done: "
                            : fate == ChangeFate::kRefused ? " is refused: "
                                                           : " is uncertain: ";
    world_.trace(machine, change_text(change) + how + verdict.why);
    world_.values.on_answered(change, fate);
    // A node is most likely to lack the change at this moment.
    world_.scheduler.after(0, [this] {
      for (std::size_t i = 0; i < world_.size() && world_.traffic.writing; ++i) write(i);
    });
  };
  config::Request request;
  request.step = config::Request::Step::kCommit;
  request.values = config::ValuesChange{values, "an operator"};
  node.tell(
      [request, take](Group& group) { group.config().request(request, kChangeWithin, take); });
  watch(change, machine, node.boot());
  return change;
}

void ValuesOperator::watch(std::size_t change, std::size_t machine, std::uint64_t boot) {
  if (world_.values.fate_of(change) != ChangeFate::kOpen) return;
  const Node& node = world_.node(machine);
  if (!node.running() || node.boot() != boot) {
    world_.trace(machine, change_text(change) + " is uncertain: the node is gone");
    return world_.values.on_answered(change, ChangeFate::kUncertain);
  }
  world_.scheduler.after(ms(100), [this, change, machine, boot] { watch(change, machine, boot); });
}

void ValuesOperator::write(std::size_t machine) { world_.writers.write_inheriting(machine, 100); }

void ValuesOperator::any() {
  Random& random = world_.random;
  for (int count = random.chance(0.2) ? 2 : 1; count > 0; --count) {
    const std::size_t machine = random.below(world_.size());
    set(machine, any_change());
  }
}

ClusterValues ValuesOperator::any_change() {
  Random& random = world_.random;
  const std::uint64_t kind = random.below(20);
  ClusterValues values = kind < 8    ? durability_of(Durability::kQuorum)
                         : kind < 11 ? durability_of(Durability::kAsync)
                         : kind < 12 ? ClusterValues{{kDurabilityKey, ""}}
                                     : any_tuning();
  // No other change has this value, so the judge sees whether this very change has taken effect.
  if (random.chance(0.7))
    values["reads.lag_bytes_max"] = std::to_string(16 * kMiB + 1 + world_.values.asked());
  return values;
}

ClusterValues ValuesOperator::any_tuning() {
  Random& random = world_.random;
  const Plan& plan = world_.plan;
  const auto number = [&](std::int64_t least, std::int64_t most) {
    return random.chance(0.2) ? "" : std::to_string(random.between(least, most));
  };
  if (plan.changes_partition && random.chance(0.7))
    return {{kPartitionKey, random.chance(0.6) ? "\"merge\"" : "\"pause\""}};
  // A switchover would be a second fault, or an election in a run that may have none.
  if (plan.trouble == Trouble::kChaos && random.chance(0.3)) {
    const std::string node = world_.name_of(random.below(world_.size()));
    return {{"cluster.prefer", random.chance(0.3) ? "" : "[\"" + node + "\"]"}};
  }
  switch (random.below(4)) {
    case 0:
      return {{"reads.wait_ms", number(0, 20)}};
    case 1:
      return {{"reads.lag_ms_max", number(400, 5000)}};
    case 2:  // These two ranges overlap, so some changes must be refused.
      return {{"back_pressure.start_ms", number(500, 6000)}};
    default:
      return {{"back_pressure.full_ms", number(2000, 8000)}};
  }
}

}  // namespace azimuth::sim
