// Where clients can reach this node and the other nodes of its cluster: what SENTINEL and DNS
// answer from. The control thread publishes immutable snapshots, which any thread may read.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/endpoint.h"
#include "conf/settings.h"

namespace azimuth {

// What an address offers. The numbers are sent between nodes.
enum class Service : std::uint8_t {
  kRedis = 0,
  kRedisTls = 1,
  kSentinel = 2,
  kSentinelTls = 3,
  kRest = 4,
  kDns = 5
};
Service service_of(const ListenSettings& listener);

struct ServiceAddress {
  Service service = Service::kRedis;
  std::string ip;  // 4 or 16 bytes, in network order
  std::uint16_t port = 0;
  std::string name = {};  // the host name that is advertised for `ip`, if any

  Endpoint endpoint() const;
  // The same by its name, if it has one, which a client's check of the certificate may need.
  Endpoint named() const { return name.empty() ? endpoint() : tcp_endpoint(name, port); }
  friend bool operator==(const ServiceAddress&, const ServiceAddress&) = default;
};

struct DirectoryEntry {
  std::string id, zone;
  // Clients should be sent here. Unlike readiness, it lasts through an ordinary failover.
  bool serving = false;
  std::vector<ServiceAddress> addresses;
  // It is of a release that names itself as every client's master, and lists no host names.
  bool older = false;
  std::string region = {};
  bool has_redis = true;
  // It is impaired and in the worst zone (I17), so clients are sent elsewhere if possible.
  bool avoided = false;

  // Returns the first address of that service, or null.
  const ServiceAddress* find(Service service) const;
  // The same for the first of these services that the node has.
  const ServiceAddress* find_any(std::initializer_list<Service> services) const;
};

// `serving` and `addresses` as gossip carries them. Addresses beyond `bytes_max` are left out, and
// host names before them.
std::string encode_listing(const DirectoryEntry& entry, std::size_t bytes_max);
// The inverse. Bytes that are no listing give an entry that is not serving.
DirectoryEntry decode_listing(std::string_view bytes);

struct Directory {
  DirectoryEntry self;
  bool ready = false;                  // as /readyz says at this moment
  bool stopping = false;               // it has withdrawn for good
  std::vector<Endpoint> listeners;     // as bound, in the order of Settings::listen
  std::vector<DirectoryEntry> others;  // the living nodes that list an address

  std::vector<std::string> avoided_ids() const;
  // Whether a Sentinel or DNS listener of any node may have sent clients to this one, and has
  // another serving node to send them to.
  bool redirects_clients() const;
};

// 4 or 16 bytes, in network order; empty if `host` is no IP address.
std::string ip_of(const std::string& host);
// How many leading bits two such addresses share; 0 if they differ in kind.
int common_prefix_bits(std::string_view a, std::string_view b);

// The serving node that all nodes name to the client at `client_ip` (as ip_of() gives it) for this
// service; null if there is none. It is on the client's machine, or else in the network that is
// most like the client's. Among equals a hash decides, so a node that comes or goes moves only its
// own clients, and a change of primary moves none. It is this node, if that serves, where the
// client may be unable to use the other one, or would cross to another region by chance.
// An avoided node comes last, except for a client on its machine, which shares its network anyway.
const DirectoryEntry* node_for(const Directory& directory, Service service,
                               std::string_view client_ip);

class DirectoryBoard {
 public:
  void publish(Directory directory) {
    auto next = std::make_shared<const Directory>(std::move(directory));
    const std::lock_guard<std::mutex> lock(mutex_);
    current_.swap(next);
  }
  // Never null.
  std::shared_ptr<const Directory> read() const {
    const std::lock_guard<std::mutex> lock(mutex_);
    return current_;
  }

 private:
  mutable std::mutex mutex_;
  std::shared_ptr<const Directory> current_ = std::make_shared<const Directory>();
};

}  // namespace azimuth
