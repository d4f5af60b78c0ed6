// Every decision about rights that azimuth takes itself, except whether a client needs AUTH
// (data/login_rule.h). Redis judges all that is forwarded.
//
// Invariant: what is not known is not allowed. A yes is Redis's answer to this question for this
// user; a missing, old or unrecognised answer is a no. Called on the thread that owns the client.
#pragma once

#include <optional>
#include <string_view>

#include "proxy/command/forwarding.h"

namespace azimuth {

// Asks Redis a harmless question on the client's behalf. The client waits for `then`.
// `dry_run`: it is harmless only inside a transaction that is discarded.
void inquire(Worker& worker, Client& client, Upstream& upstream, CommandId counted_as,
             std::string_view bytes, Continuation then, bool dry_run = false);
// The answer to a harmless question that `who` asks before the present request can begin. Null: the
// client waits, and the answer is there when the request is dispatched again.
const std::string* heard_or_wait(Worker& worker, Client& client, Identity& who,
                                 CommandId counted_as, const std::string& bytes,
                                 Role role = Role::kAuth);
// The same, asked by azimuth's own login and, if that is refused, by the client's user.
const std::string* heard_by_either_or_wait(Worker& worker, Client& client, CommandId counted_as,
                                           const std::string& bytes);
// Asks whether the user may run this CLIENT or AZIMUTH command, and performs it if so.
Step ask_permission(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// For commands that describe the cluster without asking Redis. A sidecar closes idle connections,
// so it may have missed that the user was deleted. False: the client waits for Redis.
bool user_exists_or_wait(Worker& worker, Client& client);
// Behind the EXEC of a transaction that logs in: asks who the client is now.
void ask_who(Worker& worker, Client& client);

// --- commands under another name (rename-command)
// Redis compares a name only up to its first NUL, and might take it for another command. A name
// above 1 KiB is too long to be looked up.
bool hides_a_name(Args args, const CommandRow* row);
// Sets `row` if the unknown command is a known one, renamed. False: the client waits for Redis.
bool find_real_name(Worker& worker, Client& client, Args args, const CommandRow*& row);
// Redis does not say what this command is, so it may be anything, even AUTH.
bool is_unnamed(const Client& client, std::string_view name);
// Such a command goes on a connection that the client keeps from then on.
Step forward_unnamed(Worker& worker, Client& client, const Request& request);

// --- commands that may block or leave state on their connection (examples/manual/commands.md)
// Whether the command must stay off shared connections. `name` is as the client has spelled it.
bool keeps_apart(const Worker& worker, const CommandRow& row, std::string_view name);
// The connection that the client has borrowed is never lent again. The client keeps it, unless it
// speaks REST, where no request builds on another.
void keep_connection(Client& client);
// ACL SETROLE or DELROLE (Valkey 9.2), which azimuth does not spread, in front of several servers.
bool is_role_at_one_of_several(const Settings& settings, const CommandRow& row);

// --- commands that Redis may reserve for its own machine, where it believes all clients to be
bool is_local_only(const CommandRow& row);
// Whether the first arguments of an unnamed command show that it needs no such setting.
bool may_stream_unnamed(const Client& client, Args beginning);
// Nothing: the command may go on.
std::optional<Step> keep_local(Worker& worker, Client& client, const Request& request,
                               const CommandRow* row);

// Whether Redis's error might hold a line break of the client's choice, and so seem to answer the
// next request, too. Redis echoes what it cannot parse of a library or of a script's first line
// (functionsCreateWithLibraryCtx, evalExtractShebangFlags); Valkey also FUNCTION LIST's arguments.
bool may_forge(const CommandRow& row, Args args);
// True for the few kNoScript commands that cannot simply be forwarded.
inline bool needs_look(const CommandRow& row, Args args) {
  return may_forge(row, args) || is_local_only(row);
}

}  // namespace azimuth
