#include "proxy/group/membership.h"

#include <cstring>
#include <utility>

#include "proxy/base/random.h"
#include "proxy/group/key/key_change.h"
#include "proxy/group/leave/leave_driver.h"
#include "proxy/net/host_addresses.h"
#include "proxy/net/socket.h"
#include "proxy/peer/datagram_socket.h"

namespace azimuth {
namespace {

Result<Endpoint> numeric_endpoint(const Result<SocketAddress>& address, const Endpoint& endpoint,
                                  std::string_view key) {
  if (!address.ok()) {
    return system_fault(std::string(key) + " = \"" + to_string(endpoint) +
                        "\": " + address.error().message +
                        "; write a numeric address, or a name that resolves");
  }
  return parse_endpoint(datagram_address_text(address->get()));
}

// The first TCP listener's port, at the host that other nodes use: the listener's own may be any,
// or this machine's alone.
Endpoint client_endpoint(const Settings& settings, const Endpoint& advertise) {
  for (const ListenSettings& each : settings.listen) {
    const bool tcp = each.address.kind == Endpoint::Kind::kTcp && each.address.port != 0;
    if (tcp && each.protocol == Protocol::kResp)
      return tcp_endpoint(advertise.host, each.address.port);
  }
  return advertise;
}

}  // namespace

Result<Endpoint> bound_endpoint(const Endpoint& listener, std::string_view key) {
  return numeric_endpoint(address_to_bind(listener), listener, key);
}

Result<Endpoint> announced_endpoint(const Endpoint& advertise, const Endpoint& listener,
                                    std::string_view key) {
  return numeric_endpoint(address_to_announce(advertise, listener), advertise, key);
}

Result<Membership> prepare_membership(const Settings& settings, const KeyList& keys) {
  Membership membership;
  membership.keys = keys;
  Result<std::unique_ptr<StateFile>> file = StateFile::open(settings.node.data_dir);
  if (!file.ok()) return file.error();
  membership.file = std::move(*file);
  Result<leave::State> leaving = load_leave_state(*membership.file);
  if (!leaving.ok()) return leaving.error();
  membership.leave = std::move(*leaving);
  membership.former_keys = load_former_keys(*membership.file, keys);
  Result<std::optional<GroupState>> saved =
      membership.file->load(settings.cluster->name, settings.node.id);
  if (!saved.ok()) return saved.error();
  membership.saved = std::move(*saved);
  const Result<Endpoint> advertise =
      announced_endpoint(settings.peer->advertise, settings.peer->address);
  if (!advertise.ok()) return advertise.error();
  membership.address = to_string(*advertise);
  membership.clients = client_endpoint(settings, *advertise);
  const std::string bytes = random_bytes(sizeof(membership.boot));
  std::memcpy(&membership.boot, bytes.data(), bytes.size());
  return membership;
}

}  // namespace azimuth
