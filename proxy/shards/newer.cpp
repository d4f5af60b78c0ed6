// Commands that the table lacks, and HIMPORT's fieldsets. examples/manual/commands.md says the same
// for users.
#include <string>
#include <utility>

#include "conf/letters.h"
#include "proxy/command/handlers.h"
#include "proxy/shards/commands.h"
#include "proxy/shards/shards.h"
#include "session/reply_writer.h"

namespace azimuth::shards {
namespace {

// Of one client's HIMPORT PREPARE requests.
constexpr size_t kFieldsetBytesMax = kMiB;

bool apart_or_wait(ClientContext& context) {
  if (context.pipeline.connections().apart()) return true;
  if (!alone_or_wait(context)) return false;
  context.pipeline.connections().keep_apart();
  return true;
}

}  // namespace

std::optional<Step> admit_extra(ClientContext& context, const Request& request,
                                const CommandRow*& row) {
  Worker& worker = context.worker;
  Client& client = context.client;
  const std::string_view name = request.args()[0];
  if (hides_a_name(request.args(), row)) return std::nullopt;
  bool unnamed = false;  // it may be any command, renamed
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
    // An unknown subcommand, which only COMMAND could have told from a misspelled one.
    const bool unknown = row->handling == Handling::kForward && request.frame.argc > 1;
    if (!unknown || worker.extra_commands() != nullptr) return std::nullopt;
    row = &unlisted_row(false);
  }
  const bool goes = context.pipeline.keeps_rows_or_wait(worker.extra_commands()) &&
                    (!(unnamed || keeps_apart(worker, *row, name)) || apart_or_wait(context));
  return goes ? std::nullopt : std::optional(Step::kWait);
}

// Its slot is learnt from a redirect, if it has keys after all. Until it is back, only its like may
// follow it.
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

// One server judges the command. The client's other connections are closed, and each new one begins
// with the fieldsets as they are then, so they also reach a shard that is new or has failed over.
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
