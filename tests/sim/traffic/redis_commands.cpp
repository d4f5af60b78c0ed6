// Implements the commands of a simulated redis-server. The checks that decide whether a command may
// run at all are in redis_session.cpp.
#include <algorithm>

#include "conf/fnv.h"
#include "tests/sim/modes/sharding.h"
#include "tests/sim/simulation.h"
#include "tests/sim/traffic/redis_session.h"
#include "tests/sim/traffic/resp.h"
#include "tests/sim/traffic/writers.h"

namespace azimuth::sim {
namespace {

constexpr const char* kOkBytes = "+OK\r\n";
constexpr const char* kWaitAtReplica =
    "ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a "
    "replica is configured to be writable (which is not the default) writes to replicas are just "
    "local and are not propagated.";
constexpr const char* kRevokedSinceQueued =
    "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC "
    "call. This command is no longer allowed for the following reason: no permission to touch the "
    "specified keys";
// A value counts as at most this many bytes in the replication stream, because the scenarios rely
// on how many writes fit into the backlog.
constexpr std::size_t kStreamedBytesMax = 200;

std::string bytes_of(const config::Reply& reply) {
  if (reply.elements.empty()) return resp::bulk(reply.text);
  std::string bytes = resp::array_head(reply.elements.size());
  for (const config::Reply& each : reply.elements) bytes += bytes_of(each);
  return bytes;
}

}  // namespace

std::string RedisSession::unknown(const Words& words) {
  std::string what = "the simulated Redis does not know:";
  for (const std::string& word : words) what.append(" ").append(word, 0, 40);
  simulation_.fail(machine_, "broken", what);
  return resp::error("ERR unknown command");
}

// --- transactions --------------------------------------------------------------------------------

std::string RedisSession::transaction(const Words& words) {
  if (words[0] == "MULTI") {
    if (transaction_) return resp::error("ERR MULTI calls can not be nested");
    transaction_.emplace();
    queued_writes_.clear();
    aborted_ = false;
  } else if (words[0] == "WATCH") {
    if (transaction_) return resp::error("ERR WATCH inside MULTI is not allowed");
    watched_.try_emplace(item(words.at(1)), simulation_.items.get(item(words[1])));
  } else if (words[0] == "DISCARD" && !std::exchange(transaction_, {})) {
    return resp::error("ERR DISCARD without MULTI");
  } else {
    watched_.clear();
  }
  return kOkBytes;
}

std::string RedisSession::exec(const Words&) {
  if (!transaction_) return resp::error("ERR EXEC without MULTI");
  const auto changed = [this](const auto& each) {
    return simulation_.items.get(each.first) != each.second;
  };
  std::string reply = resp::array_head(transaction_->size());
  if (const std::string elsewhere = redirect(*transaction_); !elsewhere.empty()) {
    reply = resp::error(elsewhere);
  } else if (const std::string why = refusal(*transaction_); !why.empty()) {
    reply = resp::error("EXECABORT Transaction discarded because of: " + why);
  } else if (aborted_) {
    reply = resp::error("EXECABORT Transaction discarded because of previous errors.");
  } else if (std::ranges::any_of(watched_, changed)) {
    reply = nil('*');
  } else {
    simulation_.ledger.on_exec(machine_, queued_writes_);
    for (const Words& each : *transaction_) {
      const std::string denied =
          keys_in(each).empty() ? "" : error_if(Obstacle::kKeysRevoked, each, kRevokedSinceQueued);
      reply += denied.empty() ? run(each) : resp::error(denied);
    }
  }
  transaction_.reset();
  watched_.clear();
  return reply;
}

// --- data ----------------------------------------------------------------------------------------

ItemStore::Key RedisSession::item(const std::string& key) {
  const std::optional<std::size_t> found = item_named(key);
  if (!found) unknown({"the key", key});
  return {context_.database, found.value_or(0)};
}

// Clients that use the keys of keyspace.h never send AUTH or SELECT, so any other user or database
// has leaked from another client.
void RedisSession::expect_default_context(const std::string& key) {
  if (context_ != Context())
    simulation_.fail(machine_, "I9", key + " is used with another client's user or database");
}

void RedisSession::record(WriteId id) {
  if (epoch_ == 0) simulation_.fail(machine_, "I2", "a write goes to Redis without the lease");
  simulation_.ledger.on_run(id, {machine_, context_, transaction_.has_value(), multi_refused_});
}

WriteId RedisSession::record(const std::string& value) {
  const WriteId id = write_in(value);
  if (id == 0) simulation_.fail(machine_, "I7", "Redis is sent a write that no client has made");
  record(id);
  return id;
}

std::string RedisSession::read(const Words& words) {
  if (words[0] == "TOUCH") {
    const std::optional<std::size_t> key = key_named(words.at(1));
    const WriteId id = key ? redis().data().values[*key] : simulation_.items.get(item(words[1]));
    return resp::integer(id != 0 ? 1 : 0);
  }
  std::string reply = words[0] == "MGET" ? resp::array_head(words.size() - 1) : "";
  for (std::size_t i = 1; i < words.size(); ++i) reply += get(words[i]);
  return reply;
}

std::string RedisSession::get(const std::string& key) {
  WriteId id = 0;
  if (const std::optional<std::size_t> index = key_named(key)) {
    expect_default_context(key);
    id = redis().data().values[*index];
    simulation_.history.on_served(machine_, id, !redis().master());
  } else {
    id = simulation_.items.get(item(key));
    if (tracking_ && (!opts_in_ || caching_)) tracked_.insert(item(key).second);
  }
  return id != 0 ? resp::bulk(value_of(id)) : nil();
}

std::string RedisSession::write(const Words& words) {
  for (std::size_t i = 1; i + 1 < words.size(); i += 2) set(words[i], words[i + 1]);
  return kOkBytes;
}

void RedisSession::set(const std::string& key, const std::string& value) {
  if (key == kWritersKey) {
    const auto id = static_cast<WriteId>(std::stoul(value));
    record(id);
    return set_key(key, id, std::stoul(value.substr(value.find(' '))));
  }
  const WriteId id = record(value);
  if (id == 0) return;
  if (key_named(key) != key_of(id)) return simulation_.items.set(item(key), id);
  set_key(key, id, 30 + std::min(value.size(), kStreamedBytesMax));
}

void RedisSession::set_key(const std::string& key, WriteId id, std::uint64_t bytes) {
  expect_default_context(key);
  const Values before = redis().data().values;
  const std::uint64_t digest = redis().data().digest;
  redis().write(id, bytes);
  simulation_.on_client_write(machine_, id, digest);
  simulation_.on_executed(machine_, id, epoch_, before);
}

std::string RedisSession::push(const Words& words) {
  return resp::integer(simulation_.items.push(item(words.at(1)), record(words.at(2))));
}

std::string RedisSession::add(const Words& words) {
  const std::size_t number = simulation_.items.add(item(words.at(1)), record(words.at(4)));
  return resp::bulk(std::to_string(number) + "-0");
}

std::string RedisSession::entries(const std::string& key, std::size_t after) {
  const std::vector<ItemStore::Version>& all = simulation_.items.entries(item(key));
  std::string reply = resp::array_head(all.size() - after);
  for (std::size_t i = after; i < all.size(); ++i) {
    reply.append(resp::array_head(2)).append(resp::bulk(std::to_string(i + 1) + "-0"));
    reply += resp::command({"v", value_of(all[i].write)});
  }
  return reply;
}

std::string RedisSession::last_entry(const Words& words) {
  if (words != Words{"XREVRANGE", words.at(1), "+", "-", "COUNT", "1"}) return unknown(words);
  const std::size_t size = simulation_.items.entries(item(words[1])).size();
  return entries(words[1], std::max<std::size_t>(size, 1) - 1);
}

std::string RedisSession::block(const Words& words) {
  Words command = words;
  if (command.back() == "$")
    command.back() = std::to_string(simulation_.items.entries(item(words.at(6))).size());
  const Time timeout = timeout_in(words);
  simulation_.waits.on_command(machine_, number_in(words), timeout);
  if (words[0] == "XREAD")
    simulation_.waits.on_read(machine_, number_in(words), std::stoul(command.back()));
  std::string reply = try_now(command);
  if (!reply.empty()) return reply;
  if (transaction_) return nil('*');
  blocked_ = {std::move(command), timeout != 0 ? simulation_.scheduler.now() + timeout : INT64_MAX};
  return {};
}

std::string RedisSession::try_now(const Words& words) {
  if (words[0] == "XREAD") {
    const std::size_t after = std::stoul(words.at(7));
    if (simulation_.items.entries(item(words[6])).size() <= after) return {};
    return (resp3_ ? "%1\r\n" : "*1\r\n*2\r\n") + resp::bulk(words[6]) + entries(words[6], after);
  }
  const WriteId element = simulation_.items.pop(item(words.at(1)), number_in(words));
  if (element == 0) return {};
  record(number_in(words));
  return resp::command({words[1], value_of(element)});
}

// Implements SCAN. The order of the keys differs between Redis processes, as it does with a real
// hash seed. Azimuth detects a change of process by a tag in the cursor, and then starts the scan
// over. In the worst case that tag has only 9 values (session/scan_cursor.h). So there are only 9
// orders here, to keep the simulation within that documented limit.
std::string RedisSession::scan(const Words& words) {
  if (words.size() != 4 || words[2] != "COUNT") return unknown(words);
  Random hash(fnv1a(redis().run_id()) % 16'383 % 9);
  const std::uint64_t first = hash.below(kScannedKeys), step = hash.below(kScannedKeys) | 1;
  std::uint64_t cursor = std::stoull(words[1]) % kScannedKeys;
  Words keys;
  for (; cursor < kScannedKeys && keys.size() < std::stoul(words[3]); ++cursor)
    keys.push_back(std::to_string((first + cursor * step) % kScannedKeys));
  return resp::array_head(2) + resp::bulk(std::to_string(cursor % kScannedKeys)) +
         resp::command(keys);
}

std::string RedisSession::script(const Words& words) {
  const char* const no_script = "-NOSCRIPT No matching script. Please use EVAL.\r\n";
  if (words.at(1).empty()) {
    simulation_.ledger.on_empty_script(words);
    return words[0] == "EVAL" ? nil() : no_script;
  }
  const bool loads = words[0] == "SCRIPT";
  const LuaScript* const lua = script_named(words.at(loads ? 2 : 1));
  if (lua == nullptr) return unknown(words);
  std::set<std::string_view>& known = simulation_.server(machine_).scripts;
  if (words[0] != "EVALSHA") known.insert(lua->sha);
  if (loads) return resp::bulk(lua->sha);
  if (!known.contains(lua->sha)) return no_script;
  if (lua == &kGetScript) return get(words.at(3));
  if (!redis().master()) simulation_.ledger.on_script_refused(machine_, write_in(words.at(4)));
  if (const std::string why = write_refusal(); !why.empty())
    return resp::error(why + " script: " + std::string(lua->sha) + ", on @user_script:1.");
  set(words.at(3), words.at(4));
  return lua == &kSetScript ? resp::integer(1) : resp::error(words.at(5));
}

// --- pub/sub -------------------------------------------------------------------------------------

std::string RedisSession::subscribe(const Words& words) {
  if (words.size() < 2) return unknown(words);
  const bool adds = words[0] == "SUBSCRIBE";
  std::string reply;
  for (std::size_t i = 1; i < words.size(); ++i) {
    const std::size_t channel = item(words[i]).second;
    adds ? void(channels_.insert(channel)) : void(channels_.erase(channel));
    reply.append(push_head(3)).append(resp::bulk(adds ? "subscribe" : "unsubscribe"));
    reply.append(resp::bulk(words[i])).append(resp::integer(channels_.size()));
  }
  return reply;
}

std::string RedisSession::publish(const Words& words) {
  const std::size_t channel = item(words.at(1)).second;
  return resp::integer(simulation_.items.publish(machine_, channel, record(words.at(2))));
}

// --- the connection ------------------------------------------------------------------------------

bool RedisSession::log_in(const std::string& user, const std::string& password) {
  const std::size_t index = user_named(user);
  if (index == kAclUsers.size() || !kAclUsers[index].accepts(password)) return false;
  context_.user = index;
  return true;
}

std::string RedisSession::wrong_password() const {
  if (behind_reply_) return {};
  return resp::error("WRONGPASS invalid username-password pair or user is disabled.");
}

std::string RedisSession::auth(const Words& words) {
  if (words.size() != 3) return unknown(words);
  return log_in(words[1], words[2]) ? kOkBytes : wrong_password();
}

std::string RedisSession::hello(const Words& words) {
  using resp::bulk;
  for (std::size_t i = 2; i < words.size(); i += words[i] == "AUTH" ? 3 : 2) {
    if (words[i] == "SETNAME") {
      name_ = words.at(i + 1);
    } else if (words[i] != "AUTH") {
      return unknown(words);
    } else if (!log_in(words.at(i + 1), words.at(i + 2))) {
      return wrong_password();
    }
  }
  if (words.size() > 1) resp3_ = words[1] == "3";
  const bool sharded = simulation_.server(machine_).sharding != nullptr;
  return (resp3_ ? "%7\r\n" : "*14\r\n") + bulk("server") + bulk("redis") + bulk("version") +
         bulk("7.0.15") + bulk("proto") + resp::integer(resp3_ ? 3 : 2) + bulk("id") +
         resp::integer(id_) + bulk("mode") + bulk(sharded ? "cluster" : "standalone") +
         bulk("role") + bulk(redis().master() ? "master" : "replica") + bulk("modules") + "*0\r\n";
}

std::string RedisSession::select(const Words& words) {
  if (simulation_.server(machine_).sharding != nullptr && words.at(1) != "0")
    return resp::error("ERR SELECT is not allowed in cluster mode");
  context_.database = std::stoul(words.at(1));
  return kOkBytes;
}

std::string RedisSession::client(const Words& words) {
  const std::string& verb = words.at(1);
  if (verb == "GETNAME") return name_.empty() ? nil() : resp::bulk(name_);
  if (verb == "LIST") return text("");
  // Only a takeover pauses a server, and no simulated client writes straight to its source.
  if (verb == "PAUSE" || verb == "UNPAUSE") return kOkBytes;
  if (verb == "TRACKING" || verb == "CACHING") return track(words);
  if (verb == "SETNAME" && words.size() == 3) {
    if (words[2].find(' ') != std::string::npos)
      return resp::error("ERR Client names cannot contain spaces, newlines or special characters.");
    name_ = words[2];
    return kOkBytes;
  }
  if (verb != "UNBLOCK" || words.size() != 4 || words[3] != "ERROR") return unknown(words);
  for (RedisSession* each : simulation_.items.sessions) {
    if (each->machine_ != machine_ || std::to_string(each->id_) != words[2] || !each->blocked_)
      continue;
    each->blocked_.reset();
    each->pushes_ += resp::error("UNBLOCKED client unblocked via CLIENT UNBLOCK");
    each->wake();
    return resp::integer(1);
  }
  return resp::integer(0);
}

std::string RedisSession::track(const Words& words) {
  if (words[1] == "CACHING") {
    caching_ = opts_in_;
    if (opts_in_) return kOkBytes;
    return resp::error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
        "OPTOUT mode enabled");
  }
  if (words.size() != 3 && words.back() != "OPTIN") return unknown(words);
  if (words[2] != "ON" && words[2] != "OFF") return resp::error("ERR syntax error");
  tracking_ = words[2] == "ON";
  opts_in_ = tracking_ && words.size() > 3;
  if (!tracking_) tracked_.clear();
  return kOkBytes;
}

std::string RedisSession::echo(const Words& words) {
  const bool listens = !resp3_ && !channels_.empty();
  if (listens) return "*2\r\n" + resp::bulk("pong") + resp::bulk(words.size() > 1 ? words[1] : "");
  return words.size() > 1 ? resp::bulk(words[1]) : "+PONG\r\n";
}

std::string RedisSession::quit(const Words&) {
  ended_ = true;
  return kOkBytes;
}

// --- the server ----------------------------------------------------------------------------------

std::string RedisSession::describe(const Words& words) {
  if (words[0] == "ROLE") return redis().role_reply();
  if (words == Words{"INFO", "commandstats"})
    return text(simulation_.server(machine_).users.command_stats());
  if (words[0] == "INFO") return text(redis().execute(words)->text);
  if (words == Words{"COMMAND", "INFO", "?"}) return resp::array_head(1) + nil();
  // Before a cluster takes over the data of an existing Redis, azimuth compares that server's
  // COMMAND reply with the local Redis's. An empty list from every server passes that comparison.
  return simulation_.shares_users() ? resp::array_head(0) : unknown(words);
}

std::string RedisSession::control(const Words& words) {
  // If azimuth does not replicate ACL users in this run, it only compares them between servers with
  // ACL GETUSER or LIST. All servers have the same users, so a fixed reply is enough.
  if (!simulation_.shares_users()) {
    if (words == Words{"ACL", "LIST"}) return resp::array_head(1) + resp::bulk("user default");
    if (words[0] != "ACL" || words.at(1) != "GETUSER") return unknown(words);
    return resp::array_head(2) + resp::bulk("commands") + resp::bulk("+@all");
  }
  FakeUsers& users = simulation_.server(machine_).users;
  if (users.knows(words)) {
    const UserTable before = users.table();
    const std::optional<config::Reply> reply = users.execute(words);
    if (before != users.table()) simulation_.on_users_changed(machine_, before);
    return reply ? bytes_of(*reply) : unknown(words);
  }
  const std::optional<RedisReply> reply = redis().execute(words);
  if (!reply) return {};
  if (reply->kind == RedisReply::Kind::kList) return resp::command(reply->elements);
  return (reply->kind == RedisReply::Kind::kError ? "-" : "+") + reply->text + "\r\n";
}

// Implements WAIT. Azimuth sends WAIT for a `quorum` write in two cases: the write ran at an
// external Redis whose data the cluster is taking over, or at a primary that has just been demoted.
std::string RedisSession::wait(const Words& words) {
  if (!redis().master()) return resp::error(kWaitAtReplica);
  blocked_ = {words, simulation_.scheduler.now() + ms(std::stol(words.at(2))), redis().offset()};
  std::string reply = poll_wait();
  if (reply.empty()) redis().ask_for_acks();
  return reply;
}

std::string RedisSession::poll_wait() {
  const std::size_t copies = redis().replicas_with(blocked_->offset);
  if (copies < std::stoul(blocked_->words[1]) && simulation_.scheduler.now() < blocked_->until)
    return {};
  blocked_.reset();
  return resp::integer(copies);
}

std::string RedisSession::cluster(const Words& words) {
  const Sharding* const sharding = simulation_.server(machine_).sharding;
  if (sharding == nullptr) return unknown(words);
  readonly_ = readonly_ || words[0] == "READONLY";
  if (words[0] != "CLUSTER") return kOkBytes;
  if (words == Words{"CLUSTER", "NODES"}) return text(sharding->nodes(machine_));
  if (words == Words{"CLUSTER", "SLOTS"}) return sharding->slots(machine_);
  return unknown(words);
}

// SLOWLOG RESET must never run. No client sends it, and azimuth only queues it inside MULTI to
// learn whether a user may run AZIMUTH SLOWLOG RESET.
std::string RedisSession::reset_slowlog(const Words& words) {
  if (words.at(1) != "RESET") return unknown(words);
  simulation_.fail(machine_, "I9", "a question about a right has emptied Redis's slow log");
  return kOkBytes;
}

}  // namespace azimuth::sim
