#include "tests/sim/world.h"

#include <algorithm>
#include <charconv>
#include <cstdio>

#include "conf/split_epoch.h"

namespace azimuth::sim {

World::World(const Plan& of, bool verbose)
    : Simulation(of.seed, of.machines.size() + 1, verbose), checker(*this), plan(of) {
  network.weather = of.weather;
  for (const SickLine& line : of.lines) network.sicken(line);
  for (std::size_t i = 0; i < of.machines.size(); ++i) {
    const MachinePlan& machine = of.machines[i];
    network.regions.push_back(machine.node.region);
    servers_.push_back(std::make_unique<RedisServer>(*this, i, machine.redis));
    starters_.emplace_back(*this, i);
    nodes_.push_back(std::make_unique<Node>(*this, i, machine.node, machine.clock));
  }
  copies_take = of.copies_take;
  servers_.push_back(
      std::make_unique<RedisServer>(*this, source(), RedisSetup{.boots_fenced = false}));
  if (of.has_source) server(source()).start();
}

void World::start_chasers(double share) {
  chased_share_ = share;
  for (std::size_t i = chasers_.size(); i < size(); ++i)
    chasers_.emplace_back(*this, traffic, i, !plan.changes_values || (plan.seed + i) % 2 == 0);
}

void World::refuse_checkpoints(RefusedCheckpoints which) {
  constexpr std::array<std::string_view, 3> kNames = {"none", "libraries", "all"};
  trace(0, "refused checkpoints: " + std::string(kNames.at(static_cast<std::size_t>(which))));
  refused_checkpoints = which;
  has_refused_all_checkpoints_ |= which == RefusedCheckpoints::kAll;
}

void World::start(std::size_t index) {
  if (procedures.is_away(index)) return;
  if (member(index)) starter(index).start_machine();
  if (!node(index).running()) checker.on_start(index);
  node(index).start();
}

std::optional<std::size_t> World::leader() const {
  std::optional<std::size_t> found;
  for (std::size_t i = 0; i < size(); ++i) {
    const std::uint64_t epoch = nodes_[i]->view().epoch;
    if (nodes_[i]->view().leading && nodes_[i]->lease_holds(epoch) && !is_split_epoch(epoch))
      found = i;
  }
  return found;
}

bool World::whole() const { return why_not_whole().empty(); }

std::string World::why_not_whole(bool all_run) const {
  const std::optional<std::size_t> primary = leader();
  if (!primary) {
    std::string text = "no leader:";
    for (const auto& node : nodes_) {
      text +=
          " " + node->setup().id + (node->running() ? ": " + node->view().why.text() : " is down");
      text += ";";
    }
    return text;
  }
  const GroupView& view = nodes_[*primary]->view();
  if (!view.leader_ready) return "the leader is not ready";
  for (std::size_t i = 0; i < size(); ++i) {
    const Node& node = *nodes_[i];
    const std::string& id = node.setup().id;
    if (!node.running() && all_run) return id + " is down";
    if (!node.running() || (!all_run && view.electorate.removes(id))) continue;
    if (node.view().epoch != view.epoch || node.view().leader != view.leader) {
      return id + " is in epoch " + std::to_string(node.view().epoch) + " of " +
             node.view().leader + " and not in " + std::to_string(view.epoch) + " of " +
             view.leader + ": " + node.view().why.text();
    }
    if (i == *primary || !member(i)) continue;
    const LocalRedis& redis = node.facts();
    if (redis.done != OrderKind::kFollow || redis.done_epoch != view.epoch) {
      return "the Redis of " + id + " does not follow: " + node.view().why.text();
    }
  }
  return {};
}

std::size_t World::index_of(std::string_view id) const {
  std::size_t index = 0;
  id.remove_prefix(std::min(id.find_first_of("0123456789"), id.size()));
  std::from_chars(id.data(), id.data() + id.size(), index);
  return index;
}

std::string World::name_of(std::size_t machine) const {
  return machine == source() ? "src" : node(machine).setup().id;
}

std::shared_ptr<Wire> World::dial_primary(std::size_t machine, Address primary) {
  const auto link = std::make_shared<PrimaryLink>(*this, machine, primary);
  streams_[machine] = link;
  return link;
}

void World::cut_stream(std::size_t near) {
  if (const auto link = streams_[near].lock()) link->cut();
}

void World::delay_stream(std::size_t near, Time how_long) {
  trace(near, "its replica is slow");
  if (const auto link = streams_[near].lock()) link->delay(scheduler.now() + how_long);
}

std::optional<Time> World::follows_within(std::size_t machine, Time asked) const {
  if (!calm_since || asked < *calm_since) return std::nullopt;
  const std::optional<std::size_t> primary = leader();
  if (!primary || node(*primary).setup().region != node(machine).setup().region)
    return std::nullopt;
  return ms(20) + 2 * (network.weather.delay + network.weather.jitter);
}

void World::on_redis_gone(std::size_t) { procedures.leaver().on_redis_gone(); }

bool World::has_rival_primaries() const {
  const auto leads = [](const auto& each) {
    return each->running() && each->lease_holds(each->led_epoch());
  };
  return has_sides() && std::ranges::count_if(nodes_, leads) > 1;
}

// The source needs no lease. What it takes is to be in the first epoch.
std::uint64_t World::writable_epoch(std::size_t machine) const {
  if (machine == source()) return 1;
  return node(machine).lease_holds(epoch_at(machine)) ? epoch_at(machine) : 0;
}

std::optional<std::size_t> World::open_primary() const {
  const std::optional<std::size_t> found = leader();
  if (!found) return std::nullopt;
  const GroupView& view = node(*found).view();
  return view.leader_ready && !view.handing_over ? found : std::nullopt;
}

void World::on_full_sync(std::size_t machine, const Snapshot& incoming) {
  const DataSet& old = servers_[machine]->redis()->data();
  trace(machine, "full sync, " + std::to_string(incoming.data.count) + " writes over " +
                     std::to_string(old.count));
  if (!old.empty()) ++full_syncs_over_data_;
  const FakeRedis* const from = server(source()).redis();
  const bool is_restore = servers_[machine]->redis()->restoring();
  if (!is_restore && !procedures.leaver().has_left() &&
      (from == nullptr || from->replid() != incoming.replid || checker.elections() > 0))
    checker.on_full_sync(machine, old, incoming);
}

// After `azimuth leave`, a plain replica has no fence.
void World::on_fence_lifted(std::size_t machine) {
  if (procedures.leaver().has_left() && !server(machine).redis()->master()) return;
  checker.on_fence_lifted(machine);
}

void World::on_turn(std::size_t machine) {
  checker.on_turn(machine);
  fresh_reads.on_turn(machine);
  order.on_turn(machine);
  outcomes.on_turn(machine);
  user_checker.check(machine);
  values.on_turn(machine);
}

void World::on_users_changed(std::size_t machine, const UserTable& before) {
  trace(machine, "applies users or settings");
  user_checker.on_applied(machine, before);
}

void World::on_log(std::size_t machine, std::string_view line) {
  say(machine, line.substr(line.find("event=")));
  if (line.find(" level=debug ") != line.npos) return;
  line.remove_prefix(line.find("event="));
  procedures.on_step(machine, line);
  if (line.starts_with("event=member_removed ") || line.starts_with("event=member_added "))
    members.on_done(machine);
}

void World::on_executed(std::size_t machine, WriteId id, std::uint64_t epoch,
                        const Values& before) {
  if (machine == source()) return history.on_executed(machine, id, 0, before);
  checker.on_executed(machine, id, epoch, before);
}

void World::on_acked(std::size_t machine, WriteId id, bool quorum) {
  if (machine == source()) return checker.on_acked_by_source(id);
  checker.on_acked(machine, id, quorum && !procedures.leaver().has_left());
  if (!quorum) return;
  fresh_reads.on_acked(id);
  for (Chaser& chaser : chasers_) {
    if (random.chance(chased_share_)) chaser.chase(id);
  }
}

void World::trace_state() {
  for (std::size_t i = 0; i < size(); ++i) {
    const LocalRedis& redis = nodes_[i]->facts();
    const GroupState* state = nodes_[i]->state();
    if (state == nullptr) continue;
    std::string text =
        "state: promised " + std::to_string(state->promised) + " to " + state->promised_to +
        ", accepted " + std::to_string(state->accepted) + " of " + state->leader + ", electorate " +
        std::to_string(state->electorate.epoch) + "." + std::to_string(state->electorate.version);
    for (const std::string& voter : state->electorate.voters) text += " " + voter;
    text += state->forgetful ? ", forgetful" : "";
    const Position from = state->members.checkpoints_from;
    text += from == kNoLimit ? ", no checkpoints"
                             : ", checkpoints from " + std::to_string(from.epoch) + "." +
                                   std::to_string(from.offset);
    text += "; redis";
    text += redis.alive ? " alive" : " dead";
    text += redis.loading ? " loading" : "";
    text += redis.master ? " master" : redis.link_up ? " replica" : " replica without link";
    text += state->intact_run_id == redis.run_id ? " intact" : " not intact";
    text += ", done " + std::string(to_string(redis.done)) + " " +
            std::to_string(redis.done_epoch) + ", offset " + std::to_string(redis.offset);
    if (const FakeRedis* process = servers_[i]->redis()) {
      text += ", holds " + std::to_string(process->data().count) + ", checkpoint " +
              process->data().checkpoint_function + " " + process->data().checkpoint_value;
    }
    trace(i, text);
  }
}

void World::fail(std::size_t machine, std::string_view kind, std::string_view what) {
  // With the last voters' disks the group is gone, and one that was taken out may found another.
  if (!going() || (plan.changes_members && checker.majority_forgot())) return trace(machine, what);
  Simulation::fail(machine, kind, what);
  trace_state();
}

}  // namespace azimuth::sim
