// What becomes of one request: forwarded, held back until its turn, or answered here.
#pragma once

#include <string_view>

#include "proxy/data/worker.h"

namespace azimuth {

// Step::kWait leaves the request where it is and has set client.wait to what it waits for.
Step dispatch(Worker& worker, Client& client, const Request& request);

// A request of which only the beginning is there, and which is too large to gather: may it go
// through piece by piece? kStream has queued its Entry on client.dedicated.
enum class StreamDecision : uint8_t { kGather, kWait, kStream };
// `needed`: bytes of the whole request, at the least.
StreamDecision stream_decision(Worker& worker, Client& client, const RequestFrame& beginning,
                               uint64_t needed);

// Which of the shared connections a stateless command belongs on.
Role role_for(const SessionView& session, const CommandRow* row);

// --- shared with local_commands.cpp and client_commands.cpp

// An answer of azimuth's own, unless CLIENT REPLY says that the client wants none.
void answer(Worker& worker, Client& client, std::string_view text);
// A command that the primary's back-pressure slows: it writes to the data, or may. (PFCOUNT may
// write what it has counted, and is a read all the same.)
bool is_slowed(const CommandRow* row);
// True: the client waits (Wait::kPace), since this one writes and a replica does not keep up. What
// is queued in MULTI waits with its EXEC.
bool slowed(Worker& worker, Client& client, const CommandRow* row, uint64_t bytes);
// Waits for the client's outstanding replies; true if there are none.
bool drained_or_wait(Client& client);
// Waits for room in the queue of `upstream`; true if there is some.
bool room_or_wait(Client& client, Upstream& upstream);
// The entry of a forwarded request, and its queueing on `upstream`.
Entry entry_for(Client& client, const CommandRow* row);
// The same of what azimuth asks on behalf of a client: nothing is written.
Entry entry_of_ours(Client& client);
// Once, in place of the command that would have gone on as if nothing had happened. False: another
// connection of its session has just been told.
bool tell_lost_write(Worker& worker, Client& client);
inline constexpr std::string_view kLostFloorReply =
    "-TRYAGAIN azimuth: something that this session has written or read was lost in a failover; "
    "this command did not run\r\n";
Step forward_plain(Worker& worker, Client& client, const Request& request, const CommandRow* row,
                   EntryKind kind = EntryKind::kReply, Topic topic = Topic::kNone);
// The shared connection for a stateless command: where the client's replies are outstanding, if the
// order allows; null: the client waits for them.
// `size`: of the request. Null: the client waits.
Upstream* pick(Worker& worker, Client& client, const CommandRow* row, size_t size, bool more);
// On the connection that is the client's own already.
Step forward_own(Worker& worker, Client& client, const Request& request, const CommandRow& row,
                 EntryKind kind = EntryKind::kReply, Topic topic = Topic::kNone);
// Sends `bytes`, which may stand in `block`, collects the reply under `topic`, and makes the client
// wait for it.
void await_reply(Worker& worker, Client& client, Upstream& upstream, Entry entry, Topic topic,
                 std::string_view bytes, const BlockRef& block = {});
// The same of a command, where the client's requests go now.
Step ask_redis(Worker& worker, Client& client, const CommandRow* row, std::string_view bytes,
               Topic topic);
// Redis compares a command's name up to its first NUL, and might take it for another one.
bool hides_a_name(std::span<const std::string_view> args, const CommandRow* row);
// Whether Redis might answer by an error that holds a line break of the client's choice, and so
// answer the next request, too: it repeats what it cannot read of a library, or of a script's first
// line (functionsCreateWithLibraryCtx and evalExtractShebangFlags, in functions.c and eval.c); and
// Valkey an argument of FUNCTION LIST.
bool may_forge(const CommandRow& row, std::span<const std::string_view> args);
// ... on a connection that is the client's own then, and nobody's after it.
Step forward_alone(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// Makes sure that the client has a connection of its own; false: it waits.
bool own_connection(Worker& worker, Client& client);
// Gives the client's own connection the client's name, which Redis may come to show.
void wear_name(Worker& worker, Client& client);
// What HELLO or CLIENT SETNAME did on the client's own connection, in a transaction or in part,
// only that connection knows.
void ask_state(Worker& worker, Client& client, bool name);
void finish_token(Worker& worker, Client& client, const std::string& reply);
// Why nobody can say whether a client is in without AUTH: the whole reply.
std::string why_not_known(Worker& worker);
// In place of EXEC.
void abort_exec(Worker& worker, Client& client, const CommandRow& row, LostState lost);
void make_abort(Entry& exec, std::string& bytes, LostState lost);
// Makes Redis abort the transaction, and tells the client why.
Step poison(Worker& worker, Client& client);
// CLIENT KILL and UNBLOCK inside MULTI: queued where they mean nobody, else poison().
bool names_clients(const CommandRow& row, std::span<const std::string_view> args);
Step queue_if_nobody(Worker& worker, Client& client, const Request& request);
// Request::args() are the first few of them.
std::vector<std::string_view> all_args(const Request& request);
// Remembers the request for when Redis has answered; take_deferred reads it back.
void defer(Client& client, const Request& request);
std::vector<std::string> take_deferred(Client& client);
std::vector<std::string_view> views(const std::vector<std::string>& args);

// What azimuth answers itself outside MULTI; inside, Redis queues it.
Step queue_local(Worker& worker, Client& client, const Request& request, const CommandRow& row);
Step handle_transaction(Worker& worker, Client& client, const Request& request,
                        const CommandRow& row);
Step handle_auth(Worker& worker, Client& client, const Request& request);
Step handle_hello(Worker& worker, Client& client, const Request& request);
Step handle_reset(Worker& worker, Client& client);
Step handle_client(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// EVAL, EVALSHA, SCRIPT LOAD and FLUSH: what Redis may have to be told again (scripts.h).
Step handle_script(Worker& worker, Client& client, const Request& request, const CommandRow& row);

// --- permission.cpp: what Redis is asked first
// Asks Redis `bytes` on behalf of the client, which waits; finish_probe() has the answer, by what it
// is `about`.
void inquire(Worker& worker, Client& client, Upstream& upstream, const CommandRow& row,
             Inquiry about, std::string_view bytes);
// Whether the user may have what azimuth is to do; perform_client or perform_azimuth goes on.
Step ask_permission(Worker& worker, Client& client, const Request& request, const CommandRow& row);
void perform_client(Worker& worker, Client& client, std::span<const std::string_view> args);
// `reply`: the answer that was a yes.
void perform_azimuth(Worker& worker, Client& client, std::span<const std::string_view> args,
                     std::string_view reply);
// A command that azimuth does not know may be one that it does, under another name
// (rename-command). True: `row` says what it is. False: the client waits for Redis's word.
bool find_real_name(Worker& worker, Client& client, std::span<const std::string_view> args,
                    const CommandRow*& row);
// Where nobody says: on the client's own connection, which it keeps, since only that knows what has
// become of it.
bool is_unnamed(const Client& client, std::string_view name);
Step forward_unnamed(Worker& worker, Client& client, const Request& request);
// Redis may keep it for clients of its own machine, and takes azimuth for one.
bool is_local_only(const CommandRow& row);
// ... and this client is of another: the setting that says so; empty: it may go on.
std::string_view kept_by(Worker& worker, const Client& client, const CommandRow& row,
                         const Request& request);
// One of the few commands without scripts that cannot simply be forwarded.
inline bool needs_look(const CommandRow& row, std::span<const std::string_view> args) {
  return may_forge(row, args) || is_local_only(row);
}
// Nothing: the command may go on.
std::optional<Step> keep_local(Worker& worker, Client& client, const Request& request,
                               const CommandRow& row);
// Behind the EXEC of a transaction that logs in.
void ask_who(Worker& worker, Client& client);
void finish_queued(Worker& worker, Client& client, const std::string& reply);
void log_in(Worker& worker, Client& client, std::string_view user, std::string_view secret);
// Who it is by now, only its own connection knows.
void lose_name(Client& client);
Step handle_azimuth(Worker& worker, Client& client, const Request& request);

// Replies that were collected for the above.
void finish_auth(Worker& worker, Client& client, const std::string& reply);
void finish_hello(Worker& worker, Client& client, const std::string& reply);
void finish_server_info(Worker& worker, Client& client, const std::string& reply);
void finish_probe(Worker& worker, Client& client, const std::string& reply);
void finish_tracking(Worker& worker, Client& client, const std::string& reply);
void finish_script(Worker& worker, Client& client, const std::string& reply);

}  // namespace azimuth
