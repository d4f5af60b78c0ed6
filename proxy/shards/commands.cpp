// Routes each command to the shards of a Redis Cluster.
//
// The "home server" is the primary that azimuth uses for logins and for commands without keys.
#include "proxy/shards/commands.h"

#include <algorithm>
#include <utility>

#include "conf/letters.h"
#include "proxy/command/handlers.h"
#include "proxy/command/permission.h"
#include "proxy/redis/client_wait.h"
#include "proxy/shards/shards.h"
#include "session/reply_writer.h"
#include "session/scan_cursor.h"
#include "session/words.h"

namespace azimuth::shards {
namespace {

// The most keys of a command that is split by key. Each key takes about 200 bytes while its reply
// is outstanding.
constexpr size_t kSplitKeysMax = 250'000;
// Limits the total size of one client's HIMPORT PREPARE requests.
constexpr size_t kFieldsetBytesMax = kMiB;

void count_shared(const Command& command) {
  command.worker.record_command(
      &command.row, repeatable(command.row) ? CommandRoute::kReads : CommandRoute::kWrites);
}

// Azimuth tags each cursor with the server that issued it. This moves the tag from the request into
// `scan_state`. HSCAN, SSCAN and ZSCAN use the longer, safer tag format here, because SCAN over
// shards already requires clients to handle cursors above 32 bits.
void take_mark(Call& call) {
  ScanRequest request = read_scan_request(call.request, true);
  call.scan_state = request.state != 0 ? request.state : kLongScanBegins;
  if (!request.bytes.empty()) call.request = std::move(request.bytes);
}

Step run_at_slot(const Command& command, uint16_t slot) {
  Pipeline& pipeline = command.context.pipeline;
  ReadRouter& read_router = command.context.shards.read_router();
  // Only reads of one key may go to a replica. While a slot migrates, the replica may have only
  // some of a command's keys.
  const bool replica_may_answer =
      command.keys.size() == 1 && read_router.may_serve(command.context, command.row);
  if (!pipeline.room_or_wait() ||
      !pipeline.unfenced_or_wait(slot, !repeatable(command.row), replica_may_answer) ||
      (replica_may_answer && !read_router.proved_or_wait(command.context, command.keys))) {
    return Step::kWait;
  }
  Call& call = pipeline.make(command.row, slot, command.request.bytes);
  if (replica_may_answer) read_router.route(command.context, call);
  if (command.row.handling != Handling::kForward) {
    command.row.handling == Handling::kScan ? take_mark(call) : note_script(command, call.scripts);
  }
  call.several_keys = command.keys.size() > 1;
  count_shared(command);
  pipeline.send(call);
  return Step::kDone;
}

// Uses a dedicated connection, for a command that blocks or whose error text could be parsed as two
// replies (see may_forge()).
Step run_on_own_connection(const Command& command, uint16_t slot, bool blocks) {
  Pipeline& pipeline = command.context.pipeline;
  if (!alone_or_wait(command.context)) return Step::kWait;
  park(command.context.client, blocks ? Wait::kBlocked : Wait::kAnswer);
  command.worker.record_command(&command.row, CommandRoute::kDedicated);
  Call& call = pipeline.make(command.row, slot, command.request.bytes);
  call.via = Via::kOwn;
  call.blocks = blocks;
  call.then = [&pipeline](const Call& last, std::string_view reply) {
    if (!last.blocks) pipeline.connections().close_own();
    pipeline.finish(reply);
  };
  pipeline.send(call);
  return Step::kDone;
}

// Sends PUBLISH to the home server, in order with the client's commands at all shards. The call
// uses a kPublish connection. The usual connection for keyless commands would abandon its requests
// in flight when the home server changes.
Step publish(const Command& command) {
  ClientContext& context = command.context;
  Pipeline& pipeline = context.pipeline;
  if (!context.shards.push_clients().may_publish_or_wait(context) ||
      !(pipeline.only_publishes() ? pipeline.room_or_wait() : alone_or_wait(context))) {
    return Step::kWait;
  }
  Call& call = pipeline.make(command.row, Call::kNoSlot, command.request.bytes);
  call.publishes = true;
  call.via = Via::kPublish;
  pipeline.fences().fence_all();
  count_shared(command);
  pipeline.send(call);
  return Step::kDone;
}

bool reads_from_now(std::span<const std::string_view> ids) {
  return std::find(ids.begin(), ids.end(), "$") != ids.end();
}

// Whether an XREAD or XREADGROUP of several streams has MAXCOUNT or MAXSIZE. Those options limit
// the total over all streams, so the command cannot be split.
bool caps_all_streams(const Command& command) {
  if (command.row.handling != Handling::kBlockingIfAsked || command.keys.size() < 2) return false;
  const auto options = command.args.first(command.args.size() - 2 * command.keys.size());
  return std::ranges::any_of(
      options, [](std::string_view word) { return is_any_word(word, {"maxcount", "maxsize"}); });
}

// Returns the function that combines the replies if the command is split by key, or null if the
// command cannot be split.
Join join_of_split(const CommandRow& row) {
  using enum CommandId;
  if (is(row, kMget)) return join_values;
  if (is_any(row, kExists, kTouch)) return join_sum;
  return is_any(row, kMset, kDel, kUnlink) ? join_writes : nullptr;
}

// Sends one copy of the command for each key. Grouping by slot would gain little, since random keys
// rarely share a slot. Also, a single key never gets TRYAGAIN.
Step split_by_key(const Command& command, Join join) {
  Pipeline& pipeline = command.context.pipeline;
  const auto step = static_cast<size_t>(command.row.key_step);
  if ((command.args.size() - 1) % step != 0) {
    return refuse_command(command.context, wrong_arity(command.row));
  }
  if (command.keys.size() > kSplitKeysMax) {
    return refuse_command(command.context, too_many_keys(kSplitKeysMax));
  }
  ReadRouter& read_router = command.context.shards.read_router();
  const bool replica_may_answer = read_router.may_serve(command.context, command.row);
  if (!pipeline.room_or_wait()) return Step::kWait;
  if (replica_may_answer && !read_router.proved_or_wait(command.context, command.keys))
    return Step::kWait;
  for (size_t i = 0; i < command.keys.size() && !pipeline.empty(); ++i) {
    if (!pipeline.unfenced_or_wait(slot_of(command.keys[i]), !repeatable(command.row),
                                   replica_may_answer)) {
      return Step::kWait;
    }
  }
  std::string head;
  append_array(head, 1 + step);
  append_bulk(head, command.args[0]);
  for (size_t i = 1; i < command.args.size(); i += step) {
    Call& call = pipeline.make(command.row, slot_of(command.args[i]), head);
    for (const std::string_view arg : command.args.subspan(i, step)) append_bulk(call.request, arg);
    call.last = i + step == command.args.size();
    call.join = join;
    if (replica_may_answer) read_router.route(command.context, call);
    pipeline.send(call);
  }
  count_shared(command);
  return Step::kDone;
}

// Sends an unknown or malformed command in which azimuth found no key. If the command has keys
// after all, a redirect reveals their slot. The client's later commands with keys wait for the
// reply.
Step run_without_keys(const Command& command) {
  Pipeline& pipeline = command.context.pipeline;
  if (!pipeline.room_or_wait()) return Step::kWait;
  if (!pipeline.fences().all_fenced() && !drained_or_wait(command.context.client))
    return Step::kWait;
  pipeline.fences().fence_all();
  command.worker.record_command(&command.row, CommandRoute::kWrites);
  Call& call = pipeline.make(command.row, Call::kNoSlot, command.request.bytes);
  call.keyless = true;
  pipeline.send(call);
  return Step::kDone;
}

Step run_with_keys(const Command& command) {
  Client& client = command.context.client;
  const CommandRow& row = command.row;
  const auto keys = command.keys;
  const bool blocks = row.handling != Handling::kForward && asks_to_block(row, command.args);
  // As in Redis, a client that has left must not pop an element that nobody would receive.
  if (blocks && (client.eof || client.hung_up || command.worker.drain().refuses(row)))
    return close_in_turn(command.worker, client);
  const uint16_t slot = keys.empty() ? Call::kNoSlot : slot_of(keys[0]);
  for (size_t i = 1; i < keys.size(); ++i) {
    if (slot_of(keys[i]) == slot) continue;
    if (const Join join = join_of_split(row)) return split_by_key(command, join);
    if (is_search(row) && !caps_all_streams(command)) return Waiter::begin(command);
    return refuse_command(command.context, cross_slot_reply(keys[0], keys[i]));
  }
  // Use a Waiter, which resolves "$" to an entry id once. If the XREAD were resent with "$" after a
  // redirect, it would miss the entries that were added in between.
  if (blocks && is(row, CommandId::kXread) && reads_from_now(command.args.last(keys.size())) &&
      !caps_all_streams(command)) {
    return Waiter::begin(command);
  }
  const bool own = blocks || (has_flag(row, kNoScript) && may_forge(row, command.args));
  return own ? run_on_own_connection(command, slot, blocks) : run_at_slot(command, slot);
}

bool apart_or_wait(ClientContext& context) {
  if (context.pipeline.connections().apart()) return true;
  if (!alone_or_wait(context)) return false;
  context.pipeline.connections().keep_apart();
  return true;
}

}  // namespace

std::optional<Step> run_command(const Command& command) {
  ClientContext& context = command.context;
  const Handling handling = command.row.handling;
  if (handling == Handling::kQuit) return std::nullopt;
  if (handling == Handling::kReset) {
    if (context.pipeline.empty()) context.shards.forget(context.client);
    return std::nullopt;
  }
  if (context.subscriber) [[unlikely]] {
    if (const std::optional<Step> step = context.subscriber->intercept(command)) return step;
  }
  if (!context.transaction && (handling == Handling::kMulti || handling == Handling::kWatch)) {
    context.transaction = std::make_unique<Transaction>(context);
  }
  if (context.transaction) {
    if (const std::optional<Step> step = context.transaction->take(command)) return step;
  }
  const bool probes = is(command.row, CommandId::kWaitaof) && is_wait_probe(command.args);
  if (handling == Handling::kWait || probes) return context.copy_count.begin(command);
  // AZIMUTH TOKEN <token> demands that later reads see the writes that the token stands for. Those
  // writes are all in the past, so it is enough to read only from replicas that have caught up with
  // this moment.
  if (handling == Handling::kAzimuth && command.args.size() == 3 &&
      same_word(command.args[1], "token")) {
    context.shards.read_router().raise_all_floors();
  }
  if (handling != Handling::kForward) {
    if (const std::optional<Step> step = context.shards.push_clients().take(command)) return step;
  }
  if (command.keys.empty() && has_flag(command.row, kExtra)) {
    if (handling == Handling::kBlocking) return run_with_keys(command);
    if (handling == Handling::kForward || has_flag(command.row, kUnfamiliar)) {
      return run_without_keys(command);
    }
  }
  if (command.keys.empty() && !is_script(command.row)) {
    // Even without valid keys, the command must be able to follow a redirect. A server may redirect
    // a malformed command such as XREAD STREAMS a b 0 before checking the syntax.
    if (has_flag(command.row, kMovableKeys)) {
      const bool blocks =
          handling != Handling::kForward && asks_to_block(command.row, command.args);
      return blocks ? run_with_keys(command) : run_without_keys(command);
    }
    return is(command.row, CommandId::kPublish) ? publish(command) : run_everywhere(command);
  }
  return run_with_keys(command);
}

bool alone_or_wait(ClientContext& context) {
  return drained_or_wait(context.client) && context.pipeline.room_or_wait();
}

Step refuse_command(ClientContext& context, std::string_view reply) {
  if (!context.pipeline.room_or_wait()) return Step::kWait;
  context.worker.metrics().count_error(ErrorKind::kRefused);
  context.pipeline.answer(reply);
  return Step::kDone;
}

Step answer_command(const Command& command, std::string_view reply) {
  if (!command.context.pipeline.room_or_wait()) return Step::kWait;
  command.worker.record_command(&command.row, CommandRoute::kLocal);
  command.context.pipeline.answer(reply);
  return Step::kDone;
}

std::string too_many_keys(size_t most) {
  return "-ERR azimuth: over several slots, this command may have " + std::to_string(most) +
         " keys at most\r\n";
}

void note_script(const Command& command, std::vector<ScriptCache::Body>& needed) {
  if (command.row.handling == Handling::kEval) note_evaluated(command.worker, command.args[1]);
  if (command.row.handling != Handling::kEvalsha) return;
  note_script_use(command.worker, command.args[1]);
  ScriptCache::Body body = command.worker.backend().scripts().body(command.args[1]);
  if (body && std::find(needed.begin(), needed.end(), body) == needed.end()) {
    needed.push_back(std::move(body));
  }
}

// --- commands that the command table lacks, and HIMPORT -----------------------------------------

std::optional<Step> admit_extra(ClientContext& context, const Request& request,
                                const CommandRow*& row) {
  Worker& worker = context.worker;
  Client& client = context.client;
  const std::string_view name = request.args()[0];
  if (hides_a_name(request.args(), row)) return std::nullopt;
  bool unnamed = false;  // True if the name could be any command that was renamed.
  if (row == nullptr) {
    if (is_cross_protocol(name) || is_sentinel_command(client, request)) return std::nullopt;
    if (is_unnamed(client, name)) {
      if (const auto step = keep_local(worker, client, request, nullptr)) return step;
      unnamed = !is_familiar(lower_case(name));
    } else if (context.subscriber || context.in_multi()) {
      return std::nullopt;
    }
    row = &unlisted_row(!unnamed);
  } else if (!has_flag(*row, kExtra)) {
    // Forward an unknown subcommand. Without the server's reply to COMMAND, azimuth cannot tell
    // whether the subcommand is new or misspelled.
    const bool unknown = row->handling == Handling::kForward && request.frame.argc > 1;
    if (!unknown || worker.extra_commands() != nullptr) return std::nullopt;
    row = &unlisted_row(false);
  }
  const bool goes = context.pipeline.keeps_rows_or_wait(worker.extra_commands()) &&
                    (!(unnamed || keeps_apart(worker, *row, name)) || apart_or_wait(context));
  return goes ? std::nullopt : std::optional(Step::kWait);
}

// Fieldsets are per-connection state that HIMPORT PREPARE defines. The command is sent to one
// server only. If it succeeds, the client's connections to other servers are closed. Each new
// connection replays the current fieldsets, so they also reach a shard that is new or has failed
// over.
Step change_fieldsets(const Command& command) {
  ClientContext& context = command.context;
  if (!alone_or_wait(context)) return Step::kWait;
  Fieldsets next = context.pipeline.connections().fieldsets();
  if (is(command.row, CommandId::kHimportPrepare)) {
    next[std::string(command.args[2])] = command.request.bytes;
  } else if (is(command.row, CommandId::kHimportDiscard)) {
    next.erase(std::string(command.args[2]));
  } else {
    next.clear();
  }
  if (bytes_of(next) > kFieldsetBytesMax) {
    return refuse_command(context, error_line("azimuth: over shards, the fieldsets of a connection "
                                              "may take 1 MiB at most; discard some"));
  }
  context.pipeline.connections().keep_apart();
  park(context.client, Wait::kAnswer);
  command.worker.record_command(&command.row, CommandRoute::kDedicated);
  Call& call = context.pipeline.make(command.row, Call::kNoSlot, command.request.bytes);
  call.writes = false;
  call.then = [&context, wanted = std::move(next)](const Call& last, std::string_view reply) {
    if (!reply.starts_with('-')) context.pipeline.connections().set_fieldsets(wanted, *last.server);
    context.pipeline.finish(reply);
  };
  context.pipeline.send(call);
  return Step::kDone;
}

}  // namespace azimuth::shards
