#include "health/config/stand_in.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "conf/letters.h"
#include "conf/quoted.h"

namespace azimuth {
namespace {

bool is_yes(const RedisConf& conf, std::string_view name, bool otherwise = false) {
  return lower_case(value_in(conf, name, otherwise ? "yes" : "no")) == "yes";
}

// Returns the settings of one listener for each address on which the server would listen. Plain TCP
// comes first, then TLS, then the UNIX socket.
Result<std::vector<ListenerKeys>> ports_of(const RedisConf& conf,
                                           const std::vector<std::string>& hosts,
                                           std::uint16_t usual_port) {
  std::vector<ListenerKeys> ports;
  for (const std::string name : {"port", "tls-port"}) {
    const std::string port = value_in(conf, name, std::to_string(name == "port" ? usual_port : 0));
    if (port == "0") continue;
    const Result<ListenerKeys> keys = name == "port" ? ListenerKeys() : tls_keys_of(conf);
    if (!keys.ok()) return keys.error();
    for (const std::string& host : hosts) {
      std::string address = host.find(':') == host.npos ? host : "[" + host + "]";
      address.append(":").append(port);
      ports.emplace_back(*keys).push_back({"bind and " + name, "address", address});
    }
  }
  if (const std::string path = value_in(conf, "unixsocket"); !path.empty()) {
    if (!value_in(conf, "unixsocketgroup").empty()) {
      return system_fault(
          "unixsocketgroup: the socket gets azimuth's group. Remove it, and put the socket into a "
          "folder that has the wanted group and the setgid bit");
    }
    const std::string mode = value_in(conf, "unixsocketperm", "700");
    ports.push_back({{"unixsocket", "address", azimuth::quoted("unix:" + path)},
                     {"unixsocketperm", "unix_mode", "0o" + (mode == "0" ? "700" : mode)}});
  }
  return ports;
}

}  // namespace

std::vector<std::string> bound_hosts(const RedisConf& conf, const std::string& otherwise,
                                     const std::vector<std::string>& needed) {
  std::vector<std::string> words = {otherwise};
  for (const Directive& line : conf) {
    if (line[0] == "bind") words.assign(line.begin() + 1, line.end());
  }
  std::vector<std::string> hosts;
  for (std::string host : words) {
    const bool is_optional = host.starts_with('-');
    if (is_optional) host.erase(0, 1);
    if (host == "*") host = "0.0.0.0";
    if (host == "::*") host = "::";
    if (is_optional && !hosts.empty() && std::ranges::count(needed, host) == 0) continue;
    if (!host.empty()) hosts.push_back(host);
  }
  return hosts;
}

Result<ListenerKeys> tls_keys_of(const RedisConf& conf) {
  for (const std::string name : {"tls-auth-clients-user", "tls-ciphers", "tls-ciphersuites"}) {
    if (const std::string value = lower_case(value_in(conf, name));
        !value.empty() && value != "off") {
      return system_fault(name + ": azimuth's listeners choose their own ciphers, and take no " +
                          "certificate for a login. Remove it if you can do without");
    }
  }
  if (lower_case(value_in(conf, "tls-protocols", "TLSv1.2")).find("tlsv1.2") == std::string::npos) {
    return system_fault("tls-protocols: azimuth's listeners take TLSv1.2 and TLSv1.3, not fewer");
  }
  ListenerKeys keys;
  std::vector<std::pair<const char*, const char*>> files = {{"tls-cert-file", "tls_cert_file"},
                                                            {"tls-key-file", "tls_key_file"}};
  if (const std::string auth = lower_case(value_in(conf, "tls-auth-clients")); auth != "no") {
    files.emplace_back("tls-ca-cert-file", "tls_ca_file");
    keys.push_back({"tls-auth-clients", "tls_client_auth",
                    azimuth::quoted(auth == "optional" ? "optional" : "required")});
  }
  for (const auto& [directive, key] : files) {
    const std::string path = value_in(conf, directive);
    if (path.empty()) return system_fault(std::string("tls-port needs ") + directive);
    keys.push_back({directive, key, azimuth::quoted(path)});
  }
  return keys;
}

Result<StandIn> stand_in_for(const RedisConf& conf, const Settings& given) {
  if (is_yes(conf, "cluster-enabled")) {
    return system_fault(
        "cluster-enabled: run the nodes of a Redis Cluster without azimuth, and "
        "put one in front of them: azimuth run --redis cluster://HOST:PORT");
  }
  if (std::ranges::any_of(conf, [](const Directive& line) { return line[0] == "sentinel"; })) {
    return system_fault(
        "sentinel: run a Sentinel without azimuth, and put one in front of its "
        "group: azimuth run --redis sentinel://HOST:PORT/NAME");
  }
  const bool has_listener = !given.listen.empty() && given.listen[0].address.port != 0;
  const Endpoint usual = has_listener ? given.listen[0].address : tcp_endpoint("0.0.0.0", 6379);
  std::vector<std::string> hosts = bound_hosts(conf, usual.host);
  const auto is_public = [](const std::string& host) {
    return !is_loopback(tcp_endpoint(host, 1));
  };
  const bool has_password =
      has_default_password(conf) ||
      (given.redis && !(given.redis->password.empty() && given.redis->password_file.empty()));
  StandIn stand_in;
  // Redis sees all of azimuth's clients as local, so azimuth must enforce protected mode itself.
  stand_in.is_protected = is_yes(conf, "protected-mode", !has_listener) && !has_password &&
                          std::ranges::any_of(hosts, is_public);
  if (stand_in.is_protected) hosts = {"127.0.0.1"};

  const Result<std::vector<ListenerKeys>> ports = ports_of(conf, hosts, usual.port);
  if (!ports.ok()) return ports.error();
  if (ports->empty()) return system_fault("nobody could connect: give a port, or a unixsocket");
  if (ports->size() > 1 && given.cluster) {
    return system_fault(
        "give a member's server one address, and write each further one as a "
        "[[listen]] with its own durability and consistency");
  }
  for (std::size_t i = 0; i < ports->size(); ++i) {
    const std::size_t index = i == 0 ? 0 : std::max<std::size_t>(given.listen.size(), 1) + i - 1;
    for (const StandIn::Setting& each : (*ports)[i]) {
      stand_in.settings.push_back(
          {each.directive, "listen." + std::to_string(index) + "." + each.key, each.value});
    }
  }
  return stand_in;
}

}  // namespace azimuth
