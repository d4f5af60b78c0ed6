#include "proxy/setup/sentinel_conf.h"

#include <algorithm>
#include <format>
#include <map>
#include <set>
#include <string_view>

#include "conf/letters.h"
#include "conf/quoted.h"
#include "conf/text.h"
#include "health/base/announced_address.h"
#include "health/base/lookup.h"
#include "health/base/numbers.h"
#include "health/config/stand_in.h"
#include "proxy/base/script_name.h"
#include "proxy/setup/refusal.h"

namespace azimuth::setup {
namespace {

// Returns the values of each line `sentinel OPTION VALUE...` that has at least `values` of them.
RedisConf sentinel_lines(const RedisConf& conf, std::string_view option, std::size_t values) {
  RedisConf found;
  for (const Directive& line : conf) {
    if (line[0] == "sentinel" && line.size() >= values + 2 && lower_case(line[1]) == option)
      found.emplace_back(line.begin() + 2, line.end());
  }
  return found;
}

// Returns the last value of the last line `sentinel OPTION ...`, or "".
std::string sentinel_value(const RedisConf& conf, std::string_view option) {
  const RedisConf lines = sentinel_lines(conf, option, 1);
  return lines.empty() ? "" : lines.back().back();
}

// Returns the path in the directive `name`, or "". Redis resolves a relative path in its `dir`.
std::string path_in_conf(const RedisConf& conf, std::string_view name) {
  const std::string path = value_in(conf, name);
  return path.empty() || path.starts_with('/') ? path : value_in(conf, "dir", ".") + "/" + path;
}

struct SentinelUser {
  bool enabled = false, needs_password = true;
  std::set<std::string> hashes;

  void apply(const std::string& rule) {
    const std::string word = lower_case(rule);
    if (word == "on" || word == "off" || word == "reset") enabled = word == "on";
    if (word == "nopass" || word == "resetpass" || word == "reset") {
      hashes.clear();
      needs_password = word != "nopass";
    } else if (rule.starts_with('>') || rule.starts_with('#')) {
      hashes.insert(rule.starts_with('>') ? password_hash(rule.substr(1)) : rule.substr(1));
      needs_password = true;
    }
  }
};

// Returns the enabled users by name. A `user default` line overrides `requirepass`, as in Redis.
std::map<std::string, SentinelUser> sentinel_users(const RedisConf& conf) {
  std::map<std::string, SentinelUser> users;
  for (const Directive& line : conf) {
    if (line[0] != "user") continue;
    for (std::size_t i = 2; i < line.size(); ++i) users[line[1]].apply(line[i]);
  }
  if (!users.contains("default")) {
    const std::string password = value_in(conf, "requirepass");
    users["default"].apply("on");
    users["default"].apply(password.empty() ? "nopass" : ">" + password);
  }
  std::erase_if(users, [](const auto& user) { return !user.second.enabled; });
  return users;
}

std::vector<std::string> plain_passwords_in(const RedisConf& conf) {
  std::vector<std::string> passwords = {value_in(conf, "requirepass"),
                                        sentinel_value(conf, "sentinel-pass"),
                                        sentinel_value(conf, "auth-pass")};
  for (const Directive& line : conf) {
    for (const std::string& rule : line) {
      if (line[0] == "user" && rule.starts_with('>')) passwords.push_back(rule.substr(1));
    }
  }
  return passwords;
}

std::vector<std::string> hosts_like(const RedisConf& conf, const Endpoint& own, bool dual_stack) {
  const auto any_like = [](const Endpoint& address) { return is_ipv6(address) ? "::" : "0.0.0.0"; };
  const std::string any = any_like(own), other_any = is_ipv6(own) ? "0.0.0.0" : "::";
  std::vector<std::string> needed = {any, own.host};
  if (dual_stack) needed.push_back(other_any);
  RedisConf lines = {{"bind", any, "-" + other_any}};  // the default of Redis and Sentinel
  lines.append_range(conf);
  std::vector<std::string> hosts = bound_hosts(lines, any, needed);
  if (!is_in(any, hosts)) add_once(hosts, std::string("127.0.0.1"));
  // A wildcard covers the other addresses of its IP version.
  std::erase_if(hosts, [&, all = hosts](const std::string& host) {
    const std::string wildcard = any_like(tcp_endpoint(host, own.port));
    return host != wildcard && is_in(wildcard, all);
  });
  // Nodes compare their listeners by index, so the order of the `bind` line must not matter.
  std::ranges::stable_partition(hosts, [&](const std::string& host) { return host == any; });
  return hosts;
}

// The server's choice of ciphers and protocols is left out, since a listener has no such settings.
std::string tls_lines_like(const RedisConf& conf) {
  RedisConf kept;
  for (const char* name : {"tls-cert-file", "tls-key-file", "tls-ca-cert-file"})
    kept.push_back({name, path_in_conf(conf, name)});
  for (const char* name : {"tls-auth-clients", "tls-auth-clients-user"})
    kept.push_back({name, value_in(conf, name)});
  return joined(must(tls_keys_of(kept)), "",
                [](const StandIn::Setting& each) { return each.key + " = " + each.value + "\n"; });
}

}  // namespace

Monitored monitored_in(const RedisConf& conf) {
  const RedisConf monitors = sentinel_lines(conf, "monitor", 4);
  if (monitors.size() > 1) {
    throw Refusal("this Sentinel monitors several master names (" +
                  joined(monitors, ", ", [](const Directive& each) { return printable(each[0]); }) +
                  "), and azimuth answers for one: see \"Several master names\" in the manual's "
                  "sentinel.md");
  }
  const auto address_in = [](const Directive& line) { return announced_address(line[1], line[2]); };
  const auto primary = monitors.empty() ? std::nullopt : address_in(monitors[0]);
  if (!primary) {
    throw Mistake(
        "--sentinel-conf: the file has no line `sentinel monitor NAME HOST PORT QUORUM`: name the "
        "file with which the Sentinel runs, such as /etc/redis/sentinel.conf");
  }
  Monitored group;
  group.name = monitors[0][0];
  group.primary = *primary;
  for (const Directive& line : sentinel_lines(conf, "known-replica", 3)) {
    if (const auto address = address_in(line)) group.replicas.push_back(*address);
  }
  group.login = {sentinel_value(conf, "auth-user"), sentinel_value(conf, "auth-pass")};
  const std::size_t sentinels = sentinel_lines(conf, "known-sentinel", 3).size() + 1;
  group.failover_votes = std::max<std::size_t>(sentinels / 2 + 1, leading_number(monitors[0][3]));
  group.link.tls = lower_case(value_in(conf, "tls-replication")) == "yes";
  if (!group.link.tls) return group;
  const std::string use = value_in(conf, "tls-client-cert-file").empty() ? "tls" : "tls-client";
  group.link.tls_cert_file = path_in_conf(conf, use + "-cert-file");
  group.link.tls_key_file = path_in_conf(conf, use + "-key-file");
  group.link.tls_ca_file = path_in_conf(conf, "tls-ca-cert-file");
  return group;
}

std::vector<std::string> script_warnings_in(const RedisConf& conf) {
  constexpr std::pair<const char*, const char*> kScripts[] = {
      {"notification-script", "Alert on azimuth's metrics or log instead"},
      {"client-reconfig-script",
       "Every member serves writes, so point its clients or virtual IP at any ready member "
       "instead"}};
  std::vector<std::string> warnings;
  for (const auto& [option, instead] : kScripts) {
    const std::string script = sentinel_value(conf, option);
    if (script.empty()) continue;
    warnings.push_back(
        std::format("azimuth will not run the Sentinel's {} {}. {}: see \"Scripts\" in the "
                    "manual's sentinel.md",
                    option, printable(script), instead));
  }
  return warnings;
}

Login sentinel_login_in(const RedisConf& conf, const Login& given, const std::string& known) {
  const std::map<std::string, SentinelUser> users = sentinel_users(conf);
  if (users.contains("default") && !users.at("default").needs_password) return {};
  const auto chosen =
      given.username.empty() && users.size() == 1 ? users.begin() : users.find(given.username);
  if (chosen == users.end()) {
    throw Mistake(
        "name the user as which applications log in to the Sentinel, with "
        "--sentinel-user NAME. Its enabled users are: " +
        joined(users, ", ", [](const auto& each) { return printable(each.first); }));
  }
  const auto& [name, user] = *chosen;
  if (!user.needs_password) return {};
  std::vector<std::string> candidates;
  if (!given.password.empty()) {
    candidates = {given.password};
  } else {
    // Of several passwords, only the operator knows the one that the applications use.
    if (user.hashes.size() == 1) candidates = plain_passwords_in(conf);
    candidates.push_back(known);
  }
  for (const std::string& password : candidates) {
    if (!password.empty() && user.hashes.contains(password_hash(password))) return {name, password};
  }
  const std::string whose = "the password of the Sentinel's user " + printable(name);
  if (!given.password.empty()) throw Mistake("--sentinel-password-file: that is not " + whose);
  throw Mistake("the Sentinel's file does not show " + whose +
                ": name it with --sentinel-password-file FILE");
}

std::vector<Listener> listeners_like(const RedisConf& conf, const Endpoint& own, bool tls,
                                     bool dual_stack) {
  const std::string lines = tls ? tls_lines_like(conf) : "";
  std::vector<Listener> listeners;
  for (const std::string& host : hosts_like(conf, own, dual_stack))
    listeners.push_back({tcp_endpoint(host, own.port), lines});
  return listeners;
}

}  // namespace azimuth::setup
