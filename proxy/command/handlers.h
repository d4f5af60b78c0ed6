// Handlers for the commands that need more than forwarding, grouped by source file. Called on the
// thread that owns the client.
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
// These return the same complete error replies that Redis would send (server.c,
// commandCheckExistence and commandCheckArity).
std::string unknown_command(Args args);
std::string wrong_arity(const CommandRow& row);
// Returns true if the command can be forwarded without any check of its name or arguments.
inline bool is_plain(const CommandRow& row, Args args) {
  return row.handling == Handling::kForward && !row.has_subcommands && !has_flag(row, kAdmin) &&
         !(has_flag(row, kNoScript) && needs_look(row, args));
}

// --- login.cpp
Step handle_auth(Worker& worker, Client& client, const Request& request);
Step handle_hello(Worker& worker, Client& client, const Request& request);
Step handle_reset(Worker& worker, Client& client);
// Switches the client to `user`. Call after Redis has accepted the login.
void log_in(Worker& worker, Client& client, std::string_view user, std::string_view secret);
// Records that azimuth no longer knows the client's user. The client must then keep its dedicated
// connection, which is logged in as that user.
void lose_name(Client& client);
// Returns `reply`, a list of names and values, with the value of `key` replaced by `id`.
std::string with_client_id(const std::string& reply, std::string_view key, uint64_t id);

// --- whole_transactions.cpp
// Forwards `multi` together with the rest of its transaction on a shared connection. Returns
// nothing if the transaction needs a connection of its own.
std::optional<Step> share_transaction(Worker& worker, Client& client, const Request& multi,
                                      const CommandRow& row);

// --- transactions.cpp
// Call before a subscribe or unsubscribe command is queued inside MULTI.
void note_queued_pubsub(Client& client, const Request& request, const CommandRow& row);
// MULTI, EXEC, DISCARD, WATCH and UNWATCH.
Step handle_transaction(Worker& worker, Client& client, const Request& request,
                        const CommandRow& row);
// Handles a command inside MULTI that azimuth would otherwise answer itself.
Step queue_local(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// Refuses a command inside MULTI, and makes Redis abort the transaction at EXEC. If the command is
// refused because it would have to change all members, pass its id as `command`. The error then
// gives that reason.
Step poison(Client& client, uint16_t command = kExtraCommandId);
// Asks Redis for the current protocol of the client's dedicated connection and, if `name` is set,
// for its client name.
void ask_state(Client& client, bool name);

// --- client_commands.cpp
Step handle_client(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// Performs a CLIENT subcommand that has passed Redis's permission check.
void perform_client(Worker& worker, Client& client, Args args);
// Queues CLIENT KILL or UNBLOCK inside MULTI, but only if it matches no client. No replies may be
// outstanding. Returns nullopt for other commands.
std::optional<Step> queue_if_nobody(Worker& worker, Client& client, const Request& request,
                                    const CommandRow& row);
// Gives this node its range of client ids, and lets its workers answer the queries of other nodes.
// Call it before the workers run. Does nothing without a cluster.
void share_clients_with_cluster(Process& process);

// --- azimuth_command.cpp
Step handle_azimuth(Worker& worker, Client& client, const Request& request);
// Performs an AZIMUTH subcommand that has passed the permission check. `reply` is Redis's reply to
// that check.
void perform_azimuth(Worker& worker, Client& client, Args args, std::string_view reply);

// --- cluster_command.cpp
// Answers CLUSTER queries, READONLY, READWRITE, ASKING and CLUSTERSCAN according to the listener's
// emulated mode (router/emulated_mode.h).
Step handle_cluster(Worker& worker, Client& client, const Request& request, const CommandRow& row);

// --- sentinel_command.cpp
// Describes the cluster for SENTINEL replies, using addresses that this client can reach.
SentinelView sentinel_view(Worker& worker, const Client& client);
SentinelView sentinel_view(const Settings& settings, const Directory& directory,
                           const Client& client);
// Returns true if the request is a SENTINEL command that azimuth should answer. Returns false
// inside MULTI and while a RESP2 client is subscribed, so that the command is forwarded and Redis
// refuses it.
bool is_sentinel_command(const Client& client, const Request& request);
// Answers a SENTINEL command. The client must have logged in.
Step handle_sentinel(Worker& worker, Client& client, const Request& request);

// --- config_commands.cpp
// Applies a Handling::kAclChange command to all members. Returns nullopt if the command concerns
// only the primary's Redis.
std::optional<Step> change_cluster(Worker& worker, Client& client, const Request& request,
                                   const CommandRow& row);
// Refuses a change that would leave Redis guarded only by protected mode, which cannot keep remote
// clients out behind azimuth. Returns nullopt if the command may proceed.
std::optional<Step> keep_protected(Worker& worker, Client& client, const Request& request,
                                   const CommandRow& row);
// Refuses a change that would lock azimuth out of servers that it does not manage. Returns nothing
// if the command may go on.
std::optional<Step> keep_own_login(Worker& worker, Client& client, const Request& request,
                                   const CommandRow& row);
// Handles CONFIG GET in a cluster, hiding the login that azimuth gave Redis for replication.
Step get_settings(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// Call while the client's replies are withheld for a batch of ACL changes (client.corked). Returns
// true if the command is another ACL SETUSER or DELUSER, which may join the batch. For any other
// command, the client waits until the batch has taken effect.
bool joins_batch_or_wait(Client& client, const CommandRow* row);
// Sends the script `body`, whose SHA-1 is `name`, to all members. Gives the client `reply` once
// they all have it, or after a second at most. If `name` is empty, SCRIPT FLUSH is sent instead.
void share_script(Worker& worker, Client& client, const std::string& name, std::string_view body,
                  const std::string& reply);
// Records that a client ran this script, so that the node and the leader evict other scripts first.
void note_script_use(Worker& worker, std::string_view sha);

// --- spread_change.cpp
// Collects the servers that an ACL or CONFIG change has not reached, for the client's error reply.
class MissedServers {
 public:
  // `args` is the whole command.
  MissedServers(const CommandRow& row, Args args);

  void add(const Endpoint& server, std::string_view why);
  // Records that the change was not sent to `server`, usually because it is down. For a change of
  // access rights, this acts like add(). Any other change is only logged, because applications that
  // send CONFIG SET on every connect must not fail while a replica is down.
  void add_absent(const Endpoint& server, std::string_view why = "it is down");
  // Calls add_absent() for each replica that the primary's INFO `replication` lists but `topology`
  // lacks.
  void add_unknown(std::string_view replication, const Topology& topology);
  bool any() const { return count_ != 0; }
  // Returns an error that names the missed servers, or `success` if there are none.
  std::string reply_or(std::string_view success) const;

 private:
  bool changes_rights_;
  size_t count_ = 0;
  std::string named_;
};

// Records that the client has changed a user or a setting. After a failover,
// Losses::on_new_primary() disconnects the client if the new primary may lack that change.
void note_configured(Worker& worker, Client& client);

// A callback that spreads a change to the other servers. It gets the primary's successful reply,
// even if the client has disconnected. In a later loop iteration, it calls `tell` with the reply
// for the client.
using Spread = std::function<void(const std::string& reply, const Continuation& tell)>;
// Returns a Spread that repeats the command at the other servers of a replication group that
// azimuth does not manage, or null if the command concerns only one machine. `replication` is the
// primary's reply to INFO replication.
Spread spread_to_followed(Worker& worker, const Client& client, const CommandRow& row, Args args,
                          const std::string& replication);

// --- functions.cpp
// Handles FUNCTION LIST, DUMP, RESTORE and FLUSH in a cluster. Returns nullopt if the command can
// be forwarded unchanged.
std::optional<Step> hide_checkpoint(Worker& worker, Client& client, const Request& request,
                                    const CommandRow& row);

// --- scripts.cpp
// EVAL, EVALSHA, SCRIPT LOAD and SCRIPT FLUSH.
Step handle_script(Worker& worker, Client& client, const Request& request, const CommandRow& row);
// These three functions update the script cache of every worker. `name` is the SHA1 of `body`.
void remember_script(Worker& worker, const std::string& name, std::string_view body,
                     ScriptCache::Origin origin);
void note_evaluated(Worker& worker, std::string_view body,
                    ScriptCache::Origin origin = ScriptCache::Origin::kEvaluated);
void forget_scripts(Worker& worker, bool all_members = true);
// Returns the command table row to route the request by. This is normally `row`. For a read-only
// script that the setting reads.scripts lets a replica run, the result is the variant from
// as_replica_read().
const CommandRow& routed_as(Worker& worker, const CommandRow& row, Args args);
inline bool replica_may_answer(Worker& worker, const CommandRow& row, const RequestFrame& frame) {
  return row.place == Place::kAnywhere ||
         (is_script(row) &&
          routed_as(worker, row, {frame.args.data(), frame.stored}).place == Place::kAnywhere);
}

}  // namespace azimuth
