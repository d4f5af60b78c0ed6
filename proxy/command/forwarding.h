// The building blocks of command handlers: wait, forward, ask Redis, answer. `row` is the command's
// row in the command table, or null for an unknown command. Called on the thread that owns the
// client.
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
  const BlockRef& block;         // the block that holds `bytes`, or empty if they are in no block
  bool more;                     // the client has sent more bytes after this request
  std::string_view behind = {};  // the bytes after this request, if available
  // How many bytes of `behind` dispatch() has forwarded together with this request.
  mutable size_t taken_along = 0;

  // Returns only the first few arguments, which the frame stores. all_args() returns all of them.
  Args args() const { return {frame.args.data(), frame.stored}; }
};
inline std::vector<std::string_view> all_args(const Request& request) {
  return args_of(request.bytes);
}

// The result of a command handler. kDone means that the request was consumed. After kWait,
// client.wait holds the reason for waiting, and the same request is dispatched again later.
enum class Step : uint8_t { kDone, kWait };

// --- waiting: each returns true if the client may go on, and otherwise makes it wait
// Lets the client go on only once it has no outstanding replies.
bool drained_or_wait(Client& client);
inline bool room_or_wait(Client& client, Upstream& upstream) {
  if (!upstream.full()) return true;
  upstream.wait_for_room(client);
  return false;
}
// Gives the client a dedicated connection, once no replies are outstanding on any other connection.
bool own_connection(Worker& worker, Client& client);
// Ensures that the next reply on the client's dedicated connection really answers the next request.
// A client can forge a reply by making Redis echo line breaks in an error. If that may have
// happened, Redis is first asked to echo a random word, which no client can predict.
bool in_step_or_wait(Client& client);

// --- back-pressure from a replica that does not keep up (data/clients/write_pace.h)
// Returns true if back-pressure applies to the command, which is so if it may write. PFCOUNT is
// exempt, although it may store its result.
bool is_slowed(const CommandRow* row);
// Returns false if back-pressure makes the client wait. Inside MULTI, only EXEC is delayed.
bool paced_or_wait(Worker& worker, Client& client, const CommandRow* row, uint64_t bytes);

// --- forwarding
// Updates Client::load. Call before a connection is chosen for `request`.
inline void weigh_request(Client& client, const Request& request, bool writes) {
  const auto total = [&](Total which) { return client.totals[static_cast<size_t>(which)]; };
  const size_t arrived = request.bytes.size() + request.behind.size();
  const uint32_t bytes =
      total(Total::kBytesIn) - static_cast<uint32_t>(arrived) + total(Total::kBytesOut);
  client.load.on_request({total(Total::kCommands), bytes, arrived, client.owed.count(), writes});
}
[[gnu::always_inline]] inline Entry entry_for(Client& client, const CommandRow* row,
                                              EntryKind kind = EntryKind::kReply,
                                              Topic topic = Topic::kNone) {
  Entry entry;
  entry.kind = kind;
  entry.topic = topic;
  entry.client = client.self;
  entry.command = row != nullptr ? row->id : kExtraCommandId;
  entry.repeatable = row != nullptr && repeatable(*row);
  entry.write = row == nullptr || (row->flags & (kWrite | kMayReplicate)) != 0;
  entry.silent = !reply_wanted(client.session);
  entry.bound = client.transaction.open();
  if (entry.bound && is_slowed(row)) client.transaction.on_queued_write();
  entry.anywhere = row != nullptr && row->place == Place::kAnywhere;
  return entry;
}
// Returns the queue entry for a request that azimuth sends on the client's behalf, and that writes
// nothing. With a `topic`, azimuth reads the reply itself. Without one, the reply is relayed to the
// client.
Entry entry_on_behalf(Client& client, Topic topic = Topic::kNone);
// Forwards the request on a shared connection, or on the client's dedicated connection if that
// holds state such as a transaction or a subscription.
Step forward_plain(Worker& worker, Client& client, const Request& request, const CommandRow* row,
                   EntryKind kind = EntryKind::kReply, Topic topic = Topic::kNone);
// Returns a shared connection to the primary with room for a request of `role`, or null if the
// client must wait. The client must not have a dedicated connection.
Upstream* primary_or_wait(Worker& worker, Client& client, const Request& request, Role role);
// Forwards the request on the dedicated connection that the client already has.
Step forward_dedicated(Worker& worker, Client& client, const Request& request,
                       const CommandRow& row, EntryKind kind = EntryKind::kReply,
                       Topic topic = Topic::kNone);
// Forwards the request on a dedicated connection that is closed afterwards instead of reused.
Step forward_single_use(Worker& worker, Client& client, const Request& request,
                        const CommandRow& row, EntryKind kind = EntryKind::kReply,
                        Topic topic = Topic::kNone);
// Forwards the request on a dedicated connection, whose replies are relayed unparsed from then on.
Step forward_opaque(Worker& worker, Client& client, const Request& request, const CommandRow& row);

// --- asking
// Parks the client, which suspends its current command, and returns a callback that resumes the
// command. The callback must be called on this thread, and passes its arguments to `then`. It does
// nothing if the client has meanwhile been disconnected or parked again. So `then` may safely refer
// to the worker, the client and the arguments from keep().
template <class Then>
auto continuation(Worker& worker, Client& client, Then then) {
  return [&worker, ticket = park(client, Wait::kAnswer),
          go_on = std::move(then)](const auto&... answer) {
    worker.parking().continue_command(ticket, [&] { go_on(answer...); });
  };
}
// Copies `request` into the client, and returns views of its arguments. The views stay valid until
// the client's current command has finished.
std::vector<std::string_view> keep(Client& client, std::string_view request);
// Sends `bytes` on `upstream`, makes the client wait, and later calls `then` with Redis's reply.
void await_reply(Client& client, Upstream& upstream, Entry entry, std::string_view bytes,
                 Continuation then, Topic topic = Topic::kAwaited);
// Like await_reply(), on the connection that the command `row` would use.
Step ask_redis(Worker& worker, Client& client, const CommandRow* row, std::string_view bytes,
               Continuation then, Topic topic = Topic::kAwaited);
// Returns a callback that any thread may call, and that runs `then` on the worker's thread.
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
// Sends azimuth's own reply, unless CLIENT REPLY has turned replies off. The client must have no
// outstanding replies.
void answer(Worker& worker, Client& client, std::string_view text);
// Like answer(), but returns kWait while replies are outstanding. Use as a handler's last step.
Step answer_in_turn(Worker& worker, Client& client, std::string_view text);
// Disconnects the client once it has all of its replies.
inline Step close_in_turn(Worker& worker, Client& client) {
  if (!drained_or_wait(client)) return Step::kWait;
  worker.clients().close_when_flushed(client);
  return Step::kDone;
}
// Returns a continuation that relays Redis's reply unchanged. Use it when azimuth need not read the
// reply, but the client's next command must wait until this command has taken effect.
inline Continuation pass_reply(Worker& worker, Client& client) {
  return [&worker, &client](const std::string& reply) { answer(worker, client, reply); };
}
// Returns true if azimuth may answer the current request with an error that reports a write lost in
// a failover. It may not do so for a command inside MULTI, because the transaction would then run
// without that command. The loss is reported at EXEC instead.
inline bool may_be_told(Worker& worker, const Client& client) {
  return worker.backend().clustered() && !client.transaction.open() && reply_wanted(client.session);
}
// Tells the client that a failover lost a write, once no replies are outstanding. Returns nullopt
// if no notice is due.
std::optional<Step> tell_of_lost_write(Worker& worker, Client& client);
// Call before a request that touches data (invariant I4). Notifies the client if a failover has
// lost one of its writes. Azimuth may have restored the lost writes, except for keys that had a
// newer value by then. In that case the client is notified if the request names such a key. Returns
// nullopt if no notice is due and the request may run.
std::optional<Step> tell_of_loss(Worker& worker, Client& client, const Request& request,
                                 const CommandRow* row);

}  // namespace azimuth
