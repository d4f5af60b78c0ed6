// The steps that commands are made of: wait, forward, ask Redis, answer. A `row` that may be null
// stands for a command that is not in the table. Called on the thread that owns the client.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proxy/data/worker.h"

namespace azimuth {

// The words of a command, with its name.
using Args = std::span<const std::string_view>;

struct Request {
  const RequestFrame& frame;
  std::string_view bytes;
  const BlockRef& block;         // holds `bytes`; empty if they lie elsewhere
  bool more;                     // the client has sent more behind it
  std::string_view behind = {};  // that, if it is at hand
  mutable size_t taken_along = 0;  // bytes of `behind` that dispatch() has forwarded with it

  // The first few arguments; all_args() has the rest.
  Args args() const { return {frame.args.data(), frame.stored}; }
};
inline std::vector<std::string_view> all_args(const Request& request) {
  return args_of(request.bytes);
}

// After kWait, client.wait says for what, and the same request is dispatched again later.
enum class Step : uint8_t { kDone, kWait };

// --- waiting: each returns true if the client may go on, and otherwise makes it wait
// Nothing is outstanding for the client.
bool drained_or_wait(Client& client);
inline bool room_or_wait(Client& client, Upstream& upstream) {
  if (!upstream.full()) return true;
  upstream.wait_for_room(client);
  return false;
}
// The client has a connection of its own, and nothing outstanding on any other.
bool own_connection(Worker& worker, Client& client);
// The next reply on the client's own connection can be believed: a proof is queued if it needs one.
bool in_step_or_wait(Client& client);

// --- back-pressure from a replica that does not keep up (data/write_pace.h)
// The command may write. PFCOUNT counts as a read, though it may store its result.
bool is_slowed(const CommandRow* row);
// False: the client waits. Commands inside MULTI wait with their EXEC.
bool paced_or_wait(Worker& worker, Client& client, const CommandRow* row, uint64_t bytes);

// --- forwarding
Entry entry_for(Client& client, const CommandRow* row, EntryKind kind = EntryKind::kReply,
                Topic topic = Topic::kNone);
// For a request that azimuth makes on the client's behalf, and that writes nothing. With a `topic`
// azimuth reads the reply.
Entry entry_on_behalf(Client& client, Topic topic = Topic::kNone);
// On the client's own connection if it must keep one, otherwise on a shared one.
Step forward_plain(Worker& worker, Client& client, const Request& request, const CommandRow* row,
                   EntryKind kind = EntryKind::kReply, Topic topic = Topic::kNone);
// The shared connection to the primary for a request of that role, with room for it. Null: the
// client waits. It must have no connection of its own.
Upstream* primary_or_wait(Worker& worker, Client& client, const Request& request, Role role);
// On the connection that the client has for itself already.
Step forward_dedicated(Worker& worker, Client& client, const Request& request,
                       const CommandRow& row, EntryKind kind = EntryKind::kReply,
                       Topic topic = Topic::kNone);
// On a connection of the client's own that is closed afterwards.
Step forward_single_use(Worker& worker, Client& client, const Request& request,
                        const CommandRow& row, EntryKind kind = EntryKind::kReply,
                        Topic topic = Topic::kNone);
// From this request on, replies on the client's own connection pass unread.
Step forward_opaque(Worker& worker, Client& client, const Request& request, const CommandRow& row);

// --- asking
// Parks the client, and returns the function that continues its command. That function is called
// on this thread, and passes its arguments to `then`, unless the client has been disconnected or
// parked anew. So `then` may refer to the worker, the client and the words from keep().
template <class Then>
auto continuation(Worker& worker, Client& client, Then then) {
  return [&worker, ticket = park(client, Wait::kAnswer),
          go_on = std::move(then)](const auto&... answer) {
    worker.parking().continue_command(ticket, [&] { go_on(answer...); });
  };
}
// A copy of the words of `request`, which lasts until the client's present command is finished.
std::vector<std::string_view> keep(Client& client, std::string_view request);
// Sends `bytes`, and continues the command with Redis's reply.
void await_reply(Client& client, Upstream& upstream, Entry entry, std::string_view bytes,
                 Continuation then, Topic topic = Topic::kAwaited);
// The same on the connection where the command `row` would go.
Step ask_redis(Worker& worker, Client& client, const CommandRow* row, std::string_view bytes,
               Continuation then, Topic topic = Topic::kAwaited);
// A function that any thread may call, and that has `then` called on the worker's.
template <class Then>
auto on_thread_of(Worker& worker, Then then) {
  return [&worker, go_on = std::move(then)](const auto& answer) {
    worker.post([go_on, answer](Worker&) { go_on(answer); });
  };
}

inline std::vector<std::string_view> views(const std::vector<std::string>& args) {
  return {args.begin(), args.end()};
}

// --- answering
// A reply of azimuth's own, unless CLIENT REPLY has turned replies off. Nothing may be outstanding.
void answer(Worker& worker, Client& client, std::string_view text);
// The same as a command's last step: waits until nothing is outstanding.
Step answer_in_turn(Worker& worker, Client& client, std::string_view text);
// Disconnects the client once it has all of its replies.
inline Step close_in_turn(Worker& worker, Client& client) {
  if (!drained_or_wait(client)) return Step::kWait;
  worker.clients().close_when_flushed(client);
  return Step::kDone;
}
// Gives the client the reply as it is. A command is awaited so that the next one meets its effect.
inline Continuation pass_reply(Worker& worker, Client& client) {
  return [&worker, &client](const std::string& reply) { answer(worker, client, reply); };
}
// Whether a notice may replace the client's present request. Inside MULTI only EXEC is replaced,
// because the transaction would go on without any other command.
inline bool may_be_told(Worker& worker, const Client& client) {
  return worker.backend().clustered() && !client.session.in_multi && reply_wanted(client.session);
}
// Gives the notice of a lost write, once nothing is outstanding. Returns nothing if none is owed.
std::optional<Step> tell_of_lost_write(Worker& worker, Client& client);
// Call before a request that touches data (I4). Does that, or tells of a key in the request that a
// merge has superseded. Returns nothing if the request may run.
std::optional<Step> tell_of_loss(Worker& worker, Client& client, const Request& request,
                                 const CommandRow* row);

}  // namespace azimuth
