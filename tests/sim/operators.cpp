#include "tests/sim/operators.h"

#include <utility>

#include "proxy/group/group.h"
#include "tests/sim/world.h"

namespace azimuth::sim {

namespace {

using config::Verdict;
using ConfigStep = config::Request::Step;

// How long a request to prepare or commit a change may wait for its verdict. The product takes this
// limit from the setting hold.timeout_ms.
constexpr Duration kVerdictWithin = seconds(5);
constexpr Time kCommandWithin = seconds_of(5);
constexpr std::size_t kOperatorsMost = 8;
constexpr Time kForever = seconds_of(3600);

// Passes `request` to the node's ConfigKeeper, and calls `take` with the verdict. If the node's
// process ends first, `take` is never called.
void ask_config(Node& node, const config::Request& request, const ConfigKeeper::TakeVerdict& take) {
  node.tell([&node, request, take](Group& group) {
    group.config().request(request, kVerdictWithin, [&node, take](const Verdict& verdict) {
      node.work_later(us(20), [take, verdict] { take(verdict); });
    });
  });
}

config::Command command_of(const config::Name& name, bool deletes, ChangeId id) {
  if (name.kind == config::Kind::kCommand) return config::split(name.text, ' ');
  return command_that_sets(name, deletes ? std::nullopt : std::optional(id));
}

}  // namespace

void Operators::save(std::size_t machine) {
  const config::Command command = world_.server(0).users.save_command();
  begin({machine, {config::Kind::kCommand, command[0] + " " + command[1]}});
}

void Operators::align(std::size_t machine) {
  world_.trace(machine, "is told to align");
  ask_config(world_.node(machine), {ConfigStep::kCommit, {.align = true}}, [](const Verdict&) {});
}

void Operators::any() {
  if (open_.size() >= kOperatorsMost) return;
  const std::size_t machine = world_.random.below(world_.size());
  const config::Name user{config::Kind::kUser, world_.random.chance(0.5) ? "ann" : "bob"};
  const std::uint64_t kind = world_.random.below(10);
  if (kind == 0) return save(machine);
  if (kind == 1) return remove(machine, user);
  if (kind < 4) return set(machine, {config::Kind::kSetting, "maxmemory"});
  set(machine, user);
  // Sometimes a second operator changes the same user at the same time.
  if (kind < 6) set(world_.random.below(world_.size()), user);
}

ChangeId Operators::change_directly(const config::Name& name, bool deletes, bool saves) {
  const ChangeId id = world_.user_checker.new_change(name, deletes);
  ++unanswered_;
  for (std::size_t machine = 0; machine < world_.size(); ++machine) {
    RedisServer& server = world_.server(machine);
    if (server.redis() == nullptr) continue;
    world_.trace(machine, "change " + std::to_string(id) + " of " + name.text + " runs directly");
    server.users.execute(command_of(name, deletes, id));
    if (saves) server.users.execute(server.users.save_command());
  }
  return id;
}

void Operators::begin(Attempt attempt) {
  const std::uint64_t number = ++attempts_;
  Node& node = world_.node(attempt.machine);
  attempt.boot = node.boot();
  attempt.give_up = world_.scheduler.now() + kForever;
  open_[number] = attempt;
  world_.scheduler.after(ms(100), [this, number] { watch(number); });
  ask_config(node, {ConfigStep::kPrepare, {{attempt.name}}},
             [this, number](const Verdict& verdict) {
               if (!open_.contains(number)) return;
               if (verdict.kind != Verdict::Kind::kDone) return repeat(number, verdict.why);
               Attempt& prepared = open_.at(number);
               prepared.prepared = verdict;
               prepared.give_up = world_.scheduler.now() + kCommandWithin;
               send(number, prepared);
             });
}

void Operators::watch(std::uint64_t number) {
  const auto found = open_.find(number);
  if (found == open_.end()) return;
  const Attempt& attempt = found->second;
  const Node& node = world_.node(attempt.machine);
  if (!node.running() || node.boot() != attempt.boot) return repeat(number, "the node is gone");
  if (world_.scheduler.now() >= attempt.give_up) return repeat(number, "no reply");
  world_.scheduler.after(ms(100), [this, number] { watch(number); });
}

void Operators::repeat(std::uint64_t number, const std::string& why) {
  auto open = open_.extract(number);
  if (open.empty()) return;
  Attempt& attempt = open.mapped();
  world_.trace(attempt.machine, "an operator repeats " + attempt.name.text + ": " + why);
  attempt.machine = world_.random.below(world_.size());
  begin(attempt);
}

void Operators::pass_on(std::size_t from, std::size_t to, std::uint64_t boot,
                        std::function<void()> happen) {
  if (!world_.network.open(from, to)) return;
  world_.scheduler.after(from == to ? us(20) : world_.network.delay(from, to),
                         [this, to, boot, happen = std::move(happen)] {
                           Node& node = world_.node(to);
                           if (node.boot() == boot) node.work_later(0, happen);
                         });
}

// Sends the operator's command to the primary. Like a client's write, the command waits and is
// retried until some primary accepts it. The primary may have changed since the kPrepare request in
// begin().
void Operators::send(std::uint64_t number, const Attempt& attempt) {
  if (!open_.contains(number)) return;
  Node& node = world_.node(attempt.machine);
  const auto hold = [this, number, attempt] {
    world_.node(attempt.machine).work_later(ms(30), [this, number, attempt] {
      send(number, attempt);
    });
  };
  if (node.view().leader.empty() || !node.view().leader_ready) return hold();
  const std::size_t to = world_.index_of(node.view().leader);
  pass_on(attempt.machine, to, world_.node(to).boot(),
          [this, number, attempt, to, hold, epoch = node.view().epoch] {
            const Node& leader = world_.node(to);
            const FakeRedis* const redis = world_.server(to).redis();
            if (leader.lease_holds(epoch) && !leader.view().handing_over && redis != nullptr &&
                leader.promoted(*redis)) {
              return run(number, attempt, to);
            }
            pass_on(to, attempt.machine, attempt.boot, hold);
          });
}

// Runs the command at the primary's Redis. If that Redis is paused, the command runs when it
// resumes, even if the operator has stopped waiting by then.
void Operators::run(std::uint64_t number, const Attempt& attempt, std::size_t primary) {
  const auto execute = [this, number, attempt, primary,
                        boot = world_.node(primary).boot()](FakeRedis&) {
    const ChangeId id = world_.user_checker.new_change(attempt.name, attempt.deletes);
    ++unanswered_;
    world_.trace(primary, "change " + std::to_string(id) + " of " + attempt.name.text +
                              (attempt.deletes ? " runs, a deletion" : " runs"));
    world_.server(primary).users.execute(command_of(attempt.name, attempt.deletes, id));
    pass_on(primary, primary, boot, [this, number, attempt, primary, id] {
      pass_on(primary, attempt.machine, attempt.boot,
              [this, number, attempt, id] { commit(number, attempt, id); });
    });
  };
  world_.server(primary).post(world_.random.between(us(10), us(80)), execute);
}

void Operators::commit(std::uint64_t number, const Attempt& attempt, ChangeId id) {
  const auto found = open_.find(number);
  if (found == open_.end()) return;
  Node& node = world_.node(attempt.machine);
  if (node.view().epoch != attempt.prepared.epoch) return repeat(number, "the primary has moved");
  found->second.give_up = world_.scheduler.now() + kForever;
  ask_config(
      node,
      {ConfigStep::kCommit, {{attempt.name}}, attempt.prepared.leader, attempt.prepared.generation},
      [this, number, attempt, id](const Verdict& verdict) {
        if (verdict.kind != Verdict::Kind::kDone) return repeat(number, verdict.why);
        open_.erase(number);
        --unanswered_;
        world_.trace(attempt.machine, "change " + std::to_string(id) + " is answered");
        if (attempt.name.kind == config::Kind::kCommand) return;
        world_.user_checker.on_answered(attempt.name, id);
      });
}

}  // namespace azimuth::sim
