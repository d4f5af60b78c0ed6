// Answers SENTINEL on an ordinary listener, and builds the view of the cluster that Sentinel
// listeners use too. A Directory lists the azimuth nodes and their addresses. The "master" that
// clients are told of is one of those nodes.
#include <algorithm>
#include <string>
#include <tuple>
#include <vector>

#include "proxy/command/handlers.h"
#include "proxy/net/socket.h"
#include "session/words.h"

namespace azimuth {
namespace {

std::vector<std::string> master_names(const Settings& settings) {
  constexpr const char* kUsualName = "mymaster";
  if (!settings.sentinel.name.empty()) return {settings.sentinel.name};
  const std::string group = settings.cluster  ? settings.cluster->name
                            : settings.follow ? settings.follow->name
                                              : "";
  if (group.empty() || group == kUsualName) return {kUsualName};
  return {group, kUsualName};
}

// Returns the address at which a client should send Redis commands to this node. The client is
// connected to the listener with index `own`, at the address `local`. That same listener is chosen
// if its protocol is RESP, and otherwise the most similar RESP listener. The result is empty if no
// listener fits.
Endpoint master_address(const Settings& settings, const Directory& directory, size_t own,
                        const Endpoint& local) {
  Endpoint best;
  std::tuple<bool, bool, bool> best_fit;
  for (size_t i = 0; i < directory.listeners.size(); ++i) {
    const ListenSettings& listener = settings.listen[i];
    Endpoint address = listener.advertise.value_or(directory.listeners[i]);
    if (listener.protocol != Protocol::kResp || address.kind != Endpoint::Kind::kTcp) continue;
    if (is_wildcard(address) && is_ipv6(address) == is_ipv6(local)) address.host = local.host;
    if (is_wildcard(address)) continue;
    const std::tuple fit(
        i == own, is_loopback(local) || !is_loopback(address),
        listener.tls_cert_file.empty() == settings.listen[own].tls_cert_file.empty());
    if (best == Endpoint{} || fit > best_fit) std::tie(best, best_fit) = std::tie(address, fit);
  }
  return best;
}

// Returns the directory's entry for this node's address `own`, or null if there is none. A client
// that connected to an unlisted address came by another network or a second listener, and may be
// unable to use the listed addresses.
const ServiceAddress* listed_as(const Directory& directory, const Endpoint& own) {
  for (const Service service : {Service::kRedis, Service::kRedisTls}) {
    const ServiceAddress* const listed = directory.self.find(service);
    if (listed == nullptr || listed->port != own.port) continue;
    if (is_loopback(own) || listed->name == own.host || listed->ip == ip_of(own.host))
      return listed;
  }
  return nullptr;
}

// Sets view.master to the node that this client should use, chosen so that every node gives the
// same answer. The nodes must agree, because Redisson treats two different answers as a failover,
// and other libraries ask all Sentinels at once.
void name_agreed_master(SentinelView& view, const Directory& directory, const Client& client) {
  const ServiceAddress* const listed = listed_as(directory, view.self.address);
  if (listed == nullptr || directory.others.empty()) return;
  const Endpoint peer =
      parse_endpoint(client.wire.peer_text()).value_or(tcp_endpoint("127.0.0.1", 0));
  // For a client on this machine, use the machine's listed IP address instead of loopback. That is
  // the address at which the other nodes see the client, so all nodes make the same choice.
  const bool here =
      peer.kind != Endpoint::Kind::kTcp || (is_loopback(peer) && !is_loopback(listed->endpoint()));
  const DirectoryEntry* const node =
      node_for(directory, listed->service, here ? listed->ip : ip_of(peer.host));
  if (node == nullptr) return;
  view.master = {node->id, node->find(listed->service)->named()};
  view.serving = true;
}

}  // namespace

SentinelView sentinel_view(Worker& worker, const Client& client) {
  return sentinel_view(worker.settings(), *worker.process().directory.read(), client);
}

SentinelView sentinel_view(const Settings& settings, const Directory& directory,
                           const Client& client) {
  // A UNIX socket has no IP address. Its client is on this machine, so 127.0.0.1 is used instead.
  const Endpoint local =
      parse_endpoint(client.wire.local_text()).value_or(tcp_endpoint("127.0.0.1", 0));
  SentinelView view;
  view.names = master_names(settings);
  view.self = {settings.node.id, master_address(settings, directory, client.listener, local)};
  view.master = view.self;
  view.serving = directory.self.serving;
  view.self_serving = view.serving && !directory.self.avoided;
  if (!settings.sentinel.names_itself || !view.self_serving)
    name_agreed_master(view, directory, client);
  for (const DirectoryEntry& node : directory.others) {
    const ServiceAddress* const address = node.find(service_of(settings.listen[client.listener]));
    if (address != nullptr) view.sentinels.push_back({node.id, address->endpoint()});
  }
  return view;
}

bool is_sentinel_command(const Client& client, const Request& request) {
  const Session& session = client.session;
  return equal_ignoring_case(request.args()[0], "sentinel") && !client.transaction.open() &&
         !(session.subscribed && session.protocol == 2);
}

Step handle_sentinel(Worker& worker, Client& client, const Request& request) {
  if (!drained_or_wait(client) || !user_exists_or_wait(worker, client)) return Step::kWait;
  worker.record_command(nullptr, CommandRoute::kLocal);
  answer(worker, client,
         sentinel_reply(sentinel_view(worker, client), request.args(), client.session.protocol,
                        client.extra().sentinel_opening));
  return Step::kDone;
}

}  // namespace azimuth
