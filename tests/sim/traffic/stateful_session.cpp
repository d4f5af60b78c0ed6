#include "tests/sim/traffic/stateful_session.h"

#include "conf/split_epoch.h"
#include "session/scan_cursor.h"
#include "tests/sim/modes/sharding.h"
#include "tests/sim/simulation.h"

namespace azimuth::sim {
namespace {

constexpr std::size_t kStatefulSessions = 4;

Request plain_words(std::vector<std::string> words) {
  return {Request::Kind::kSetting, {}, std::move(words)};
}

Request load_script() { return plain_words({"SCRIPT", "LOAD", std::string(kSetScript.body)}); }

Request about(std::string verb, std::size_t item, Request::Kind kind = Request::Kind::kSetting) {
  return {kind, {{item, 0}}, {std::move(verb), std::string(kItemNames[item])}};
}

// Whether the primaries of two different epochs issue the same SCAN cursors. A short cursor has
// room for only six bits of the epoch (session/scan_cursor.h). Once a cluster has been split,
// azimuth also mixes in the epoch's higher digits. A jump by a multiple of 64 that changes those
// digits must then change the cursors, which leaves one other distance that does not.
bool share_cursors(std::uint64_t earlier, std::uint64_t later) {
  if (later < earlier + 64) return false;
  if ((later - earlier) % 64 == 0)
    return later < kFirstSplitEpoch || later / kSplitEpochStep == earlier / kSplitEpochStep;
  const auto cursor_in = [](std::uint64_t epoch) {
    return ScanHead{.cursor = 1}.marked(0, mark_of_primary("", epoch));
  };
  return later >= kFirstSplitEpoch && cursor_in(earlier) == cursor_in(later);
}

}  // namespace

void start_stateful_sessions(Simulation& simulation, Traffic& traffic, bool sharded,
                             std::deque<StatefulSession>& sessions) {
  simulation.refused_selects = simulation.random.chance(0.5) ? 0.2 : 0;
  for (std::size_t i = 0; i < kStatefulSessions; ++i)
    sessions.emplace_back(simulation, traffic, Promises{.order_by_key = sharded});
}

// --- choosing the next requests ------------------------------------------------------------------

StatefulSession::Batch StatefulSession::greet(Request first) {
  judge_.emplace(simulation_, machine_, promises_);
  unsent_.clear();
  Batch greeting = {std::move(first)};
  if (random_.chance(0.7)) greeting.push_back(login());
  if (habit_ == Habit::kAll && random_.chance(0.5)) greeting.push_back(setting());
  if (habit_ == Habit::kTransacts) greeting.push_back(load_script());
  if (habit_ == Habit::kTracks) {
    greeting.push_back(plain_words({"HELLO", "3"}));
    greeting.push_back(plain_words({"CLIENT", "TRACKING", "ON"}));
  }
  return greeting;
}

// Sends the next batch of requests. A batch is sometimes split inside a transaction, so that the
// transaction stays open until a later call sends the remainder.
void StatefulSession::act() {
  Batch batch = unsent_.empty() ? next_batch() : std::exchange(unsent_, {});
  const auto cut = std::find_if(batch.begin() + 1, batch.end(), [this](const Request& each) {
    const bool inside = each.kind == Request::Kind::kQueued || each.kind == Request::Kind::kExec;
    return inside && random_.chance(habit_ == Habit::kAll ? 0.2 : 0.7);
  });
  unsent_.assign(cut, batch.end());
  batch.erase(cut, batch.end());
  send(std::move(batch));
  sometimes_leave();
}

StatefulSession::Batch StatefulSession::next_batch() {
  const StatefulJudge::State& state = judge_->state();
  Batch batch;
  if (state.channel) {
    listen(batch);
  } else if (state.watch && random_.chance(0.9)) {
    add_transaction(batch, state.watch->key.second);
  } else if (state.watch) {
    batch.push_back(plain_words({"UNWATCH"}));
  } else if (habit_ != Habit::kAll) {
    add_habit(batch);
  } else {
    for (auto left = random_.chance(0.5) ? 1 : random_.mostly_little(2, 10); left > 0; --left)
      add_any(batch);
    add_last(batch);
  }
  return batch;
}

void StatefulSession::add_habit(Batch& batch) {
  const std::size_t slot = any_slot();
  switch (habit_) {
    case Habit::kAll:
      return add_any(batch);
    // This writer publishes every time, but changes keys only rarely. That way other sessions'
    // blocking commands really block, and their tracked values mostly stay valid.
    case Habit::kWrites:
      batch.push_back(write("PUBLISH", kFirstChannel + slot));
      if (random_.chance(0.03)) batch.push_back(write("SET", slot));
      if (random_.chance(0.01)) batch.push_back(write("RPUSH", kFirstList + slot));
      if (random_.chance(0.03)) batch.push_back(add_entry(slot));
      return;
    case Habit::kListens:
      return batch.push_back(about("SUBSCRIBE", kFirstChannel + slot));
    case Habit::kPops:
      return batch.push_back(pop(slot));
    case Habit::kReadsStream:
      return batch.push_back(read_stream(slot));
    case Habit::kTransacts:
      if (random_.chance(0.5)) batch.push_back(script(slot));
      if (random_.chance(0.3)) batch.push_back(about("WATCH", slot));
      return add_transaction(batch, slot);
    case Habit::kTracks:
      return batch.push_back(about("GET", slot, Request::Kind::kSingle));
    case Habit::kScans:
      return batch.push_back(scan());
  }
}

// Publishes a message directly at Redis, and adds the subscriber's next requests to `batch`. The
// session unsubscribes only after receiving a message. If azimuth has lost the subscription, the
// session therefore stays stuck, and fails the final check that every session is served.
void StatefulSession::listen(Batch& batch) {
  const StatefulJudge::State& state = judge_->state();
  publish_directly(*state.channel);
  const bool leaves =
      std::exchange(has_heard_, false) && random_.chance(habit_ == Habit::kAll ? 0.3 : 0.05);
  if (leaves)
    batch.push_back(plain_words({"UNSUBSCRIBE", std::string(kItemNames[*state.channel])}));
  if (habit_ == Habit::kListens && state.resp3 && random_.chance(0.5))
    batch.push_back(plain_words({"SELECT", std::to_string(random_.below(3))}));
  batch.push_back(leaves || state.resp3 ? command(any_slot()) : ping());
}

void StatefulSession::publish_directly(std::size_t channel) {
  const std::optional<std::size_t> primary = simulation_.open_primary();
  if (!primary) return;
  const RedisServer& server = simulation_.server(*primary);
  if (server.redis() == nullptr || server.resumes() > simulation_.scheduler.now()) return;
  const WriteId message = new_write();
  simulation_.ledger.on_run(message, {});
  simulation_.items.publish(*primary, channel, message);
}

void StatefulSession::add_any(Batch& batch) {
  const std::uint64_t which = random_.below(100);
  if (which < 52) {
    batch.push_back(command(any_slot()));
  } else if (which < 60) {
    batch.push_back(login());
  } else if (which < 80) {
    batch.push_back(setting());
  } else if (which < 93) {
    const std::size_t slot = any_slot();
    if (random_.chance(0.3)) batch.push_back(about("WATCH", slot));
    add_transaction(batch, slot);
  } else {
    const std::size_t slot = any_slot();
    batch.push_back(sharded() || random_.chance(0.7) ? pop(slot) : read_stream(slot));
  }
}

// May add WATCH, SUBSCRIBE or SCAN. These end a batch, because the next requests depend on their
// replies.
void StatefulSession::add_last(Batch& batch) {
  if (random_.chance(0.1)) {
    batch.push_back(about("WATCH", any_slot()));
  } else if (random_.chance(0.05)) {
    batch.push_back(about("SUBSCRIBE", kFirstChannel + any_slot()));
    if (random_.chance(0.5)) batch.push_back(ping());
  } else if (!sharded() && random_.chance(0.2)) {
    batch.push_back(scan());
  }
}

void StatefulSession::add_transaction(Batch& batch, std::size_t slot) {
  Request exec = {Request::Kind::kExec, {}, {"EXEC"}};
  batch.push_back({Request::Kind::kMulti, {}, {"MULTI"}});
  Batch commands = {about("GET", slot)};
  if (habit_ != Habit::kAll || random_.chance(0.75)) {
    commands = {write("SET", slot),
                random_.chance(0.5) ? script(slot) : write("RPUSH", kFirstList + slot)};
  }
  for (Request& each : commands) {
    each.kind = Request::Kind::kQueued;
    exec.steps.push_back(each.steps[0]);
    batch.push_back(std::move(each));
  }
  simulation_.ledger.on_transaction(exec.steps);
  batch.push_back(std::move(exec));
}

// --- building single requests --------------------------------------------------------------------

Request StatefulSession::login() {
  const AclUser& user = kAclUsers[random_.below(kAclUsers.size())];
  std::vector<std::string> words = {"AUTH"};
  if (random_.chance(0.5)) words = {"HELLO", random_.chance(0.7) ? "3" : "2", "AUTH"};
  words.emplace_back(user.name);
  words.emplace_back(user.password.empty() || random_.chance(0.3) ? "wrong" : user.password);
  return plain_words(std::move(words));
}

// Returns a random command that is not about keys. SELECT sometimes picks database 64, to test a
// separate path in azimuth: clients of databases from 64 on do not share connections to Redis.
Request StatefulSession::setting() {
  const std::uint64_t which = random_.below(100);
  if (which < 35) {
    const std::uint64_t database = sharded() ? 0 : random_.chance(0.1) ? 64 : random_.below(3);
    return plain_words({"SELECT", std::to_string(database)});
  }
  if (which < 45) return plain_words({"HELLO", random_.chance(0.7) ? "3" : "2"});
  if (which < 60) return plain_words({"CLIENT", "SETNAME", std::to_string(random_.below(100))});
  if (which < 70) return plain_words({"CLIENT", "TRACKING", random_.chance(0.7) ? "ON" : "OFF"});
  if (which < 90) return plain_words({"AZIMUTH", "SLOWLOG", "RESET"});
  return load_script();
}

Request StatefulSession::command(std::size_t slot) {
  const std::uint64_t which = random_.below(100);
  if (which < 40) return about("GET", slot, Request::Kind::kSingle);
  if (which < 60) return write("SET", slot);
  if (which < 68) return write("RPUSH", kFirstList + slot);
  if (which < 76) return write("PUBLISH", kFirstChannel + slot);
  if (which < 80 && !sharded()) return add_entry(slot);
  return which < 83 ? ping() : script(slot);
}

Request StatefulSession::script(std::size_t slot) {
  const bool fails = sharded() && random_.chance(0.1);
  const LuaScript& lua = fails ? kErrorScript : random_.chance(0.7) ? kSetScript : kGetScript;
  const bool by_name = random_.chance(0.6);
  const char* const verb = by_name ? "EVALSHA" : "EVAL";
  Request request =
      &lua == &kGetScript ? about(verb, slot, Request::Kind::kSingle) : write(verb, slot);
  request.words.insert(request.words.begin() + 1, {std::string(by_name ? lua.sha : lua.body), "1"});
  if (fails) request.words.push_back(Sharding::redirect_to("MOVED", slot, 2 + random_.below(6)));
  return request;
}

Request StatefulSession::write(std::string verb, std::size_t item) {
  Request request = about(std::move(verb), item, Request::Kind::kSingle);
  request.steps[0].write = new_write();
  request.words.push_back(value_of(request.steps[0].write));
  return request;
}

Request StatefulSession::pop(std::size_t slot) {
  Request request = write("BLPOP", kFirstList + slot);
  request.words[2] = std::to_string(request.steps[0].write) + request.words[1];
  request.words.push_back(std::to_string(static_cast<double>(any_timeout_ms()) / 1000));
  return request;
}

Request StatefulSession::read_stream(std::size_t slot) {
  const std::size_t stream = kFirstStream + slot;
  return {Request::Kind::kSingle,
          {{stream, 0}},
          {"XREAD", "COUNT", std::to_string(kLargeCount + new_write()), "BLOCK",
           std::to_string(any_timeout_ms()), "STREAMS", std::string(kItemNames[stream]), "$"}};
}

Request StatefulSession::add_entry(std::size_t slot) {
  Request request = write("XADD", kFirstStream + slot);
  request.words.insert(request.words.begin() + 2, {"*", "v"});
  return request;
}

Request StatefulSession::scan() {
  return plain_words({"SCAN", cursor_, "COUNT", std::to_string(random_.between(2, 6))});
}

Request StatefulSession::ping() { return plain_words({"PING", std::to_string(random_.next())}); }

std::int64_t StatefulSession::any_timeout_ms() {
  return habit_ == Habit::kAll ? random_.mostly_little(10, 900) : random_.between(10, 2000);
}

// Returns a new write id. The id determines the size of the value, and most ids with large values
// are skipped because they slow the run. A session that must stay connected gets only small values.
WriteId StatefulSession::new_write() {
  const WriteId id = simulation_.new_write();
  if (promises_.stays && key_of(id) >= kMediumKey) return new_write();
  return key_of(id) != kLargeKey || random_.chance(0.05) ? id : new_write();
}

// Picks the hash slot for the next request. Sessions that repeat a single activity (any Habit but
// kAll) use only slots 1 and 2. Every ACL user may access those two, so these sessions all work on
// the same keys.
std::size_t StatefulSession::any_slot() {
  if (habit_ != Habit::kAll) return 1 + random_.below(2);
  if (random_.chance(0.5)) last_slot_ = random_.below(kKeySlots);
  return last_slot_;
}

// --- replies and pushes --------------------------------------------------------------------------

bool StatefulSession::take_push(const resp::Value& frame) {
  if (!judge_->on_push(frame)) return false;
  if (frame.elements[0].text != "message") return true;
  has_heard_ = true;
  if (!judge_->awaits_disconnect()) served_at_ = simulation_.scheduler.now();
  return true;
}

// The session reconnects if MULTI or UNSUBSCRIBE fails, because it has already sent requests that
// rely on their success.
bool StatefulSession::goes_on(const Request& request, const resp::Value& reply) {
  if (reply.is_error())
    return request.kind != Request::Kind::kMulti && request.words[0] != "UNSUBSCRIBE";
  if (request.words[0] == "SCAN") take_scanned(reply);
  const bool has_data = request.kind == Request::Kind::kSingle ||
                        request.kind == Request::Kind::kExec || request.words[0] == "SCAN";
  if (has_data && !judge_->state().channel) served_at_ = simulation_.scheduler.now();
  return true;
}

void StatefulSession::take_scanned(const resp::Value& reply) {
  if (reply.elements.size() != 2) return;
  for (const resp::Value& key : reply.elements[1].elements)
    scanned_.set(std::stoul(std::string(key.text)));
  // The scan need not find all keys if its cursor cannot show that the primary has changed.
  const std::uint64_t epoch = simulation_.epoch_at(machine_);
  if (cursor_ != "0" && share_cursors(cursor_epoch_, epoch)) scanned_.set();
  cursor_epoch_ = epoch;
  cursor_ = reply.elements[0].text;
  if (cursor_ != "0") return;
  if (!scanned_.all()) {
    simulation_.fail(machine_, "I16",
                     name() + " ends a SCAN that has found " + std::to_string(scanned_.count()) +
                         " of " + std::to_string(kScannedKeys) + " keys");
  }
  scanned_.reset();
}

}  // namespace azimuth::sim
