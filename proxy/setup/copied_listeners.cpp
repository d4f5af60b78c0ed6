#include "proxy/setup/copied_listeners.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "conf/quoted.h"
#include "health/base/lookup.h"
#include "proxy/setup/prompt.h"
#include "proxy/setup/survey.h"

namespace azimuth::setup {
namespace {

// Returns this machine's host for a listener of the inviter.
// A plaintext listener moves to this machine's advertised address only if it is on the inviter's
// advertised address, because it could otherwise be exposed to another network.
std::string host_for(const Listener& listener, const Plan& plan, const Token& token) {
  const Endpoint& address = listener.address;
  if (is_loopback(address) || is_wildcard(address)) return address.host;
  const auto numeric = [&](const Endpoint& name) {
    return likely_address_of(name, plan.peer).value_or(name).host;
  };
  const bool may_move = numeric(address) == numeric(token.nodes.front()) ||
                        listener.lines.find("tls_cert_file") != std::string::npos;
  if (may_move && is_this_machine(plan.advertise)) return plan.advertise.host;
  say("The other member listens on " + to_string(address) +
      ", and this machine's counterpart is unknown, so it uses loopback. To serve other machines, "
      "correct the addresses under [[listen]] in " +
      printable(plan.paths.settings()) + ", and restart azimuth.");
  return "127.0.0.1";
}

// Returns why this machine cannot use the inviter's DNS listener at `address`, or "" on success.
std::string move_dns_address(Endpoint& address, const Plan& plan, const Token& token, int shift) {
  constexpr std::uint16_t kFirstUnprivilegedPort = 1024;
  const Endpoint& inviter = token.nodes.front();
  if (address.host == inviter.host) {
    address.host = plan.advertise.host;
  } else if (!is_loopback(address) && !is_wildcard(address)) {
    return "it listens on " + address.host + ", and this machine's counterpart is unknown";
  }
  if (address.port < kFirstUnprivilegedPort)
    return "port " + std::to_string(address.port) + " needs CAP_NET_BIND_SERVICE";
  address.port = static_cast<std::uint16_t>(address.port + shift);
  return is_free(address) ? "" : "this machine cannot listen on " + to_string(address);
}

}  // namespace

void move_listeners(Plan& plan, const Token& token, int shift) {
  std::vector<Listener> copied = std::exchange(plan.listeners, {});
  for (Listener& each : copied) each.address.host = host_for(each, plan, token);
  // A Sentinel port must not send the clients of other machines to a port on loopback.
  const bool stays_local = std::ranges::all_of(copied, [](const Listener& each) {
    return is_loopback(each.address) || each.lines.find(kSentinelProtocol) != std::string::npos;
  });
  for (Listener& each : copied) {
    Endpoint& address = each.address;
    if (stays_local && !is_loopback(address)) address.host = "127.0.0.1";
    address.port = static_cast<std::uint16_t>(address.port + shift);
    check_free(address, false);
    // Several of the inviter's addresses may have become loopback.
    if (find_by(plan.listeners, &Listener::address, address) == nullptr)
      plan.listeners.push_back(each);
  }
}

void move_dns(Plan& plan, const Token& token, int shift) {
  const std::string why = plan.dns ? move_dns_address(plan.dns->address, plan, token, shift) : "";
  if (why.empty()) return;
  plan.dns.reset();
  say("The other member's [dns] is not copied: " + why +
      ". Add it by hand if this node is to answer DNS.");
}

}  // namespace azimuth::setup
