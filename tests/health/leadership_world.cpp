#include "leadership_world.h"

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <utility>

#include "tests/catch.h"

namespace azimuth::test {
namespace {

constexpr std::int64_t kOrderMs = 3;  // a Redis needs to do what it is told
// Speaks only when it fails, so that the events before it are shown.
void expect(bool holds, const char* what) {
  if (!holds) FAIL(what);
}

constexpr std::int64_t kSuspectMs = 600;  // gossip needs to find a node dead

}  // namespace

std::uint64_t World::random() {
  random_ ^= random_ << 13U;
  random_ ^= random_ >> 7U;
  random_ ^= random_ << 17U;
  return random_;
}

Node& World::add(const std::string& id, bool member, std::uint32_t expect) {
  Node& node = nodes_[id];
  node.settings.cluster = "test";
  node.settings.node = id;
  node.settings.has_redis = member;
  node.settings.bootstrap_expect = expect;
  if (member) start_redis(id);
  return node;
}

void World::start(const std::string& id) {
  Node& node = nodes_.at(id);
  node.boot = next_id_++;
  node.machine = std::make_unique<Leadership>(node.settings, node.disk, node.boot, Instant{now_});
  std::erase_if(told_, [&](const auto& entry) { return entry.first.first == id; });
  reported_.erase(id);
  node.saving.reset();
  if (node.save_ms != 0) node.barrier.emplace(node.disk.value_or(GroupState{}));
  collect(id);
}

void World::slow_down_disk(const std::string& id, std::int64_t save_ms) {
  Node& node = nodes_.at(id);
  node.save_ms = save_ms;
  LeadershipOutbox so_far;
  so_far.order = node.redis.order;
  so_far.view_changed = true;
  node.barrier.emplace(node.machine->state()).add(so_far, node.machine->view());
}

void World::kill(const std::string& id) {
  // An interrupted save may have reached the disk or not.
  const std::optional<GroupState> saving = std::exchange(nodes_.at(id).saving, std::nullopt);
  if (saving && random() % 2 == 0) nodes_.at(id).disk = saving;
  nodes_.at(id).machine.reset();
  nodes_.at(id).down_since = now_;
}

void World::leave(const std::string& id) {
  nodes_.at(id).machine->on_rest(Instant{now_});
  collect(id);
  kill(id);
  nodes_.at(id).down_since = now_ - kSuspectMs;
}

void World::kill_redis(const std::string& id) {
  FakeRedis& redis = nodes_.at(id).redis;
  redis.alive = false;
  redis.words.clear();
}

void World::start_redis(const std::string& id, Words words) {
  FakeRedis fresh;
  fresh.run_id = "run" + std::to_string(next_id_++);
  fresh.replid = "own" + std::to_string(next_id_++);
  fresh.words = std::move(words);
  fresh.order = nodes_.at(id).redis.order;
  fresh.order_at = now_;
  nodes_.at(id).redis = std::move(fresh);
}

void World::start_redis_from_snapshot(const std::string& id, FakeRedis saved) {
  start_redis(id, std::move(saved.words));
  FakeRedis& redis = nodes_.at(id).redis;
  // A Redis that has neither led nor followed since its start still has the file that it loaded.
  redis.replid2 = saved.replid.starts_with("own") ? saved.replid2 : saved.replid;
  redis.second_offset = std::ssize(redis.words) + 1;
}

void World::start_redis_from_aof(const std::string& id, Words words) {
  start_redis(id, std::move(words));
  Node& node = nodes_.at(id);
  const Position end{node.disk->accepted, node.redis.words.size()};
  node.redis.checkpoints = {{node.disk->founding, end, {}, end.offset}};
}

void World::cut(const std::string& a, const std::string& b) {
  cuts_.emplace(std::pair(a, b), now_);
  cuts_.emplace(std::pair(b, a), now_);
}

void World::isolate(const std::string& id) {
  for (const auto& [other, node] : nodes_)
    if (other != id) cut(id, other);
}

bool World::linked(const std::string& a, const std::string& b) const {
  return cuts_.count({a, b}) == 0;
}

// Reports a step of `id`, and returns whether the same process still runs there afterwards.
bool World::survives(Step::Kind kind, const std::string& id, const GroupMessage* message) {
  if (!on_step) return true;
  const Node& node = nodes_.at(id);
  const std::uint64_t boot = node.boot;
  on_step({kind, id, message});
  return node.machine && node.boot == boot;
}

// The result has a `save` if that save ends now.
LeadershipOutbox World::pass_barrier(Node& node, LeadershipOutbox outbox) const {
  node.barrier->add(std::move(outbox), node.machine->view());
  std::optional<GroupState> saved;
  if (node.saving && now_ >= node.saved_at) {
    saved.swap(node.saving);
    node.barrier->end_save();
  }
  if (std::optional<GroupState> next = node.barrier->take_save()) {
    node.saving = std::move(next);
    node.saved_at = now_ + node.save_ms;
  }
  LeadershipOutbox passed = node.barrier->take();
  passed.save = std::move(saved);
  return passed;
}

// What the machine has to say: saved first, then sent.
void World::collect(const std::string& id) {
  Node& node = nodes_.at(id);
  LeadershipOutbox out = node.machine->take_outbox();
  if (node.barrier) out = pass_barrier(node, std::move(out));
  if (out.save) {
    if (node.disk) {
      expect(out.save->promised >= node.disk->promised,
             "out.save->promised >= node.disk->promised");
      expect(out.save->accepted >= node.disk->accepted,
             "out.save->accepted >= node.disk->accepted");
    }
    expect(out.save->promised >= out.save->accepted, "out.save->promised >= out.save->accepted");
    Result<GroupState> again = decode_group_state(encode(*out.save));
    expect(again.ok(), "again.ok()");
    again->members = decode_members(encode(out.save->members));
    expect(*again == *out.save, "*again == *out.save");
    if (!survives(Step::Kind::kBeforeSave, id)) return;
    node.disk = std::move(out.save);
    if (!survives(Step::Kind::kAfterSave, id)) return;
  }
  for (LeadershipOutbox::Send& send : out.sends) {
    if (filter && !filter(id, send.to, send.message)) continue;
    if (rewrite) rewrite(send.message);
    const std::string bytes = encode(send.message);
    Result<GroupMessage> message = decode_group_message(bytes);
    expect(message.ok(), "message.ok()");
    expect(*message == send.message, "*message == send.message");
    const auto drawn = static_cast<double>(random() % 1'000'000) / 1e6;
    if (drawn < loss || nodes_.count(send.to) == 0) continue;
    std::int64_t late =
        jitter == 0 ? 0 : static_cast<std::int64_t>(random() % static_cast<std::uint64_t>(jitter));
    for (const auto& [who, further] : away) late += who == id || who == send.to ? further : 0;
    letters_.emplace(now_ + delay + late, Letter{id, send.to, std::move(*message)});
    if (!survives(Step::Kind::kAfterSend, id, &send.message)) return;
  }
  node.results.insert(node.results.end(), out.results.begin(), out.results.end());
  for (const Event& event : out.events) {
    ++events_[event.name];
    if (std::getenv("AZIMUTH_LEADERSHIP_LOG"))
      std::cerr << now_ << " " << id << " " << event.name << " " << event.text << "\n";
    UNSCOPED_INFO(now_ << " " << id << " " << event.name << " " << event.text);
  }
  if (out.order != node.redis.order) {
    node.redis.order = out.order;
    node.redis.order_at = now_;
  }
  if (node.barrier && node.machine->set_saving(Instant{now_}, node.barrier->holds(),
                                               node.barrier->state().promised))
    collect(id);
}

// Takes the answer that comes at once out of the node's results. A wish that is passed on to the
// leader has no such answer, and counts as accepted.
Outcome World::ask(const std::string& asked, Wish::Kind kind, const std::string& node) {
  const std::uint64_t id = ++last_wish_;
  change_members(asked, kind, node, id);
  std::vector<WishResult>& results = nodes_.at(asked).results;
  const auto found = std::ranges::find(results, id, &WishResult::id);
  if (found == results.end()) return Done{};
  const WishResult answer = *found;
  results.erase(found);
  if (answer.accepted) return Done{};
  UNSCOPED_INFO(now_ << " " << asked << " refused: " << answer.text);
  return make_error(ErrorCode::kRefused, Fault::kClient, answer.text);
}

Outcome World::switch_over(const std::string& asked, const std::string& to) {
  return ask(asked, Wish::Kind::kSwitchOver, to);
}

void World::change_members(const std::string& asked, Wish::Kind kind, const std::string& node,
                           std::uint64_t id) {
  nodes_.at(asked).machine->ask(Instant{now_}, {kind, id, node});
  collect(asked);
}

void World::inject(const std::string& to, const std::string& from, const GroupMessage& message) {
  nodes_.at(to).machine->on_message(Instant{now_}, from, message, random());
  collect(to);
}

Outcome World::force(const std::string& asked, const std::string& to) {
  return ask(asked, Wish::Kind::kForce, to);
}

void World::deliver() {
  while (!letters_.empty() && letters_.begin()->first <= now_) {
    const Letter letter = std::move(letters_.begin()->second);
    letters_.erase(letters_.begin());
    Node& to = nodes_.at(letter.to);
    if (!to.machine || !linked(letter.from, letter.to)) continue;
    if (to.paused) {
      letters_.emplace(now_ + 1, letter);
      continue;
    }
    if (on_step) on_step({Step::Kind::kBeforeReceive, letter.to, &letter.message});
    to.machine->on_message(Instant{now_}, letter.from, letter.message, random());
    collect(letter.to);
  }
}

void World::gossip() {
  for (auto& [id, node] : nodes_) {
    if (!node.machine || node.paused) continue;
    for (auto& [other, peer] : nodes_) {
      if (other == id || (!peer.machine && peer.boot == 0)) continue;
      PeerFacts facts;
      const auto since = cuts_.find({other, id});
      facts.alive = peer.machine ? since == cuts_.end() || now_ - since->second < kSuspectMs
                                 : now_ - peer.down_since < kSuspectMs;
      facts.member = peer.settings.has_redis;
      facts.wants_vote = peer.settings.wants_vote;
      facts.has_state = peer.machine && peer.machine->state().electorate.version > 0;
      facts.release = with_format(peer.redis.release, 0);
      facts.redis_ready = peer.redis.alive;
      facts.redis_empty = peer.redis.words.empty();
      facts.redis_loading = peer.redis.alive && peer.redis.loading && peer.redis.copying;
      facts.keeps_nothing = keeps_nothing;
      facts.boot = peer.boot;
      facts.region = peer.settings.region;
      facts.epoch = peer.machine ? peer.machine->state().accepted : 0;
      facts.bootstrap_expect = peer.settings.bootstrap_expect;
      facts.impaired = impaired.contains(other);
      PeerFacts& told = told_[{id, other}];
      if (told == facts) continue;
      told = facts;
      node.machine->on_peer(Instant{now_}, other, facts);
      collect(id);
    }
    if (node.machine) node.machine->set_condition(Instant{now_}, impaired.contains(id), {});
  }
}

std::int64_t World::order_done_at(const std::string& id) const {
  const auto slow = slow_orders.find(id);
  return nodes_.at(id).redis.order_at + (slow == slow_orders.end() ? kOrderMs : slow->second);
}

// The Redis of `id` takes its leader's `words`, except the last ones if it lags.
void World::replicate(const std::string& id, const Words& words) {
  Words& own = nodes_.at(id).redis.words;
  const auto [dropped, lacking] = std::ranges::mismatch(own, words);
  for (auto word = dropped; word != own.end(); ++word) {
    if (acknowledged_.contains(*word) && std::ranges::count(words, *word) == 0 && words != backup)
      FAIL(id << " copies a leader without " << *word);
  }
  const auto is_under_way = [&](const std::string& word) {
    return lags.contains(id) && now_ < written_at_[word] + lags.at(id);
  };
  own.erase(dropped, own.end());
  own.insert(own.end(), lacking, std::find_if(lacking, words.end(), is_under_way));
}

void World::step_redis(const std::string& id) {
  FakeRedis& redis = nodes_.at(id).redis;
  if (!redis.alive || !nodes_.at(id).settings.has_redis) return;
  const bool is_fence = redis.order.kind == OrderKind::kFence && redis.fenced;
  const RedisOrder order = redis.trouble.empty() || is_fence ? redis.order : redis.done;
  if (now_ < order_done_at(id) || !nodes_.at(id).machine) return;
  const std::int64_t size = static_cast<std::int64_t>(redis.offset_before + redis.words.size());
  redis.link_up = false;
  redis.fenced = order.kind != OrderKind::kLead;
  switch (order.kind) {
    case OrderKind::kFence:
    case OrderKind::kStand:
      redis.done = order;
      break;
    case OrderKind::kLead:
      // Only a promotion moves the second id, so a snapshot that starts as a primary keeps its own.
      if (!redis.master) {
        redis.replid2 = redis.replid;
        redis.second_offset = size + 1;
      }
      if (!std::exchange(redis.master, true) || redis.replid.starts_with("own"))
        redis.replid = "lineage" + std::to_string(next_id_++);
      redis.done = order;
      break;
    case OrderKind::kFollow: {
      redis.master = false;
      const auto found = nodes_.find(order.leader);
      const FakeRedis& from = found->second.redis;
      const bool up = found->second.machine && !found->second.paused &&
                      found->second.view().lease_until > Instant{now_} && from.alive &&
                      !found->second.view().electorate.removes(id) && from.master &&
                      from.replid == order.replid && linked(id, order.leader) &&
                      linked(order.leader, id);
      if (!up || unreached.contains(order.leader)) break;
      if (redis.replid != from.replid) {
        redis.replid2 = std::exchange(redis.replid, from.replid);
        redis.second_offset = size + 1;
      }
      replicate(id, from.words);
      redis.link_up = true;
      redis.done = order;
      break;
    }
  }
}

void World::report_redis(const std::string& id) {
  Node& node = nodes_.at(id);
  if (!node.machine || node.paused || !node.settings.has_redis) return;
  const FakeRedis& redis = node.redis;
  LocalRedis facts;
  facts.alive = redis.alive;
  if (redis.alive) {
    facts.loading = redis.loading;
    facts.copying = redis.copying;
    facts.waits = redis.waits;
    facts.copies_broken = redis.copies_broken;
    facts.master = redis.master;
    facts.link_up = redis.link_up;
    facts.empty = redis.words.empty();
    facts.fenced = redis.fenced;
    facts.run_id = redis.run_id;
    facts.replid = redis.replid;
    facts.replid2 = redis.replid2;
    facts.second_offset = redis.second_offset;
    facts.offset = redis.offset_before + redis.words.size();
    facts.trouble = redis.trouble;
    facts.disk_trouble = redis.disk_trouble;
    facts.diverged = redis.diverged;
    facts.priority_zero = redis.priority_zero;
    facts.release = redis.release;
    facts.forgets_offset = has_aofs;
    facts.syncs_each_write = syncs_each_write;
    facts.keeps_nothing = keeps_nothing;
    if (redis.replid.starts_with("own")) facts.checkpoints = redis.checkpoints;
    if (writes_checkpoints && redis.done.kind == OrderKind::kLead)
      facts.last_checkpoint = {redis.done.epoch, facts.offset};
    if (reports_writes) facts.last_write = redis.last_write;
    if (reports_writes && writes_checkpoints) facts.confirmed_checkpoint = redis.confirmed;
    if (redis.done.kind == redis.order.kind && redis.done.epoch == redis.order.epoch) {
      facts.done = redis.done.kind;
      facts.done_epoch = redis.done.epoch;
    }
  }
  const auto found = reported_.find(id);
  constexpr std::int64_t kRoundMs = 50;
  facts.asked.at = Instant{now_};
  const bool known = found != reported_.end() && found->second == facts;
  const bool due =
      redis_rounds && redis.alive && known && now_ >= found->second.asked.at.ms + kRoundMs;
  if (known && !due) return;
  reported_[id] = facts;
  node.machine->on_redis(Instant{now_}, facts);
  collect(id);
}

void World::check() {
  std::set<std::string> leased;
  for (const auto& [id, node] : nodes_) {
    if (!node.machine) continue;
    const GroupView& view = node.view();
    if (view.lease_until <= Instant{now_}) continue;
    leased.insert(id);
    const auto [entry, first] = leaders_.emplace(view.epoch, id);
    expect(entry->second == id, "entry->second == id");
    highest_epoch_ = std::max(highest_epoch_, entry->first);
  }
  expect(leased.size() <= 1, "leased.size() <= 1");
}

bool World::majority_remembers_without(const std::string& id) const {
  const auto remember = std::count_if(nodes_.begin(), nodes_.end(), [&](const auto& entry) {
    const std::optional<GroupState>& disk = entry.second.disk;
    return entry.first != id && disk && disk->electorate.version > 0 && !disk->forgetful;
  });
  return static_cast<std::size_t>(remember) > nodes_.size() / 2;
}

bool World::has(const std::string& id, const std::string& word) const {
  const Words& words = nodes_.at(id).redis.words;
  return std::find(words.begin(), words.end(), word) != words.end();
}

void World::check_writes() {
  const auto copies = [&](const std::string& word) {
    return static_cast<std::size_t>(std::count_if(
        nodes_.begin(), nodes_.end(), [&](const auto& entry) { return has(entry.first, word); }));
  };
  std::erase_if(written_, [&](const auto& entry) {
    const auto& word = entry.first;
    const Written& at = entry.second;
    const Node& node = nodes_.at(at.by);
    if (!node.machine || node.view().epoch != at.epoch) return true;
    const GroupView& view = node.view();
    if (!view.leading || view.lease_until <= Instant{now_}) return true;
    // WAIT: the primary's own copy, and those of the replicas that count.
    const auto counted =
        std::count_if(view.counted.begin(), view.counted.end(),
                      [&](const std::string& id) { return id != at.by && has(id, word); });
    if (1 + static_cast<std::size_t>(counted) < view.quorum_copies || !view.allows_quorum)
      return false;
    acknowledged_.insert(word);
    FakeRedis& redis = nodes_.at(at.by).redis;
    const auto index = std::ranges::find(redis.words, word) - redis.words.begin();
    redis.confirmed = std::max(redis.confirmed, {at.epoch, static_cast<std::uint64_t>(index + 1)});
    return true;
  });
  const std::string led = leader();
  if (led.empty()) return;
  const std::pair ready(nodes_.at(led).view().epoch, nodes_.at(led).redis.run_id);
  if (ready == last_ready_ || nodes_.at(led).redis.words == backup) return;
  last_ready_ = ready;
  std::erase_if(acknowledged_, [&](const std::string& word) { return copies(word) == 0; });
  for (const std::string& word : acknowledged_) {
    if (!has(led, word)) FAIL(led << " leads epoch " << ready.first << " without " << word);
  }
}

void World::run(std::int64_t ms) {
  for (const std::int64_t end = now_ + ms; now_ < end;) {
    ++now_;
    deliver();
    gossip();
    for (auto& [id, node] : nodes_) {
      step_redis(id);
      report_redis(id);
      if (!node.machine || node.paused) continue;
      if (node.saving && now_ >= node.saved_at) collect(id);
      if (node.view().handing_over && handed_over_drains) {
        node.machine->on_drained(Instant{now_});
        collect(id);
      }
      if (node.machine->next_wakeup() > Instant{now_}) continue;
      node.machine->on_tick(Instant{now_}, random());
      collect(id);
    }
    if (checks_leases) check();
    check_writes();
  }
}

void World::run_to_next_event(std::int64_t most_ms) {
  std::int64_t due = now_ + most_ms;
  if (!letters_.empty()) due = std::min(due, letters_.begin()->first);
  for (const auto& [id, node] : nodes_) {
    if (!node.machine) continue;
    due = std::min(due, node.machine->next_wakeup().ms);
    const auto seen = reported_.find(id);
    const bool is_seen = seen != reported_.end() && seen->second.run_id == node.redis.run_id;
    if (node.settings.has_redis && node.redis.alive && !is_seen) due = now_;
    if (order_done_at(id) > now_) due = std::min(due, order_done_at(id));
  }
  now_ = std::max(now_, due - 1);
  run(1);
}

bool World::run_until(const std::function<bool()>& condition, std::int64_t ms) {
  for (const std::int64_t end = now_ + ms; now_ < end; run(1))
    if (condition()) return true;
  return condition();
}

std::string World::leader() const {
  for (const auto& [id, node] : nodes_) {
    if (node.machine && !node.paused && node.view().leading && node.view().leader_ready &&
        !node.redis.fenced && node.view().lease_until > Instant{now_})
      return id;
  }
  return {};
}

bool World::settled() const {
  const std::string led = leader();
  if (led.empty()) return false;
  const FakeRedis& primary = nodes_.at(led).redis;
  for (const auto& [id, node] : nodes_) {
    if (id == led || !node.machine) continue;
    if (node.view().leader != led || !node.view().leader_ready) return false;
    if (!node.settings.has_redis || !node.redis.alive) continue;
    if (!node.redis.link_up || node.redis.words != primary.words) return false;
    if (node.machine->state().intact_run_id != node.redis.run_id) return false;
  }
  return true;
}

bool World::run_until_settled(std::int64_t ms) {
  return run_until([&] { return settled(); }, ms);
}

bool World::write(const std::string& word) {
  const std::string led = leader();
  if (led.empty() || nodes_.at(led).view().handing_over) return false;
  FakeRedis& redis = nodes_.at(led).redis;
  redis.words.push_back(word);
  redis.last_write = {nodes_.at(led).view().epoch, redis.offset_before + redis.words.size()};
  written_at_[word] = now_;
  if (!uses_quorum) return true;
  written_[word] = {led, nodes_.at(led).view().epoch};
  nodes_.at(led).machine->on_quorum_awaited(Instant{now_});
  collect(led);
  return true;
}

World& three(World& world) {
  for (const char* id : {"a1", "b2", "c3"}) world.add(id);
  for (const char* id : {"a1", "b2", "c3"}) world.start(id);
  REQUIRE(world.run_until_settled());
  return world;
}

void three_and_a_reader(World& world) {
  three(world);
  world.add("d4");
  world.node("d4").settings.wants_vote = false;
  world.start("d4");
  REQUIRE(world.run_until_settled());
  REQUIRE(world.write("x"));
  REQUIRE(world.run_until([&] { return world.node("d4").redis.words == Words{"x"}; }));
  world.run(500);
}

}  // namespace azimuth::test
