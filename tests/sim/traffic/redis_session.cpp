// Decides whether a command may run, like Redis's processCommand(). Also handles pushes and blocked
// commands.
#include "tests/sim/traffic/redis_session.h"

#include <algorithm>
#include <tuple>

#include "tests/sim/modes/sharding.h"
#include "tests/sim/simulation.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {
namespace {

constexpr unsigned kWrites = 1;
constexpr unsigned kNeedsData = 2;  // The command is refused while Redis loads.
constexpr unsigned kAdmin = 4;
constexpr unsigned kChannel = 8;       // The command's key argument is a channel.
constexpr unsigned kSubscribers = 16;  // A RESP2 subscriber may send the command.
constexpr unsigned kNotQueued = 32;

constexpr const char* kLoadingError = "LOADING Redis is loading the dataset in memory";
constexpr const char* kFencedError = "NOREPLICAS Not enough good replicas to write.";
constexpr const char* kUnknownExecError = "ERR unknown command 'EXEC', with args beginning with: ";

std::string in_lower_case(std::string word) {
  for (char& each : word) each = static_cast<char>(std::tolower(each));
  return word;
}

}  // namespace

struct RedisSession::Row {
  std::string_view name;
  std::string (RedisSession::*run)(const Words&);
  unsigned flags = 0;
  std::size_t first_key = 0;  // the position of the first key, or 0 if there is no key
  std::size_t key_step = 0;   // the distance between keys, or 0 if there is only one key
};

const RedisSession::Row& RedisSession::row_of(const Words& words) {
  using Self = RedisSession;
  static constexpr Row kCommands[] = {
      {"GET", &Self::read, kNeedsData, 1},
      {"SET", &Self::write, kWrites | kNeedsData, 1},
      // Only a merge's clock record has a DEL, and no user may use its key.
      {"DEL", &Self::unknown, kWrites | kNeedsData, 1},
      {"ROLE", &Self::describe, kAdmin},
      {"INFO", &Self::describe, kAdmin},
      {"ACL", &Self::control, kAdmin},
      {"CONFIG", &Self::control, kAdmin},
      {"REPLICAOF", &Self::control, kAdmin},
      {"REPLCONF", &Self::control, kAdmin},
      {"FUNCTION", &Self::control},
      {"COMMAND", &Self::describe},
      {"WAIT", &Self::wait},
      {"MGET", &Self::read, kNeedsData, 1, 1},
      {"MSET", &Self::write, kWrites | kNeedsData, 1, 2},
      {"TOUCH", &Self::read, kNeedsData, 1, 1},
      {"RPUSH", &Self::push, kWrites | kNeedsData, 1},
      {"BLPOP", &Self::block, kWrites | kNeedsData, 1},
      {"XADD", &Self::add, kWrites | kNeedsData, 1},
      {"XREAD", &Self::block, kNeedsData, 6},
      {"XREVRANGE", &Self::last_entry, kNeedsData, 1},
      {"SCAN", &Self::scan, kNeedsData},
      {"MULTI", &Self::transaction, kNotQueued},
      {"DISCARD", &Self::transaction, kNotQueued},
      {"WATCH", &Self::transaction, kNotQueued, 1},
      {"UNWATCH", &Self::transaction},
      {"EXEC", &Self::exec, kNotQueued},
      {"EVAL", &Self::script, kNeedsData, 3},
      {"EVALSHA", &Self::script, kNeedsData, 3},
      {"SCRIPT", &Self::script, kNeedsData},
      {"SUBSCRIBE", &Self::subscribe, kChannel | kSubscribers, 1},
      {"UNSUBSCRIBE", &Self::subscribe, kSubscribers},
      {"PUBLISH", &Self::publish, kChannel, 1},
      {"PING", &Self::echo, kNeedsData | kSubscribers},
      {"QUIT", &Self::quit, kSubscribers | kNotQueued},
      {"ECHO", &Self::echo},
      {"AUTH", &Self::auth},
      {"HELLO", &Self::hello},
      {"SELECT", &Self::select},
      {"CLIENT", &Self::client},
      {"SLOWLOG", &Self::reset_slowlog, kAdmin},
      {"ASKING", &Self::cluster},
      {"READONLY", &Self::cluster},
      {"CLUSTER", &Self::cluster},
  };
  static constexpr Row kOther = {"", &Self::unknown}, kCheckpoint = {"", &Self::checkpoint};
  if (is_for_checkpoints(words)) return kCheckpoint;
  const Row* const found = std::ranges::find(kCommands, words[0], &Row::name);
  return found != std::end(kCommands) ? *found : kOther;
}

RedisSession::Words RedisSession::keys_in(const Words& words) {
  const Row& row = row_of(words);
  Words keys;
  const std::size_t step = row.key_step != 0 ? row.key_step : words.size();
  for (std::size_t i = row.first_key; i != 0 && i < words.size(); i += step)
    keys.push_back(words[i]);
  return keys;
}

RedisSession::RedisSession(Simulation& simulation, std::size_t machine, std::uint64_t id)
    : simulation_(simulation), machine_(machine), id_(id) {
  simulation.items.sessions.push_back(this);
}

void RedisSession::end() {
  ended_ = true;
  std::erase(simulation_.items.sessions, this);
}

FakeRedis& RedisSession::redis() const { return *simulation_.server(machine_).redis(); }

// --- whether a command runs ----------------------------------------------------------------------

std::string RedisSession::execute(Words words, std::uint64_t epoch, bool behind_reply) {
  epoch_ = epoch;
  behind_reply_ = behind_reply;
  std::vector<Words> alone;
  const Words& command = alone.emplace_back(std::move(words));

  if (transaction_) note_queued(command);
  std::string why_not = denial(command);
  if (why_not.empty()) why_not = redirect(alone);
  if (why_not.empty()) why_not = refusal(alone);
  if (why_not.empty()) why_not = obstacle(command);
  if (command[0] == "MULTI") multi_refused_ = !why_not.empty();
  if (command[0] == "EXEC") multi_refused_ = false;
  std::string reply = std::exchange(pushes_, {});
  if (!why_not.empty()) {
    reply += reject(command, why_not);
  } else if (!transaction_ || (row_of(command).flags & kNotQueued) != 0) {
    reply += run(command);
  } else {
    transaction_->push_back(command);
    reply += "+QUEUED\r\n";
  }
  asking_ = command[0] == "ASKING" || (asking_ && (transaction_ || blocked_));
  caching_ = caching_ && (transaction_ || command[0] == "CLIENT");
  return reply += std::exchange(pushes_, {});
}

void RedisSession::note_queued(const Words& words) {
  for (const std::string& word : words) {
    const WriteId id = write_in(word);
    if (id == 0) continue;
    queued_writes_.push_back(id);
    simulation_.ledger.on_queued(machine_, queued_writes_);
  }
}

// Returns the error reply for a refused command, and makes any open transaction fail. As in Redis,
// a refused EXEC gets -EXECABORT even if no transaction was open.
std::string RedisSession::reject(const Words& words, const std::string& error) {
  aborted_ = true;
  if (words[0] == "MULTI") simulation_.ledger.on_multi_refused();
  if (words[0] != "EXEC" || error == kUnknownExecError) return resp::error(error);
  transaction_.reset();
  watched_.clear();
  return resp::error("EXECABORT Transaction discarded because of: " + error);
}

std::string RedisSession::run(const Words& words) { return (this->*row_of(words).run)(words); }

std::string RedisSession::denial(const Words& words) const {
  const AclUser& user = kAclUsers[context_.user];
  const unsigned flags = row_of(words).flags;
  if ((flags & kAdmin) != 0 && !user.admin)
    return "NOPERM this user has no permissions to run the '" + in_lower_case(words[0]) +
           "' command";
  if (std::ranges::all_of(keys_in(words), [&](const auto& key) { return user.may_use(key); }))
    return {};
  return std::string("NOPERM this user has no permissions to access one of the ") +
         ((flags & kChannel) != 0 ? "channels" : "keys") + " used as arguments";
}

// Returns the Redis Cluster error for the commands, such as MOVED, or an empty string if they may
// run here. The simulator migrates only the keys in kKeyNames. A key in kItemNames counts as
// migrated along with the first of those keys in its slot, for example "s{b}0" along with "{b}0". A
// client that tracks a migrated key gets an invalidation along with the ASK.
std::string RedisSession::redirect(const std::vector<Words>& commands) {
  const Sharding* const sharding = simulation_.server(machine_).sharding;
  if (sharding == nullptr) return {};
  Sharding::Access access{{}, asking_, readonly_};
  for (const Words& words : commands) {
    const unsigned flags = row_of(words).flags;
    if ((flags & kWrites) != 0) access.at_replica = false;
    if ((flags & kChannel) != 0) continue;
    for (const std::string& key : keys_in(words))
      access.keys.push_back(key_named(key).value_or(item_named(key).value_or(0) % kKeySlots));
  }
  std::string error = sharding->redirect(machine_, access);
  if (error.starts_with("ASK ")) invalidate(access.keys[0]);
  return error;
}

std::string RedisSession::refusal(const std::vector<Words>& commands) const {
  unsigned flags = 0;
  for (const Words& words : commands) flags |= row_of(words).flags;
  if ((flags & kWrites) != 0 && !write_refusal().empty()) return write_refusal();
  const std::string name = commands.empty() ? "" : commands[0][0];
  if (!resp3_ && !channels_.empty() && (flags & kSubscribers) == 0) {
    return "ERR Can't execute '" + in_lower_case(name) +
           "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
           "context";
  }
  const double share = simulation_.refused_selects;
  if (name == "SELECT" && share > 0 && (redis().loading() || simulation_.random.chance(share)))
    return kLoadingError;
  return redis().loading() && (flags & kNeedsData) != 0 ? kLoadingError : "";
}

std::string RedisSession::write_refusal() const {
  if (!redis().master()) return "READONLY You can't write against a read only replica.";
  return redis().fenced() ? kFencedError : "";
}

std::string RedisSession::obstacle(const Words& words) const {
  if (!simulation_.obstacles) return {};
  const Row& row = row_of(words);
  const bool is_exec = words[0] == "EXEC", may_queue = (row.flags & kNotQueued) == 0;
  const bool has_keys = row.first_key != 0 && may_queue;
  unsigned flags = row.flags;
  if (is_exec && transaction_) {
    for (const Words& each : *transaction_) flags |= row_of(each).flags;
  }
  const bool writes = (flags & kWrites) != 0;
  const std::tuple<Obstacle, bool, const char*> checks[] = {
      {Obstacle::kExecRenamed, is_exec, kUnknownExecError},
      {Obstacle::kMultiRevoked, words[0] == "MULTI",
       "NOPERM this user has no permissions to run the 'multi' command"},
      {Obstacle::kExecRevoked, is_exec,
       "NOPERM this user has no permissions to run the 'exec' command"},
      {Obstacle::kKeysRevoked, has_keys,
       "NOPERM this user has no permissions to access one of the keys used as arguments"},
      {Obstacle::kOutOfMemory, (writes && words[0] != "BLPOP") || (transaction_ && may_queue),
       "OOM command not allowed when used memory > 'maxmemory'."},
      {Obstacle::kFenced, writes, kFencedError},
      {Obstacle::kLoading, (flags & kNeedsData) != 0, kLoadingError},
      {Obstacle::kBusy, has_keys || is_exec,
       "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."},
  };
  for (const auto& [each, applies, error] : checks) {
    if (applies && !error_if(each, words, error).empty()) return error;
  }
  return {};
}

std::string RedisSession::error_if(Obstacle obstacle, const Words& words,
                                   std::string_view error) const {
  if (!simulation_.obstacles || !simulation_.obstacles(obstacle, words)) return {};
  simulation_.say(machine_, "refuses " + words[0] + " with " + std::string(error));
  return *simulation_.obstacle_errors.emplace(error).first;
}

// --- between commands ----------------------------------------------------------------------------

std::string RedisSession::poll() {
  std::string due = std::exchange(pushes_, {});
  if (!blocked_ || ended_) return due;
  if (blocked_->words[0] == "WAIT") return due += poll_wait();
  const std::string elsewhere = redirect({blocked_->words});
  std::string reply;
  if (elsewhere.starts_with("MOVED ") || elsewhere.starts_with("CLUSTERDOWN ")) {
    reply = resp::error(elsewhere);
  } else if (elsewhere.empty() && refusal({blocked_->words}).empty()) {
    reply = try_now(blocked_->words);
  }
  if (reply.empty() && simulation_.scheduler.now() >= blocked_->until) reply = nil('*');
  if (reply.empty()) return due;
  blocked_.reset();
  asking_ = false;
  return due += reply;
}

void RedisSession::unblock() {
  if (!blocked_) return;
  if (blocked_->words[0] != "WAIT") {
    simulation_.waits.on_unblocked(number_in(blocked_->words),
                                   blocked_->until - simulation_.scheduler.now());
  }
  blocked_.reset();
  pushes_ += resp::error(
      "UNBLOCKED force unblock from blocking operation, instance state changed (master -> "
      "replica?)");
  ended_ = true;
  wake();
}

void RedisSession::invalidate(std::size_t item) {
  if (tracked_.erase(item) == 0 || !resp3_ || ended_) return;
  pushes_ += push_head(2) + resp::bulk("invalidate") + "*1\r\n" + resp::bulk(kItemNames[item]);
  wake();
}

void RedisSession::deliver(std::size_t channel, WriteId message) {
  if (ended_ || !listens_to(channel)) return;
  pushes_ += push_head(3) + resp::bulk("message") + resp::bulk(kItemNames[channel]) +
             resp::bulk(value_of(message));
  wake();
}

// --- what differs between RESP2 and RESP3 --------------------------------------------------------

std::string RedisSession::nil(char type) const {
  return resp3_ ? "_\r\n" : std::string(1, type) + "-1\r\n";
}

std::string RedisSession::push_head(std::size_t size) const {
  return resp::array_head(size).replace(0, 1, resp3_ ? ">" : "*");
}

std::string RedisSession::text(const std::string& plain) const {
  return resp3_ ? resp::bulk("txt:" + plain).replace(0, 1, "=") : resp::bulk(plain);
}

}  // namespace azimuth::sim
