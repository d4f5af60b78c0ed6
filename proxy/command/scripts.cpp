// EVAL, EVALSHA, SCRIPT LOAD and SCRIPT FLUSH. Azimuth remembers scripts, because a restarted Redis
// or a new primary does not have them (data/recovery/scripts.h).
#include "proxy/data/recovery/scripts.h"

#include "proxy/base/script_name.h"
#include "proxy/command/handlers.h"
#include "session/own_command.h"
#include "session/reply_framer.h"

namespace azimuth {
namespace {

void on_all_workers(Worker& worker, const Mailbox<Worker>::Task& task) {
  task(worker);
  for (const auto& other : worker.process().workers) {
    if (other.get() != &worker) other->post(task);
  }
}

// Returns true if read-only scripts may be sent to replicas. That excludes replicas that azimuth
// does not manage, such as those of a Redis Cluster, because nobody would kill a script that hangs
// there.
bool replicas_run_scripts(Worker& worker) {
  return worker.settings().reads.scripts && worker.backend().clustered() &&
         !worker.backend().topology().followed;
}

// Reloads a script that Redis has lost, for an EVALSHA inside MULTI that would otherwise fail with
// NOSCRIPT. Normally azimuth sends SCRIPT LOAD just before the EVALSHA, but here that command would
// become part of the transaction. So the script is loaded on a shared connection first. Returns
// false while the client waits for that.
bool script_loaded_or_wait(Worker& worker, Client& client, std::string_view sha) {
  const ScriptCache::Body body = worker.backend().scripts().lost(sha);
  if (!body) return true;
  if (!drained_or_wait(client)) return false;
  const std::string* const reply =
      heard_or_wait(worker, client, *client.identity, CommandId::kScriptLoad,
                    own_request({"SCRIPT", "LOAD", *body}), Role::kReads);
  if (reply == nullptr) {
    worker.metrics().scripts_reloaded.add();
    return false;
  }
  // The EVALSHA continues even if the load has failed; Redis then reports the error.
  ReplyElement name;
  if (ReplyReader(*reply).next(name) && !name.is_error())
    worker.backend().scripts().confirm(name.text);
  return true;
}

Step load_script(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  if (!drained_or_wait(client)) return Step::kWait;
  const auto then = [&worker, &client,
                     args = keep(client, request.bytes)](const std::string& reply) {
    ReplyElement sha;
    if (!ReplyReader(reply).next(sha) || sha.is_error() || args.size() != 3)
      return answer(worker, client, reply);
    remember_script(worker, std::string(sha.text), args[2], ScriptCache::Origin::kLoaded);
    share_script(worker, client, std::string(sha.text), args[2], reply);
  };
  return ask_redis(worker, client, &row, request.bytes, then);
}

Step flush_scripts(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  const auto then = [&worker, &client](const std::string& reply) {
    if (reply.starts_with('-')) return answer(worker, client, reply);
    forget_scripts(worker);
    share_script(worker, client, {}, {}, reply);
  };
  return ask_redis(worker, client, &row, request.bytes, then);
}

}  // namespace

void remember_script(Worker& worker, const std::string& name, std::string_view body,
                     ScriptCache::Origin origin) {
  const auto copy = std::make_shared<const std::string>(body);
  const auto used = std::make_shared<std::atomic<uint64_t>>(worker.now_ms());
  on_all_workers(
      worker, [=](Worker& each) { each.backend().scripts().remember(name, copy, origin, used); });
}

// Scripts from EVAL are remembered too, because Redis caches them and client libraries rely on
// that. The libraries send EVAL once, and EVALSHA from then on.
void note_evaluated(Worker& worker, std::string_view body, ScriptCache::Origin origin) {
  if (const std::string* const known = worker.backend().scripts().evaluated_as(body))
    return note_script_use(worker, *known);
  const std::string name = script_name(body);
  if (!name.empty()) remember_script(worker, name, body, origin);
}

void forget_scripts(Worker& worker, bool all_members) {
  on_all_workers(worker, [all_members](Worker& each) {
    each.backend().scripts().clear(all_members);
    each.backend().changes().forget_scripts(each.now_ms());
  });
}

const CommandRow& routed_as(Worker& worker, const CommandRow& row, Args args) {
  if (!replicas_run_scripts(worker) || may_forge(row, args)) return row;
  const bool lingers = row.handling == Handling::kEvalsha && args.size() > 1 &&
                       worker.backend().scripts().may_linger(args[1]);
  return lingers && !worker.backend().topology().cut_off() ? row : as_replica_read(row, args);
}

Step handle_script(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  const bool in_multi = client.transaction.open();
  switch (row.handling) {
    case Handling::kEval:
      note_evaluated(worker, request.args()[1],
                     row.place == Place::kAnywhere ? ScriptCache::Origin::kRead
                                                   : ScriptCache::Origin::kEvaluated);
      break;
    case Handling::kEvalsha:
      if (in_multi && !script_loaded_or_wait(worker, client, request.args()[1])) return Step::kWait;
      note_script_use(worker, request.args()[1]);
      break;
    case Handling::kScriptLoad:
      if (in_multi) break;
      return load_script(worker, client, request, row);
    case Handling::kScriptFlush:
      if (!in_multi) return flush_scripts(worker, client, request, row);
      // Inside MULTI, the flush is not spread to other members. Doing so after EXEC would also drop
      // scripts that the transaction loads after the flush.
      if (replicas_run_scripts(worker)) forget_scripts(worker, false);
      break;
    default:
      break;
  }
  return forward_plain(worker, client, request, &row);
}

}  // namespace azimuth
