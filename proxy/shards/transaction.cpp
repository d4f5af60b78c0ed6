#include "proxy/shards/transaction.h"

#include <algorithm>
#include <utility>

#include "proxy/command/handlers.h"
#include "proxy/command/permission.h"
#include "proxy/shards/shards.h"
#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth::shards {
namespace {

// Whether the command may be part of a transaction. The transaction runs on a shared connection, so
// each command must leave no state and have exactly one reply.
bool may_queue(const Command& command) {
  using enum Handling;
  const CommandRow& row = command.row;
  if (row.handling == kSelect)
    return command.args[1] == std::to_string(command.context.client.session.db);
  if (!is_handled_as(row, kForward, kScan, kPing, kEcho, kInfo, kUnwatch, kWait, kBlocking,
                     kBlockingIfAsked, kEval, kEvalsha)) {
    // A command flagged kUnfamiliar may leave state on its connection. It is still allowed, because
    // admit_extra() has given its client dedicated connections.
    return has_flag(row, kUnfamiliar);
  }
  return !needs_look(row, command.args) && !concerns_all_shards(row) &&
         !is_any(row, CommandId::kReadonly, CommandId::kAsking);
}

std::string not_in_transaction(const CommandRow& row) {
  return "-ERR azimuth: '" + std::string(row.name) +
         "' cannot be part of a transaction, which runs on one shard: send it by itself\r\n";
}

// Returns the keys in EXEC's conditions, which came with Valkey 9.2: IFEQ key value, IFNE key
// value, NX key and XX key. Returns nullopt for any other argument, since it may hide a key of
// another slot.
std::optional<std::vector<std::string_view>> condition_keys(
    std::span<const std::string_view> args) {
  std::vector<std::string_view> keys;
  for (size_t at = 1; at < args.size();) {
    const bool compares = same_word(args[at], "ifeq") || same_word(args[at], "ifne");
    if (!compares && !same_word(args[at], "nx") && !same_word(args[at], "xx")) return std::nullopt;
    const size_t next = at + (compares ? 3 : 2);
    if (next > args.size()) return std::nullopt;
    keys.push_back(args[at + 1]);
    at = next;
  }
  return keys;
}

// Returns EXEC's reply for a transaction that the error reply `error` has ended.
std::string aborted_by(std::string_view error) {
  error.remove_prefix(error.starts_with("-ERR ") ? std::string_view("-ERR ").size() : 1);
  return "-EXECABORT Transaction discarded because of: " + std::string(error);
}

bool has_connection_to(const ClientConnections& connections, const Server& server) {
  return std::ranges::any_of(connections.own(),
                             [&](const auto* each) { return &each->server() == &server; });
}

}  // namespace

std::optional<Step> Transaction::take(const Command& command) {
  const Handling handling = command.row.handling;
  if (!open()) {
    if (handling == Handling::kMulti) return begin(command);
    if (handling == Handling::kWatch) return watch(command);
    if (handling == Handling::kUnwatch && watching()) return end_with(kOkReply);
    return std::nullopt;
  }
  switch (handling) {
    case Handling::kMulti:
      return refuse_command(context_, "-ERR MULTI calls can not be nested\r\n");
    case Handling::kWatch:
      return refuse_command(context_, "-ERR WATCH inside MULTI is not allowed\r\n");
    case Handling::kExec:
      return execute(command);
    case Handling::kDiscard:
      return end_with(kOkReply);
    default:
      return enqueue(command);
  }
}

// Checks the right to MULTI with an empty transaction first. If Redis refused MULTI later, the
// queued commands would run one by one.
Step Transaction::begin(const Command& command) {
  Pipeline& pipeline = context_.pipeline;
  Worker& worker = command.worker;
  if (!pipeline.room_or_wait()) return Step::kWait;
  Account& account = pipeline.account();
  const uint64_t changes = LoginRule::changes();
  const bool allowed = account.multi.valid(worker.now_ms(), changes);
  if (!allowed && !drained_or_wait(context_.client)) return Step::kWait;
  worker.record_command(&command.row, CommandRoute::kLocal);
  queue_.requests = command.request.bytes;
  queue_.count = 1;
  if (allowed) {
    pipeline.answer(kOkReply);
    return Step::kDone;
  }
  park(context_.client, Wait::kAnswer);
  Call& call =
      pipeline.make(command.row, Call::kNoSlot, "*1\r\n$5\r\nmultI\r\n*1\r\n$4\r\nexeC\r\n");
  call.queued = 1;
  call.writes = false;
  call.via = watching() ? Via::kNotifying
                        // Avoid the client's own connection, where this EXEC would end the WATCH.
                        : Via::kShared;
  call.then = [this, &account, changes](const Call& last, std::string_view reply) {
    // If the check was lost or refused, disconnect the client, so that commands pipelined after
    // MULTI do not run outside a transaction.
    if (last.lost) return context_.worker.backend().losses().end(context_.client);
    if (last.refused) context_.worker.clients().close_when_flushed(context_.client);
    if (reply.starts_with('-') && !reply.starts_with("-EXECABORT")) {
      queue_ = {};
      return context_.pipeline.finish(reply);
    }
    account.multi = {context_.worker.now_ms(), changes};
    context_.pipeline.finish(kOkReply);
  };
  pipeline.send(call);
  return Step::kDone;
}

// Returns an error reply if one of `keys` is outside the transaction's slot, and otherwise an empty
// string.
std::string Transaction::check_slot(std::span<const std::string_view> keys) const {
  for (const std::string_view key : keys) {
    const std::string_view first = first_key_ ? *first_key_ : keys[0];
    if (slot_of(key) != slot_of(first)) return cross_slot_reply(first, key);
  }
  return {};
}

void Transaction::note_keys(std::span<const std::string_view> keys) {
  for (const std::string_view key : keys) {
    if (!first_key_) first_key_ = key;
    queue_.several_keys = queue_.several_keys || key != *first_key_;
  }
}

Step Transaction::enqueue(const Command& command) {
  if (!context_.pipeline.room_or_wait()) return Step::kWait;
  if (!may_queue(command)) return spoil(not_in_transaction(command.row));
  if (const std::string error = check_slot(command.keys); !error.empty()) return spoil(error);
  note_keys(command.keys);
  if (has_flag(command.row, kPubsub)) queue_.has_pubsub = true;
  note_script(command, queue_.scripts);
  queue_.requests += command.request.bytes;
  queue_.writes = queue_.writes || !repeatable(command.row);
  ++queue_.count;
  command.worker.record_command(&command.row, CommandRoute::kWrites);
  context_.pipeline.answer("+QUEUED\r\n");
  return Step::kDone;
}

Step Transaction::spoil(std::string_view reply) {
  queue_.spoiled = true;
  return refuse_command(context_, reply);
}

Step Transaction::reject(const CommandRow* row, const Request& request) {
  if (row == nullptr || (row->has_subcommands && request.frame.argc > 1)) {
    return spoil(unknown_command(request.args()));
  }
  return spoil(arity_ok(*row, request.frame.argc) ? not_in_transaction(*row) : wrong_arity(*row));
}

Step Transaction::watch(const Command& command) {
  Pipeline& pipeline = context_.pipeline;
  if (!alone_or_wait(context_)) return Step::kWait;
  if (const std::string error = check_slot(command.keys); !error.empty()) {
    return refuse_command(context_, error);
  }
  park(context_.client, Wait::kAnswer);
  command.worker.record_command(&command.row, CommandRoute::kDedicated);
  Call& call = pipeline.make(command.row, slot_of(command.keys[0]), command.request.bytes);
  call.via = Via::kOwn;
  call.writes = false;
  call.then = [this, key = std::string(command.keys[0])](const Call& last, std::string_view reply) {
    // If WATCH was lost or refused, disconnect the client, so that a transaction pipelined behind
    // WATCH does not run unguarded.
    if (last.lost) return context_.worker.backend().losses().end(context_.client);
    if (last.refused) context_.worker.clients().close_when_flushed(context_.client);
    if (!reply.starts_with('-')) {
      // A connection that ended while WATCH waited for a new primary has watched nothing.
      ClientConnections& connections = context_.pipeline.connections();
      if (!watching()) watch_ = {last.server, connections.lost(), last.asking};
      if (!first_key_) first_key_ = key;
      watch_.scattered = watch_.scattered || watch_.server != last.server ||
                         !has_connection_to(connections, *last.server);
      connections.keep_own(true);
    }
    context_.pipeline.finish(reply);
  };
  pipeline.send(call);
  return Step::kDone;
}

bool Transaction::watch_holds() const {
  return !watch_.scattered && watch_.connections_lost == context_.pipeline.connections().lost();
}

void Transaction::send_to_watched(Call& call, Then then) {
  park(context_.client, Wait::kAnswer);
  call.via = Via::kOwn;
  call.pinned = true;
  call.server = watch_.server;
  call.asking = watch_.asking;
  call.then = [this, go_on = std::move(then)](const Call& last, std::string_view reply) {
    if (reply.starts_with('-'))
      context_.pipeline.connections().close_own();  // keys may still be watched
    go_on(last, reply);
  };
  context_.pipeline.send(call);
}

Step Transaction::execute(const Command& command) {
  Pipeline& pipeline = context_.pipeline;
  const auto keys = condition_keys(command.args);
  if (!keys) return end_with(aborted_by(wrong_arity(command.row)));
  if (queue_.spoiled) {
    return end_with("-EXECABORT Transaction discarded because of previous errors.\r\n");
  }
  if (const std::string error = check_slot(*keys); !error.empty())
    return end_with(aborted_by(error));
  note_keys(*keys);
  const uint16_t slot = first_key_ ? slot_of(*first_key_) : Call::kNoSlot;
  const bool may_go = watching() ? alone_or_wait(context_) : pipeline.room_or_wait();
  if (!may_go || !pipeline.unfenced_or_wait(slot, queue_.writes)) return Step::kWait;
  // If WATCH followed an ASK redirect, EXEC would run at the server that imports the slot. With
  // several keys, it could create a duplicate there of a key that has not migrated yet. So the
  // transaction is aborted.
  const bool astray = watch_.asking && queue_.several_keys;
  if (watching() && (!watch_holds() || astray)) return end_with(nil_array(context_.client));
  command.worker.record_command(&command.row, CommandRoute::kWrites);
  Call& call = pipeline.make(command.row, slot, queue_.requests);
  call.request += command.request.bytes;
  call.queued = queue_.count;
  call.writes = queue_.writes;
  call.scripts = std::move(queue_.scripts);
  if (watching()) {
    send_to_watched(call, [this](const Call& last, std::string_view reply) {
      context_.pipeline.finish(last.refused ? nil_array(context_.client) : reply);
    });
  } else {
    call.several_keys = queue_.several_keys;
    // During a slot migration, an ASK for one queued command does not show that the other keys have
    // moved too. The importing server normally checks all keys at EXEC, but newer releases skip the
    // keys that come after a command such as PUBLISH. Such a transaction therefore waits until the
    // whole slot has moved.
    call.awaits_move = queue_.several_keys && queue_.has_pubsub;
    // Make later commands for every slot wait, because a redirect may yet show that the transaction
    // has keys.
    if (!first_key_) pipeline.fences().fence_all();
    pipeline.send(call);
  }
  clear();
  return Step::kDone;
}

// Ends the transaction and the WATCH without running anything.
Step Transaction::end_with(std::string_view reply) {
  Pipeline& pipeline = context_.pipeline;
  if (!(watching() ? alone_or_wait(context_) : pipeline.room_or_wait())) return Step::kWait;
  if (watching() && watch_holds()) {
    Call& call =
        pipeline.make(command_row(CommandId::kUnwatch), Call::kNoSlot, "*1\r\n$7\r\nUNWATCH\r\n");
    call.writes = false;
    send_to_watched(call, [&pipeline, text = std::string(reply)](const Call&, std::string_view) {
      pipeline.finish(text);
    });
  } else {
    if (watching()) pipeline.connections().close_own();
    pipeline.answer(reply);
  }
  clear();
  return Step::kDone;
}

void Transaction::clear() {
  // std::exchange frees a large transaction's buffer, which a plain assignment would keep.
  std::exchange(queue_, {});
  watch_ = {};
  first_key_.reset();
  context_.pipeline.connections().keep_own(false);
}

}  // namespace azimuth::shards
