// CLUSTER, READONLY and the other commands of Redis Cluster.
#include "proxy/base/script_name.h"
#include "proxy/command/handlers.h"
#include "proxy/net/socket.h"
#include "router/emulated_mode.h"

namespace azimuth {
namespace {

// Describes the one node of the Redis Cluster that the client's listener emulates. The node id is a
// hash of the address, so all azimuths behind one advertised address appear as one node.
EmulatedNode emulated_node(const Worker& worker, const Client& client) {
  const ListenSettings& listener = worker.settings().listen[client.listener];
  const Endpoint address = listener.advertise.value_or(
      parse_endpoint(client.wire.local_text()).value_or(listener.address));
  return {script_name(to_string(address)), address, !listener.tls_cert_file.empty()};
}

// Returns true if the server would answer this command outside cluster mode. Valkey answers outside
// cluster mode for READONLY and READWRITE since 8.0, and for KEYSLOT since 9.1. The version is
// detected by other commands that those releases added.
bool single_server_answers(const Worker& worker, const CommandRow& row) {
  const ExtraCommands* const server = worker.extra_commands();
  if (server == nullptr) return false;
  if (is(row, CommandId::kClusterKeyslot)) return server->lists(CommandId::kClusterscan);
  return is_any(row, CommandId::kReadonly, CommandId::kReadwrite) &&
         server->lists(CommandId::kClientCapa);
}

}  // namespace

// The command is sent to Redis even if azimuth will replace the reply, so that Redis checks the
// user's right. That is safe on a shared connection, because at a primary none of these commands
// affects other clients.
Step handle_cluster(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  const EmulatedMode mode = emulated_mode_of(worker.settings(), client.listener);
  const bool renamed = resolve(request.args(), nullptr) != &row;
  if (mode == EmulatedMode::kNone || client.transaction.open() || renamed) {
    return forward_plain(worker, client, request, &row);
  }
  if (!drained_or_wait(client)) return Step::kWait;
  // CLUSTERSCAN and CLUSTER GETKEYSINSLOT are refused without asking Redis, because Redis might
  // answer with a redirect, or with a reply too large for azimuth to read.
  if (is_any(row, CommandId::kClusterscan, CommandId::kClusterGetkeysinslot)) {
    return answer_in_turn(worker, client, kClusterDisabledReply);
  }
  const auto then = [&worker, &client, &row, mode,
                     args = keep(client, request.bytes)](const std::string& reply) {
    const bool refused = reply.starts_with('-') && reply != kClusterDisabledReply;
    if (!refused && mode == EmulatedMode::kCluster) {
      return answer(worker, client,
                    emulated_cluster_reply(row, args, emulated_node(worker, client),
                                           client.session.protocol));
    }
    answer(worker, client,
           refused || single_server_answers(worker, row) ? reply : kClusterDisabledReply);
  };
  return ask_redis(worker, client, &row, request.bytes, then);
}

}  // namespace azimuth
