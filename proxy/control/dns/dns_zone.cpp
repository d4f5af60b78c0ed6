#include "proxy/control/dns/dns_zone.h"

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "conf/letters.h"
#include "health/base/lookup.h"

namespace azimuth {
namespace {

// Converts a node's id or zone to a valid DNS label.
std::string dns_label(std::string_view name) {
  constexpr std::size_t kLabelBytesMax = 63;
  std::string label = lower_case(name.substr(0, kLabelBytesMax));
  std::replace_if(
      label.begin(), label.end(), [](char c) { return !is_letter(c) && !is_digit(c); }, '-');
  return label;
}

// Strips the domain `parent` from `name`: "a.b.example" and "example" give "a.b". Returns nullopt
// if `name` is not a subdomain of `parent`.
std::optional<std::string_view> labels_below(std::string_view name, const std::string& parent) {
  if (!name.ends_with("." + parent)) return std::nullopt;
  return name.substr(0, name.size() - parent.size() - 1);
}

// Builds the answer to one query. Records are added with add_once(), because nodes on the same
// machine would produce duplicates.
class DnsLookup {
 public:
  enum class Avoided : std::uint8_t { kLeftOut, kListed };

  DnsLookup(const DnsSettings& settings, const Directory& directory, const DnsQuery& query,
            Avoided avoided)
      : settings_(settings),
        query_(query),
        avoided_(avoided),
        apex_(lower_case(settings.name)),
        nodes_{&directory.self} {
    if (apex_.ends_with('.')) apex_.pop_back();
    for (const DirectoryEntry& node : directory.others) nodes_.push_back(&node);
    answer_.ttl_s = settings.ttl_s;
  }

  DnsAnswer answer(const DnsSubnet& asker, std::uint32_t rotation) && {
    const std::string name = lower_case(query_.name);
    const auto labels = labels_below(name, apex_);
    if (query_.fault != DnsCode::kNoError) {
      answer_.code = query_.fault;
    } else if ((!labels && name != apex_) || query_.type == DnsType::kAxfr ||
               query_.type == DnsType::kIxfr) {
      answer_.code = DnsCode::kRefused;
    } else {
      find_near_zone(asker);
      rotation_ = rotation;
      labels ? answer_below(*labels) : answer_apex();
      // An empty answer carries the SOA record, which tells resolvers how long they may cache the
      // negative result.
      if (answer_.answers.empty() && answer_.code != DnsCode::kServFail) {
        answer_.authorities.push_back(soa(apex_));
      }
    }
    return std::move(answer_);
  }

 private:
  using Nodes = std::vector<const DirectoryEntry*>;

  // Guesses the client's availability zone, and stores it in near_zone_. The guess assumes that
  // each zone has its own subnets, and picks the zone of the node whose IP address shares the
  // longest prefix with the client's. In a tie, the local node's zone is preferred.
  void find_near_zone(const DnsSubnet& asker) {
    near_zone_ = nodes_.front()->zone;
    int best = 0;
    for (const DirectoryEntry* node : nodes_) {
      for (const ServiceAddress& address : node->addresses) {
        const int bits = std::min<int>(common_prefix_bits(address.ip, asker.ip), asker.bits);
        if (bits <= best) continue;
        best = bits;
        near_zone_ = node->zone;
      }
    }
  }

  void answer_apex() {
    if (query_.type == DnsType::kSoa) return answer_.answers.push_back(soa(query_.name));
    if (query_.type != DnsType::kNs) return answer_nodes(serving());
    for (const std::string& server : settings_.nameservers)
      add_once(answer_.answers, ns_record(query_.name, server));
    if (!settings_.nameservers.empty()) return;
    for (const DirectoryEntry* node : nodes_) {
      if (node->find(Service::kDns) == nullptr) continue;
      add_once(answer_.answers, ns_record(query_.name, name_of(*node, "ns")));
      add_glue(name_of(*node, "ns"), *node, Service::kDns);
    }
  }

  void answer_below(std::string_view labels) {
    if (labels == "_redis._tcp") return answer_services(serving(), {Service::kRedis});
    if (labels == "_rediss._tcp") return answer_services(serving(), {Service::kRedisTls});
    if (labels == "_redis-sentinel._tcp") {
      return answer_services(serving(), {Service::kSentinel, Service::kSentinelTls});
    }
    if (const auto zone = labels_below(labels, "zone")) {
      const Nodes inside = serving(*zone);
      return answer_nodes(inside.empty() ? serving() : inside);
    }
    // Intermediate names such as "zone.NAME" have no records, but must not get NXDOMAIN. That code
    // would tell resolvers that their subdomains do not exist either (RFC 8020).
    bool exists = labels == "_tcp" || labels == "zone" || labels == "node" || labels == "ns";
    for (const DirectoryEntry* node : nodes_) {
      const std::string label = dns_label(node->id);
      if (labels != label + ".node" && labels != label + ".ns") continue;
      exists = true;
      answer_addresses(*node, labels.ends_with(".ns") ? Service::kDns : data_service(*node));
    }
    if (!exists) answer_.code = DnsCode::kNxDomain;
  }

  void answer_nodes(const Nodes& nodes) {
    answer_services(nodes, {Service::kRedis, Service::kRedisTls});
    for (const DirectoryEntry* node : nodes) answer_addresses(*node, data_service(*node));
  }

  // If the query asks for SRV, adds one SRV record per node. `services` is in order of preference,
  // and each record has the port of the first service that its node offers.
  void answer_services(const Nodes& nodes, std::initializer_list<Service> services) {
    // If no node appears to serve clients, the cause may be that this node is cut off from the
    // others. So answer SERVFAIL, which makes the resolver try another name server. An empty answer
    // would be taken as final.
    if (nodes.empty()) answer_.code = DnsCode::kServFail;
    if (query_.type != DnsType::kSrv) return;
    for (const DirectoryEntry* node : nodes) {
      const ServiceAddress* const address = node->find_any(services);
      if (address == nullptr) continue;
      const std::uint16_t priority = node->zone == near_zone_ ? 0 : 1;
      add_once(answer_.answers,
               srv_record(query_.name, priority, address->port, name_of(*node, "node")));
      add_glue(name_of(*node, "node"), *node, data_service(*node));
    }
  }

  void answer_addresses(const DirectoryEntry& node, Service service) {
    for (const ServiceAddress& address : node.addresses) {
      const DnsRecord record = address_record(query_.name, address.ip);
      const bool wanted = query_.type == record.type || query_.type == DnsType::kAny;
      if (wanted && address.service == service) add_once(answer_.answers, record);
    }
  }

  void add_glue(const std::string& name, const DirectoryEntry& node, Service service) {
    for (const ServiceAddress& address : node.addresses) {
      if (address.service == service)
        add_once(answer_.additionals, address_record(name, address.ip));
    }
  }

  // Returns the service whose IP addresses go into the node's A and AAAA records.
  static Service data_service(const DirectoryEntry& node) {
    const ServiceAddress* const address = node.find_any({Service::kRedis, Service::kRedisTls});
    return address != nullptr ? address->service : Service::kRest;
  }

  // Returns the nodes that serve clients, with those in the client's zone first. A non-empty `zone`
  // restricts the result to that zone.
  Nodes serving(std::string_view zone = {}) const {
    Nodes nodes = nodes_;
    std::erase_if(nodes, [&](const DirectoryEntry* node) {
      return !node->serving || node->find(data_service(*node)) == nullptr ||
             (node->avoided && avoided_ == Avoided::kLeftOut) ||
             (!zone.empty() && dns_label(node->zone) != dns_label(zone));
    });
    const auto far = std::partition(nodes.begin(), nodes.end(), [this](const DirectoryEntry* node) {
      return node->zone == near_zone_;
    });
    for (const auto& [first, last] : {std::pair(nodes.begin(), far), std::pair(far, nodes.end())}) {
      if (first != last) std::rotate(first, first + rotation_ % (last - first), last);
    }
    nodes.resize(std::min(nodes.size(), kDnsNodesMax));
    return nodes;
  }

  std::string name_of(const DirectoryEntry& node, const char* parent) const {
    return dns_label(node.id) + "." + parent + "." + apex_;
  }

  DnsRecord soa(const std::string& name) const {
    const std::vector<std::string>& servers = settings_.nameservers;
    return soa_record(name, servers.empty() ? name_of(*nodes_.front(), "ns") : servers.front(),
                      settings_.ttl_s);
  }

  const DnsSettings& settings_;
  const DnsQuery& query_;
  const Avoided avoided_;
  std::string apex_;
  Nodes nodes_;  // all nodes, starting with the local one
  std::string_view near_zone_;
  std::uint32_t rotation_ = 0;
  DnsAnswer answer_;
};

}  // namespace

DnsAnswer answer_dns_query(const DnsSettings& settings, const Directory& directory,
                           const DnsQuery& query, std::string_view sender_ip,
                           std::uint32_t rotation) {
  const DnsSubnet sender{std::string(sender_ip), static_cast<std::uint8_t>(sender_ip.size() * 8)};
  const bool has_subnet = query.subnet && query.subnet->bits != 0;
  const auto answer_with = [&](DnsLookup::Avoided avoided) {
    return DnsLookup(settings, directory, query, avoided)
        .answer(has_subnet ? *query.subnet : sender, rotation);
  };
  DnsAnswer answer = answer_with(DnsLookup::Avoided::kLeftOut);
  if (!answer.answers.empty() || directory.avoided_ids().empty()) return answer;
  return answer_with(DnsLookup::Avoided::kListed);
}

}  // namespace azimuth
