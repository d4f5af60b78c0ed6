#include "proxy/setup/survey.h"

#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <limits>
#include <optional>
#include <utility>

#include "conf/quoted.h"
#include "proxy/net/files.h"
#include "proxy/net/host_addresses.h"
#include "proxy/net/name_lookup.h"
#include "proxy/net/socket.h"
#include "proxy/peer/certificates.h"
#include "proxy/peer/datagram_socket.h"
#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

// Returns the live primary with the highest epoch in `answer`, or null if there is none.
const NodeRecord* primary_in(const NodeAnswer& answer) {
  const NodeRecord* primary = nullptr;
  for (const NodeRecord& node : answer.records) {
    const bool leads = node.leader == node.id && node.lives();
    if (leads && (primary == nullptr || node.epoch > primary->epoch)) primary = &node;
  }
  return primary;
}

// Returns why joining through the probed node is impossible, with a remedy. Returns "" if it is
// possible.
std::string obstacle_at(const NodeAnswer& answer, const Token& token) {
  using Tcp = NodeAnswer::Tcp;
  const std::string detail = printable(answer.detail);
  const std::string anew = "run `azimuth token` on a member that is up, and use that line";
  switch (answer.tcp) {
    case Tcp::kUnreachable:
    case Tcp::kSilent:
      return "does not answer (" + detail +
             "). Open that port for TCP and UDP; or, if that machine is down, " + anew;
    case Tcp::kNotListening:
      return "runs no azimuth (" + detail + "). Start it there, or " + anew;
    case Tcp::kOtherKey:
      return "has another cluster key, so the token is outdated or another cluster's: " + anew;
    case Tcp::kRefuses:
      return "refuses the connection (" + detail + "): " + anew;
    case Tcp::kAnswers:
      break;
  }
  if (answer.cluster != token.cluster) return "is a node of another cluster: " + anew;
  if (!answer.udp) return "answers by TCP and not by UDP: open that port for both";
  if (std::ranges::any_of(answer.records, &NodeRecord::forwards)) {
    return "still copies from another Redis: run `azimuth takeover` there first";
  }
  const std::string& announced = answer.records.front().address;
  if (is_loopback_address(announced) && !is_local_address(peer_address(answer.address))) {
    return "announces the loopback address " + announced +
           ", which this machine cannot reach: correct peer.advertise or /etc/hosts there, and "
           "restart that node";
  }
  return primary_in(answer) != nullptr
             ? ""
             : "knows no primary: `azimuth status` there says why. Join when there is one";
}

bool may_answer_yet(const NodeAnswer& answer) {
  return answer.tcp == NodeAnswer::Tcp::kSilent ||
         (answer.tcp == NodeAnswer::Tcp::kAnswers && !answer.udp);
}

// --- this machine's addresses --------------------------------------------------------------------

std::string default_interface() {
  std::ifstream routes("/proc/net/route");
  for (std::string name, destination; routes >> name >> destination;) {
    if (destination == "00000000") return name;
    routes.ignore(std::numeric_limits<std::streamsize>::max(), '\n');
  }
  // There is no IPv4 default route, so look for an IPv6 one. Each row of this file begins with the
  // destination and its prefix length, and ends with the interface.
  std::ifstream ipv6_routes("/proc/net/ipv6_route");
  for (std::string row; std::getline(ipv6_routes, row);) {
    if (row.starts_with(std::string(32, '0') + " 00 ") && !row.ends_with(" lo"))
      return row.substr(row.rfind(' ') + 1);
  }
  return {};
}

// Returns the IP address as text, or "" if the settings cannot use it, as with a link-local
// address.
std::string host_of(const sockaddr* address) {
  const Result<Endpoint> endpoint = parse_endpoint(datagram_address_text(address));
  return endpoint.ok() && !endpoint->host.starts_with("fe80:") ? endpoint->host : std::string();
}

struct InterfaceAddress {
  std::string interface, host;
  int family = AF_UNSPEC;
  bool is_running = false;
};

// Lists the usable IP addresses of the interfaces that are up, except loopback.
std::vector<InterfaceAddress> interface_addresses() {
  std::vector<InterfaceAddress> found;
  ifaddrs* all = nullptr;
  if (::getifaddrs(&all) != 0) return found;
  for (const ifaddrs* each = all; each != nullptr; each = each->ifa_next) {
    const int family = each->ifa_addr != nullptr ? each->ifa_addr->sa_family : AF_UNSPEC;
    if (family != AF_INET && family != AF_INET6) continue;
    if ((each->ifa_flags & IFF_UP) == 0 || (each->ifa_flags & IFF_LOOPBACK) != 0) continue;
    const std::string host = host_of(each->ifa_addr);
    if (!host.empty())
      found.push_back({each->ifa_name, host, family, (each->ifa_flags & IFF_RUNNING) != 0});
  }
  ::freeifaddrs(all);
  return found;
}

// Tests whether `endpoint` can be bound. Returns 0 or an errno.
int try_bind(const Endpoint& endpoint, int type) {
  const Result<SocketAddress> address = address_to_bind(endpoint);
  if (!address.ok()) return EADDRNOTAVAIL;
  const OwnedFd socket(::socket(address->family(), type | SOCK_CLOEXEC, 0));
  const int on = 1;  // SO_REUSEADDR makes bind() ignore connections in TIME_WAIT
  if (type == SOCK_STREAM) ::setsockopt(socket.fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  return socket.fd >= 0 && ::bind(socket.fd, address->get(), address->size) == 0 ? 0 : errno;
}

}  // namespace

void check_certificates(const std::vector<SettingsError>& errors, const std::string& other_way) {
  if (errors.empty()) return;
  std::string why = "the cluster uses TLS, and `join` copies no certificates:\n";
  for (const SettingsError& error : errors) why += "  " + error.message + "\n";
  throw Refusal(why + "Install this machine's files at these paths, and join again. With the " +
                "package: sudo install -m 0640 -g azimuth FILE PATH" + other_way);
}

PeerAccess access_of(const Token& token) {
  SettingsResult read;
  read.settings.peer = token.links;
  const CertificatesResult found = read_certificates(read);
  check_certificates(found.errors);
  return {token.cluster, {keys_of(token.key)}, token.links.plaintext, found.certificates};
}

std::vector<Endpoint> living_members(const Token& token, const Endpoint& local) {
  const std::vector<NodeAnswer> answers = probe_nodes({local}, access_of(token));
  std::vector<Endpoint> members;
  for (const NodeRecord& node : answers.front().records) {
    const Result<Endpoint> address = parse_endpoint(node.address);
    const bool is_other = &node != &answers.front().records.front();
    if (is_other && node.lives() && node.member && address.ok()) members.push_back(*address);
  }
  return members;
}

Survey survey_cluster(const Token& token) {
  const PeerAccess access = access_of(token);
  std::string why;
  // A node that accepts the connection but does not answer may just be busy, so retry once with a
  // longer timeout.
  for (const Duration patience : {kProbePatience, seconds(10)}) {
    const std::vector<NodeAnswer> answers = probe_nodes(token.nodes, access, patience);
    why.clear();
    for (std::size_t i = 0; i < answers.size(); ++i) {
      const std::string obstacle = obstacle_at(answers[i], token);
      if (obstacle.empty())
        return {token.nodes[i], answers[i].records, *primary_in(answers[i]), access};
      why.append(why.empty() ? "" : "\n").append(to_string(token.nodes[i])).append(" " + obstacle);
    }
    if (std::ranges::none_of(answers, may_answer_yet)) break;
  }
  throw Refusal(why);
}

// --- this machine's addresses --------------------------------------------------------------------

std::string likely_address() {
  const std::string routed = default_interface();
  const std::vector<InterfaceAddress> all = interface_addresses();
  const auto best = std::ranges::max_element(all, {}, [&](const InterfaceAddress& each) {
    // Some clouds give a machine with only IPv6 a link-local IPv4 address too. Other machines
    // cannot use that address (169.254.x.x), so it ranks below IPv6.
    return std::array{routed == each.interface, each.is_running, !each.host.starts_with("169.254."),
                      each.family == AF_INET};
  });
  return best != all.end() ? best->host : "127.0.0.1";
}

bool has_ipv4_and_ipv6() {
  const std::vector<InterfaceAddress> all = interface_addresses();
  return std::ranges::contains(all, AF_INET, &InterfaceAddress::family) &&
         std::ranges::contains(all, AF_INET6, &InterfaceAddress::family);
}

std::string address_towards(const Endpoint& peer) {
  const Result<SocketAddress> address = address_to_dial(peer);
  if (!address.ok()) return likely_address();
  const OwnedFd socket(::socket(address->family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (::connect(socket.fd, address->get(), address->size) != 0) return likely_address();
  const Result<Endpoint> local = parse_endpoint(local_text(socket.fd));
  return local.ok() ? local->host : likely_address();
}

bool is_this_machine(const Endpoint& endpoint) {
  if (is_loopback(endpoint)) return true;
  const Result<SocketAddress> address = address_to_bind(endpoint);
  return !address.ok() || is_local_address(*address);
}

std::optional<Endpoint> likely_address_of(const Endpoint& name, const Endpoint& usual) {
  const std::vector<SocketAddress> all = look_up(name).addresses;
  if (all.empty()) return std::nullopt;
  const auto best = std::ranges::max_element(all, {}, [&](const SocketAddress& each) {
    return std::pair((each.family() == AF_INET6) == is_ipv6(usual), is_routable(each));
  });
  return parse_endpoint(datagram_address_text(best->get())).value_or(name);
}

bool is_free(const Endpoint& endpoint) {
  return try_bind(endpoint, SOCK_STREAM) == 0 && try_bind(endpoint, SOCK_DGRAM) == 0;
}

void check_free(const Endpoint& endpoint, bool udp, const std::string& way_out) {
  int error = try_bind(endpoint, SOCK_STREAM);
  if (error == 0 && udp) error = try_bind(endpoint, SOCK_DGRAM);
  if (error == 0) return;
  const std::string usual = std::string(error == EADDRINUSE ? "stop what listens there, or " : "") +
                            "choose other ports with --base-port PORT";
  throw Refusal("cannot listen on " + to_string(endpoint) + ": " + std::strerror(error) + "; " +
                (way_out.empty() ? usual : way_out));
}

}  // namespace azimuth::setup
