// The commands that azimuth does more with than forward, by the file that holds each family.
// Called on the thread that owns the client.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "proxy/command/forwarding.h"
#include "proxy/command/permission.h"

namespace azimuth {

// --- dispatch.cpp
// Redis's own errors, as whole replies (server.c, commandCheckExistence and commandCheckArity).
std::string unknown_command(Args args);
std::string wrong_arity(const CommandRow& row);
// No check concerns this command by its name or its arguments.
inline bool is_plain(const CommandRow& row, Args args) {
  return row.handling == Handling::kForward && !row.has_subcommands && !has_flag(row, kAdmin) &&
         !(has_flag(row, kNoScript) && needs_look(row, args));
}

// --- login.cpp
Step handle_auth(Worker& worker, Client& client, const Request& request);
Step handle_hello(Worker& worker, Client& client, const Request& request);
Step handle_reset(Worker& worker, Client& client);
// Redis has accepted this login.
void log_in(Worker& worker, Client& client, std::string_view user, std::string_view secret);
// Only the client's own connection knows which user it is now.
void lose_name(Client& client);
// A reply of names and values, with `id` instead of Redis's client id behind the name `key`.
std::string with_client_id(const std::string& reply, std::string_view key, uint64_t id);

// --- whole_transactions.cpp
// Forwards `multi` together with the rest of its transaction on a shared connection. Returns
// nothing if the transaction needs a connection of its own.
std::optional<Step> share_transaction(Worker& worker, Client& client, const Request& multi,
                                      const CommandRow& row);

// --- transactions.cpp
// SUBSCRIBE, or one of its kin, is about to be queued inside MULTI.
void note_queued_pubsub(Client& client, const Request& request, const CommandRow& row);
// MULTI, EXEC, DISCARD, WATCH and UNWATCH.
Step handle_transaction(Worker& worker, Client& client, const Request& request,
                        const CommandRow& row);
// Inside MULTI: a command that azimuth would answer itself outside.
Step queue_local(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// Refuses a command inside MULTI, and makes Redis abort the transaction.
// `command` is given for one that changes all members, so that the error says so.
Step poison(Client& client, uint16_t command = kExtraCommandId);
// Asks the client's own connection for its protocol, and for its `name`, which may have changed.
void ask_state(Client& client, bool name);

// --- client_commands.cpp
Step handle_client(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// Redis has allowed it.
void perform_client(Worker& worker, Client& client, Args args);
// CLIENT KILL and UNBLOCK are queued inside MULTI only if they match no client. Nothing may be
// outstanding. Returns nothing for other commands.
std::optional<Step> queue_if_nobody(Worker& worker, Client& client, const Request& request,
                                    const CommandRow& row);
// Gives this node its range of client ids, and lets its workers answer the queries of other nodes.
// Call it before the workers run. Does nothing without a cluster.
void share_clients_with_cluster(Process& process);

// --- azimuth_command.cpp
Step handle_azimuth(Worker& worker, Client& client, const Request& request);
// Redis has allowed it, by `reply`.
void perform_azimuth(Worker& worker, Client& client, Args args, std::string_view reply);

// --- cluster_command.cpp
// CLUSTER's questions, READONLY, READWRITE, ASKING and CLUSTERSCAN, as the listener's emulated mode
// wants them answered (router/emulated_mode.h).
Step handle_cluster(Worker& worker, Client& client, const Request& request, const CommandRow& row);

// --- sentinel_command.cpp
// The cluster with the addresses that this client can reach.
SentinelView sentinel_view(Worker& worker, const Client& client);
SentinelView sentinel_view(const Settings& settings, const Directory& directory,
                           const Client& client);
// Whether azimuth answers this unknown command as SENTINEL. Inside MULTI, and in RESP2's subscribed
// state, it is left for Redis to refuse.
bool is_sentinel_command(const Client& client, const Request& request);
// For a client that has logged in.
Step handle_sentinel(Worker& worker, Client& client, const Request& request);

// --- config_commands.cpp
// A command with Handling::kAclChange. Nothing: it concerns the primary's Redis alone.
std::optional<Step> change_cluster(Worker& worker, Client& client, const Request& request,
                                   const CommandRow& row);
// Refuses a change that Redis's protected mode would answer by shutting out other machines, which
// it cannot do behind azimuth. Nothing: the command may go on.
std::optional<Step> keep_protected(Worker& worker, Client& client, const Request& request,
                                   const CommandRow& row);
// Refuses a change that would lock azimuth out of servers that it does not manage. Returns nothing
// if the command may go on.
std::optional<Step> keep_own_login(Worker& worker, Client& client, const Request& request,
                                   const CommandRow& row);
// CONFIG GET in a cluster, without the login that azimuth has given to Redis for replication.
Step get_settings(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// For a corked client, which has pipelined changes of users: any other command must meet their
// effect, and waits. True: it may go on.
bool joins_batch_or_wait(Client& client, const CommandRow* row);
// Gives the client `reply` once all members have the script, or after a second. An empty `name`
// stands for SCRIPT FLUSH.
void share_script(Worker& worker, Client& client, const std::string& name, std::string_view body,
                  const std::string& reply);
// A client runs this script. The node and the leader drop other scripts first.
void note_script_use(Worker& worker, std::string_view sha);

// --- spread_change.cpp
// The servers that lack a change.
class MissedServers {
 public:
  // `args` is the whole command.
  MissedServers(const CommandRow& row, Args args);

  void add(const Endpoint& server, std::string_view why);
  // For a server that is known to be down. That counts only against a change of rights:
  // applications that make a setting whenever they connect must not fail for as long as a replica
  // is away.
  void add_absent(const Endpoint& server, std::string_view why = "it is down");
  // The same for each replica that is in a followed primary's INFO `replication`, but no member.
  void add_unknown(std::string_view replication, const Topology& topology);
  bool any() const { return count_ != 0; }
  // The error that names them, or `success` if there are none.
  std::string reply_or(std::string_view success) const;

 private:
  bool changes_rights_;
  size_t count_ = 0;
  std::string named_;
};

// The client has made a change, which Losses::on_new_primary() looks at.
void note_configured(Worker& worker, Client& client);

// Takes the primary's reply to a change that it has made, whether or not the client is still there.
// In a later turn it calls `tell` with the client's reply.
using Spread = std::function<void(const std::string& reply, const Continuation& tell)>;
// Repeats the command at the other servers of a followed group. Null if it concerns one machine.
// `replication` is the primary's reply to INFO replication.
Spread spread_to_followed(Worker& worker, const Client& client, const CommandRow& row, Args args,
                          const std::string& replication);

// --- functions.cpp
// FUNCTION LIST, DUMP, RESTORE and FLUSH in a cluster. Nothing: the command passes unchanged.
std::optional<Step> hide_checkpoint(Worker& worker, Client& client, const Request& request,
                                    const CommandRow& row);

// --- scripts.cpp
// EVAL, EVALSHA, SCRIPT LOAD and SCRIPT FLUSH.
Step handle_script(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// These change what every worker remembers. `name` is the SHA1 of `body`.
void remember_script(Worker& worker, const std::string& name, std::string_view body,
                     ScriptCache::Origin origin);
void note_evaluated(Worker& worker, std::string_view body,
                    ScriptCache::Origin origin = ScriptCache::Origin::kEvaluated);
void forget_scripts(Worker& worker, bool all_members = true);
// The row by which a request is routed: as_replica_read() where reads.scripts applies, else `row`.
const CommandRow& routed_as(Worker& worker, const CommandRow& row, Args args);
inline bool replica_may_answer(Worker& worker, const CommandRow& row, const RequestFrame& frame) {
  return row.place == Place::kAnywhere ||
         (is_script(row) &&
          routed_as(worker, row, {frame.args.data(), frame.stored}).place == Place::kAnywhere);
}

}  // namespace azimuth
