#include "health/operations/source_survey.h"

#include <algorithm>
#include <array>
#include <ranges>
#include <span>

#include "conf/endpoint.h"
#include "health/base/lookup.h"
#include "health/base/numbers.h"
#include "health/config/change.h"
#include "health/leadership/choice.h"
#include "health/operations/takeover.h"
#include "session/info_fields.h"

namespace azimuth {
namespace {

constexpr std::size_t kWritersNamedMax = 6;
constexpr std::size_t kWriterFieldBytesMax = 64;

// A client does not count as a writer if its last command is typical of monitoring
// (kWatchingCommands), or of a connection that was just opened (kOpeningCommands).
constexpr std::array<std::string_view, 9> kWatchingCommands = {
    "info", "role", "config", "slowlog", "latency", "memory", "dbsize", "replconf", "psync"};
constexpr std::array<std::string_view, 8> kOpeningCommands = {"acl",  "client", "NULL",  "hello",
                                                              "auth", "ping",   "reset", "select"};
// A connection counts as just opened for this many seconds. A connection that new may be azimuth's
// own even if its port is not listed, because a member may open one after it has reported its
// ports.
constexpr std::uint64_t kOpeningAgeMaxS = 4;

struct SourceClient {
  std::string_view line;

  std::string_view field(std::string_view name) const {
    return named_part(line, name, ' ').substr(0, kWriterFieldBytesMax);
  }
  std::string_view host() const { return field("addr").substr(0, field("addr").rfind(':')); }
  std::uint16_t port() const {
    const std::string_view address = field("addr");
    return static_cast<std::uint16_t>(leading_number(address.substr(address.rfind(':') + 1)));
  }
  // Returns false for replicas, monitoring, subscribers, Sentinels and newly opened connections.
  bool may_write() const {
    if (field("flags").find_first_of("SMOP") != std::string_view::npos) return false;
    const std::string_view command = field("cmd").substr(0, field("cmd").find('|'));
    if (is_in(command, kWatchingCommands)) return false;
    if (leading_number(field("age")) <= kOpeningAgeMaxS && is_in(command, kOpeningCommands))
      return false;
    return !field("name").starts_with("sentinel-");
  }
  std::string text() const {
    const std::string about = field("name").empty() ? "" : std::string(field("name")) + ", ";
    return std::string(field("addr")) + " (" + about + "last command " + std::string(field("cmd")) +
           ")";
  }
};

// Returns the hosts from which most of `clients` have one of `ports`. That is one host, unless
// there is a tie.
std::vector<std::string_view> hosts_with_most(std::span<const SourceClient> clients,
                                              std::span<const std::uint16_t> ports) {
  std::map<std::string_view, std::size_t> counts;
  std::size_t most = 0;
  for (const SourceClient& client : clients) {
    if (std::ranges::contains(ports, client.port())) most = std::max(most, ++counts[client.host()]);
  }
  std::erase_if(counts, [most](const auto& each) { return each.second < most; });
  return counts | std::views::keys | std::ranges::to<std::vector>();
}

}  // namespace

std::string why_not_copied(const RedisState& source, const ServerRelease& own) {
  if (!source.mode.empty() && source.mode != "standalone") {
    return "it runs in " + source.mode + " mode: source.address must name a plain primary";
  }
  if (source.role == RedisRole::kReplica) {
    return "it is a replica of " + to_string(tcp_endpoint(source.master_host, source.master_port)) +
           ": source.address must name the primary";
  }
  if (source.loading) return "it is loading its data";
  if (source.replid.empty()) return "its INFO names no replication id, so it allows no PSYNC";
  if (can_copy(source.release(), own)) return {};
  return "it is " + source.release().text + ", and " + own.text +
         " cannot load a copy of it: upgrade the members' Redis";
}

std::string source_writers(std::string_view client_list,
                           const std::vector<std::vector<std::uint16_t>>& members) {
  const std::vector<std::string> lines = config::split(client_list, '\n');
  const auto clients = std::ranges::to<std::vector<SourceClient>>(lines);
  std::vector<SourceClient> others = clients;
  for (const std::vector<std::uint16_t>& ports : members) {
    const std::vector<std::string_view> hosts = hosts_with_most(clients, ports);
    std::erase_if(others, [&](const SourceClient& client) {
      return std::ranges::contains(hosts, client.host()) &&
             (ports.size() >= kTakeoverPortsMax || std::ranges::contains(ports, client.port()));
    });
  }
  std::vector<std::string> names;
  std::size_t count = 0;
  for (const SourceClient& client : others) {
    if (client.may_write() && ++count <= kWritersNamedMax) names.push_back(client.text());
  }
  if (count > names.size()) names.push_back(std::to_string(count - names.size()) + " more");
  return listed(names);
}

UserRules read_users(const std::vector<std::string>& lines) {
  UserRules users;
  for (const std::string& line : lines) {
    const std::vector<std::string> words = config::split(line, ' ');
    if (words.size() > 2) users[words[1]].assign(words.begin() + 2, words.end());
  }
  return users;
}

std::vector<std::vector<std::string>> commands_for_users(const UserRules& copied,
                                                         const UserRules& wanted,
                                                         const ServerRelease& own) {
  std::vector<std::vector<std::string>> commands;
  for (const auto& [name, rules] : wanted) {
    if (copied.contains(name) && copied.at(name) == rules) continue;
    auto& command =
        commands.emplace_back(std::vector<std::string>{"ACL", "SETUSER", name, "reset"});
    command.insert(command.end(), rules.begin(), rules.end());
    // A user without channel rules comes from Redis 6.0, which allows all channels. If the local
    // Redis supports channel rules, add `allchannels` to give the user the same rights. has_reset()
    // tests for that support, since RESET and channel rules both came with Redis 6.2.
    const bool names_channels = std::ranges::any_of(rules, [](const std::string& rule) {
      return rule == "resetchannels" || rule.starts_with('&');
    });
    if (!names_channels && has_reset(own)) command.emplace_back("allchannels");
  }
  for (const auto& [name, rules] : copied) {
    if (!wanted.contains(name)) commands.push_back({"ACL", "DELUSER", name});
  }
  return commands;
}

bool accepts_logins(const std::vector<std::string>& own, const std::vector<std::string>& source) {
  if (is_in("off", source)) return true;
  return std::ranges::all_of(source, [&](const std::string& rule) {
    return (rule != "nopass" && !rule.starts_with('#')) || is_in(rule, own);
  });
}

}  // namespace azimuth
