#include "proxy/setup/member_copy.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "conf/quoted.h"
#include "conf/settings_table.h"
#include "conf/text.h"
#include "proxy/setup/ports.h"
#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

constexpr const char* kServiceRunDir = "/run/azimuth/";  // RuntimeDirectory of azimuth.service

bool is_tcp_resp(const ListenSettings& listener) {
  return listener.protocol == Protocol::kResp && listener.address.kind == Endpoint::Kind::kTcp;
}

// Finds this machine's counterparts of a member's addresses.
class Counterparts {
 public:
  Counterparts(const Plan& plan, const Settings& theirs, const std::string& announced,
               const ThisMachine& machine)
      : plan_(plan),
        advertised_(theirs.peer->advertise.host),
        announced_(announced),
        machine_(machine) {
    const int base = theirs.peer->address.port - kPeerAboveBase;
    const auto is_at_base = [&](const ListenSettings& each) { return each.address.port == base; };
    const bool is_like_init =
        std::ranges::any_of(theirs.listen, is_at_base) ||
        (theirs.admin && theirs.admin->address.port == base + kAdminAboveBase);
    const auto first = std::ranges::find_if(theirs.listen, is_tcp_resp);
    if (is_like_init) {
      shift_ = plan.clients.port - base;
    } else if (machine.has_base_port && first != theirs.listen.end()) {
      shift_ = plan.clients.port - first->address.port;
    }
    // Applications list a Sentinel port without TLS or password under the number that 0.6.0 gives
    // it, whatever the base port. Only beside the member is that number taken.
    const auto has_tls = [](const ListenSettings& each) { return !each.tls_cert_file.empty(); };
    const bool is_beside = announced == machine.host || is_loopback(theirs.peer->advertise);
    pins_sentinel_port_ = !is_beside && theirs.sentinel.password.empty() &&
                          std::ranges::none_of(theirs.listen, has_tls);
  }

  bool is_members(const Endpoint& address) const {
    return address.host == advertised_ || address.host == announced_;
  }

  // Returns nothing if no address of this machine corresponds to `theirs`.
  std::optional<std::string> host_for(const Endpoint& theirs) const {
    const bool is_local = is_loopback(theirs);
    if (is_members(theirs) && (!is_local || is_loopback(plan_.advertise))) {
      const bool is_name = theirs.host != announced_;
      const bool is_here = plan_.announced && plan_.announced->host == machine_.host;
      return is_name && is_here ? plan_.advertise.host : machine_.host;
    }
    return is_local || is_wildcard(theirs) ? std::optional(theirs.host) : std::nullopt;
  }

  // The ports of Sentinel and DNS do not follow from a base port. So they shift only if this
  // machine was given one, as a second node on a machine is.
  bool keeps_dns_port() const { return !machine_.has_base_port; }
  bool keeps_sentinel_port() const { return !machine_.has_base_port || pins_sentinel_port_; }

  std::uint16_t port_for(const Endpoint& theirs, bool is_kept) const {
    if (theirs.port == 0 || is_kept) return theirs.port;
    const int port = theirs.port + shift_;
    if (port > 0 && port <= UINT16_MAX) return static_cast<std::uint16_t>(port);
    throw Mistake("the other member's port " + std::to_string(theirs.port) + " would become " +
                  std::to_string(port) + ": choose another --base-port");
  }

  // Returns the address to listen on, and adds to `remarks` if it is only a substitute.
  Endpoint address_for(const Endpoint& theirs, bool keeps_port,
                       std::vector<std::string>& remarks) const {
    Endpoint own;
    if (theirs.kind == Endpoint::Kind::kUnix) {
      // Only data_dir and the service's own folder are known to exist, and to be writable.
      const std::string name = theirs.path.substr(theirs.path.rfind('/') + 1);
      const bool is_kept = machine_.has_service && theirs.path == kServiceRunDir + name;
      own = is_kept ? theirs : unix_endpoint(plan_.paths.data_dir + "/" + name);
    } else {
      const std::optional<std::string> host = host_for(theirs);
      own = tcp_endpoint(host.value_or("127.0.0.1"), port_for(theirs, keeps_port));
      if (host) return own;
    }
    if (own != theirs) {
      remarks.push_back("The other member listens on " + printable(to_string(theirs)) +
                        ". Nothing here is known to correspond to that, so this one listens on " +
                        printable(to_string(own)) + ".");
    }
    return own;
  }

 private:
  const Plan& plan_;
  const std::string advertised_, announced_;
  const ThisMachine& machine_;
  int shift_ = 0;
  bool pins_sentinel_port_ = false;
};

std::vector<Listener> listeners_for(const Settings& theirs, const Plan& plan,
                                    const Counterparts& here, bool has_password,
                                    std::vector<std::string>& remarks) {
  std::vector<Listener> listeners;
  for (std::size_t i = 0; i < theirs.listen.size(); ++i) {
    const ListenSettings& each = theirs.listen[i];
    const bool keeps_port = each.protocol == Protocol::kSentinel && here.keeps_sentinel_port();
    Listener own{here.address_for(each.address, keeps_port, remarks),
                 joining::copied_lines(theirs, "listen", i)};
    // A firewall that guards the member's port may not guard this machine's.
    if (!has_password && !each.is_guarded() && !is_loopback(own.address)) {
      own.address.host = "127.0.0.1";
      remarks.push_back("Redis has no password, so port " + std::to_string(own.address.port) +
                        " serves only this machine.");
    }
    if (each.advertise && here.is_members(*each.advertise)) {
      const Endpoint named =
          tcp_endpoint(plan.advertise.host, here.port_for(*each.advertise, keeps_port));
      if (!is_loopback(own.address) || is_loopback(named))
        own.lines += "advertise = " + azimuth::quoted(to_string(named)) + "\n";
    } else if (each.advertise) {
      remarks.push_back("The other member advertises " + to_string(*each.advertise) +
                        " to clients. Write this machine's own into listen.advertise.");
    }
    // Several addresses may have become loopback. The member's own listener there wins.
    const auto same = std::ranges::find(listeners, own.address, &Listener::address);
    if (same == listeners.end() || to_string(own.address).ends_with(":0")) {
      listeners.push_back(std::move(own));
    } else if (is_loopback(each.address)) {
      *same = std::move(own);
    }
  }
  return listeners;
}

void copy_dns(Plan& plan, const Settings& theirs, const Counterparts& here,
              std::vector<std::string>& remarks) {
  constexpr std::uint16_t kFirstUnprivilegedPort = 1024;
  const Endpoint& address = theirs.dns->address;
  const std::optional<std::string> host = here.host_for(address);
  if (!host) {
    remarks.push_back(without_dns("it listens on " + address.host +
                                  ", and this machine's counterpart is unknown"));
  } else if (address.port < kFirstUnprivilegedPort) {
    remarks.push_back(
        without_dns("port " + std::to_string(address.port) + " needs CAP_NET_BIND_SERVICE"));
  } else {
    plan.dns = {tcp_endpoint(*host, here.port_for(address, here.keeps_dns_port())),
                joining::copied_lines(theirs, "dns")};
  }
}

// Returns the lines of the member's client port for Plan::client_lines. Among several ports, it
// takes the first that has `quorum`.
std::string client_lines_of(const Settings& theirs) {
  std::optional<std::size_t> best;
  for (std::size_t i = 0; i < theirs.listen.size(); ++i) {
    const ListenSettings& each = theirs.listen[i];
    if (is_tcp_resp(each) && (!best || each.durability > theirs.listen[*best].durability)) best = i;
  }
  if (!best) return {};
  return joining::copied_lines(theirs, "listen", *best,
                               {"tls_cert_file", "tls_key_file", "tls_ca_file", "tls_client_auth"});
}

// Whether other machines reach the member's data, and only by TLS.
bool is_tls_only(const Settings& theirs) {
  bool has_tls = false;
  for (const ListenSettings& each : theirs.listen) {
    if (each.protocol == Protocol::kSentinel || is_loopback(each.address)) continue;
    if (each.tls_cert_file.empty()) return false;
    has_tls = true;
  }
  return has_tls;
}

}  // namespace

std::string without_dns(const std::string& why) {
  return "The other member's [dns] is not copied: " + why +
         ". Add it by hand if this node is to answer DNS.";
}

std::vector<std::string> copy_member(Plan& plan, const CopiedMember& member,
                                     const ThisMachine& machine) {
  const joining::Answer& answer = member.answer;
  const std::string cannot = "cannot copy the settings of " + member.name + ": ";
  Settings theirs = must(joining::member_settings(answer.settings),
                         cannot + "if it runs a later release, install that here. ");
  if (!theirs.peer) throw Refusal(cannot + "they have no [peer]");
  const Counterparts here(plan, theirs, member.announced, machine);
  std::vector<std::string> remarks;

  plan.listeners = listeners_for(theirs, plan, here, !answer.password.empty(), remarks);
  if (machine.replaces_listeners) remarks.clear();
  // A mark names a listener by its index, which is another one now.
  if (machine.replaces_listeners || plan.listeners.size() != theirs.listen.size()) {
    std::erase_if(theirs.cluster->meant_differences,
                  [](const std::string& each) { return each.starts_with("listen."); });
  }
  if (theirs.dns) copy_dns(plan, theirs, here, remarks);
  if (!is_wildcard(theirs.peer->address)) plan.peer.host = machine.host;
  if (theirs.admin) {
    // `join` must know the port, to see the node become a member.
    const Endpoint& address = theirs.admin->address;
    if (address.kind == Endpoint::Kind::kUnix || address.port != 0)
      plan.admin = here.address_for(address, false, remarks);
    plan.admin_password = theirs.admin->password;
    // Without either password, `protect_operations` has no effect.
    if (plan.admin_password.empty() && answer.password.empty() && !is_loopback(plan.admin)) {
      plan.admin.host = "127.0.0.1";
      remarks.emplace_back(
          "Neither Redis nor the admin port has a password, so that port serves only this "
          "machine.");
    }
    if (!theirs.admin->hosts.empty()) plan.admin_hosts = theirs.admin->hosts;
  }
  const SentinelSettings& sentinel = theirs.sentinel;
  plan.sentinel = {sentinel.name, 0};
  if (!sentinel.password.empty()) plan.sentinel_login = {sentinel.username, sentinel.password};
  if (sentinel.username == SentinelSettings().username) plan.sentinel_login.username.clear();

  // The keys that are left out here have their own fields in the plan.
  for (const SectionRow& section : section_rows()) {
    if (section.name == "listen" || section.name == "dns" || section.count(theirs) == 0) continue;
    std::vector<std::string_view> planned;
    if (section.name == "admin") planned = {"password", "protect_operations", "hosts"};
    if (section.name == "sentinel") planned = {"name", "username", "password"};
    std::string lines = joining::copied_lines(theirs, section.name, 0, planned);
    if (!lines.empty()) plan.copied.emplace(section.name, std::move(lines));
  }
  plan.client_lines = client_lines_of(theirs);
  plan.tls_only = is_tls_only(theirs);
  plan.certificates_only =
      plan.tls_only && std::ranges::all_of(theirs.listen, [](const ListenSettings& each) {
        return each.protocol == Protocol::kSentinel || each.is_guarded();
      });
  plan.daily_backups = answer.daily_backups;

  const auto keys = [](const std::vector<std::string>& all) { return printable(joined(all)); };
  if (!answer.uncopied.empty()) {
    remarks.push_back("The other member also has " + keys(answer.uncopied) +
                      ", which only its own machine can use. Add that by hand.");
  }
  if (!answer.awaits_restart.empty()) {
    remarks.push_back("At the other member, an edit of " + keys(answer.awaits_restart) +
                      " awaits a restart. This one gets what is in force there.");
  }
  return remarks;
}

}  // namespace azimuth::setup
