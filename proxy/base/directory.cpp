#include "proxy/base/directory.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <bit>
#include <tuple>

#include "conf/fnv.h"
#include "health/base/lookup.h"
#include "health/base/wire.h"

namespace azimuth {
namespace {

// Scores how near a node is to a client by the common prefix of their addresses; higher is nearer.
// A prefix shorter than a site's network (/16, or /48 in IPv6) is coincidence and scores 0. Bits
// beyond a subnet (/24 or /64) count only if the addresses are equal.
int nearness_of(std::string_view node_ip, std::string_view client_ip) {
  const int bits = common_prefix_bits(node_ip, client_ip);
  const bool v4 = node_ip.size() == sizeof(in_addr);
  if (bits < (v4 ? 16 : 48)) return 0;
  return node_ip == client_ip ? bits : std::min(bits, v4 ? 24 : 64);
}

// Returns true if a client that reaches this node at `own` can probably also reach another node at
// `other`. The result is always true if `other` has a host name. If only `own` has a host name, it
// is false, because the client may need a name to verify a certificate. If neither has a name, the
// IP addresses must share their first 8 bits. That test rejects a private `other` when `own` is a
// public address.
bool is_reached_alike(const ServiceAddress& own, const ServiceAddress& other) {
  return !other.name.empty() || (own.name.empty() && common_prefix_bits(own.ip, other.ip) >= 8);
}

// FNV-1a followed by MurmurHash3's finalizer. The result must be the same on every machine and in
// every release.
std::uint64_t rendezvous_hash(std::string_view node_id, std::string_view client_ip) {
  std::uint64_t hash = fnv1a(client_ip, fnv1a(node_id));
  hash = (hash ^ (hash >> 33U)) * 0xff51afd7ed558ccdU;
  hash = (hash ^ (hash >> 33U)) * 0xc4ceb9fe1a85ec53U;
  return hash ^ (hash >> 33U);
}

// Encodes `entry` in at most `bytes_max` bytes, with host names only if `names` is true. Each
// address is a length-prefixed block, so that a later release can add fields and services.
std::string listing_of(const DirectoryEntry& entry, std::size_t bytes_max, bool names) {
  WireWriter out;
  out.boolean(entry.serving);
  for (const ServiceAddress& address : entry.addresses) {
    WireWriter block;
    block.u8(static_cast<std::uint8_t>(address.service));
    block.text(address.ip);
    block.number(address.port);
    block.text(names ? std::string_view(address.name) : std::string_view());
    if (out.size() + 1 + block.size() <= bytes_max) out.text(block.bytes());
  }
  return out.take();
}

}  // namespace

Service service_of(const ListenSettings& listener) {
  const bool tls = !listener.tls_cert_file.empty();
  switch (listener.protocol) {
    case Protocol::kResp:
      return tls ? Service::kRedisTls : Service::kRedis;
    case Protocol::kSentinel:
      return tls ? Service::kSentinelTls : Service::kSentinel;
    case Protocol::kRest:
      break;
  }
  return Service::kRest;
}

Endpoint ServiceAddress::endpoint() const {
  std::array<char, INET6_ADDRSTRLEN> text{};
  ::inet_ntop(ip.size() == sizeof(in_addr) ? AF_INET : AF_INET6, ip.data(), text.data(),
              text.size());
  return tcp_endpoint(text.data(), port);
}

const ServiceAddress* DirectoryEntry::find(Service service) const {
  return find_by(addresses, &ServiceAddress::service, service);
}

const ServiceAddress* DirectoryEntry::find_any(std::initializer_list<Service> services) const {
  for (const Service service : services) {
    if (const ServiceAddress* const address = find(service)) return address;
  }
  return nullptr;
}

std::string encode_listing(const DirectoryEntry& entry, std::size_t bytes_max) {
  if (entry.addresses.empty()) return {};
  std::string whole = listing_of(entry, SIZE_MAX, true);
  return whole.size() <= bytes_max ? whole : listing_of(entry, bytes_max, false);
}

DirectoryEntry decode_listing(std::string_view bytes) {
  DirectoryEntry entry;
  WireReader in(bytes);
  entry.serving = in.boolean();
  while (!in.at_end()) {
    WireReader block = in.block(bytes.size());
    ServiceAddress address;
    address.service = static_cast<Service>(block.u8());
    address.ip = block.text(sizeof(in6_addr));
    address.port = static_cast<std::uint16_t>(block.number(UINT16_MAX));
    address.name = block.text(bytes.size());
    const bool is_ip =
        address.ip.size() == sizeof(in_addr) || address.ip.size() == sizeof(in6_addr);
    if (block.ok() && is_ip) entry.addresses.push_back(std::move(address));
  }
  return in.ok() ? entry : DirectoryEntry{};
}

std::vector<std::string> Directory::avoided_ids() const {
  std::vector<std::string> ids;
  if (self.avoided) ids.push_back(self.id);
  for (const DirectoryEntry& node : others) {
    if (node.avoided) ids.push_back(node.id);
  }
  return ids;
}

bool Directory::redirects_clients() const {
  const auto names_nodes = [](const DirectoryEntry& node) {
    return node.find_any({Service::kSentinel, Service::kSentinelTls, Service::kDns}) != nullptr;
  };
  return !self.addresses.empty() && std::ranges::any_of(others, &DirectoryEntry::serving) &&
         (names_nodes(self) || std::ranges::any_of(others, names_nodes));
}

std::string ip_of(const std::string& host) {
  std::array<char, sizeof(in6_addr)> bytes{};
  if (::inet_pton(AF_INET, host.c_str(), bytes.data()) == 1) return {bytes.data(), sizeof(in_addr)};
  if (::inet_pton(AF_INET6, host.c_str(), bytes.data()) != 1) return {};
  return {bytes.data(), bytes.size()};
}

int common_prefix_bits(std::string_view a, std::string_view b) {
  if (a.size() != b.size()) return 0;
  int bits = 0;
  for (std::size_t i = 0; i < a.size(); ++i) {
    bits += std::countl_zero(static_cast<unsigned char>(a[i] ^ b[i]));
    if (a[i] != b[i]) break;
  }
  return bits;
}

const DirectoryEntry* node_for(const Directory& directory, Service service,
                               std::string_view client_ip) {
  const DirectoryEntry* best = nullptr;
  std::tuple<bool, bool, int, bool, bool, std::uint64_t> best_rank;
  const auto consider = [&](const DirectoryEntry& node) {
    const ServiceAddress* const address = node.find(service);
    if (!node.serving || address == nullptr) return;
    const int nearness = nearness_of(address->ip, client_ip);
    // If clients should avoid this node, prefer another node in the same region. Without this
    // preference the hash might pick a node in another region. The check at the end of the function
    // would reject that node, and return this one after all.
    const bool replaces_self =
        directory.self.avoided && nearness == 0 && node.region == directory.self.region;
    const std::tuple rank(address->ip == client_ip, !node.avoided, nearness, replaces_self,
                          node.has_redis, rendezvous_hash(node.id, client_ip));
    if (best == nullptr || rank > best_rank) std::tie(best, best_rank) = std::pair(&node, rank);
  };
  consider(directory.self);
  for (const DirectoryEntry& node : directory.others) consider(node);
  const ServiceAddress* const own = directory.self.find(service);
  if (best == nullptr || own == nullptr || !directory.self.serving) return best;
  const bool strays = best->region != directory.self.region && std::get<int>(best_rank) == 0;
  return strays || !is_reached_alike(*own, *best->find(service)) ? &directory.self : best;
}

}  // namespace azimuth
