#include "tests/sim/members.h"

#include <algorithm>

#include "health/leadership/era.h"
#include "tests/sim/world.h"

namespace azimuth::sim {

namespace {

constexpr Time kAgain = ms(2);
constexpr Time kPatience = seconds_of(15);

}  // namespace

std::uint64_t Members::ask(std::size_t machine, Wish::Kind kind, const std::string& node) {
  const std::uint64_t id = ++last_;
  const char* const what = kind == Wish::Kind::kAdd             ? "is asked to let in "
                           : kind == Wish::Kind::kRemove        ? "is asked to take out "
                           : kind == Wish::Kind::kLoseConfirmed ? "is asked to give up "
                                                                : "is asked for the region ";
  world_.trace(machine, what + node);
  if (kind == Wish::Kind::kAdd) {
    out_.erase(node);
    adds_[node].push_back(id);
  }
  open_[id] = {machine, {kind, id, node}, world_.scheduler.now() + kPatience};
  ask_again(id);
  return id;
}

std::uint64_t Members::remove(std::size_t machine, std::size_t whom) {
  return ask(machine, Wish::Kind::kRemove, world_.node(whom).setup().id);
}

std::uint64_t Members::add(std::size_t machine, std::size_t whom) {
  return ask(machine, Wish::Kind::kAdd, world_.node(whom).setup().id);
}

void Members::ask_again(std::uint64_t id) {
  const auto found = open_.find(id);
  if (found == open_.end()) return;
  if (world_.scheduler.now() >= found->second.until) {
    open_.erase(found);
    return;
  }
  Asked& asked = found->second;
  if (asked.answer && asked.answer->has_value()) return on_answer(open_.extract(id).mapped());
  world_.scheduler.after(kAgain, [this, id] { ask_again(id); });
  Node& node = world_.node(asked.machine);
  if (!node.running() || std::exchange(asked.boot, node.boot()) == node.boot()) return;
  asked.follows_adds = follows_adds(asked.wish);
  asked.answer = node.ask(asked.wish.kind, asked.wish.node);
}

bool Members::follows_adds(const Wish& wish) {
  return std::ranges::all_of(adds_[wish.node], [&](std::uint64_t add) {
    return add < wish.id && answers_.contains(add) &&
           answers_[add].kind != OperationResult::Kind::kUnknown;
  });
}

const std::string* Members::answer(std::uint64_t id) const {
  const auto found = answers_.find(id);
  return found == answers_.end() ? nullptr : &found->second.text;
}

void Members::on_answer(const Asked& asked) {
  const Wish& wish = asked.wish;
  const std::string& why_not = (answers_[wish.id] = **asked.answer).text;
  world_.trace(asked.machine,
               "is told of " + wish.node + ": " + (why_not.empty() ? "done" : why_not));
  const GroupState* const state = world_.node(asked.machine).state();
  if (!why_not.empty() || state == nullptr) return;
  // A request to add the node that overlaps this one may take effect after it, even if that request
  // began and was answered first.
  const bool settled = asked.follows_adds && follows_adds(wish);
  // A sidecar keeps no electorate, so only the epoch that it follows shows its era.
  const std::uint64_t version = state->electorate.version;
  if (wish.kind == Wish::Kind::kRemove && settled)
    out_[wish.node] = era_of(version != 0 ? version : world_.node(asked.machine).view().epoch);
}

void Members::on_done(std::size_t leader) {
  const GroupState* state = world_.node(leader).state();
  const GroupState* saved = world_.node(leader).on_disk();
  if (state == nullptr || world_.checker.majority_forgot()) return;
  if (saved == nullptr || saved->electorate != state->electorate) return;  // it tells nobody
  std::size_t know = 0;
  for (const std::string& voter : state->electorate.voters) {
    const GroupState* disk = world_.node(world_.index_of(voter)).on_disk();
    if (disk == nullptr || !state->electorate.newer_than(disk->electorate)) ++know;
  }
  if (know < state->electorate.majority())
    world_.fail(leader, "I1", "says that the members are changed, and no majority knows");
}

void Members::on_lease(std::size_t leader) {
  if (out_.empty() || world_.checker.majority_forgot()) return;
  const Electorate& electorate = world_.node(leader).view().electorate;
  for (const auto& [node, era] : out_) {
    if (electorate.has(node) && era == era_of(electorate.version))
      world_.fail(leader, "I1", "leads with the vote of " + node + ", which was taken out");
  }
}

void Members::any() {
  const std::size_t machine = world_.random.below(world_.size());
  const std::size_t whom = world_.random.below(world_.size());
  const GroupState* state = world_.node(machine).state();
  const bool is_out = state != nullptr && state->electorate.removes(world_.node(whom).setup().id);
  if (is_out)
    add(machine, whom);
  else
    remove(machine, whom);
}

void Members::let_all_in() {
  open_.clear();
  world_.scheduler.after(ms(300), [this] { let_all_in(); });
  const auto leader = world_.leader();
  if (!leader) return;
  const std::vector<std::string> removed = world_.node(*leader).view().electorate.removed;
  for (const std::string& node : removed) ask(*leader, Wish::Kind::kAdd, node);
  for (std::size_t i = 0; i < world_.size(); ++i) {
    if (world_.node(i).view().why.text().find("data of unknown origin") != std::string::npos)
      empty(i);
  }
}

// What the message asks of an operator: a Redis that has restarted while its node was out may hold
// anything, unless it remembers its lineage.
void Members::empty(std::size_t machine) {
  world_.trace(machine, "its redis is started anew and empty, by an operator");
  world_.server(machine).kill();
  world_.server(machine).lose_disk();
  world_.starter(machine).restart_redis();
}

}  // namespace azimuth::sim
