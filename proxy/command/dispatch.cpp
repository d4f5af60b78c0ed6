#include "proxy/command/dispatch.h"

#include <algorithm>

#include "health/base/numbers.h"
#include "proxy/command/handlers.h"
#include "proxy/data/front.h"
#include "proxy/data/invariants.h"
#include "proxy/data/replicas/judge.h"
#include "router/emulated_mode.h"
#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth {

std::string unknown_command(Args args) {
  const CommandRow* container = find_command(args[0]);
  if (container != nullptr && container->has_subcommands && args.size() > 1) {
    return error_line("unknown subcommand '" + std::string(until_nul(args[1]).substr(0, 128)) +
                      "'. Try " + in_capitals(args[0]) + " HELP.");
  }
  std::string list;
  for (size_t i = 1; i < args.size() && list.size() < 128; ++i) {
    list += "'" + std::string(until_nul(args[i]).substr(0, 128 - list.size())) + "' ";
  }
  return error_line("unknown command '" + std::string(until_nul(args[0]).substr(0, 128)) +
                    "', with args beginning with: " + list);
}

std::string wrong_arity(const CommandRow& row) {
  return error_line("wrong number of arguments for '" + std::string(row.name) + "' command");
}

namespace {

Step quit(Worker& worker, Client& client) {
  if (answer_in_turn(worker, client, kOkReply) == Step::kWait) return Step::kWait;
  worker.clients().close_when_flushed(client);
  return Step::kDone;
}

Step cut_browser(Worker& worker, Client& client) {
  if (!drained_or_wait(client)) return Step::kWait;
  worker.clients().cut(client, CutReason::kCrossProtocol);
  return Step::kDone;
}

// Handles a request of a client that has not logged in. `known` is true if Redis has confirmed that
// a login is required. If it is false, azimuth could not find that out. A command that would need a
// login then gets an error with the reason, or the client is disconnected.
Step before_login(Worker& worker, Client& client, const Request& request, const CommandRow* row,
                  bool known) {
  if (!drained_or_wait(client)) return Step::kWait;
  if (!known && (row == nullptr || !has_flag(*row, kNoAuth))) {
    const bool blocks = row != nullptr && asks_to_block(*row, request.args());
    if (!worker.backend().losses().ends_unknown(client, client.last_command, blocks)) {
      answer(worker, client, worker.backend().login().why_not_known());
    }
    return Step::kDone;
  }
  const auto reject = [&](std::string_view error) { return answer_in_turn(worker, client, error); };
  if (row == nullptr && is_cross_protocol(request.frame.args[0]))
    return cut_browser(worker, client);
  if (is_sentinel_command(client, request)) return reject(kNoAuthReply);
  if (row == nullptr || (row->has_subcommands && request.frame.argc > 1)) {
    return reject(unknown_command(request.args()));
  }
  if (!arity_ok(*row, request.frame.argc)) return reject(wrong_arity(*row));
  if (row->handling == Handling::kExec) {
    return reject(
        "-EXECABORT Transaction discarded because of: NOAUTH Authentication required.\r\n");
  }
  if (row->handling == Handling::kAuth) return handle_auth(worker, client, request);
  if (row->handling == Handling::kHello) return handle_hello(worker, client, request);
  if (row->handling == Handling::kReset) return handle_reset(worker, client);
  return has_flag(*row, kNoAuth) ? quit(worker, client) : reject(kNoAuthReply);
}

// Forwards a blocking command on a dedicated connection. As in Redis, the client's later requests
// wait until the command has been answered.
Step blocking(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  // As in Redis, a client that has left must not pop an element that nobody would receive.
  if (client.eof || client.hung_up || worker.drain().refuses(row))
    return close_in_turn(worker, client);
  if (const std::optional<Step> told = tell_of_loss(worker, client, request, &row)) return *told;
  if (!own_connection(worker, client)) return Step::kWait;
  Entry entry = entry_for(client, &row, EntryKind::kNotify, Topic::kBlocking);
  entry.repeatable = is(row, CommandId::kXread) && worker.backend().may_be_clustered();
  worker.record_command(&row, CommandRoute::kDedicated);
  park(client, Wait::kBlocked);
  client.dedicated->begin_blocking();
  client.dedicated->forward(client, entry, request.block, request.bytes);
  return Step::kDone;
}

Step subscribe(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  if (!own_connection(worker, client)) return Step::kWait;
  DedicatedUpstream& own = *client.dedicated;
  // Wait for all outstanding replies before the first subscription. Once the connection is in
  // pub/sub mode, azimuth could mistake such a reply for a message.
  if (!own.subscribed() && !drained_or_wait(client)) return Step::kWait;
  own.begin_pubsub();
  if (row.handling == Handling::kSubscribe) own.begin_subscribe();
  client.session.subscribed = true;
  Entry entry = entry_for(client, &row, EntryKind::kReply, Topic::kSubscribe);
  entry.repeatable = request.frame.argc > 1;  // subscribing or unsubscribing by name is idempotent
  const bool all = request.frame.argc == 1;   // UNSUBSCRIBE from an unknown number of channels
  entry.replies = all ? UINT32_MAX : request.frame.argc - 1;
  worker.record_command(&row, CommandRoute::kDedicated);
  own.forward(client, entry, request.block, request.bytes);
  return Step::kDone;
}

Step monitor(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  if (client.session.monitoring) return Step::kDone;  // Redis ignores a second MONITOR
  if (!own_connection(worker, client) || !drained_or_wait(client) ||
      !worker.monitors().add_or_wait(client)) {
    return Step::kWait;
  }
  worker.record_command(&row, CommandRoute::kDedicated);
  client.session.monitoring = true;
  client.dedicated->taint();
  client.dedicated->prove_in_step();
  await_reply(client, *client.dedicated, entry_for(client, &row), request.bytes,
              [&worker, &client](const std::string& reply) {
                client.session.monitoring = reply == kOkReply && client.dedicated != nullptr;
                client.session.monitoring ? client.dedicated->begin_monitor()
                                          : worker.monitors().remove(client);
                answer(worker, client, reply);
              });
  return Step::kDone;
}

// Returns true if SELECT can be answered without asking Redis. `there` is the client's user
// combined with the wanted database. Redis must recently have allowed that user to select it, and a
// connection to it must be ready. This saves a round trip for clients that send SELECT every few
// commands.
bool has_just_selected(Worker& worker, Identity& there) {
  // The cached permission to SELECT is safe only if this node is told of every ACL change
  // (invariant I12).
  if (!worker.backend().judge().hears_of_changes()) return false;
  const Upstream* const reads = there.lone ? there.any_shared() : there.slot(Role::kReads);
  return reads != nullptr && reads->ready() && !reads->retired() &&
         there.selected.valid(worker.now_ms(), LoginRule::changes());
}

Step select_database(Worker& worker, Client& client, const Request& request,
                     const CommandRow& row) {
  uint32_t number = 0;
  const bool valid = read_number(request.frame.args[1], number) && number / 10 <= 100'000;
  // -1 stands for an invalid number, for which Redis produces the error.
  const int32_t wanted = valid ? static_cast<int32_t>(number) : -1;
  // Selecting the current database changes nothing, so later requests need not wait.
  if (wanted == client.session.db) return forward_plain(worker, client, request, &row);
  if (client.transaction.open()) {
    // Azimuth does not track whether EXEC runs the queued SELECT, so it will not know the client's
    // database. The client therefore keeps this connection, which has the right database either
    // way.
    client.dedicated->bind_to_owner();
    return forward_plain(worker, client, request, &row);
  }
  if (!drained_or_wait(client)) return Step::kWait;
  // A shared connection never changes its database. Instead, SELECT is sent on a shared connection
  // that selected the wanted database in its handshake. If Redis forbids that database, the
  // handshake fails. The client needs a dedicated connection if the number is high or malformed. It
  // also needs one if SELECT is renamed, because the handshake uses the original name.
  const bool shared =
      wanted >= 0 && wanted < kSharedDatabasesMax && same_word(request.frame.args[0], row.name);
  if (!client.pinned() && !shared) worker.backend().pool().lend(client).bind_to_owner();
  const auto then = [&worker, &client, wanted,
                     changes = LoginRule::changes()](const std::string& reply) {
    if (!reply.starts_with('-')) {
      client.session.db = wanted;
      worker.backend().pool().renew_identity(client);
      client.identity->selected = {worker.now_ms(), changes};
    }
    answer(worker, client, reply);
  };
  if (client.pinned()) {
    client.dedicated->taint();
    return ask_redis(worker, client, &row, request.bytes, then, Topic::kSessionChange);
  }
  Identity& there =
      worker.backend().pool().identity_like(*client.identity, client.session.protocol, wanted);
  // The shortcut applies only if the number is spelled in its plain form, because Redis rejects a
  // spelling such as "01".
  if (has_just_selected(worker, there) && request.frame.args[1] == std::to_string(wanted)) {
    client.session.db = wanted;
    worker.backend().pool().renew_identity(client);
    return answer_in_turn(worker, client, kOkReply);
  }
  Entry entry = entry_for(client, &row);
  entry.repeatable = true;
  worker.record_command(&row, CommandRoute::kReads);
  await_reply(client, ReplicaLoginUpstream::for_session(worker.backend(), there), entry,
              request.bytes, then, Topic::kSessionChange);
  return Step::kDone;
}

// Handles INFO and ROLE. INFO gets an extra section about azimuth. In a cluster, both replies are
// rewritten, because the primary also lists replicas that WAIT does not count
// (session/replication_info.h). INFO's memory section is rewritten too, so that its counts of
// functions leave out the function library that azimuth itself stores in Redis.
Step info(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  const bool role = is(row, CommandId::kRole);
  if (!role && !is(row, CommandId::kInfo)) return handle_cluster(worker, client, request, row);
  bool ours = request.frame.argc == 1 && !role, rewritten = role;
  for (size_t i = 1; i < request.frame.stored; ++i) {
    ours = ours || is_any_word(request.frame.args[i], {"default", "all", "everything", "azimuth"});
    rewritten = rewritten || is_any_word(request.frame.args[i], {"replication", "memory"});
  }
  const bool collects = ours || (rewritten && worker.backend().clustered()) ||
                        emulated_mode_of(worker.settings(), client.listener) != EmulatedMode::kNone;
  if (!collects || client.transaction.open()) return forward_plain(worker, client, request, &row);
  return forward_plain(worker, client, request, &row, EntryKind::kCollect,
                       ours ? Topic::kInfo : Topic::kReplicas);
}

bool sync_allowed(Worker& worker, const Client& client) {
  return allows_sync(worker.settings(), worker.settings().listen[client.listener]);
}

Step refuse_with(Worker& worker, Client& client, std::string_view error) {
  if (client.transaction.open()) return poison(client);
  if (!drained_or_wait(client)) return Step::kWait;
  worker.metrics().count_error(ErrorKind::kRefused);
  return answer_in_turn(worker, client, error);
}

Step refuse_as(Worker& worker, Client& client, std::string_view command, const char* why) {
  std::string name = in_capitals(command);
  std::replace(name.begin(), name.end(), '|', ' ');
  return refuse_with(worker, client, error_line("azimuth: " + name + why));
}

Step refuse(Worker& worker, Client& client, const CommandRow& row) {
  if (row.handling == Handling::kSync && !worker.settings().shards) {
    return refuse_as(worker, client, row.name,
                     " is refused: set listen.allow_sync = true to allow it, or take a copy with "
                     "azimuth backup FILE");
  }
  return refuse_as(worker, client, row.name, " is refused: replication is azimuth's to control");
}

Step special(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  const bool in_multi = client.transaction.open();
  switch (row.handling) {
    case Handling::kQuit:
      return quit(worker, client);
    case Handling::kAuth:
    case Handling::kHello:
    case Handling::kClient:
      if (in_multi) return queue_local(worker, client, request, row);
      if (row.handling == Handling::kAuth) return handle_auth(worker, client, request);
      if (row.handling == Handling::kHello) return handle_hello(worker, client, request);
      return handle_client(worker, client, request, row);
    case Handling::kReset:
      return handle_reset(worker, client);
    case Handling::kAzimuth: {
      // AZIMUTH ROUTE is answered at once inside MULTI, and is not part of the transaction.
      const bool asks = request.args().size() > 2 && same_word(request.args()[1], "route");
      return in_multi && !asks ? queue_local(worker, client, request, row)
                               : handle_azimuth(worker, client, request);
    }
    case Handling::kRefused:
      if (is(row, CommandId::kShutdown) && worker.process().ends_with_redis && !client.translated)
        return forward_single_use(worker, client, request, row);
      return refuse(worker, client, row);
    case Handling::kInfo:
      return info(worker, client, request, row);
    case Handling::kSelect:
      return select_database(worker, client, request, row);
    case Handling::kMulti:
    case Handling::kExec:
    case Handling::kDiscard:
    case Handling::kWatch:
    case Handling::kUnwatch:
      return handle_transaction(worker, client, request, row);
    case Handling::kWait:
    case Handling::kBlocking:
      if (in_multi) break;
      return blocking(worker, client, request, row);
    case Handling::kBlockingIfAsked:
      if (in_multi || !asks_to_block(row, request.args())) break;
      return blocking(worker, client, request, row);
    case Handling::kSubscribe:
    case Handling::kUnsubscribe:
      if (!in_multi) return subscribe(worker, client, request, row);
      // Wait for the reply to MULTI first, because Redis may still refuse to begin the transaction.
      if (!drained_or_wait(client)) return Step::kWait;
      note_queued_pubsub(client, request, row);
      break;
    case Handling::kSync:
      if (!sync_allowed(worker, client)) return refuse(worker, client, row);
      [[fallthrough]];
    case Handling::kMonitor:
      if (!in_multi) {
        return row.handling == Handling::kSync ? forward_opaque(worker, client, request, row)
                                               : monitor(worker, client, request, row);
      }
      // Wait for the reply to MULTI first, because Redis may still refuse to begin the transaction.
      if (!drained_or_wait(client)) return Step::kWait;
      // Redis 6.0 runs SYNC and MONITOR even inside MULTI, so this connection's later replies may
      // not match their requests.
      client.dedicated->distrust();
      break;
    case Handling::kScriptLoad:
    case Handling::kScriptFlush:
    case Handling::kEval:
    case Handling::kEvalsha:
      return handle_script(worker, client, request, row);
    case Handling::kScan:
      // Azimuth normally rewrites the cursor in a scan's reply. It cannot inside MULTI, where the
      // cursor comes back within EXEC's reply.
      if (in_multi) break;
      return forward_plain(worker, client, request, &row, EntryKind::kReply, Topic::kScan);
    case Handling::kAclChange:
      if (is_role_at_one_of_several(worker.settings(), row)) {
        return refuse_as(worker, client, row.name,
                         " is refused: it would reach only one server; send it to each directly");
      }
      if (const auto step = keep_protected(worker, client, request, row)) return *step;
      if (const auto step = change_cluster(worker, client, request, row)) return *step;
      if (in_multi) {
        // Wait for the reply to MULTI first, because Redis may still refuse to begin the
        // transaction.
        if (!drained_or_wait(client)) return Step::kWait;
        client.extra().changes_users = true;
        break;
      }
      return ask_redis(worker, client, &row, request.bytes, pass_reply(worker, client));
    case Handling::kPinned:
      if (!own_connection(worker, client)) return Step::kWait;
      client.dedicated->bind_to_owner();
      // After SCRIPT DEBUG, the Lua debugger may answer any request in Redis's place. So azimuth
      // can no longer trust the replies on this connection.
      if (is(row, CommandId::kScriptDebug)) client.dedicated->distrust();
      break;
    case Handling::kForward:
    case Handling::kPing:  // forwarded, so that clients see -BUSY, -LOADING and -MISCONF
    case Handling::kEcho:
      break;
    case Handling::kUrgent:
      if (in_multi) break;
      return ask_redis(worker, client, &row, request.bytes, pass_reply(worker, client));
  }
  return forward_plain(worker, client, request, &row);
}

Step unfamiliar(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  const bool blocks = row.handling == Handling::kBlocking && !client.transaction.open();
  if (keeps_apart(worker, row, request.args()[0])) {
    if (!own_connection(worker, client)) return Step::kWait;
    keep_connection(client);
    if (!client.pinned()) return forward_single_use(worker, client, request, row);
  }
  return blocks ? blocking(worker, client, request, row)
                : forward_plain(worker, client, request, &row);
}

Step refuse_name(Worker& worker, Client& client, const Request& request) {
  return refuse_with(worker, client, unknown_command(request.args()));
}

// Runs the extra checks that a few commands need, such as CONFIG, FUNCTION and DEBUG. All of them
// have the flag kNoScript, which no plain read or write has, so the caller uses that flag as a
// cheap filter. Returns nullopt if the command should be dispatched as usual.
std::optional<Step> look_closer(Worker& worker, Client& client, const Request& request,
                                const CommandRow& row) {
  if (row.container != row.id && worker.settings().cluster) {
    if (is(row, CommandId::kConfigGet)) return get_settings(worker, client, request, row);
    if (const auto step = hide_checkpoint(worker, client, request, row)) return step;
  }
  if (may_forge(row, request.args())) return forward_single_use(worker, client, request, row);
  return is_local_only(row) ? keep_local(worker, client, request, &row) : std::nullopt;
}

// Returns true if no check applies to the request, and azimuth need not read its reply.
bool needs_no_look(Worker& worker, const Client& client, const Request& request,
                   const CommandRow& row) {
  using enum Handling;
  if (is_handled_as(row, kSubscribe, kUnsubscribe, kPing, kEcho, kQuit)) return true;
  if (row.handling == kSync) return sync_allowed(worker, client);
  if (worker.backend().wants_quorum(client)) return false;
  const bool forwarded = is_handled_as(row, kSelect, kMulti, kExec, kDiscard, kWatch, kUnwatch,
                                       kBlocking, kBlockingIfAsked, kEval, kEvalsha, kScan);
  return forwarded ? !needs_look(row, request.args()) : is_plain(row, request.args());
}

// Forwards a request of an opaque client, whose replies azimuth cannot parse (for example after
// SYNC). No error can be inserted among those replies, so a request that fails needs_no_look()
// disconnects the client.
Step pass_on(Worker& worker, Client& client, const Request& request, const CommandRow* row) {
  if (row == nullptr || !needs_no_look(worker, client, request, *row)) {
    worker.metrics().count_error(ErrorKind::kRefused);
    worker.clients().cut(client, CutReason::kProtocol);
    return Step::kDone;
  }
  if (!room_or_wait(client, *client.dedicated)) return Step::kWait;
  client.dedicated->send_more(request.block, request.bytes);
  return Step::kDone;
}

// Returns true if the command must wait, because a reply from azimuth could land in the middle of a
// MONITOR line or push message that is being relayed. During a push, the connection can hold one
// reply back until the push ends. That does not work for QUIT and RESET, because they close the
// connection.
bool would_tear(const DedicatedUpstream& own, const CommandRow* row) {
  if (!own.amid_push()) return own.amid_line();
  return own.holds_reply() ||
         (row != nullptr && (row->handling == Handling::kQuit || is(*row, CommandId::kReset)));
}

}  // namespace

Step dispatch(Worker& worker, Client& client, const Request& request) {
  check_invariants(client);
  const CommandRow* row = resolve(request.args(), worker.extra_commands());
  client.last_command = row != nullptr ? row->id : kExtraCommandId;
  if (client.opaque) [[unlikely]]
    return pass_on(worker, client, request, row);
  if (client.dedicated != nullptr && would_tear(*client.dedicated, row)) [[unlikely]] {
    park(client, Wait::kDrain);
    return Step::kWait;
  }
  if (client.corked && !joins_batch_or_wait(client, row)) [[unlikely]]
    return Step::kWait;
  if (!client.session.authenticated) [[unlikely]] {
    LoginRule& login = worker.backend().login();
    // If it is still unknown whether a login is required, the client will have to wait for that
    // answer. Let its outstanding replies arrive first, because one of them could make the client
    // wait for something else.
    if (!login.lets(client).has_value() && !drained_or_wait(client)) return Step::kWait;
    if (login.awaits(client)) return Step::kWait;
    const std::optional<bool> lets = login.lets(client);
    if (lets != true) return before_login(worker, client, request, row, lets.has_value());
  }
  if (!worker.backend().subscriptions().passed_or_wait(client, row)) [[unlikely]]
    return Step::kWait;
  if (ShardPath* const shards = worker.shards()) {
    if (const std::optional<Step> step = shards->take(client, request, row)) return *step;
  }
  const bool queues = client.owed.any() && client.owed.allows(client.dedicated);
  if (queues && !room_or_wait(client, *client.dedicated)) return Step::kWait;
  if (hides_a_name(request.args(), row)) [[unlikely]]
    return refuse_name(worker, client, request);
  if (worker.backend().pace().on() && !paced_or_wait(worker, client, row, request.bytes.size()))
      [[unlikely]]
    return Step::kWait;
  if (row == nullptr && !is_cross_protocol(request.frame.args[0])) [[unlikely]] {
    if (is_sentinel_command(client, request)) return handle_sentinel(worker, client, request);
    if (!find_real_name(worker, client, request.args(), row)) return Step::kWait;
    if (hides_a_name(request.args(), row)) return refuse_name(worker, client, request);
    if (row == nullptr && is_unnamed(client, request.frame.args[0])) {
      return forward_unnamed(worker, client, request);
    }
  }
  if (row != nullptr && has_flag(*row, kNoScript)) [[unlikely]] {
    if (const std::optional<Step> step = look_closer(worker, client, request, *row)) return *step;
  }
  if (row != nullptr && is_script(*row)) row = &routed_as(worker, *row, request.args());
  if (row != nullptr && (row->handling == Handling::kForward || row->handling == Handling::kPing))
      [[likely]] {
    return forward_plain(worker, client, request, row);
  }
  if (client.translated && !client.front->offers(client, row, request.args())) {
    if (row == nullptr) return refuse_name(worker, client, request);
    return refuse_as(worker, client, row->name,
                     " is not supported over REST: it blocks, or acts on a connection");
  }
  if (row == nullptr) {
    if (is_cross_protocol(request.frame.args[0])) return cut_browser(worker, client);
    return forward_plain(worker, client, request, row);
  }
  if (has_flag(*row, kUnfamiliar)) return unfamiliar(worker, client, request, *row);
  // A command with the wrong number of arguments is simply forwarded, so that Redis produces the
  // error. EXEC inside MULTI is the exception: even a malformed EXEC ends the transaction, and
  // azimuth must record that.
  const bool ends = row->handling == Handling::kExec && client.transaction.open();
  if (!arity_ok(*row, request.frame.argc) && !ends) {
    return forward_plain(worker, client, request, row);
  }
  return special(worker, client, request, *row);
}

}  // namespace azimuth
