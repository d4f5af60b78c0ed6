// The addresses at which clients can reach the nodes of this cluster. SENTINEL and DNS replies are
// built from them. The control thread publishes immutable snapshots, which any thread may read.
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

// The protocol that is served at an address. The numeric values are sent between nodes, so they
// must not change.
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
  // Like endpoint(), but prefers the host name, which a client may need to verify the certificate.
  Endpoint named() const { return name.empty() ? endpoint() : tcp_endpoint(name, port); }
  friend bool operator==(const ServiceAddress&, const ServiceAddress&) = default;
};

struct DirectoryEntry {
  std::string id, zone;
  // True if clients may be sent to this node. Unlike the readiness that /readyz reports, this flag
  // stays true during an ordinary failover.
  bool serving = false;
  std::vector<ServiceAddress> addresses;
  std::string region = {};
  bool has_redis = true;
  // True if clients should be sent to another node where possible. The flag is set if this node is
  // impaired (for example by a slow network) and lies in the worst affected zone (invariant I17).
  bool avoided = false;

  // Returns the first address of that service, or null.
  const ServiceAddress* find(Service service) const;
  // Returns the address for the first of `services` that the node offers, or null.
  const ServiceAddress* find_any(std::initializer_list<Service> services) const;
};

// Encodes `serving` and `addresses` for gossip. To fit into `bytes_max`, the host names are dropped
// first, and then whole addresses.
std::string encode_listing(const DirectoryEntry& entry, std::size_t bytes_max);
// The inverse of encode_listing(). Malformed bytes give an entry that is not serving.
DirectoryEntry decode_listing(std::string_view bytes);

struct Directory {
  DirectoryEntry self;
  bool ready = false;                  // the current answer of /readyz
  bool stopping = false;               // this node has stopped serving for good
  std::vector<Endpoint> listeners;     // the bound addresses, in the order of Settings::listen
  std::vector<DirectoryEntry> others;  // the living nodes that list an address

  std::vector<std::string> avoided_ids() const;
  // Returns true if this node's clients can be sent elsewhere: some node has a Sentinel or DNS
  // listener, and another node is serving.
  bool redirects_clients() const;
};

// Returns `host` as 4 or 16 bytes in network order, or empty if it is not an IP address.
std::string ip_of(const std::string& host);
// Returns how many leading bits two results of ip_of() share; 0 if one is IPv4 and one IPv6.
int common_prefix_bits(std::string_view a, std::string_view b);

// Chooses the serving node that the client at `client_ip` (from ip_of()) should use for `service`,
// or returns null. All nodes apply the same ranking:
// 1. A node on the client's machine, even if `avoided` is set, since both use the same network.
// 2. A node for which `avoided` is not set.
// 3. The node whose network is nearest to the client's.
// A hash breaks ties, so a node that joins or leaves moves only its own clients, and a change of
// primary moves none. The best-ranked node is unsuitable if the client may be unable to reach it,
// or if it is in another region and not near the client. The local node is then returned instead,
// provided that it is serving.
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
