#include "tests/sim/user_checker.h"

#include <algorithm>

#include "conf/split_epoch.h"
#include "tests/sim/world.h"

namespace azimuth::sim {

namespace {

std::string as_of(const config::Name& name, ChangeId id) {
  return name.text + " as of change " + std::to_string(id);
}

}  // namespace

ChangeId UserChecker::new_change(const config::Name& name, bool deletes) {
  ++last_;
  if (deletes) deleted_[name] = last_;
  return last_;
}

void UserChecker::on_answered(const config::Name& name, ChangeId id) {
  answered_[name] = std::max(answered_[name], id);
  for (std::size_t machine = 0; machine < world_.size(); ++machine) check(machine);
}

ChangeId UserChecker::age_of(const UserTable& table, const config::Name& name) const {
  if (const auto found = table.find(name); found != table.end()) return found->second;
  const auto deleted = deleted_.find(name);
  return deleted == deleted_.end() ? 0 : deleted->second;
}

void UserChecker::check(std::size_t machine) {
  const Node& node = world_.node(machine);
  const FakeRedis* const redis = world_.server(machine).redis();
  if (answered_.empty() || given_up_ || redis == nullptr || !node.running()) return;
  const GroupView& view = node.view();
  if (!view.leader_ready || view.leader.empty() || is_split_epoch(view.epoch)) return;
  // A Redis that has just restarted is exempt, because azimuth sends it no write and no read until
  // the node has identified the new process.
  const bool writes = node.lease_holds(view.epoch) && node.promoted(*redis);
  const bool reads = view.leader != node.setup().id && node.now() < node.reads_until() &&
                     node.facts().run_id == redis->run_id();
  if (!writes && !reads) return;
  for (const auto& [name, answered] : answered_) {
    const ChangeId has = age_of(world_.server(machine).users.table(), name);
    if (has >= answered) continue;
    return world_.fail(machine, "I12",
                       (writes ? "takes writes with " : "may answer reads with ") +
                           as_of(name, has) + ", and " + std::to_string(answered) +
                           " was answered");
  }
}

void UserChecker::on_applied(std::size_t machine, const UserTable& before) {
  if (given_up_) return;
  for (const auto& [name, direct] : direct_) {
    const ChangeId has = age_of(world_.server(machine).users.table(), name);
    if (has >= direct || has == age_of(before, name)) continue;
    world_.fail(machine, "I12",
                "gives back " + as_of(name, has) + ", which change " + std::to_string(direct) +
                    " replaced directly at each Redis");
  }
  check(machine);
}

}  // namespace azimuth::sim
