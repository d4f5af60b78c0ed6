// Decides whether a large request is forwarded before it has arrived whole.
#include "proxy/command/dispatch.h"
#include "proxy/command/handlers.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

// Returns true if the command may be forwarded before it has fully arrived. Even scripts may:
// avoiding a large buffer matters more than adding the script to azimuth's script cache. `row` may
// be null.
bool may_stream(const CommandRow* row) {
  using enum Handling;
  if (row == nullptr) return true;
  if (row->handling == kPinned) return has_flag(*row, kUnfamiliar);
  return is_handled_as(*row, kForward, kPing, kEcho, kEval, kEvalsha, kScriptLoad) &&
         !is(*row, CommandId::kConfigGet);
}

}  // namespace

StreamDecision stream_decision(Worker& worker, Client& client, const RequestFrame& beginning,
                               uint64_t needed) {
  Backend& backend = worker.backend();
  // With shards, the whole request is kept, because a redirect requires sending it again.
  if (worker.shards() != nullptr) return StreamDecision::kGather;
  if (backend.distant() && needed <= kDistantGatheredBytesMax) return StreamDecision::kGather;
  // The command's name has not arrived yet.
  if (beginning.stored == 0) return StreamDecision::kGather;
  const Args args(beginning.args.data(), beginning.stored);
  const CommandRow* row = resolve(args, worker.extra_commands());
  // Azimuth spells its own commands with a final capital ("seT"), and hides such commands from
  // MONITOR. If a client uses that spelling, buffer the request so that its name can be rewritten.
  if (is_own_name(args[0])) return StreamDecision::kGather;
  const auto name_unclear = [&] {
    return (row != nullptr && row->has_subcommands && args.size() < 2) || hides_a_name(args, row);
  };
  if (name_unclear()) return StreamDecision::kGather;
  // A request can be refused only once it is complete. So buffer it for two kinds of client that
  // may get a refusal: one whose replies azimuth cannot parse (`opaque`), and one with an earlier
  // write of unknown outcome (`behind_loss`).
  if (client.opaque || client.behind_loss) return StreamDecision::kGather;
  if (backend.login().lets(client) != true || !may_stream(row)) return StreamDecision::kGather;
  if (may_be_told(worker, client) && backend.floors().owes_notice(client)) {
    // The client must be told that a failover has lost one of its writes. Buffer the request, so
    // that tell_of_loss() can answer it with that notice.
    if (needed <= kGatheredRequestBytesMax) return StreamDecision::kGather;
    const std::optional<Step> told = tell_of_lost_write(worker, client);
    // Disconnect after the notice, because the remaining bytes of the request cannot be skipped.
    if (told == Step::kDone) worker.clients().close_when_flushed(client);
    if (told) return StreamDecision::kWait;
  }
  if (row != nullptr && backend.replica().may_take(client, routed_as(worker, *row, args), needed))
    return StreamDecision::kGather;
  if (row == nullptr && !find_real_name(worker, client, args, row)) return StreamDecision::kWait;
  if (name_unclear() || !may_stream(row) || (row != nullptr && is_local_only(*row))) {
    return StreamDecision::kGather;
  }
  if (row != nullptr && is(*row, CommandId::kFunctionRestore) && worker.settings().cluster &&
      needed < kGatheredRequestBytesMax) {
    return StreamDecision::kGather;  // hide_checkpoint() needs the whole dump
  }
  const bool unnamed = row == nullptr && is_unnamed(client, args[0]);
  if (unnamed && !may_stream_unnamed(client, args)) return StreamDecision::kGather;
  if (backend.pace().on() && !paced_or_wait(worker, client, row, needed))
    return StreamDecision::kWait;
  if (!own_connection(worker, client)) return StreamDecision::kWait;
  // If too little of a script has arrived for may_forge(), assume that it could forge a reply.
  const bool may =
      row != nullptr && has_flag(*row, kNoScript) && (args.size() < 3 || may_forge(*row, args));
  if (may) client.dedicated->distrust();
  if (row != nullptr && keeps_apart(worker, *row, args[0])) keep_connection(client);
  if (unnamed) {
    lose_name(client);
    client.dedicated->distrust();
  }
  const Entry entry = entry_for(client, row);
  if (entry.is_evalsha() && args.size() > 1) note_script_use(worker, args[1]);
  if (entry.runs_evalsha()) client.dedicated->load_lost_script(encode_request(args));
  worker.record_command(row, CommandRoute::kDedicated);
  client.dedicated->forward(client, entry, {}, {});
  // After a back-pressure delay, a client may write `paced_bytes` without a further delay. This
  // large request uses up that allowance.
  client.paced_bytes = 0;
  return StreamDecision::kStream;
}

}  // namespace azimuth
