// Maintains the directory (proxy/base/directory.h), which lists the addresses where each node
// serves clients. FrontDoor announces this node's addresses, collects those of the other nodes, and
// runs the DNS listener. Owned by the control thread.
#pragma once

#include <uv.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "conf/result.h"
#include "conf/settings.h"
#include "proxy/base/directory.h"
#include "proxy/control/dns/dns_server.h"
#include "proxy/group/status/report.h"

namespace azimuth {

class Group;

// Returns the addresses that this node advertises to clients. `listeners` holds the bound
// addresses, in the order of settings.listen. Call only at start-up, because it blocks on DNS
// lookups.
std::vector<ServiceAddress> listed_addresses(const Settings& settings,
                                             const std::vector<Endpoint>& listeners);

class FrontDoor {
 public:
  // `board` must outlive this object. `listening` holds the addresses to which the client listeners
  // are actually bound.
  FrontDoor(DirectoryBoard& board, const Settings& settings, std::vector<std::string> listening);

  const std::vector<std::string>& listening() const { return listening_; }

  // Opens the DNS listener, if there is one. An error means that the node cannot start.
  Outcome open(uv_loop_t* loop);
  void close() { dns_server_.reset(); }
  void set_settings(const Settings& settings) { dns_ = settings.dns; }

  // Publishes a new directory. Call it whenever the node's status `report` may have changed, and
  // once a second. `group` is null without a cluster.
  void refresh(Instant now, const NodeReport& report, Group* group);

 private:
  std::string respond(std::string_view packet, const SocketAddress& sender, DnsTransport transport);

  DirectoryBoard& board_;
  const std::vector<std::string> listening_;
  Directory own_;  // the directory with only this node's entry
  // The end of a short grace period. Until this time, this node is still listed as serving clients
  // even if it is not ready.
  Instant serving_until_{};
  std::optional<DnsSettings> dns_;
  std::unique_ptr<DnsServer> dns_server_;
};

}  // namespace azimuth
