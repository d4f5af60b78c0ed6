// Carries out `azimuth leave` (the "leave"), which dissolves the cluster and restores plain Redis
// replication. A "job" is one step that checks or reconfigures the local Redis.
#include "proxy/group/leave/leave_driver.h"

#include <chrono>
#include <thread>
#include <utility>

#include "conf/defects.h"
#include "conf/quoted.h"
#include "health/base/numbers.h"
#include "health/base/wire.h"
#include "health/config/redis_conf.h"
#include "health/redis/replica_buffer.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/base/no_thread.h"
#include "proxy/group/redis/blocking_socket.h"
#include "proxy/net/host_addresses.h"
#include "session/checkpoint.h"

namespace azimuth {
namespace {

constexpr const char* kSecretSetting = "masterauth";
constexpr std::size_t kFoundTextBytesMax = 16 * kKiB;
constexpr Duration kLeaveJobPatience = seconds(4);
constexpr const char* kLeftText =
    "This node's cluster was dissolved by `azimuth leave`. To make a new one, stop all its\n"
    "azimuths, remove this file at each, and start them again.\n";

struct LeaveContext {
  std::string node;
  RedisSettings redis;
  TlsTarget tls;
  Endpoint announced;  // replica-announce-ip and -port, as azimuth sets them
  RedisValues found;
};

// Runs one step of `azimuth leave` against the local Redis. Throws on any failure.
class LeaveJob {
 public:
  LeaveJob(LeaveContext with, leave::Job& job, const std::stop_token& stop)
      : with_(std::move(with)),
        plan_(job.plan),
        lines_(job.text),
        stop_(stop),
        redis_(server_at("the Redis of " + with_.node, with_.redis.address, with_.tls)) {
    RedisValues& found = with_.found;
    // Older azimuth releases did not save Redis's original settings. If such a release was killed,
    // it left its own values in Redis, and this release then saved them as the originals. Recognize
    // that case by the announced address, and restore Redis's defaults instead.
    const bool taken_over = found["replica-announce-ip"] == with_.announced.host &&
                            found["replica-announce-port"] == std::to_string(with_.announced.port);
    if (taken_over) {
      found["replica-announce-ip"] = "";
      found["min-replicas-max-lag"] = "10";
    }
    if (taken_over || found["replica-announce-port"].empty()) found["replica-announce-port"] = "0";
    found_fenced_ = leading_number(found[kFenceDirective]) >= leading_number(kFenceReplicas);
    if (taken_over || found_fenced_ || found[kFenceDirective].empty()) found[kFenceDirective] = "0";
  }

  void run(leave::Job::Kind kind) {
    switch (kind) {
      case leave::Job::Kind::kCheck:
        return is_primary() ? describe_primary() : check_way_to_primary();
      case leave::Job::Kind::kUnfence:
        return unfence_primary();
      case leave::Job::Kind::kFinish:
        return is_primary() ? finish_primary() : finish_replica();
    }
  }

 private:
  bool is_primary() const { return plan_.primary == with_.node; }
  bool is_supervised() const { return !with_.redis.command.empty(); }

  void describe_primary() {
    const merge::Info info = check_is_primary();
    // A supervised Redis (one that azimuth starts) stops when azimuth does. Without persistence, it
    // would restart empty and wipe its replicas, so refuse `azimuth leave`.
    if (is_supervised() && !plan_.replicas.empty() &&
        !keeps_data(info.number("aof_enabled") != 0, !setting("save").empty())) {
      throw merge::Failure("the Redis of " + with_.node +
                           " stops with azimuth, and keeps nothing on disk. First send `CONFIG SET "
                           "appendonly yes` to any node");
    }
    const Endpoint& address = with_.redis.address;
    const bool tcp = address.kind == Endpoint::Kind::kTcp;
    plan_.run_id = info.text("run_id");
    plan_.tls = tcp && with_.redis.tls;
    plan_.host = with_.found["replica-announce-ip"];
    if (plan_.host.empty()) plan_.host = is_loopback(address) ? with_.announced.host : address.host;
    std::uint64_t port = leading_number(with_.found["replica-announce-port"]);
    if (port == 0) port = tcp ? address.port : info.number("tcp_port");
    plan_.port = static_cast<std::uint16_t>(port);
    if (port != 0 || plan_.replicas.empty()) return;
    throw merge::Failure("the Redis of " + with_.node +
                         " listens on no TCP port, so it can have no plain replicas. There, as "
                         "root and with its password in REDISCLI_AUTH, run `redis-cli -s " +
                         shell_word(address.path) + " CONFIG SET bind " + plan_.host +
                         " port 6379`, or name another port if that one is taken");
  }

  void check_way_to_primary() {
    std::string why;
    try {
      if (merge::Redis(primary()).info().text("run_id") == plan_.run_id) return;
      why = "another Redis answers there";
    } catch (const merge::Failure& failure) {
      why = failure.what();
    }
    const bool is_protected = why.find("DENIED") != std::string::npos;
    const std::string way_out =
        is_protected ? "Give that Redis a password, or run `CONFIG SET protected-mode no` at it"
                     : "Let that Redis listen there (`CONFIG SET bind '127.0.0.1 " + plan_.host +
                           "'` at it; before Redis 7, in redis.conf), and open the port";
    throw merge::Failure(with_.node + " cannot reach the Redis of " + plan_.primary + " at " +
                         plan_.address() + " (" + (is_protected ? "protected mode" : why) + "). " +
                         way_out + ". Or do without this replica: `azimuth member remove " +
                         with_.node + "`");
  }

  // Sets min-replicas-to-write to 0. The operator's original value is restored later, because that
  // value would make Redis refuse writes while the replicas reconnect.
  void unfence_primary() {
    const merge::Info info = check_is_primary();
    // Redis reports min_slaves_good_slaves only while min-replicas-to-write is in force. So this
    // detects a primary that has restarted since the leave was planned, and still has that setting.
    if (info.text("run_id") != plan_.run_id && !info.text("min_slaves_good_slaves").empty()) {
      throw merge::Failure("the Redis of " + with_.node +
                           " has restarted, and may lack data that its replicas have. If it does "
                           "not, run `CONFIG SET min-replicas-to-write 0` at it");
    }
    redis_.ask({"CONFIG", "SET", kFenceDirective, "0"});
    restore(false);
    rewrite();
  }

  // Deletes azimuth's checkpoint (the replication position that it stores inside Redis's data),
  // which may be a function library or a key. Errors are ignored on purpose. If Redis or the ACL
  // user does not allow functions or that key, azimuth cannot have stored the checkpoint there. All
  // databases with keys are tried, because SWAPDB or a restore may have moved the key.
  void delete_checkpoints() {
    error_of({"FUNCTION", "DELETE", kCheckpointLibrary});
    for (const auto& [database, keys] : redis_.info().keyspace()) {
      error_of({"SELECT", std::to_string(database)});
      error_of({"DEL", kCheckpointKey});
    }
  }

  void finish_primary() {
    delete_checkpoints();
    const std::string& wanted = with_.found[kFenceDirective];
    if (leading_number(wanted) > plan_.replicas.size()) {
      tell(std::string(kFenceDirective) + " stays 0 instead of " + wanted + ": too few replicas");
      with_.found[kFenceDirective] = "0";
    }
    hand_back("primary at " + (plan_.port == 0 ? to_string(with_.redis.address) : plan_.address()));
  }

  void finish_replica() {
    const merge::Info own = redis_.info();
    const bool follows =
        own.text("master_host") == plan_.host && own.number("master_port") == plan_.port;
    if (!follows) check_history(own);
    choose_login();
    if (with_.found.contains("tls-replication") || plan_.tls) {
      with_.found["tls-replication"] = plan_.tls ? "yes" : "no";
    }
    restore(false);
    if (!follows) redis_.ask({"REPLICAOF", plan_.host, std::to_string(plan_.port)});
    const Instant deadline = clock_now() + kLeaveJobPatience;
    while (redis_.info().text("master_link_status") != "up") {
      if (clock_now() > deadline) {
        throw merge::Failure("the Redis of " + with_.node + " has no link to " + plan_.address());
      }
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    hand_back("replica of " + plan_.address());
  }

  void hand_back(const std::string& role) {
    const std::optional<ReplicaLimit> limit = ReplicaLimit::in(setting(kBufferLimitName));
    if (limit && limit->is_by_azimuth()) with_.found[kBufferLimitName] = ReplicaLimit{}.text();
    restore(true);
    redis_.ask({"CONFIG", "SET", kFenceDirective, with_.found[kFenceDirective]});
    rewrite();
    lines_ = with_.node + ": " + role + "\n" + lines_;
  }

  merge::Server server_at(const std::string& name, const Endpoint& at, const TlsTarget& tls) const {
    const auto open = [at, tls](RedisSocket& socket) {
      const Result<SocketAddress> address = address_to_dial(at);
      if (!address.ok()) throw merge::Failure(to_string(at) + ": " + address.error().message);
      return socket.open(*address, tls);
    };
    const RedisSettings& login = with_.redis;
    return blocking_server(name, stop_, open, kLeaveJobPatience, login.username, login.password);
  }

  merge::Server primary() const {
    return server_at(plan_.address(), tcp_endpoint(plan_.host, plan_.port),
                     plan_.tls ? with_.tls : TlsTarget{});
  }

  merge::Info check_is_primary() {
    merge::Info info = redis_.info();
    if (info.text("role") == "master") return info;
    throw merge::Failure("the Redis of " + with_.node + " is a replica, of " +
                         info.text("master_host") + ":" + info.text("master_port"));
  }

  // Throws if the primary may lack this replica's data. A resync would wipe that data if the
  // primary has restarted empty or from an older snapshot.
  void check_history(const merge::Info& own) {
    const merge::Info other = merge::Redis(primary()).info();
    const bool has_all = other.text("master_replid2") == own.text("master_replid") &&
                         own.number("master_repl_offset") < other.number("second_repl_offset");
    if (other.text("run_id") == plan_.run_id || has_all) return;
    throw merge::Failure("the Redis of " + plan_.primary +
                         " has restarted, and may lack data that " + with_.node +
                         " has. If it does not, run `REPLICAOF " + plan_.host + " " +
                         std::to_string(plan_.port) + "` at the Redis of " + with_.node);
  }

  // Keeps the original masteruser and masterauth if the primary accepts them, and otherwise uses
  // azimuth's login. A Redis that was never a replica has no such login of its own.
  void choose_login() {
    merge::Server server = primary();
    server.username = with_.found["masteruser"];
    server.password = with_.found[kSecretSetting];
    try {
      merge::Redis(server).ask({"REPLCONF", "capa", "eof"});
      return;
    } catch (const merge::Failure&) {
      // Repeat the command with azimuth's login. If that fails too, the original login was not the
      // cause, and the exception ends the job.
      merge::Redis(primary()).ask({"REPLCONF", "capa", "eof"});
    }
    with_.found["masteruser"] = with_.redis.username;
    with_.found[kSecretSetting] = with_.redis.password;
    if (with_.redis.password.empty()) return;
    tell("masteruser and masterauth keep azimuth's login, since it has no other for the primary");
  }

  std::string setting(const char* name) {
    const merge::Reply reply = redis_.ask({"CONFIG", "GET", name});
    return reply.elements.size() == 2 ? reply.elements[1].text.value_or("") : "";
  }

  std::optional<std::string> error_of(const merge::Command& command) {
    redis_.send(command);
    const merge::Reply reply = redis_.read();
    return reply.error ? std::optional(reply.text.value_or("")) : std::nullopt;
  }

  // Restores the sizes of the replication buffers if `buffers` is set, and otherwise the other
  // settings. The buffers come last, since partial resyncs need them, and Redis 6 empties the
  // backlog on a resize.
  void restore(bool buffers) {
    for (const auto& [name, value] : with_.found) {
      const bool is_buffer = name.starts_with("repl-backlog-") || name == kBufferLimitName;
      if (name == kFenceDirective || is_buffer != buffers) continue;
      if (const auto error = error_of({"CONFIG", "SET", name, value}))
        tell(name + " could not be restored: " + *error);
    }
  }

  // CONFIG REWRITE saves no users if Redis has an ACL file. Without ACL SAVE, a restart would bring
  // back a password that was revoked in the cluster.
  void save_acl_file() {
    const std::string file = setting("aclfile");
    if (file.empty()) return;
    const auto error = error_of({"ACL", "SAVE"});
    tell(error ? "before Redis restarts, put what ACL LIST shows into " + file + ": " + *error
               : file + " is rewritten");
  }

  // Saves Redis's configuration. Otherwise a restart would bring back azimuth's
  // min-replicas-to-write (which blocks all writes), or turn a replica into a primary.
  void rewrite() {
    const merge::Info info = redis_.info();
    const std::string file = info.text("config_file");
    save_acl_file();
    const auto error = error_of({"CONFIG", "REWRITE"});
    const std::string fence = "`" + std::string(kFenceDirective) + " " + kFenceReplicas + "`";
    if (!error) {
      tell(file + " is rewritten");
      if (is_supervised()) {
        tell("this Redis stops with azimuth: then start it by `redis-server " + shell_word(file) +
             "`");
        tell("from now on, changes of users and settings last only after CONFIG REWRITE");
      } else if (found_fenced_) {
        tell("remove " + fence + " if the command line or an include has it");
      }
      if (info.number("tcp_port") == 0) tell("it has no TCP port: set `port` and `bind` there");
      return;
    }
    const std::string role =
        is_primary() ? "leave out `replicaof`"
                     : "set `replicaof " + plan_.host + " " + std::to_string(plan_.port) + "`" +
                           (with_.found[kSecretSetting].empty() ? "" : " and `masterauth`");
    const std::string where = file.empty() ? "on its command line" : "in " + file;
    if (!file.empty()) tell("CONFIG REWRITE failed, so it saved no users or settings: " + *error);
    tell("before Redis restarts, " + (found_fenced_ ? "remove " + fence + " and " : "") + role +
         " " + where);
  }

  void tell(const std::string& line) { lines_ += "  " + line + "\n"; }

  LeaveContext with_;
  leave::Plan& plan_;
  std::string& lines_;  // the job's report for the operator
  const std::stop_token stop_;
  merge::Redis redis_;
  bool found_fenced_ = false;
};

// Runs `job`, and returns it with its result. This blocks, so call it on a separate thread.
leave::Job run_leave_job(leave::Job job, LeaveContext with, const std::stop_token& stop) {
  try {
    LeaveJob(std::move(with), job, stop).run(job.kind);
  } catch (const std::exception& failure) {
    job.failed = true;
    job.text = failure.what();
  }
  return job;
}

}  // namespace

FoundSettings::FoundSettings(const StateFile& file, KeyChange& keys)
    : file_(file), cipher_(keys.cipher([this] { reseal(); })) {
  const std::string bytes = file_.read(saved::kFoundSettings);
  for (WireReader in(bytes); !in.at_end();) {
    const std::string_view name = in.text(kFoundTextBytesMax);
    const std::string_view value = in.text(kFoundTextBytesMax);
    if (in.ok()) values_.emplace(name, value);
  }
  const auto sealed = values_.extract(kSecretSetting);
  if (!sealed) return;
  if (std::optional<std::string> secret = cipher_.open(sealed.mapped())) {
    values_[kSecretSetting] = std::move(*secret);
    if (keys.in_force()->accepted.size() > 1) reseal();
  } else {
    // The cluster key was replaced while the node was stopped, so masterauth cannot be decrypted.
    // Forget both masterauth and masteruser. Both settings will be read from Redis again. Redis has
    // the original values, because azimuth restores those values when it stops cleanly.
    values_.erase("masteruser");
  }
}

void FoundSettings::reseal() {
  if (values_.contains(kSecretSetting) && !defective(Defect::kFoundNotResealed)) save();
}

void FoundSettings::add(const RedisValues& seen) {
  const std::size_t before = values_.size();
  values_.insert(seen.begin(), seen.end());
  if (values_.size() != before || unsaved_) save();
}

void FoundSettings::save() {
  WireWriter out;
  for (const auto& [name, value] : values_) {
    out.text(name);
    out.text(name == kSecretSetting ? cipher_.seal(value) : value);
  }
  const Outcome saved = file_.replace(saved::kFoundSettings, out.bytes());
  if (!std::exchange(unsaved_, !saved.ok()) && unsaved_) {
    log_warning("redis_settings_not_saved", {{"reason", saved.error().message}});
  }
}

Result<leave::State> load_leave_state(const StateFile& file) {
  const Result<std::string> bytes = file.load_bytes(saved::kLeaveState);
  if (!bytes.ok()) return bytes.error();
  if (bytes->empty()) return leave::State{};
  std::optional<leave::State> state = leave::decode_state(*bytes);
  const Result<std::string> left = file.load_bytes(saved::kLeft);
  if (!left.ok()) return left.error();
  if (!state) return file.damaged(saved::kLeaveState, "it is damaged");
  if (state->stage < leave::Stage::kLeft || !left->empty()) return std::move(*state);
  // The operator removed the file `left`, so delete the former cluster's files. If the leave is
  // unfinished, keep redis.found: it may be the only record of Redis's original settings.
  Outcome removed =
      state->stage == leave::Stage::kDone ? file.remove(saved::kFoundSettings) : Done{};
  for (const SavedFile& each : saved::kOfCluster) {
    if (removed.ok()) removed = file.remove(each);
  }
  if (!removed.ok()) return removed.error();
  return leave::State{};
}

LeaveDriver::LeaveDriver(const Settings& settings, const Membership& membership,
                         const Messenger& messenger, KeyChange& keys, Ask ask)
    : node_(settings.node.id),
      membership_(membership),
      messenger_(messenger),
      ask_(std::move(ask)),
      redis_(settings.redis),
      found_(*membership.file, keys),
      machine_(node_, membership.leave, [this](const leave::State& state) { return save(state); }) {
}

Outcome LeaveDriver::save(const leave::State& state) const {
  const StateFile& file = *membership_.file;
  // Write the file `left` only once: SupervisedRedis takes the file's modification time as the time
  // of the leave.
  const bool leaves_now = state.stage >= leave::Stage::kLeft && file.read(saved::kLeft).empty();
  Outcome saved = leaves_now ? file.replace(saved::kLeft, kLeftText) : Done{};
  if (saved.ok()) saved = file.replace(saved::kLeaveState, encode(state));
  constexpr const char* kStageNames[] = {"given up", "pledged", "left", "done"};
  const char* const stage = kStageNames[static_cast<std::size_t>(state.stage)];
  if (saved.ok()) log_info("leave", {{"stage", stage}, {"text", state.report}});
  return saved;
}

void LeaveDriver::turn(Instant now, const leave::Sight& sight, bool piloted) {
  if (thread_.valid() && thread_.wait_for(std::chrono::seconds(0)) == std::future_status::ready) {
    const leave::Job job = thread_.get();
    machine_.on_job(now, job);
    if (job.failed) {
      if (std::exchange(last_failure_, job.text) != job.text) {
        log_warning("leave_failed", {{"reason", job.text}});
      }
      return;  // skip machine_.turn(), which would retry the job without a pause
    }
  }
  leave::Outbox outbox = machine_.turn(now, sight);
  for (const auto& each : outbox.questions) {
    ask(each.first, each.second, [this, each](const std::optional<leave::Answer>& answer) {
      machine_.on_answer(each.first, each.second, answer);
    });
  }
  if (outbox.job) next_job_ = std::move(outbox.job);
  if (!next_job_ || !redis_ || (piloted && next_job_->kind != leave::Job::Kind::kCheck)) return;
  const LeaveContext with{node_, *redis_, tls_.target(redis_->address), membership_.clients,
                          found_.values()};
  try {
    thread_ = std::async(std::launch::async, run_leave_job, *next_job_, with, stop_.get_token());
    next_job_.reset();
  } catch (const std::system_error& no_thread) {
    log_warning("leave_failed", {{"reason", why_no_thread(no_thread)}});
  }
}

void LeaveDriver::ask(const std::string& node, const leave::Question& question, TakeAnswer take) {
  const NodeRecord* const record = messenger_.gossip().find(node);
  if (record == nullptr) return take(std::nullopt);
  ask_({node, messenger_.address_of(node), record->boot}, encode(question),
       [take = std::move(take)](const std::string& bytes) { take(leave::decode_answer(bytes)); });
}

void LeaveDriver::close() {
  stop_.request_stop();
  thread_ = {};
}

}  // namespace azimuth
