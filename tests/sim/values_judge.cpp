#include "tests/sim/values_judge.h"

#include <algorithm>
#include <format>

#include "conf/cluster_values.h"
#include "health/leadership/era.h"
#include "tests/sim/world.h"

namespace azimuth::sim {
namespace {

// A request may wait this long in a paused node's socket, after its sender has stopped waiting.
constexpr Time kLateChangeWithin = seconds_of(15);

std::string value_in(const ClusterValues& values, const std::string& key) {
  const auto found = values.find(key);
  return found == values.end() ? "" : found->second;
}

bool asks_for(const ClusterValues& values, const std::string& key, const std::string& value) {
  return values.contains(key) && values.at(key) == value;
}

}  // namespace

ClusterValues durability_of(Durability durability) {
  return {{kDurabilityKey, durability == Durability::kQuorum ? "\"quorum\"" : "\"async\""}};
}

// --- changes -------------------------------------------------------------------------------------

std::size_t ValuesJudge::on_asked(ClusterValues values) {
  changes_.push_back({.values = std::move(values), .asked = world_.scheduler.now()});
  return changes_.size() - 1;
}

void ValuesJudge::on_answered(std::size_t change, ChangeFate fate) {
  changes_[change].fate = fate;
  changes_[change].ended = world_.scheduler.now();
  check_shown();
}

void ValuesJudge::on_turn(std::size_t machine) {
  if (!world_.plan.changes_values) return;
  const Node& node = world_.node(machine);
  has_lost_region_ |= era_of(node.view().epoch) > 0;
  Sight& sight = sights_[machine];
  if (sight.boot != node.boot()) sight = {.boot = node.boot(), .version = {}};
  const bool uses_quorum = std::ranges::all_of(node.settings_in_use(), [](const Settings* each) {
    return each->listen.front().durability == Durability::kQuorum;
  });
  sight.quorum_since =
      uses_quorum ? std::min(sight.quorum_since, world_.scheduler.now()) : Sight().quorum_since;

  if (std::exchange(sight.version, node.values_version()) == node.values_version()) return;
  for (const auto& [key, value] : node.values()) shown_.try_emplace({key, value}, machine);
  check_shown();
  if (sight.version <= newest_version_) return;
  note_late_changes(node.values());
  newest_version_ = sight.version;
  newest_ = node.values();
}

// The only voter is a majority by itself, so nobody else need have its later changes.
void ValuesJudge::on_disk_put_back(std::size_t machine) {
  const GroupState* const disk = world_.node(machine).on_disk();
  has_lost_only_copy_ |=
      disk != nullptr && disk->electorate.voters == std::vector{world_.name_of(machine)};
}

// A change with an uncertain answer may take effect after that answer, and so after later changes.
void ValuesJudge::note_late_changes(const ClusterValues& values) {
  const Time now = world_.scheduler.now();
  for (Change& change : changes_) {
    if (change.fate != ChangeFate::kUncertain || now - change.ended > kLateChangeWithin) continue;
    for (const auto& [key, value] : change.values) {
      if (value_in(values, key) == value && value_in(newest_, key) != value) change.ended = now;
    }
  }
}

void ValuesJudge::check_shown() {
  for (const auto& [setting, machine] : shown_) {
    const std::string &key = setting.first, &value = setting.second;
    const auto explains = [&](const Change& each) {
      return each.fate != ChangeFate::kRefused && asks_for(each.values, key, value);
    };
    if (value.empty() || std::ranges::any_of(changes_, explains)) continue;
    return world_.fail(
        machine, "I21",
        std::format("has had {} = {}, which no accepted change asks for", key, value));
  }
}

// The survivors of a lost region, like voters that have lost their disks, may lack any change.
bool ValuesJudge::has_given_up() const {
  return has_lost_region_ || has_lost_only_copy_ || world_.checker.majority_forgot();
}

// Returns each value that the cluster may have had for `key` from `since` until now.
std::set<std::string> ValuesJudge::possible(const std::string& key, Time since) const {
  Time replaced_before = -1;
  for (const Change& change : changes_) {
    if (change.fate == ChangeFate::kDone && change.ended <= since && change.values.contains(key))
      replaced_before = std::max(replaced_before, change.asked);
  }
  std::set<std::string> values;
  if (replaced_before < 0) values.emplace();
  for (const Change& change : changes_) {
    if (change.fate == ChangeFate::kRefused || change.ended < replaced_before) continue;
    if (change.values.contains(key)) values.insert(change.values.at(key));
  }
  return values;
}

// --- clients -------------------------------------------------------------------------------------

bool ValuesJudge::is_quorum_since(Time since) const {
  if (changes_.empty() || has_given_up()) return false;
  const std::set<std::string> values = possible(kDurabilityKey, since);
  return values.size() == 1 &&
         asks_for(durability_of(Durability::kQuorum), kDurabilityKey, *values.begin());
}

bool ValuesJudge::on_ack(std::size_t machine, Time asked) {
  if (!world_.plan.changes_values) return false;
  if (const std::optional<Durability> own = world_.node(machine).setup().durability)
    return *own == Durability::kQuorum;
  if (!is_quorum_since(asked)) return false;
  ++judged_[machine];
  return true;
}

// A node that has missed the change cannot know that its reads need a lease.
bool ValuesJudge::owes_fresh_read(std::size_t machine, Time asked) const {
  const auto sight = sights_.find(machine);
  return sight != sights_.end() && sight->second.boot == world_.node(machine).boot() &&
         sight->second.quorum_since < asked;
}

// A node that is still joining, or lies behind a lossy line, fails requests without any change.
void ValuesJudge::on_failed(std::size_t machine, Time asked, std::string_view how) {
  const Plan& plan = world_.plan;
  if (!plan.changes_values || !world_.calm_since || asked < *world_.calm_since) return;
  if (plan.machines[machine].joins_late || plan.has_far_regions) return;
  world_.fail(machine, "calm", "only values have changed, and a client gets " + std::string(how));
}

// --- the end -------------------------------------------------------------------------------------

std::string ValuesJudge::why_not_in_force() const {
  if (changes_.empty() || has_given_up()) return {};
  const std::optional<std::size_t> leader = world_.leader();
  if (!leader) return "there is no leader";
  const ClusterValues& values = world_.node(*leader).values();
  for (const Change& change : changes_) {
    if (change.fate == ChangeFate::kOpen) return "a change gets no answer";
    for (const auto& [key, value] : change.values) {
      if (!possible(key, world_.scheduler.now()).contains(value_in(values, key)))
        return "the leader has " + key + " = " + value_in(values, key) + ", which was replaced";
    }
  }
  for (std::size_t machine = 0; machine < world_.size(); ++machine) {
    for (const Settings* settings : world_.node(machine).settings_in_use()) {
      if (settings->from_cluster != values) return world_.name_of(machine) + " uses other values";
    }
  }
  return {};
}

std::uint64_t ValuesJudge::judged() const {
  std::uint64_t sum = 0;
  for (const auto& [machine, count] : judged_) sum += count;
  return sum;
}

std::uint64_t ValuesJudge::judged_at(std::size_t machine) const {
  return judged_.contains(machine) ? judged_.at(machine) : 0;
}

std::uint64_t ValuesJudge::done() const {
  return static_cast<std::uint64_t>(std::ranges::count(changes_, ChangeFate::kDone, &Change::fate));
}

}  // namespace azimuth::sim
