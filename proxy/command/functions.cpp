// The FUNCTION commands in a cluster. They hide the checkpoint, a function library that azimuth may
// store in Redis (session/function_filter.h).
#include "proxy/command/handlers.h"
#include "session/function_filter.h"
#include "session/words.h"

namespace azimuth {
namespace {

// Forwards FUNCTION RESTORE with the checkpoint removed from its payload. An old checkpoint in the
// payload would collide with the server's current checkpoint, or replace it.
Step restore_functions(Worker& worker, Client& client, const Request& request,
                       const CommandRow& row) {
  std::vector<std::string_view> args = all_args(request);
  const std::string payload = dump_without_checkpoint(args[2]);
  args[2] = payload;
  return forward_single_use(worker, client,
                            {request.frame, encode_request(args), BlockRef(), request.more}, row);
}

// REDIS: FUNCTION FLUSH ASYNC frees the functions on another thread, while azimuth loads the next
// checkpoint into the same Lua state. That can crash the server (redis/redis#13383), so the flush
// is sent with SYNC.
std::optional<Step> flush_functions(Worker& worker, Client& client, const Request& request,
                                    const CommandRow& row) {
  const Args args = request.args();
  const bool may_be_lazy = args.size() == 2 || (args.size() == 3 && same_word(args[2], "async"));
  if (!may_be_lazy) return std::nullopt;
  const std::vector<std::string_view> sync = {args[0], args[1], "SYNC"};
  return forward_plain(worker, client,
                       {request.frame, encode_request(sync), BlockRef(), request.more}, &row);
}

Step read_functions(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  if (may_forge(row, request.args()))
    return forward_single_use(worker, client, request, row, EntryKind::kCollect, Topic::kLibraries);
  return forward_plain(worker, client, request, &row, EntryKind::kCollect, Topic::kLibraries);
}

}  // namespace

std::optional<Step> hide_checkpoint(Worker& worker, Client& client, const Request& request,
                                    const CommandRow& row) {
  using enum CommandId;
  if (!arity_ok(row, request.frame.argc)) return std::nullopt;
  if (is(row, kFunctionRestore)) return restore_functions(worker, client, request, row);
  if (is(row, kFunctionFlush)) return flush_functions(worker, client, request, row);
  // Inside MULTI the reply is part of EXEC's reply, and is not filtered.
  if (!is_any(row, kFunctionList, kFunctionDump) || client.transaction.open()) return std::nullopt;
  return read_functions(worker, client, request, row);
}

}  // namespace azimuth
