// The node's part in users and settings: what proxy/group/config/config_keeper.cpp does with the
// real ClusterConfig. It runs only where the plan changes users.
#include <memory>
#include <utility>

#include "proxy/group/topology_of.h"
#include "tests/sim/process.h"

namespace azimuth::sim {

namespace {

constexpr Duration kKeeperReconnectAfter = milliseconds(100);
constexpr Time kQuestionFailsAfter = seconds_of(2);

}  // namespace

void Node::start_config() {
  config::Settings settings;
  settings.node = setup_.id;
  settings.has_redis = setup_.member;
  settings.keeps_record = !setup_.sidecar();
  settings.lease = setup_.lease;
  settings.hash = [](std::string_view password) { return std::string(password); };
  settings.cipher = {settings.hash,
                     [](std::string_view sealed) { return std::optional<std::string>(sealed); }};
  Result<config::Store> store = config::Store::load(config_file_, settings.cipher);
  if (!store.ok()) return world_.fail(index_, "state", store.error().message);
  process_->keeper = std::make_unique<Keeper>(std::move(settings), std::move(*store));
  if (setup_.member) process_->keeper->machine.set_login({}, {});
}

const config::ClusterConfig* Node::cluster_config() const {
  return process_ && process_->keeper ? &process_->keeper->machine : nullptr;
}

Instant Node::reads_until() const {
  return process_ && process_->keeper ? process_->keeper->reads_until : Instant{};
}

// --- inputs

void Node::tell_config(std::function<void(Keeper&)> happen) {
  turn(generation_, [this, happen = std::move(happen)] {
    process_->keeper->due = true;
    happen(*process_->keeper);
  });
}

void Node::ask_config(config::Request request, Duration within, TakeVerdict take) {
  tell_config([this, request = std::move(request), within, take = std::move(take)](Keeper& keeper) {
    const std::uint64_t id = world_.random.next();
    keeper.requests.emplace(id, take);
    keeper.machine.request(now(), id, request, within);
  });
}

// A node without a say reports to no leader, and is none.
void Node::share_view() {
  Keeper& keeper = *process_->keeper;
  GroupView seen = view();
  if (process_->unsaved) seen.leader.clear();
  const std::string& run_id = process_->told_redis.run_id;
  const bool peers_changed = std::exchange(keeper.peers_changed, false);
  const bool adopted = process_->leadership.state().adopted;
  if (!peers_changed && seen == keeper.sight.view && run_id == keeper.sight.run_id &&
      adopted == keeper.sight.adopted) {
    return;
  }
  if (run_id != keeper.sight.run_id) {
    if (!keeper.sight.run_id.empty()) disconnect_config();
    keeper.connect_at = {};
  }
  keeper.sight = config_sight(process_->gossip.self(), process_->gossip.nodes(), seen);
  keeper.sight.run_id = run_id;
  keeper.sight.adopted = adopted;
  keeper.machine.on_group(now(), keeper.sight);
  keeper.due = true;
}

// --- the turn

bool Node::carry_out_config() {
  Keeper& keeper = *process_->keeper;
  if (!std::exchange(keeper.due, false)) return false;
  const bool dials = setup_.member && keeper.redis == 0;
  if (dials && now() >= keeper.connect_at) connect_config();
  const config::Outbox out =
      keeper.machine.turn(now(), [this](const config::Save& save) { return save_config(save); });
  if (keeper.crashed) {
    crash(Crash::kProcess);
    return false;
  }
  keeper.reads_until = keeper.machine.reads_until();
  process_->workers.shared().lease.reads_until_ms =
      static_cast<std::uint64_t>(keeper.reads_until.ms);
  keeper.outdated = setup_.member && view().leader != setup_.id && now() >= keeper.reads_until;
  keeper.wakeup = earlier_of(keeper.machine.next_wakeup(now()), dials ? keeper.connect_at : kNever);
  for (const Event& event : out.events) {
    world_.trace(index_, "event " + event.name + ": " + event.text);
  }
  send_to_redis(out.commands);
  for (const config::Outbox::Send& each : out.datagrams) {
    if (process_->gossip.find(each.to) == nullptr) continue;
    const std::size_t to = world_.index_of(each.to);
    world_.network.send(index_, to, each.bytes, [this, to](const std::string& bytes) {
      Node& other = world_.node(to);
      other.tell_config([&other, from = setup_.id, bytes](Keeper& there) {
        there.machine.on_datagram(other.now(), from, bytes);
      });
    });
  }
  for (const config::Outbox::Send& each : out.questions) ask_node(each);
  for (const auto& [id, verdict] : out.verdicts) {
    work_later(us(20), [take = keeper.requests.at(id), verdict = verdict] { take(verdict); });
    keeper.requests.erase(id);
  }
  return true;
}

// A crash or a full disk cuts an append short. A replacement is a rename, and happens or does not.
Outcome Node::save_config(const config::Save& save) {
  process_->keeper->crashed = crash_at_save_ != CrashAtSave::kNo;
  if (disk_full_ || crash_at_save_ == CrashAtSave::kBefore) {
    if (!save.replaces) config_file_.append(save.bytes, 0, world_.random.below(save.bytes.size()));
    return system_fault("the disk is full");
  }
  if (save.replaces) config_file_.clear();
  config_file_ += save.bytes;
  if (save.durable) config_synced_bytes_ = config_file_.size();
  return Done{};
}

void Node::lose_unsynced_config() {
  const std::size_t unsynced = config_file_.size() - config_synced_bytes_;
  if (unsynced == 0) return;
  config_synced_bytes_ += world_.random.below(unsynced + 1);
  config_file_.resize(config_synced_bytes_);
}

// The question and its answer go over a link. If either is lost, the asker gives up after a while.
void Node::ask_node(const config::Outbox::Send& question) {
  const auto answer = [this, generation = generation_, number = question.number,
                       open = std::make_shared<bool>(true)](const std::string& bytes) {
    if (generation != generation_ || !std::exchange(*open, false)) return;
    tell_config(
        [this, number, bytes](Keeper& own) { own.machine.on_answer(now(), number, bytes); });
  };
  const std::size_t to = world_.index_of(question.to);
  const auto carry = [this](std::size_t from, std::size_t towards, std::function<void()> arrive) {
    const bool lost = !world_.network.open(from, towards) || world_.node(from).links_down_ ||
                      world_.node(towards).links_down_ ||
                      world_.random.chance(world_.network.weather.loss / 4);
    if (!lost) world_.scheduler.after(world_.network.delay(from, towards), std::move(arrive));
  };
  world_.scheduler.after(kQuestionFailsAfter, [answer] { answer({}); });
  carry(index_, to, [this, to, answer, carry, bytes = question.bytes] {
    if (!world_.node(to).running()) return answer({});
    world_.node(to).tell_config([this, to, answer, carry, bytes](Keeper& there) {
      carry(to, index_,
            [answer, text = there.machine.answer(world_.node(to).now(), bytes)] { answer(text); });
    });
  });
}

// --- the connection to Redis

void Node::connect_config() {
  Keeper& keeper = *process_->keeper;
  keeper.connect_at = now() + kKeeperReconnectAfter;
  if (world_.server(index_).redis() == nullptr) return;
  keeper.redis = world_.server(index_).generation();
  keeper.machine.redis().on_connected();
}

void Node::disconnect_config() {
  Keeper& keeper = *process_->keeper;
  if (std::exchange(keeper.redis, 0) == 0) return;
  keeper.machine.redis().on_disconnected();
  ++keeper.connection;
  keeper.connect_at = now() + kKeeperReconnectAfter;
  keeper.due = true;
}

void Node::send_to_redis(const std::vector<config::Command>& commands) {
  const Keeper& keeper = *process_->keeper;
  RedisServer& server = world_.server(index_);
  if (commands.empty() || keeper.redis != server.generation()) return;
  const auto execute = [this, &server, commands, generation = generation_,
                        connection = keeper.connection](FakeRedis&) {
    const UserTable before = server.users.table();
    std::vector<config::Reply> replies;
    for (const config::Command& command : commands) {
      std::optional<config::Reply> reply = server.users.execute(command);
      if (!reply) return server.on_broken("the fake Redis does not know this " + command[0]);
      replies.push_back(std::move(*reply));
    }
    if (before != server.users.table()) world_.trace(index_, "applies users or settings");
    world_.user_checker.on_applied(index_, before);
    if (generation != generation_) return;
    later(world_.random.between(us(5), us(200)), [this, replies, connection] {
      if (process_->keeper->connection != connection) return;
      process_->keeper->due = true;
      for (const config::Reply& reply : replies) {
        process_->keeper->machine.redis().on_reply(now(), reply);
      }
    });
  };
  server.post(world_.random.mostly_little(us(5), ms(1)), execute);
}

}  // namespace azimuth::sim
