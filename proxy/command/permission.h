// All permission checks that azimuth makes itself, except whether a client needs AUTH
// (data/clients/login_rule.h). Redis checks every forwarded command.
//
// Invariant: an action is allowed only if Redis has allowed exactly that action for this user. A
// missing, old or unrecognised reply counts as a refusal. Called on the thread that owns the
// client.
//
// To "park" a client is to suspend the processing of its requests.
#pragma once

#include <optional>
#include <string_view>

#include "proxy/command/forwarding.h"

namespace azimuth {

// Sends Redis a harmless query on the client's behalf, and parks the client until `then` gets the
// reply. Set `dry_run` if the query is harmless only inside a transaction that is discarded.
void inquire(Worker& worker, Client& client, Upstream& upstream, CommandId counted_as,
             std::string_view bytes, Continuation then, bool dry_run = false);
// Returns Redis's reply to the harmless query `bytes`, sent as `who`. The first call returns null
// and parks the client. The reply is available when the request is dispatched again.
const std::string* heard_or_wait(Worker& worker, Client& client, Identity& who,
                                 CommandId counted_as, const std::string& bytes,
                                 Role role = Role::kAuth);
// Like heard_or_wait(), for a `login` (HELLO with AUTH) that is only tried. No client's user
// changes.
const std::string* login_heard_or_wait(Worker& worker, Client& client, const std::string& login);
// Like heard_or_wait(), using azimuth's own login first, and the client's user if that is refused.
const std::string* heard_by_either_or_wait(Worker& worker, Client& client, CommandId counted_as,
                                           const std::string& bytes);
// Asks whether the user may run this CLIENT or AZIMUTH command, and performs it if so.
Step ask_permission(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// Checks that the client's user still exists, for commands that describe the cluster without asking
// Redis. Redis signals a user's deletion by closing that user's connections. An azimuth sidecar
// keeps no idle connections, so it may have missed the signal. Returns false while the client
// waits.
bool user_exists_or_wait(Worker& worker, Client& client);
// Call after sending EXEC. If the transaction contained AUTH or a HELLO with a login, this asks
// Redis which user the connection is now logged in as.
void ask_who(Worker& worker, Client& client);

// --- commands under another name (rename-command)
// Returns true if the command's name cannot be identified safely. Redis compares a name only up to
// its first NUL, and might run another command. A name above 1 KiB is too long to look up.
bool hides_a_name(Args args, const CommandRow* row);
// Sets `row` if the unknown command is a known command under a new name. Returns false while the
// client waits for Redis.
bool find_real_name(Worker& worker, Client& client, Args args, const CommandRow*& row);
// Returns true if `name` is unknown to azimuth, and Redis has not said which command it stands for.
// It could then be any renamed command, even AUTH.
bool is_unnamed(const Client& client, std::string_view name);
// Forwards an is_unnamed() command on a dedicated connection, which the client then keeps.
Step forward_unnamed(Worker& worker, Client& client, const Request& request);

// --- commands that may block or leave state on their connection
// (examples/manual/reference/commands.md)
// Whether the command must stay off shared connections. `name` is as the client has spelled it.
bool keeps_apart(const Worker& worker, const CommandRow& row, std::string_view name);
// Ensures that no other client reuses this client's dedicated connection. The client keeps the
// connection, except over REST, where requests are independent.
void keep_connection(Client& client);
// Returns true for ACL SETROLE or DELROLE (Valkey 9.2) when there are several servers. Azimuth does
// not repeat these commands at the other servers.
bool is_role_at_one_of_several(const Settings& settings, const CommandRow& row);

// --- commands that Redis may allow only to local clients (behind azimuth, all clients look local)
bool is_local_only(const CommandRow& row);
// Returns true if the first arguments of an is_unnamed() command show that it is not restricted to
// local clients.
bool may_stream_unnamed(const Client& client, Args beginning);
// Refuses a remote client a command that Redis allows only locally. Returns nullopt if the command
// may proceed.
std::optional<Step> keep_local(Worker& worker, Client& client, const Request& request,
                               const CommandRow* row);

// Returns true if the client could inject a line break into Redis's error, and so forge the reply
// to the next request. Redis echoes unparsable parts of a library or of a script's first line
// (functionsCreateWithLibraryCtx, evalExtractShebangFlags). Valkey also echoes FUNCTION LIST's
// arguments.
bool may_forge(const CommandRow& row, Args args);
// Returns true if the command cannot simply be forwarded, because it could forge a reply or may be
// restricted to local clients. All such commands have the flag kNoScript.
inline bool needs_look(const CommandRow& row, Args args) {
  return may_forge(row, args) || is_local_only(row);
}

}  // namespace azimuth
