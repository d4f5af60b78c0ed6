#include "proxy/base/directory.h"

#include <arpa/inet.h>

#include <array>

#include "health/wire.h"

namespace azimuth {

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
  for (const ServiceAddress& address : addresses) {
    if (address.service == service) return &address;
  }
  return nullptr;
}

const ServiceAddress* DirectoryEntry::find_any(std::initializer_list<Service> services) const {
  for (const Service service : services) {
    if (const ServiceAddress* const address = find(service)) return address;
  }
  return nullptr;
}

// Each address is a block, so that a later release may add fields and services.
std::string encode_listing(const DirectoryEntry& entry, std::size_t bytes_max) {
  if (entry.addresses.empty()) return {};
  WireWriter out;
  out.boolean(entry.serving);
  for (const ServiceAddress& address : entry.addresses) {
    WireWriter block;
    block.u8(static_cast<std::uint8_t>(address.service));
    block.text(address.ip);
    block.number(address.port);
    if (out.size() + 1 + block.size() <= bytes_max) out.text(block.bytes());
  }
  return out.take();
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
    const bool is_ip =
        address.ip.size() == sizeof(in_addr) || address.ip.size() == sizeof(in6_addr);
    if (block.ok() && is_ip) entry.addresses.push_back(std::move(address));
  }
  return in.ok() ? entry : DirectoryEntry{};
}

}  // namespace azimuth
