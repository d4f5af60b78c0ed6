#include "health/operations/direct_clients.h"

#include <algorithm>
#include <array>
#include <vector>

#include "conf/letters.h"
#include "health/leadership/choice.h"
#include "session/info_fields.h"

namespace azimuth {
namespace {

std::string host_of_client(std::string_view address) {
  return std::string(address.substr(0, address.rfind(':')));
}

// Judges a line of CLIENT LIST by the client's last command. One that has only logged in so far may
// be a monitor if it is new. Otherwise it is taken for an idle connection of an application's pool.
bool is_only_watching(std::string_view line, bool is_new) {
  constexpr std::array<std::string_view, 12> kWatching = {
      "info",    "config",  "slowlog", "latency", "memory", "dbsize",
      "command", "monitor", "role",    "psync",   "sync",   "replconf"};
  constexpr std::array<std::string_view, 5> kGreeting = {"NULL", "auth", "hello", "client", "ping"};
  std::string_view words = named_part(line, "cmd", ' ');
  const std::string_view command = take_until(words, '|');
  return std::ranges::count(kWatching, command) != 0 ||
         (is_new && std::ranges::count(kGreeting, command) != 0);
}

std::string and_their_hosts(const std::string& node, const std::string& hosts) {
  return "the Redis of " + node + (hosts.empty() ? "" : ", from " + hosts);
}

}  // namespace

DirectClients read_direct_clients(std::string_view list, const std::set<std::string>& own,
                                  bool own_by_unix) {
  std::set<std::string> own_hosts;
  for (const std::string& address : own) own_hosts.insert(host_of_client(address));
  DirectClients found;
  while (!list.empty()) {
    const std::string_view line = take_until(list, '\n');
    const std::string address(named_part(line, "addr", ' '));
    const std::string_view flags = named_part(line, "flags", ' ');
    const auto has = [&](char flag) { return flags.find(flag) != std::string_view::npos; };
    if (address.empty() || has('M') || own.contains(address) || (has('U') && own_by_unix)) continue;
    const std::string host = host_of_client(address);
    // Skip closing connections, which Redis lists until the end of its event loop iteration, and
    // reset ones, which have no address. Either kind may have been azimuth's own.
    if (has('A') || has('c') || host == "?") continue;
    // Skip a connection from this machine that is under two seconds old. It may be azimuth's own,
    // opened after the caller collected `own`.
    const std::string_view age = named_part(line, "age", ' ');
    const bool is_new = age == "0" || age == "1";
    if (own_hosts.contains(host) && is_new) continue;
    const bool sentinel = named_part(line, "name", ' ').starts_with("sentinel-");
    DirectClients::ByHost& hosts = sentinel ? found.sentinels : found.clients;
    if (hosts.size() < DirectClients::kHostsMax || hosts.contains(host)) ++hosts[host];
    found.may_write = found.may_write || (!sentinel && !is_only_watching(line, is_new));
  }
  return found;
}

// Each client adds about 350 bytes to the reply, so 10,000 clients give a pause of two minutes.
Duration pause_after_list(std::size_t bytes) {
  constexpr std::size_t kBytesPerMs = 30;
  return milliseconds(static_cast<std::int64_t>(std::max<std::size_t>(bytes / kBytesPerMs, 1500)));
}

std::string hosts_text(const DirectClients::ByHost& hosts) {
  std::vector<std::string> names;
  names.reserve(hosts.size());
  for (const auto& [host, count] : hosts)
    names.push_back(host + " (" + std::to_string(count) + ")");
  return listed(names);
}

std::string warn_of_clients(const std::string& node, const std::string& hosts) {
  return "clients are connected straight to " + and_their_hosts(node, hosts) +
         ": their writes fail whenever it is not the primary; point them at azimuth";
}

std::string warn_of_sentinels(const std::string& node, const std::string& hosts) {
  return "Sentinels watch " + and_their_hosts(node, hosts) +
         ": stop them, since they send REPLICAOF and name the wrong primary after a failover; "
         "azimuth can answer their clients (a listener with protocol = \"sentinel\")";
}

}  // namespace azimuth
