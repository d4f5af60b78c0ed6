#include "proxy/control/front_door.h"

#include <netinet/in.h>

#include <functional>
#include <utility>

#include "health/base/lookup.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/control/dns/dns_zone.h"
#include "proxy/group/group.h"

namespace azimuth {
namespace {

// How long a node stays listed in the directory (and so in DNS) after it stops being ready. During
// a failover no node is ready, but every node queues its clients' commands until there is a new
// primary. If the nodes were unlisted at once, clients would see errors instead of a short delay.
constexpr Duration kServingGrace = seconds(3);

std::string ip_bytes(const SocketAddress& address) {
  if (address.family() == AF_INET) {
    const in_addr& ip = reinterpret_cast<const sockaddr_in*>(address.get())->sin_addr;
    return {reinterpret_cast<const char*>(&ip), sizeof(ip)};
  }
  const in6_addr& ip = reinterpret_cast<const sockaddr_in6*>(address.get())->sin6_addr;
  return {reinterpret_cast<const char*>(&ip), sizeof(ip)};
}

// Returns the endpoint that a name lookup has produced. If the lookup failed, logs a warning and
// returns an empty endpoint.
Endpoint resolved(const Result<Endpoint>& numeric) {
  if (!numeric.ok()) log_warning("address_not_listed", {{"reason", numeric.error().message}});
  return numeric.value_or({});
}

}  // namespace

std::vector<ServiceAddress> listed_addresses(const Settings& settings,
                                             const std::vector<Endpoint>& listeners) {
  // Sidecars (nodes with neither a Redis nor a vote) are not listed. Each serves only one
  // application, and there may be thousands.
  const bool listed_by_role = settings.peer && (settings.redis || votes(settings));
  if (!listed_by_role && !settings.dns) return {};
  const Endpoint dns =
      settings.dns ? resolved(bound_endpoint(settings.dns->address, "dns.address")) : Endpoint{};
  // The address at which others reach this machine. It replaces wildcard addresses such as 0.0.0.0.
  Endpoint machine =
      settings.peer ? resolved(announced_endpoint(settings.peer->advertise, settings.peer->address))
                    : dns;
  std::vector<ServiceAddress> addresses;
  const auto list = [&](Service service, Endpoint endpoint, const Endpoint* advertised) {
    if (is_wildcard(endpoint) && is_ipv6(endpoint) == is_ipv6(machine))
      endpoint.host = machine.host;
    if (endpoint.kind != Endpoint::Kind::kTcp || is_wildcard(endpoint)) return;
    if (advertised == nullptr && is_loopback(endpoint) && !is_loopback(machine)) return;
    const auto address = numeric_address(endpoint);
    if (!address) return;
    addresses.push_back({service, ip_bytes(*address), endpoint.port});
    const bool resp = service == Service::kRedis || service == Service::kRedisTls;
    if (resp && advertised != nullptr && ip_of(advertised->host).empty()) {
      addresses.back().name = advertised->host;
    }
    if (is_wildcard(machine)) machine = endpoint;
  };
  for (size_t i = 0; i < listeners.size(); ++i) {
    const std::optional<Endpoint>& advertise = settings.listen[i].advertise;
    list(service_of(settings.listen[i]),
         advertise ? resolved(announced_endpoint(*advertise, listeners[i], "listen.advertise"))
                   : listeners[i],
         advertise ? &*advertise : nullptr);
  }
  list(Service::kDns, dns, nullptr);
  return addresses;
}

FrontDoor::FrontDoor(DirectoryBoard& board, const Settings& settings,
                     std::vector<std::string> listening)
    : board_(board), listening_(std::move(listening)), dns_(settings.dns) {
  for (const std::string& text : listening_)
    own_.listeners.push_back(parse_endpoint(text).value_or({}));
  own_.self.id = settings.node.id;
  own_.self.zone = settings.node.zone;
  own_.self.region = settings.node.region;
  own_.self.has_redis = settings.redis.has_value();
  own_.self.addresses = listed_addresses(settings, own_.listeners);
  // A node without a cluster is listed as serving right from its start, before it is ready, because
  // there is no other node for clients to use. The clients' commands wait until Redis is up.
  if (!settings.cluster) serving_until_ = clock_now() + kServingGrace;
}

Outcome FrontDoor::open(uv_loop_t* loop) {
  if (!dns_) return Done{};
  dns_server_ = std::make_unique<DnsServer>(loop, std::bind_front(&FrontDoor::respond, this));
  Outcome opened = dns_server_->listen(dns_->address);
  if (!opened.ok()) return opened;
  log_info("dns_open", {{"addr", to_string(dns_->address)}, {"name", dns_->name}});
  if (own_.self.find_any({Service::kRedis, Service::kRedisTls, Service::kRest}) == nullptr) {
    log_warning(
        "address_not_listed",
        {{"reason", "no listener has an address to give to other machines; set listen.advertise"}});
  }
  return Done{};
}

void FrontDoor::refresh(Instant now, const NodeReport& report, Group* group) {
  if (dns_server_) dns_server_->on_tick();
  if (std::exchange(own_.ready, report.ready)) serving_until_ = now + kServingGrace;
  own_.stopping = report.draining;
  own_.self.serving = report.ready || (!report.draining && now < serving_until_);
  const MemberStatus* const self = find_by(report.members, &MemberStatus::id, own_.self.id);
  own_.self.avoided = self != nullptr && self->impairment.avoided;
  Directory directory = own_;
  if (group != nullptr) directory.others = group->exchange_listings(own_.self);
  board_.publish(std::move(directory));
}

std::string FrontDoor::respond(std::string_view packet, const SocketAddress& sender,
                               DnsTransport transport) {
  const std::optional<DnsQuery> query = parse_dns_query(packet);
  if (!query || !dns_) return {};
  // The query id, which clients choose at random, decides the order of the records. A round-robin
  // counter would not do: with two nodes, a client that alternates A and AAAA queries would get the
  // same order for every A query.
  const DnsAnswer answer =
      answer_dns_query(*dns_, *board_.read(), *query, ip_bytes(sender), query->id);
  return encode_dns_response(*query, answer, transport);
}

}  // namespace azimuth
