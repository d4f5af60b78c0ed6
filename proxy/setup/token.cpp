#include "proxy/setup/token.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "conf/cluster_values.h"
#include "conf/limits.h"
#include "conf/quoted.h"
#include "conf/settings_table.h"
#include "health/base/lookup.h"
#include "health/base/wire.h"
#include "proxy/base/base64.h"
#include "proxy/setup/ports.h"

namespace azimuth::setup {
namespace {

constexpr std::string_view kJoinTokenPrefix = "azimuth1-";
constexpr std::size_t kChecksumBytes = 4;
constexpr std::size_t kTokenNodesMax = 3;
constexpr std::size_t kTokenListenersMax = 1024;
constexpr std::size_t kFieldBytesMax = 16 * kKiB;

std::string checksum_of(std::string_view bytes) {
  const auto digest = keyed_digest(SecretKey().view(), bytes);
  return {digest.begin(), digest.begin() + kChecksumBytes};
}

Error unfit(std::string why) {
  return make_error(ErrorCode::kInvalid, Fault::kSelf, std::move(why));
}

// Returns `settings` as if all of their values were their own. A node of 0.6.0 ignores the
// cluster's values, so it must find them in its file.
Settings spelled_out(Settings settings) {
  for (const SettingRow& row : setting_rows()) {
    for (std::size_t i = 0; i < find_section(row.section)->count(settings); ++i) {
      if (row.cluster_wide && value_text(row, row.field(settings, i)) != default_text(row))
        settings.written.insert(full_key(row, i));
    }
  }
  return settings;
}

TokenSetup setup_for_token(const Settings& settings) {
  using joining::copied_lines;
  TokenSetup setup;
  for (std::size_t i = 0; i < settings.listen.size(); ++i) {
    const ListenSettings& each = settings.listen[i];
    setup.quorum |= each.protocol == Protocol::kResp && each.durability == Durability::kQuorum;
    // `join` of 0.6.0 takes a socket's path as it is, and opens a port although Redis is open.
    if (each.address.kind != Endpoint::Kind::kTcp) continue;
    Endpoint address = each.address;
    if (settings.redis->password.empty() && !each.is_guarded()) address.host = "127.0.0.1";
    setup.listeners.push_back({address, copied_lines(settings, "listen", i)});
  }
  if (settings.dns) setup.dns = {settings.dns->address, copied_lines(settings, "dns")};
  // Leave out the keys that 0.6.0 does not know.
  setup.tables = copied_lines(settings, "cluster", 0, {"initial_durability", "meant_differences"});
  for (const std::string table : {"merge", "reads", "back_pressure", "sentinel"}) {
    const std::string lines = copied_lines(settings, table);
    if (!lines.empty()) setup.tables.append("\n[" + table + "]\n").append(lines);
  }
  setup.configured = settings.redis->command.size() != 1;
  return setup;
}

// Returns the listeners that a token without any stands for.
std::vector<Listener> implied_listeners(const Token& token, const std::string& wildcard) {
  const TokenSetup& setup = token.setup;
  const Endpoint& inviter = token.nodes.front();
  std::string host = setup.narrowed ? inviter.host : wildcard;
  if (!setup.open) host = is_loopback(inviter) ? inviter.host : "127.0.0.1";
  const int base = inviter.port > kPeerAboveBase ? inviter.port - kPeerAboveBase : kUsualBasePort;
  std::vector<Listener> listeners = {{tcp_endpoint(host, static_cast<std::uint16_t>(base)),
                                      setup.quorum ? "durability = \"quorum\"\n" : ""}};
  if (setup.sentinel.port != 0)
    listeners.push_back({tcp_endpoint(host, setup.sentinel.port), "protocol = \"sentinel\"\n"});
  return listeners;
}

void write_listener(WireWriter& out, const Listener& listener) {
  out.text(to_string(listener.address));
  out.text(listener.lines);
}

Listener read_listener(WireReader& in) {
  const Result<Endpoint> address = parse_endpoint(in.text(kFieldBytesMax));
  if (!address.ok()) in.fail();
  return {address.value_or({}), std::string(in.text(kFieldBytesMax))};
}

}  // namespace

Result<Token> token_of(const Settings& own, const SecretKey& key, std::vector<Endpoint> others,
                       const ClusterValues& values) {
  if (!own.cluster || !own.redis) {
    return unfit("this node is not a member of a cluster: run `azimuth token` on a member");
  }
  Token token;
  token.cluster = own.cluster->name;
  token.key = key;
  token.nodes = {own.peer->advertise};
  others.insert(others.end(), own.cluster->seeds.begin(), own.cluster->seeds.end());
  for (const Endpoint& node : others) {
    if (token.nodes.size() < kTokenNodesMax) add_once(token.nodes, node);
  }
  token.links = *own.peer;
  token.login = {own.redis->username, own.redis->password};
  if (own.admin) token.admin_password = own.admin->password;
  token.setup = setup_for_token(spelled_out(with_cluster_values(own, values)));
  return token;
}

joining::Answer answer_in(const Token& token, bool ipv6) {
  const TokenSetup& setup = token.setup;
  const Endpoint& inviter = token.nodes.front();
  const std::string wildcard = ipv6 ? "::" : "0.0.0.0";
  joining::Answer answer;
  const auto line = [](const char* key, const std::string& value) {
    return value.empty() ? "" : std::string(key) + " = " + azimuth::quoted(value) + "\n";
  };
  const auto table = [&](const char* head, const Listener& each) {
    answer.settings += head + line("address", to_string(each.address)) + each.lines;
  };
  for (const Listener& each :
       setup.listeners.empty() ? implied_listeners(token, wildcard) : setup.listeners) {
    table("[[listen]]\n", each);
  }
  if (setup.dns) table("[dns]\n", *setup.dns);
  table("[peer]\n", {tcp_endpoint(wildcard, inviter.port), line("advertise", to_string(inviter))});
  table("[admin]\n", {tcp_endpoint("127.0.0.1", 0), line("password", token.admin_password)});
  answer.settings += "[cluster]\n" + setup.tables;
  if (!setup.sentinel.name.empty())
    answer.settings += "[sentinel]\n" + line("name", setup.sentinel.name);
  answer.username = token.login.username;
  answer.password = token.login.password;
  answer.configured = setup.configured;
  return answer;
}

std::optional<TokenEdit> edit_in(const Settings& own, const joining::Answer& in_force) {
  const joining::Question question{{own.redis->password, own.admin ? own.admin->password : ""}};
  std::string text = answer_to(question, with_cluster_values(own, in_force.values), false).settings;
  if (in_force.withheld || text == in_force.settings) return std::nullopt;
  return TokenEdit{std::move(text), checksum_of(in_force.settings)};
}

bool apply_edit(const TokenEdit& edit, joining::Answer& answer) {
  if (edit.replaces != checksum_of(answer.settings)) return false;
  answer.settings = edit.settings;
  answer.awaits_restart.clear();
  return true;
}

std::string to_text(const Token& token) {
  WireWriter out;
  out.text(token.cluster);
  out.text(token.key.view());
  out.number(token.nodes.size());
  for (const Endpoint& node : token.nodes) out.text(to_string(node));
  out.text(token.login.username);
  out.text(token.login.password);
  out.boolean(token.setup.open);
  out.boolean(token.setup.configured);
  out.text(token.setup.tables);
  out.text(token.setup.sentinel.name);
  out.number(token.setup.sentinel.port);
  out.text(token.admin_password);
  out.number(token.setup.listeners.size());
  for (const Listener& each : token.setup.listeners) write_listener(out, each);
  const PeerSettings& links = token.links;
  out.boolean(links.plaintext);
  for (const auto* path : {&links.tls_cert_file, &links.tls_key_file, &links.tls_ca_file}) {
    out.text(*path);
  }
  out.boolean(token.setup.dns.has_value());
  if (token.setup.dns) write_listener(out, *token.setup.dns);
  out.boolean(token.setup.quorum);
  out.boolean(token.setup.narrowed);
  out.boolean(token.edit.has_value());
  if (token.edit) {
    out.text(token.edit->settings);
    out.text(token.edit->replaces);
  }
  std::string text = to_base64(out.bytes() + checksum_of(out.bytes()));
  std::erase(text, '=');
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  return std::string(kJoinTokenPrefix) + text;
}

Result<Token> parse_token(std::string_view given) {
  const std::string again = ": `azimuth token` on a member prints it again";
  // The user may have pasted the whole `azimuth join` line, with the options that `init` prints.
  for (const char* option : {" --sentinel-conf", " --tls-cert", " --prepare-host"})
    given = given.substr(0, given.find(option, given.find(kJoinTokenPrefix)));
  std::string text(given);
  std::erase_if(text, [](unsigned char c) { return std::isspace(c) != 0; });
  const std::size_t begin = text.find(kJoinTokenPrefix);
  if (begin == std::string::npos) {
    return unfit("that is not a token of azimuth's, which begins with " +
                 std::string(kJoinTokenPrefix) + again);
  }
  text.erase(0, begin + kJoinTokenPrefix.size());
  std::ranges::replace(text, '-', '+');
  std::ranges::replace(text, '_', '/');
  // No base64 ends in a lone character, but OpenSSL would fill in zeros, which may be right.
  if (text.size() % 4 == 1) text.clear();
  text.append((4 - text.size() % 4) % 4, '=');
  const std::string bytes = from_base64(text).value_or("");
  const std::string_view fields(bytes.data(),
                                bytes.size() - std::min(bytes.size(), kChecksumBytes));
  WireReader in(fields);
  if (!bytes.ends_with(checksum_of(fields))) in.fail();
  Token token;
  token.cluster = in.text(kNameBytesMax);
  const std::string_view key = in.text(SecretKey::kBytes);
  std::ranges::copy(key, token.key.data());
  for (std::uint64_t left = in.number(kSeedsMax); left > 0; --left) {
    const Result<Endpoint> node = parse_endpoint(in.text(kFieldBytesMax));
    if (node.ok()) token.nodes.push_back(*node);
  }
  token.login.username = in.text(kFieldBytesMax);
  token.login.password = in.text(kFieldBytesMax);
  token.setup.open = in.boolean();
  token.setup.configured = in.boolean();
  token.setup.tables = in.text(kFieldBytesMax);
  token.setup.sentinel.name = in.text(kFieldBytesMax);
  token.setup.sentinel.port = static_cast<std::uint16_t>(in.number(UINT16_MAX));
  if (!in.at_end()) token.admin_password = in.text(kFieldBytesMax);
  if (!in.at_end()) {
    for (std::uint64_t left = in.number(kTokenListenersMax); left > 0; --left) {
      token.setup.listeners.push_back(read_listener(in));
    }
    PeerSettings& links = token.links;
    links.plaintext = in.boolean();
    for (auto* path : {&links.tls_cert_file, &links.tls_key_file, &links.tls_ca_file}) {
      *path = in.text(kFieldBytesMax);
    }
  }
  if (!in.at_end() && in.boolean()) token.setup.dns = read_listener(in);
  token.setup.quorum = !in.at_end() && in.boolean();
  token.setup.narrowed = !in.at_end() && in.boolean();
  if (!in.at_end() && in.boolean())
    token.edit = {std::string(in.text(kMiB)), std::string(in.text(kChecksumBytes))};
  if (!in.ok() || key.size() != SecretKey::kBytes || token.nodes.empty()) {
    return unfit("the token is cut short or mistyped" + again);
  }
  return token;
}

}  // namespace azimuth::setup
