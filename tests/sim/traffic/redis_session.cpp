#include "tests/sim/traffic/redis_session.h"

#include <algorithm>

#include "tests/sim/modes/sharding.h"
#include "tests/sim/simulation.h"
#include "tests/sim/traffic/keyspace.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {
namespace {

constexpr const char* kOkBytes = "+OK\r\n";
constexpr const char* kWaitAtReplica =
    "ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a "
    "replica is configured to be writable (which is not the default) writes to replicas are just "
    "local and are not propagated.";
// A large value takes little of the replication backlog, whose size the scenarios rely on.
constexpr std::size_t kStreamedBytesMax = 200;

bool is_write(const RedisSession::Words& words) { return words[0] == "SET" || words[0] == "MSET"; }
bool is_read(const RedisSession::Words& words) {
  return words[0] == "GET" || words[0] == "MGET" || words[0] == "TOUCH";
}

bool waits_for_loading(const RedisSession::Words& words) {
  return is_write(words) || is_read(words) || words[0] == "PING";
}

}  // namespace

FakeRedis& RedisSession::redis() const { return *simulation_.server(machine_).redis(); }

// --- whether a command runs: processCommand() ----------------------------------------------------

std::string RedisSession::execute(Words words, std::uint64_t epoch) {
  epoch_ = epoch;
  for (char& each : words[0]) each = static_cast<char>(std::toupper(each));
  const bool asks = words[0] == "ASKING";
  std::vector<Words> alone;
  const Words& command = alone.emplace_back(std::move(words));

  std::string why_not = redirect(alone);
  if (why_not.empty()) why_not = refusal(alone);
  std::string reply = "+QUEUED\r\n";
  if (!why_not.empty()) {
    aborted_ = true;
    reply = resp::error(why_not);
  } else if (command[0] == "EXEC") {
    reply = exec();
  } else if (!transaction_ || command[0] == "MULTI" || command[0] == "DISCARD") {
    reply = run(command);
  } else {
    transaction_->push_back(command);
  }
  asking_ = asks || (asking_ && transaction_);
  return reply;
}

std::string RedisSession::redirect(const std::vector<Words>& commands) const {
  const Sharding* const sharding = simulation_.server(machine_).sharding;
  if (sharding == nullptr) return {};
  Sharding::Access access{{}, asking_, readonly_ && std::ranges::none_of(commands, is_write)};
  for (const Words& words : commands) {
    if (!is_write(words) && !is_read(words)) continue;
    for (std::size_t i = 1; i < words.size(); i += is_write(words) ? 2 : 1)
      access.keys.push_back(key_named(words[i]).value_or(0));
  }
  return sharding->redirect(machine_, access);
}

std::string RedisSession::refusal(const std::vector<Words>& commands) const {
  const bool writes = std::ranges::any_of(commands, is_write);
  if (writes && redis().master() && redis().fenced())
    return "NOREPLICAS Not enough good replicas to write.";
  if (writes && !redis().master()) return "READONLY You can't write against a read only replica.";
  if (redis().loading() && std::ranges::any_of(commands, waits_for_loading))
    return "LOADING Redis is loading the dataset in memory";
  return {};
}

// --- commands ------------------------------------------------------------------------------------

std::string RedisSession::exec() {
  if (!transaction_) return resp::error("ERR EXEC without MULTI");
  std::string reply = resp::array_head(transaction_->size());
  if (const std::string elsewhere = redirect(*transaction_); !elsewhere.empty()) {
    reply = resp::error(elsewhere);
  } else if (const std::string why = refusal(*transaction_); !why.empty()) {
    reply = resp::error("EXECABORT Transaction discarded because of: " + why);
  } else if (aborted_) {
    reply = resp::error("EXECABORT Transaction discarded because of previous errors.");
  } else {
    for (const Words& each : *transaction_) reply += run(each);
  }
  transaction_.reset();
  return reply;
}

std::string RedisSession::run(const Words& words) {
  const std::string& name = words[0];
  if (name == "TOUCH")
    return resp::integer(redis().data().values[key_named(words.at(1)).value_or(0)] != 0 ? 1 : 0);
  if (is_read(words)) {
    std::string reply = name == "MGET" ? resp::array_head(words.size() - 1) : "";
    for (std::size_t i = 1; i < words.size(); ++i) reply += get(words[i]);
    return reply;
  }
  if (is_write(words)) {
    for (std::size_t i = 1; i + 1 < words.size(); i += 2) set(words[i], words[i + 1]);
    return kOkBytes;
  }
  if (name == "MULTI") {
    if (transaction_) return resp::error("ERR MULTI calls can not be nested");
    transaction_.emplace();
    aborted_ = false;
    return kOkBytes;
  }
  if (name == "DISCARD") {
    return std::exchange(transaction_, {}) ? kOkBytes : resp::error("ERR DISCARD without MULTI");
  }
  if (name == "PING") return "+PONG\r\n";
  if (name == "ECHO") return resp::bulk(words.at(1));
  if (name == "HELLO") return hello(words);
  if (name == "ROLE") return redis().role_reply();
  // A `quorum` write falls back on WAIT if its primary has just been demoted.
  if (name == "WAIT" && !redis().master()) return resp::error(kWaitAtReplica);
  if (name == "INFO") return text(redis().execute(words)->text);
  if (words == Words{"ACL", "GETUSER", "default"})
    return resp::array_head(2) + resp::bulk("commands") + resp::bulk("+@all");

  const Sharding* const sharding = simulation_.server(machine_).sharding;
  if (sharding == nullptr) return unknown(words);
  readonly_ = readonly_ || name == "READONLY";
  if (name == "READONLY" || name == "ASKING") return kOkBytes;
  if (words == Words{"CLUSTER", "NODES"}) return text(sharding->nodes(machine_));
  if (words == Words{"CLUSTER", "SLOTS"}) return sharding->slots(machine_);
  return unknown(words);
}

std::string RedisSession::get(const std::string& name) {
  const std::optional<std::size_t> key = key_named(name);
  if (!key) return unknown({"GET", name});
  const WriteId id = redis().data().values[*key];
  simulation_.history.on_served(machine_, id, !redis().master());
  return id != 0 ? resp::bulk(value_of(id)) : resp3_ ? "_\r\n" : "$-1\r\n";
}

void RedisSession::set(const std::string& name, const std::string& value) {
  const std::optional<WriteId> id = write_of(key_named(name).value_or(kKeys), value);
  if (!id) return simulation_.fail(machine_, "I7", "Redis is sent a write that no client has made");
  if (epoch_ == 0) simulation_.fail(machine_, "I2", "a write goes to Redis without the lease");
  const Values before = redis().data().values;
  redis().write(*id, 30 + std::min(value.size(), kStreamedBytesMax));
  simulation_.ledger.on_run(machine_, *id, transaction_.has_value());
  simulation_.on_executed(machine_, *id, epoch_, before);
}

std::string RedisSession::hello(const Words& words) {
  using resp::bulk;
  if (words.size() > 2) return unknown(words);
  if (words.size() == 2) resp3_ = words[1] == "3";
  const bool sharded = simulation_.server(machine_).sharding != nullptr;
  return (resp3_ ? "%7\r\n" : "*14\r\n") + bulk("server") + bulk("redis") + bulk("version") +
         bulk("7.0.15") + bulk("proto") + resp::integer(resp3_ ? 3 : 2) + bulk("id") +
         resp::integer(id_) + bulk("mode") + bulk(sharded ? "cluster" : "standalone") +
         bulk("role") + bulk(redis().master() ? "master" : "replica") + bulk("modules") + "*0\r\n";
}

std::string RedisSession::text(const std::string& plain) const {
  return resp3_ ? resp::bulk("txt:" + plain).replace(0, 1, "=") : resp::bulk(plain);
}

std::string RedisSession::unknown(const Words& words) {
  std::string what = "the simulated Redis does not know:";
  for (const std::string& word : words) what.append(" ").append(word, 0, 40);
  simulation_.fail(machine_, "broken", what);
  return resp::error("ERR unknown command");
}

}  // namespace azimuth::sim
