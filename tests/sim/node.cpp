// The process: its start and end, and how what the machines say is carried out. Its Redis is in
// node_redis.cpp, its workers in node_workers.cpp, clients that only write in node_writes.cpp,
// users and settings in node_config.cpp.
#include "tests/sim/node.h"

#include "proxy/group/topology_of.h"
#include "proxy/redis/handshake.h"
#include "tests/sim/process.h"

namespace azimuth::sim {

namespace {

const GroupView kNoView{};
const LocalRedis kNoRedis{};

}  // namespace

Node::Node(World& world, std::size_t index, NodeSetup setup, NodeClock clock)
    : world_(world),
      index_(index),
      setup_(std::move(setup)),
      clock_(clock),
      standstill_(world.scheduler) {}

Node::~Node() = default;

Instant Node::now() const { return clock_.at(world_.scheduler.now()); }

const GroupView& Node::view() const {
  if (!process_) return kNoView;
  return setup_.sidecar() ? process_->heard : process_->leadership.view();
}

const LocalRedis& Node::facts() const {
  return process_ && process_->pilot ? process_->pilot->facts() : kNoRedis;
}

const GroupState* Node::state() const { return process_ ? &process_->leadership.state() : nullptr; }

unsigned Node::local_health() const { return process_ ? process_->gossip.local_health() : 0; }

bool Node::lease_holds(std::uint64_t epoch) const {
  return process_ && process_->has_say() && view().leading && view().epoch == epoch &&
         now() < view().lease_until;
}

void Node::start() {
  if (process_) return;
  ++generation_;
  standstill_.reset();
  crash_at_save_ = CrashAtSave::kNo;
  NodeRecord record;
  record.id = setup_.id;
  record.zone = setup_.zone;
  record.region = setup_.region;
  record.address = world_.address_of(index_);
  record.boot = world_.random.next() | 1;
  record.member = setup_.member;
  record.wants_vote = setup_.votes;
  record.knows_regions = record.marks_cursors = true;
  if (setup_.member) record.lease_ms = static_cast<std::uint32_t>(setup_.lease.ms);
  record.shares_config = world_.plan.changes_users;
  record.bootstrap_expect = setup_.bootstrap_expect;

  std::optional<GroupState> saved;
  if (!files_.state_text.empty()) {
    auto decoded = decode_group_state(files_.state_text);
    if (!decoded) return world_.fail(index_, "state", decoded.error().message);
    saved = decoded.value();
    saved->members = decode_members(files_.members_text);
  }
  files_.state = saved;
  record.has_state = saved.has_value();
  LeadershipSettings settings;
  settings.cluster = "sim";
  settings.node = setup_.id;
  settings.zone = setup_.zone;
  settings.region = setup_.region;
  settings.has_redis = setup_.member;
  settings.wants_vote = setup_.votes;
  settings.bootstrap_expect = setup_.bootstrap_expect;
  settings.lease = setup_.lease;
  settings.splits = world_.plan.splits;
  if (settings.splits) world_.merges.on_start(index_);
  process_ = std::make_unique<Process>(world_, *this, index_, record, settings, saved, now());
  connect_workers();
  process_->told_record = record;
  process_->gossip.set_seeds(world_.seeds(index_));
  if (setup_.member) {
    process_->pilot = std::make_unique<RedisPilot>("10.0.0." + std::to_string(index_), 6379, now());
    process_->pilot->set_aof_mark(files_.aof_mark);
  }
  if (world_.plan.changes_users) start_config();
  world_.trace(index_, saved ? "starts" : "starts, without state");
  turn(generation_, [] {});
}

void Node::crash(Crash how) {
  if (!process_) return;
  world_.trace(index_, "crashes");
  ++generation_;
  if (how == Crash::kMachine) process_->workers.lose_machine();
  process_.reset();
  if (FakeRedis* redis = world_.server(index_).redis()) redis->detach_tap();
  world_.on_node_gone(index_, how == Crash::kMachine);
}

void Node::prepare_to_stop() {
  turn(generation_, [this] {
    world_.trace(index_, "stops in order");
    process_->leadership.on_leaving(now());
    if (view().leading) (void)process_->leadership.switch_over(now(), {});
  });
}

void Node::depart() {
  turn(generation_, [this] {
    process_->departs = true;
    process_->gossip.leave(now(), world_.random.next());
    process_->leadership.on_rest(now());
    if (process_->pilot) process_->pilot->leave(now());
  });
}

bool Node::has_departed() const {
  return !process_ || (process_->departs && (!process_->pilot || process_->pilot->left()));
}

void Node::exit() {
  if (process_ && process_->departs) save_aof_mark();
  crash(Crash::kProcess);
}

void Node::pause(Time until) { standstill_.stop(until); }

void Node::later(Time delay, std::function<void()> happen) {
  world_.scheduler.after(delay, [this, generation = generation_, happen = std::move(happen)] {
    turn(generation, happen);
  });
}

bool Node::promoted(const FakeRedis& redis) const {
  return process_ && process_->promoted == redis.run_id();
}

// One turn of the process's loop: something happens, and then everything that follows from it.
void Node::turn(std::uint64_t generation, const std::function<void()>& happen) {
  if (generation != generation_ || !process_) return;
  standstill_.run([this, generation, happen] {
    if (generation != generation_ || !process_) return;
    happen();
    if (process_) pump();
  });
}

void Node::pump() {
  for (int round = 0; round < 50; ++round) {
    bool moved = feed_leadership();
    moved |= carry_out_leadership();
    if (!process_) return;  // crashed at a save
    if (process_->keeper) moved |= carry_out_config();
    if (!process_) return;
    moved |= carry_out_pilot();
    feed_record();
    moved |= carry_out_gossip();
    if (!moved) {
      publish();
      if (process_->keeper && setup_.sidecar() && view() != process_->keeper->sight.view) continue;
      mind_drain();
      world_.on_turn(index_);
      return arm();
    }
  }
  world_.fail(index_, "restless", "the machines of one node keep each other busy without end");
}

bool Node::feed_leadership() {
  bool moved = false;
  for (auto& [id, told] : process_->told_peers) {
    const NodeRecord* record = process_->gossip.find(id);
    PeerFacts facts = record != nullptr ? peer_facts(*record) : told;
    if (record == nullptr) facts.alive = false;
    if (facts == told) continue;
    told = facts;
    process_->leadership.on_peer(now(), id, facts);
    if (world_.plan.splits && !facts.member && !facts.wants_vote) {
      process_->leadership.on_followed(now(), facts.epoch);
    }
    moved = true;
  }
  for (const NodeRecord* record : process_->gossip.nodes()) {
    if (!process_->told_peers.contains(record->id)) {
      const PeerFacts facts = peer_facts(*record);
      process_->told_peers[record->id] = facts;
      process_->leadership.on_peer(now(), record->id, facts);
      moved = true;
    }
  }
  if (process_->pilot &&
      (!process_->told_any_redis || process_->pilot->facts() != process_->told_redis ||
       process_->pilot->facts().asked.at != process_->told_redis.asked.at)) {
    process_->told_any_redis = true;
    process_->told_redis = process_->pilot->facts();
    if (process_->told_redis.done == OrderKind::kFollow) {
      process_->followed_epoch = process_->told_redis.done_epoch;
    }
    if (process_->told_redis.done == OrderKind::kLead) {
      process_->promoted = process_->told_redis.run_id;
      process_->workers.shared().lease.set_process(process_of(process_->promoted));
    }
    // A thread of its own writes the mark.
    if (process_->pilot->aof_mark() != files_.aof_mark)
      later(world_.random.mostly_little(ms(1), ms(200)), [this] { save_aof_mark(); });
    process_->leadership.on_redis(now(), process_->told_redis);
    moved = true;
  }
  return moved;
}

void Node::feed_record() {
  NodeRecord record = process_->told_record;
  const GroupView& seen = view();
  const LocalRedis& redis = facts();
  const GroupState& state = process_->leadership.state();
  record.has_state = state.electorate.version > 0;
  record.founding = state.founding;
  record.begin = record.after = 0;
  if (seen.leading && !state.forks.empty() && state.forks.back().epoch == seen.epoch) {
    record.begin = state.forks.back().begin;
    record.after = state.forks.size() > 1 ? state.forks[state.forks.size() - 2].epoch : 0;
  }
  record.epoch = seen.epoch;
  record.leader = seen.leader;
  record.wants_vote = process_->leadership.wants_vote();
  record.redis_ready = redis.alive && !redis.loading;
  record.redis_empty = redis.empty;
  record.replid = redis.replid;
  record.offset = redis.offset;
  bool holds = false;
  if (process_->pilot) {
    const bool intact = state.intact_run_id == redis.run_id;
    record.readable = intact && is_readable(redis, seen);
    holds = record.readable || (intact && world_.plan.has_far_regions && holds_detached());
    record.outdated = process_->keeper && process_->keeper->outdated;
  }
  record.replica_port = !seen.leading && holds && process_->tunnel_epoch == seen.epoch
                            ? process_->tunnel_port
                            : std::uint16_t{0};
  if (record == process_->told_record) return;
  const NodeRecord& told = process_->told_record;
  process_->topology_stale |= record.readable != told.readable || record.epoch != told.epoch ||
                              record.replica_port != told.replica_port ||
                              record.outdated != told.outdated;
  process_->told_record = record;
  process_->gossip.update_self(record);
}

// As proxy/group/data_dir/state_file.cpp: on a full disk, a file of members that is untrue is deleted.
bool Node::save(const GroupState& state) {
  const auto crashes = [this](CrashAtSave when) {
    if (crash_at_save_ == when) crash(Crash::kProcess);
    return !process_;
  };
  if (crashes(CrashAtSave::kBefore)) return false;
  if (!disk_full_) {
    files_.members_text = encode(state.members);
  } else if (!is_still_true(decode_members(files_.members_text), state.members)) {
    files_.members_text.clear();
  }
  if (files_.state) files_.state->members = decode_members(files_.members_text);
  if (crashes(CrashAtSave::kBetween)) return false;
  const std::string text = encode(state);
  if (disk_full_ && (process_->unsaved || text != files_.state_text)) return false;
  world_.on_save(index_, on_disk(), state);
  files_.state_text = text;
  files_.state = state;
  files_.state->members = decode_members(files_.members_text);
  return !crashes(CrashAtSave::kAfter);
}

void Node::save_aof_mark() {
  if (process_->pilot && !disk_full_) files_.aof_mark = process_->pilot->aof_mark();
}

bool Node::carry_out_leadership() {
  LeadershipOutbox out = process_->leadership.take_outbox();
  bool moved = out.view_changed || !out.sends.empty();
  if (out.save || process_->unsaved) {
    const GroupState state = process_->leadership.state();
    if (!save(state)) {
      if (!process_) return false;
      process_->unsaved = true;
    } else {
      process_->unsaved = false;
    }
  }
  publish_lease();
  if (process_->departs) return false;
  if (view().leading && process_->has_say()) {
    process_->quorum = std::max<std::size_t>(view().quorum_copies, 1) - 1;
    process_->counted = view().counted;
    process_->copies.lead(view(), setup_.id, process_->told_redis.offset);
    for (const ReplicaProgress& each : process_->leadership.replicas()) {
      if (each.in_sync) process_->copies.on_grant(each.id, each.offset);
    }
    look_at_safe();
  }
  if (!process_->unsaved) {
    for (const LeadershipOutbox::Send& send : out.sends) {
      const std::size_t to = world_.index_of(send.to);
      // Only who gossip knows has an address.
      if (to == index_ || process_->gossip.find(send.to) == nullptr) continue;
      world_.on_group_message(index_, send.to, send.message);
      world_.network.send(index_, to, encode(send.message), [this, to](const std::string& bytes) {
        world_.node(to).on_group_message(setup_.id, bytes);
      });
    }
  }
  if (!process_->unsaved) {
    for (const WishResult& result : out.results) world_.members.on_results(index_, result);
  }
  for (const auto& event : out.events) {
    world_.trace(index_, "event " + event.name + ": " + event.text);
    const bool changed = event.name == "member_removed" || event.name == "member_added";
    if (changed && !process_->unsaved) world_.members.on_done(index_);
  }
  // A node that cannot save has no say: nothing leaves it, and its Redis takes no writes.
  RedisOrder order = process_->unsaved ? RedisOrder{} : out.order;
  if (process_->keeper) {
    share_view();
    // An elected node fences its Redis until that has the cluster's users and settings (I12).
    if (order.kind == OrderKind::kLead && !process_->keeper->machine.may_lead())
      order = order.withheld();
  }
  Standbys& standbys = process_->workers.shared().lease.standbys;
  if (order.kind == OrderKind::kLead && standbys.delay(order.epoch, now()))
    order = order.withheld();
  if (world_.plan.splits) order = world_.merges.on_round(index_, order, process_->gossip);
  if (process_->pilot && order != process_->told_order) {
    process_->told_order = order;
    world_.trace(index_, "order " + std::string(to_string(order.kind)) + " epoch " +
                             std::to_string(order.epoch) + " " + order.leader);
    process_->pilot->set_order(now(), order);
    moved = true;
  }
  return moved;
}

void Node::send(const std::string& to, const GroupMessage& message) {
  const std::size_t index = world_.index_of(to);
  if (!process_->has_say() || process_->gossip.find(to) == nullptr) return;
  world_.network.send(index_, index, encode(message), [this, index](const std::string& bytes) {
    world_.node(index).on_group_message(setup_.id, bytes);
  });
}

bool Node::carry_out_gossip() {
  GossipOutbox out = process_->gossip.take_outbox();
  for (const GossipOutbox::Packet& packet : out.packets) {
    const std::size_t to = world_.index_at(packet.to);
    world_.network.send(index_, to, packet.bytes, [this, to](const std::string& bytes) {
      world_.node(to).on_gossip(world_.address_of(index_), bytes);
    });
  }
  for (const std::string& node : out.pinged)
    process_->workers.shared().pings.set(node, process_->gossip.pings_of(node));
  process_->topology_stale |= !out.events.empty();
  if (process_->keeper) process_->keeper->peers_changed |= !out.events.empty();
  for (const auto& event : out.events) {
    if (event.news != GossipOutbox::News::kUpdated) {
      world_.trace(index_, "gossip " + std::to_string(static_cast<int>(event.news)) + " " +
                               event.id + " " + event.text);
    }
  }
  return !out.events.empty();
}

void Node::hear_leaders() {
  process_->heard = view_by_gossip(process_->gossip.nodes(), process_->heard.epoch);
  if (!process_->heard.leader_ready) return;
  const NodeRecord* leader = process_->gossip.find(process_->heard.leader);
  if (leader != nullptr) follow_history(process_->history, *leader);
}

// What the worker routes by; it hears of it a moment later.
void Node::publish() {
  if (setup_.sidecar() && process_->topology_stale) hear_leaders();
  GroupView& published = process_->published;
  published.lease_until = view().lease_until;  // renewed all the time, and no news
  const bool news = view() != published;
  if (published.leading && !view().leading) ++process_->reign;
  if (news) published = view();
  if (!std::exchange(process_->topology_stale, false) && !news) return;
  const Endpoint redis;
  const GroupSight sight{process_->gossip.self(),
                         process_->gossip.nodes(),
                         published,
                         facts(),
                         redis,
                         setup_.sidecar() ? process_->history : process_->leadership.state().forks};
  Topology topology = topology_of(sight);
  if (topology == *process_->topology) return;
  process_->topology = std::make_shared<const Topology>(std::move(topology));
  process_->workers.set_topology(process_->topology);
}

void Node::on_gossip(const std::string& from, const std::string& bytes) {
  turn(generation_, [this, from, bytes] {
    process_->gossip.on_packet(now(), from, bytes, world_.random.next());
  });
}

void Node::on_group_message(const std::string& from, const std::string& bytes) {
  turn(generation_, [this, from, bytes] {
    const auto message = decode_group_message(bytes);
    if (!message) return world_.fail(index_, "codec", message.error().message);
    process_->gossip.on_heard(now(), from);
    if (process_->announcer.on_message(from, message.value())) return;
    if (process_->copies.on_message(now(), from, message.value())) return look_at_safe();
    process_->leadership.on_message(now(), from, message.value(), world_.random.next());
  });
}

void Node::arm() {
  Instant wake = earlier_of(process_->gossip.next_wakeup(), process_->leadership.next_wakeup());
  if (process_->pilot) wake = earlier_of(wake, process_->pilot->next_wakeup());
  if (process_->keeper) wake = earlier_of(wake, process_->keeper->wakeup);
  wake = earlier_of(wake, process_->workers.shared().lease.standbys.next_wakeup(now()));
  if (wake == kNever) return;
  // A timer of the loop: whole milliseconds, and a little late.
  const Time least = world_.scheduler.now() + ms(1);
  const Time due =
      (wake <= now() ? least : std::max(least, clock_.when(wake))) + world_.random.between(0, 400);
  if (process_->armed > world_.scheduler.now() && process_->armed <= due) return;
  process_->armed = due;
  world_.scheduler.at(due, [this, generation = generation_, due] {
    if (generation == generation_ && process_ && process_->armed == due) {
      turn(generation, [this] { tick(); });
    }
  });
}

void Node::tick() {
  const Instant at = now();
  if (process_->leadership.next_wakeup() <= at) {
    process_->leadership.on_tick(at, world_.random.next());
  }
  if (process_->pilot && process_->pilot->next_wakeup() <= at) {
    process_->pilot->on_tick(at, world_.random.next());
  }
  if (process_->gossip.next_wakeup() <= at) process_->gossip.on_tick(at, world_.random.next());
  const bool config_due = process_->keeper && process_->keeper->wakeup <= at;
  if (config_due) process_->keeper->due = true;
  if (world_.scheduler.now() - process_->ticks_since > seconds_of(1)) {
    process_->ticks = 0;
    process_->ticks_since = world_.scheduler.now();
  }
  if (++process_->ticks <= 600) return;
  const Instant group = process_->leadership.next_wakeup();
  const Instant peers = process_->gossip.next_wakeup();
  world_.fail(index_, "restless",
              group <= at   ? "leadership's wake-up comes at once again"
              : peers <= at ? "gossip's wake-up comes at once again"
              : config_due  ? "the wake-up for users and settings comes at once again"
                            : "the pilot's wake-up comes at once again");
}

std::string Node::wish(const std::function<Outcome(Leadership&, Instant)>& ask) {
  if (!process_) return "not running";
  // A paused node answers later, and nobody waits for it.
  const auto answer = std::make_shared<std::string>();
  turn(generation_, [this, ask, answer] {
    const Outcome outcome = ask(process_->leadership, now());
    if (!outcome) *answer = outcome.error().message;
  });
  return *answer;
}

std::string Node::switch_over(const std::string& to) {
  return wish([to](Leadership& group, Instant at) { return group.switch_over(at, to); });
}

void Node::change_members(const Wish& wish) {
  turn(generation_,
       [this, wish] { process_->leadership.change_members(now(), wish.kind, wish.node, wish.id); });
}

std::string Node::force(const std::string& node) {
  return wish([node](Leadership& group, Instant at) { return group.force(at, node); });
}

}  // namespace azimuth::sim
