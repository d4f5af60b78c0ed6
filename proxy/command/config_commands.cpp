// ACL and CONFIG commands that change the whole cluster (invariant I12). The leader (the azimuth
// node that leads the cluster) first approves the change (prepare). The command then runs at the
// primary's Redis as the client's user, and the leader spreads the result (commit); see
// health/config/README.md. Outside a cluster, a node that starts its own Redis (redis.command) acts
// as the leader. For servers that azimuth does not manage, see spread_change.cpp.
#include <algorithm>
#include <memory>
#include <utility>

#include "conf/letters.h"
#include "health/config/local_config.h"
#include "health/config/messages.h"
#include "health/config/redis_conf.h"
#include "health/config/user_rules.h"
#include "health/following/followed_changes.h"
#include "proxy/base/script_name.h"
#include "proxy/command/handlers.h"
#include "proxy/redis/rights.h"
#include "session/own_command.h"
#include "session/words.h"

namespace azimuth {

struct PreparedChange {
  std::string request;  // the client's request, as RESP
  config::Verdict verdict;
};

// A batch of ACL SETUSER and ACL DELUSER commands that one client has pipelined. The leader
// approves the batch once, and one commit can cover many of its commands. The client's replies are
// held back until all of the changes have been spread to the other members.
struct UserBatch {
  ClientRef client;
  config::Verdict prepared;
  // The changes that have run at the primary, but are not committed yet.
  config::Change change = {};
  size_t names_bytes = 0;
  size_t commands = 0;
  bool running = false, committing = false;
};

namespace {

using ChangeVerdict = config::Verdict;
using ConfigStep = config::Request::Step;
using OnVerdict = std::function<void(const ChangeVerdict& verdict)>;

// How long SCRIPT LOAD waits for the script to reach all members. The client gets its reply even
// after a timeout, because this node remembers the script and can load it wherever it is missing.
constexpr Duration kScriptSharedWithin = seconds(1);
constexpr uint64_t kUsesGatheredMs = 1000;
constexpr size_t kUsesGatheredMax = 1000;  // this many script names fit into one change
constexpr size_t kScriptNameBytes = 40;
constexpr size_t kSharedScriptBytesMax = 60 * kKiB;
constexpr size_t kBatchCommandsMax = 1000;

Duration patience(Worker& worker) { return milliseconds(Succession::patience_ms(worker)); }

// Returns true if azimuth's leader manages the users, settings and scripts. Returns false while the
// cluster is taking over from an external Redis, which still owns all three.
bool has_shared_config(Worker& worker) {
  return worker.process().shared_config.ask && !worker.backend().topology().source;
}

void ask_leader(Worker& worker, config::Request request, Duration within, OnVerdict then) {
  // Extend the timeout for a distant primary: the connection to its node may have to be opened
  // first, and each request takes two round trips.
  const PingRecord pings = worker.process().pings.of(worker.backend().target().node);
  within = pings.round_trip.deadline(within, 16);
  worker.process().shared_config.ask(std::move(request), within,
                                     on_thread_of(worker, std::move(then)));
}

void report_uses(Worker& worker) {
  config::Change change;
  for (const std::string& sha : std::exchange(worker.backend().changes().uses().names, {}))
    change.names.push_back({config::Kind::kScriptUsed, lower_case(sha)});
  if (change.names.empty()) return;
  ask_leader(worker, {ConfigStep::kCommit, std::move(change)}, kScriptSharedWithin,
             [](const ChangeVerdict&) {});
}

// Refuses the command with the reason `why`. The reason may name azimuth's user, so only users who
// may run the command see it (invariant I9). To learn whether this user has that right, azimuth
// sends an invalid form of the command, which Redis rejects only after its ACL check.
Step refuse_change(Worker& worker, Client& client, const Request& request, const CommandRow& row,
                   const std::string& why) {
  if (client.transaction.open()) return poison(client);
  std::vector<std::string_view> question = {request.args()[0], request.args()[1], "default"};
  if (!is(row, CommandId::kAclDeluser)) question.emplace_back("?");
  const auto then = [&worker, &client, why](const std::string& reply) {
    worker.metrics().count_error(ErrorKind::kRefused);
    answer(worker, client, reply.starts_with("-ERR ") ? error_line("azimuth: " + why) : reply);
  };
  return ask_redis(worker, client, &row, encode_request(question), then);
}

// Adds to Redis's OK which members have skipped a CONFIG SET. The reply is no error, because the
// primary has the setting, and an application that sets it at its start must still start.
std::string qualified(const std::string& reply, const std::string& skipped) {
  if (skipped.empty() || !reply.starts_with("+OK")) return reply;
  return reply.substr(0, reply.size() - 2) + ", but " + skipped + "\r\n";
}

// Asks the leader to spread a change that the primary has made, and calls `tell` with the client's
// reply. This implements Spread for azimuth's own cluster.
void commit(Worker& worker, const config::Change& change, const ChangeVerdict& prepared,
            const std::string& reply, const Continuation& tell) {
  const OnVerdict then = [&worker, reply, tell](const ChangeVerdict& verdict) {
    if (verdict.kind == ChangeVerdict::Kind::kDone) return tell(qualified(reply, verdict.why));
    if (verdict.kind == ChangeVerdict::Kind::kRefused)
      return tell(error_line("azimuth: " + verdict.why));
    worker.metrics().count_error(ErrorKind::kUncertain);
    const std::string doubt = worker.settings().cluster ? "not all members may have the change: "
                                                        : "the change may not outlive a restart: ";
    tell(error_line("-UNCERTAIN azimuth: the command ran, but " + doubt + verdict.why +
                    ". Repeat it"));
  };
  if (worker.backend().topology().epoch == prepared.epoch) {
    return ask_leader(worker, {ConfigStep::kCommit, change, prepared.leader, prepared.generation},
                      patience(worker), then);
  }
  worker.post(
      [then](Worker&) { then({ChangeVerdict::Kind::kUncertain, "the primary has moved"}); });
}

// Sends the client's command to Redis. The reply goes first to `on_reply`, and then to `then`.
// Unlike `then`, `on_reply` is called even if the client has disconnected.
Step send_change(Worker& worker, Client& client, const Request& request, const CommandRow& row,
                 SentChanges::OnReply on_reply, Continuation then) {
  SentChanges& sent = worker.backend().changes();
  sent.expect(client.self, worker.now_ms(), std::move(on_reply));
  const Step step = ask_redis(worker, client, &row, request.bytes, std::move(then));
  if (step == Step::kWait) sent.expect(client.self, worker.now_ms(), nullptr);
  return step;
}

Step run_change(Worker& worker, Client& client, const Request& request, const CommandRow& row,
                const Spread& spread) {
  const auto on_reply = [&worker, ref = client.self, spread](const std::string& reply) {
    if (reply.starts_with('-')) return;
    Client* const asking = worker.client(ref);
    if (asking == nullptr) return spread(reply, [](const std::string&) {});
    // continuation() replaces the client's pending callback, so `then` below will not run for this
    // reply.
    spread(reply, continuation(worker, *asking, pass_reply(worker, *asking)));
  };
  // Normally `on_reply` takes over after a success, and this callback sees only errors. It sees a
  // success only if SentChanges has already dropped `on_reply`. The change was not spread in that
  // case, so the client is disconnected instead of being told OK.
  const auto then = [&worker, &client](const std::string& reply) {
    reply.starts_with('-') ? answer(worker, client, reply)
                           : worker.clients().close_when_flushed(client);
  };
  return send_change(worker, client, request, row, on_reply, then);
}

// Returns the primary's reply to INFO replication, or null while the client waits for it. The query
// is first sent as the client's user, which already has a connection. Azimuth's own login is only
// the fallback, because it may be unable to connect until the client's change is made. For example,
// the change may raise maxclients, or repair azimuth's user.
const std::string* replication_or_wait(Worker& worker, Client& client) {
  const std::string question(kAskReplication);
  const std::string* const reply = heard_or_wait(worker, client, *client.identity,
                                                 CommandId::kConfigGet, question, Role::kReads);
  if (reply == nullptr || !reply->starts_with("-NOPERM")) return reply;
  return heard_or_wait(worker, client, worker.backend().pool().own_identity(),
                       CommandId::kConfigGet, question);
}

std::optional<Step> change_followed(Worker& worker, Client& client, const Request& request,
                                    const CommandRow& row) {
  const std::string* const heard = replication_or_wait(worker, client);
  if (heard == nullptr) return Step::kWait;
  const std::string replication = *heard;
  if (replication.starts_with("-CLUSTERDOWN") && !client.transaction.open()) {
    answer(worker, client, replication);  // the client has waited for hold_timeout_ms already
    return Step::kDone;
  }
  if (const auto step = keep_own_login(worker, client, request, row)) return step;
  const std::vector<std::string_view> args = all_args(request);
  const Spread spread = spread_to_followed(worker, client, row, args, replication);
  if (!spread) return std::nullopt;
  if (!client.transaction.open()) return run_change(worker, client, request, row, spread);
  if (worker.backend().topology().members.size() > 1) return poison(client, row.id);
  MissedServers missed(row, args);
  missed.add_unknown(replication, worker.backend().topology());
  if (missed.any()) return poison(client, row.id);
  note_configured(worker, client);
  return std::nullopt;
}

// --- pipelines

bool changes_users(const CommandRow& row) {
  return is_any(row, CommandId::kAclSetuser, CommandId::kAclDeluser);
}

bool fits_batch(const UserBatch& batch, const CommandRow& row, const config::Change& change,
                size_t bytes) {
  const auto special = [&](const config::Name& name) {
    return name.text == batch.prepared.own_user || name.text == "default";
  };
  return changes_users(row) && std::ranges::none_of(change.names, special) &&
         batch.commands < kBatchCommandsMax &&
         batch.names_bytes + bytes <= config::kChangeBytesMax / 2;
}

void add_to_batch(config::Change& batch, const config::Change& change) {
  std::ranges::copy(change.names, std::back_inserter(batch.names));
  for (const auto& [user, rules] : change.given) {
    std::ranges::copy(rules, std::back_inserter(batch.given[user]));
  }
}

// Commits the changes that the batch has collected since its last commit began, or ends the batch
// if there are none. If a commit fails, the client's withheld replies would wrongly say OK. So the
// client is disconnected without getting them.
void advance_batch(Worker& worker, const std::shared_ptr<UserBatch>& batch) {
  if (batch->committing) return;
  if (!batch->change.names.empty()) {
    batch->committing = true;
    batch->names_bytes = 0;
    const ChangeVerdict& prepared = batch->prepared;
    const auto then = [&worker, batch](const ChangeVerdict& verdict) {
      batch->committing = false;
      if (verdict.kind != ChangeVerdict::Kind::kDone)
        worker.clients().cut(batch->client, CutReason::kUpstream);
      advance_batch(worker, batch);
    };
    return ask_leader(worker,
                      {ConfigStep::kCommit, std::exchange(batch->change, {}), prepared.leader,
                       prepared.generation},
                      patience(worker), then);
  }
  Client* const client = worker.client(batch->client);
  if (client == nullptr || batch->running) return;
  client->extra().batch.reset();
  worker.clients().uncork(*client);
  worker.parking().wake(*client, Wait::kBatch);
}

Step run_in_batch(Worker& worker, Client& client, const Request& request, const CommandRow& row,
                  const config::Change& change) {
  const std::shared_ptr<UserBatch> batch = client.extra().batch;
  const auto on_reply = [&worker, batch, change,
                         bytes = request.bytes.size()](const std::string& reply) {
    batch->running = false;
    if (!reply.starts_with('-')) {
      add_to_batch(batch->change, change);
      batch->names_bytes += bytes;
      const bool moved = worker.backend().topology().epoch != batch->prepared.epoch;
      if (moved) worker.clients().cut(batch->client, CutReason::kUpstream);
    }
    advance_batch(worker, batch);
  };
  ++batch->commands;
  batch->running = client.corked = true;
  const Step step = send_change(worker, client, request, row, on_reply, pass_reply(worker, client));
  if (step == Step::kDone) return step;
  batch->running = false;
  advance_batch(worker, batch);
  return step;
}

// Asks the leader to approve `change`, and makes the client wait. When the leader has answered, its
// verdict is stored with the client, and the command is dispatched again.
Step prepare(Worker& worker, Client& client, const Request& request, config::Change change) {
  const auto then = [&worker, &client,
                     bytes = std::string(request.bytes)](const ChangeVerdict& verdict) {
    client.extra().prepared = std::make_shared<PreparedChange>(PreparedChange{bytes, verdict});
    worker.parking().wake(client, Wait::kNone);
  };
  ask_leader(worker, {ConfigStep::kPrepare, std::move(change)}, patience(worker),
             continuation(worker, client, then));
  return Step::kWait;
}

// Whether other machines may reach this node or, in a cluster, another member.
bool is_public(Worker& worker) {
  const auto listens = [](const ListenSettings& each) { return !is_loopback(each.address); };
  const auto is_elsewhere = [](const Member& each) {
    const auto peer = parse_endpoint(each.peer);
    return peer && !is_loopback(*peer);
  };
  return std::ranges::any_of(worker.settings().listen, listens) ||
         (worker.settings().cluster &&
          std::ranges::any_of(worker.backend().topology().members, is_elsewhere));
}

std::string without_logins(const std::string& reply) {
  std::string shown = reply;
  ReplyReader reader(reply);
  ReplyElement name;
  for (reader.next(name); reader.next(name);) {
    const std::string_view value = reader.rest();
    if (!reader.skip() || !config::may_name_login(name.text)) continue;
    shown.replace(shown.size() - value.size(), value.size() - reader.rest().size(), "$0\r\n\r\n");
  }
  return shown;
}

// Queues CONFIG GET inside MULTI. `reply` is Redis's reply to the same command outside the
// transaction. Azimuth cannot filter EXEC's reply, so the queued command lists the settings from
// `reply` by name, and leaves out those that may contain credentials.
void queue_get(Client& client, const std::string& reply) {
  if (client.dedicated == nullptr) return;
  if (reply.starts_with('-') && !reply.starts_with("-NOPERM")) return void(poison(client));
  std::vector<std::string_view> words = {"CONFIG", "GET"};
  ReplyReader reader(reply);
  ReplyElement name;
  for (reader.next(name); reader.next(name) && reader.skip();) {
    if (!config::may_name_login(name.text)) words.push_back(name.text);
  }
  if (words.size() == 2) words.emplace_back("");
  client.transaction.on_queued();
  client.dedicated->forward(client, entry_for(client, &command_row(CommandId::kConfigGet)), {},
                            encode_request(words));
}

}  // namespace

Step get_settings(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  const std::vector<std::string_view> args = all_args(request);
  if (std::none_of(args.begin() + 2, args.end(), config::may_name_login)) {
    return forward_plain(worker, client, request, &row);
  }
  if (!drained_or_wait(client)) return Step::kWait;
  const auto then = [&worker, &client,
                     in_multi = client.transaction.open()](const std::string& reply) {
    in_multi ? queue_get(client, reply) : answer(worker, client, without_logins(reply));
  };
  if (!client.transaction.open()) return ask_redis(worker, client, &row, request.bytes, then);
  Upstream& reads = worker.backend().pool().shared(*client.identity, Role::kReads);
  // Expand the patterns on a shared connection, outside the transaction.
  inquire(worker, client, reads, CommandId::kConfigGet, request.bytes, then);
  return Step::kDone;
}

std::optional<Step> keep_protected(Worker& worker, Client& client, const Request& request,
                                   const CommandRow& row) {
  const std::vector<std::string_view> args = all_args(request);
  const auto defeats = [&](config::Protection now) {
    return config::defeats_protection(row.name, args, now);
  };
  const bool may =
      defeats({}) || defeats({.nopass = true}) || defeats({.on = false, .nopass = true});
  if (!may || !is_public(worker)) return std::nullopt;
  const std::string* const mode =
      heard_by_either_or_wait(worker, client, CommandId::kConfigGet,
                              "*3\r\n$6\r\nCONFIG\r\n$3\r\nGET\r\n$14\r\nprotected-mode\r\n");
  if (mode == nullptr) return Step::kWait;
  const std::string* const user =
      heard_by_either_or_wait(worker, client, CommandId::kConfigGet,
                              "*3\r\n$3\r\nACL\r\n$7\r\nGETUSER\r\n$7\r\ndefault\r\n");
  if (user == nullptr) return Step::kWait;
  const std::string flags = user->substr(0, user->find("\npasswords\r"));
  const bool in_multi = client.transaction.open(), hidden = user->starts_with('-');
  const std::optional<bool> open = worker.backend().login().open();
  const config::Protection now{!mode->ends_with("\nno\r\n"), flags.find("\noff\r") == flags.npos,
                               hidden ? open == true : flags.find("\nnopass\r") != flags.npos};
  // The default user's state may be unreadable, or an earlier command of the transaction may change
  // it. For those cases, test the command against each state that the user could be in.
  const bool may_defeat = defeats({now.mode}) || defeats({now.mode, false, true}) ||
                          ((in_multi || !open) && defeats({now.mode, true, true}));
  if (!((in_multi || hidden) && !now.open() ? may_defeat : defeats(now))) {
    // The command will be dispatched again once the leader has approved it. Drop Redis's cached
    // replies, so that this check then uses fresh ones. Without a leader the cache must stay,
    // because it also holds the replies to the command's later queries.
    if (has_shared_config(worker)) client.extra().heard.clear();
    return std::nullopt;
  }
  const bool guessed = hidden || mode->starts_with('-');
  return refuse_change(
      worker, client, request, row,
      std::string("behind azimuth, protected-mode yes keeps nobody out, so default needs a "
                  "password. To let everybody in, first send CONFIG SET protected-mode no") +
          (guessed ? ". Redis refuses CONFIG GET or ACL GETUSER to azimuth and to you, so azimuth "
                     "assumes the worst. If that is wrong, send the command directly to Redis"
                   : ""));
}

std::optional<Step> keep_own_login(Worker& worker, Client& client, const Request& request,
                                   const CommandRow& row) {
  const std::optional<RedisSettings>& login = worker.settings().redis;
  const std::optional<config::Change> change = config::change_of(row.name, all_args(request));
  if (!login || !change) return std::nullopt;
  const std::string own =
      login->username.empty() || login->password.empty() ? "default" : login->username;
  if (!is_in(config::Name{config::Kind::kUser, own}, change->names)) return std::nullopt;
  const auto why_for = [&](const config::Value& user) {
    return why_follower_locked_out(user, change->rules, login->password,
                                   !login->password_file.empty(), password_hash);
  };
  // Skip ACL GETUSER if the new rules cannot lock azimuth out, whether or not its user has a
  // password now. The client may be repairing azimuth's broken login, in which case azimuth could
  // not send that query.
  if (why_for(std::nullopt).empty() && why_for("on\nnopass").empty()) return std::nullopt;
  const std::string* const shown =
      heard_or_wait(worker, client, worker.backend().pool().own_identity(), CommandId::kConfigGet,
                    own_request({"ACL", "GETUSER", own}));
  if (shown == nullptr) return Step::kWait;
  ReplyParser parser(shown->size());
  parser.feed(*shown);
  const config::Value user = config::user_of(config_reply(parser.next().value_or(ParsedReply())));
  const std::string why = why_for(user);
  if (why.empty()) return std::nullopt;
  return refuse_change(worker, client, request, row,
                       "this would lock out " + own + ", the user that azimuth logs in as: " + why);
}

bool joins_batch_or_wait(Client& client, const CommandRow* row) {
  if (row != nullptr && changes_users(*row)) return true;
  park(client, Wait::kBatch);
  return false;
}

std::optional<Step> change_cluster(Worker& worker, Client& client, const Request& request,
                                   const CommandRow& row) {
  const bool followed = worker.backend().topology().followed;
  if (!followed && !has_shared_config(worker)) return std::nullopt;
  if (!drained_or_wait(client)) return Step::kWait;
  worker.backend().changes().expect(client.self, worker.now_ms(), nullptr);
  if (followed) return change_followed(worker, client, request, row);
  const std::vector<std::string_view> args = all_args(request);
  std::string why = is(row, CommandId::kAclSetuser) ? why_no_text(args) : "";
  if (is(row, CommandId::kConfigSet)) {
    why = worker.settings().cluster ? config::why_managed(args) : why_supervised(args);
  }
  if (!why.empty()) return refuse_change(worker, client, request, row, why);
  std::optional<config::Change> change = config::change_of(row.name, args);
  if (!change) return std::nullopt;
  if (to_wire(*change).size() > config::kChangeBytesMax) {
    return refuse_change(worker, client, request, row,
                         "one command may name up to 60 KiB of users and rules");
  }
  const auto is_odd = [](const auto& each) { return config::Given().then(each.second).odd; };
  if (worker.settings().cluster && std::ranges::any_of(change->given, is_odd)) {
    return refuse_change(worker, client, request, row,
                         "a rule for a command cannot have blanks or quotes");
  }
  if (worker.settings().cluster && is(row, CommandId::kAclSetuser) &&
      args[2] == config::kTrialUser) {
    return refuse_change(worker, client, request, row, "this name is reserved");
  }
  if (const std::shared_ptr<UserBatch>& batch = client.extra().batch) {
    if (fits_batch(*batch, row, *change, request.bytes.size())) {
      return run_in_batch(worker, client, request, row, *change);
    }
    park(client, Wait::kBatch);
    return Step::kWait;
  }
  std::shared_ptr<PreparedChange> prepared = std::move(client.extra().prepared);
  if (!prepared || prepared->request != request.bytes) {
    // The command reloads all users from the ACL file. Adding these two names asks the leader for a
    // safeguard: if protected mode is on and the file gives `default` no password, that user keeps
    // its current password.
    if (change->all_users && is_public(worker)) {
      change->names = {{config::Kind::kUser, "default"},
                       {config::Kind::kSetting, "protected-mode"}};
    }
    return prepare(worker, client, request, std::move(*change));
  }
  const ChangeVerdict& verdict = prepared->verdict;
  if (verdict.kind == ChangeVerdict::Kind::kAlone) return std::nullopt;
  if (client.transaction.open()) return poison(client, row.id);
  if (verdict.kind == ChangeVerdict::Kind::kRefused) {
    return refuse_change(worker, client, request, row, verdict.why);
  }
  if (verdict.kind == ChangeVerdict::Kind::kDone) {
    auto batch = std::make_shared<UserBatch>(UserBatch{client.self, verdict});
    if (!request.more || client.translated ||
        !fits_batch(*batch, row, *change, request.bytes.size())) {
      return run_change(
          worker, client, request, row,
          [&worker, made = *change, verdict](const std::string& reply, const Continuation& tell) {
            commit(worker, made, verdict, reply, tell);
          });
    }
    client.extra().batch = std::move(batch);
    return run_in_batch(worker, client, request, row, *change);
  }
  worker.metrics().count_error(ErrorKind::kClusterDown);
  answer(worker, client, error_line("-CLUSTERDOWN azimuth: nothing was changed: " + verdict.why));
  return Step::kDone;
}

void share_script(Worker& worker, Client& client, const std::string& name, std::string_view body,
                  const std::string& reply) {
  const bool flush = name.empty();
  const bool shares = worker.settings().cluster && has_shared_config(worker) &&
                      body.size() <= kSharedScriptBytesMax &&
                      (flush || worker.backend().changes().share_script(name, worker.now_ms()));
  if (!shares) return answer(worker, client, reply);
  // The leader may have to evict a script, and needs to know which scripts are in use.
  report_uses(worker);
  config::Change change;
  change.names = {flush ? config::Name{config::Kind::kCommand, std::string(config::kScriptFlush)}
                        : config::Name{config::Kind::kScript, name}};
  change.script = body;
  const config::Request request{ConfigStep::kCommit, std::move(change)};
  const auto go_on =
      continuation(worker, client, [&worker, &client, reply] { answer(worker, client, reply); });
  ask_leader(worker, request, kScriptSharedWithin, [=, &worker](const ChangeVerdict& verdict) {
    // Retry in the background: the primary may have died, and its successor will need the script.
    if (verdict.kind == ChangeVerdict::Kind::kDown && worker.backend().scripts().body(name))
      ask_leader(worker, request, patience(worker), [](const ChangeVerdict&) {});
    go_on();
  });
}

void note_script_use(Worker& worker, std::string_view sha) {
  worker.backend().scripts().note_use(sha, worker.now_ms());
  if (!worker.process().link || !has_shared_config(worker)) return;
  SentChanges::Uses& uses = worker.backend().changes().uses();
  if (sha.size() != kScriptNameBytes || uses.names.contains(sha)) return;
  uses.names.emplace(sha);
  if (uses.names.size() == kUsesGatheredMax) report_uses(worker);
  if (std::exchange(uses.timer_set, true)) return;
  worker.parking().call_at(worker.now_ms() + kUsesGatheredMs, [&worker, &uses] {
    uses.timer_set = false;
    report_uses(worker);
  });
}

}  // namespace azimuth
