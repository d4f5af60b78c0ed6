#include "proxy/setup/token.h"

#include <algorithm>
#include <cctype>
#include <initializer_list>
#include <utility>

#include "conf/limits.h"
#include "conf/settings_table.h"
#include "health/base/lookup.h"
#include "health/base/wire.h"
#include "proxy/base/base64.h"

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

// Returns the non-default settings of one table as TOML lines. Omits the keys in `own`, which are
// specific to each node.
std::string lines_of(Settings settings, std::string_view table, std::size_t index,
                     std::initializer_list<std::string_view> own) {
  std::string text;
  for (const SettingRow& row : setting_rows()) {
    if (row.section != table || std::ranges::count(own, row.key) != 0) continue;
    const std::string value = value_text(row, row.field(settings, index));
    if (value != default_text(row)) text.append(row.key).append(" = " + value + "\n");
  }
  return text;
}

// Describes the member's listeners in `token`. Omits any listener that logs in to Redis on behalf
// of its clients, because the token does not hold the password for that login.
void add_listeners(const Settings& settings, Token& token) {
  const bool has_password = !token.login.password.empty();
  const bool has_tls = std::ranges::any_of(
      settings.listen, [](const ListenSettings& each) { return !each.tls_cert_file.empty(); });
  // `token.sentinel` has no field for a password. So a Sentinel listener with a password goes into
  // `token.listeners` instead.
  const bool guards_sentinel = !settings.sentinel.password.empty();
  if (guards_sentinel) token.shared += kSentinelTable + lines_of(settings, "sentinel", 0, {});
  for (std::size_t i = 0; i < settings.listen.size(); ++i) {
    const ListenSettings& each = settings.listen[i];
    const bool is_open_sentinel = each.protocol == Protocol::kSentinel && !guards_sentinel;
    if (is_open_sentinel) token.sentinel.name = settings.sentinel.name;
    if (!has_tls && has_password && each.protocol == Protocol::kResp)
      token.open |= !is_loopback(each.address);
    if (!has_tls && !guards_sentinel) {
      if (is_open_sentinel) token.sentinel.port = each.address.port;
      const bool is_copied =
          is_open_sentinel || (each.protocol == Protocol::kResp && !is_loopback(each.address));
      token.narrowed |= is_copied && !is_wildcard(each.address);
    } else if (each.address.kind == Endpoint::Kind::kTcp && !each.logs_in()) {
      Endpoint address = each.address;
      if (!has_password && !each.is_guarded()) address.host = "127.0.0.1";
      token.listeners.push_back(
          {address, lines_of(settings, "listen", i, {"address", "advertise"})});
    }
  }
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

Result<Token> token_of(const Settings& settings, const SecretKey& key,
                       std::vector<Endpoint> others) {
  if (!settings.cluster || !settings.redis) {
    return unfit("this node is not a member of a cluster: run `azimuth token` on a member");
  }
  Token token;
  token.cluster = settings.cluster->name;
  token.key = key;
  token.nodes = {settings.peer->advertise};
  others.insert(others.end(), settings.cluster->seeds.begin(), settings.cluster->seeds.end());
  for (const Endpoint& node : others) {
    if (token.nodes.size() < kTokenNodesMax) add_once(token.nodes, node);
  }
  token.login = {settings.redis->username, settings.redis->password};
  token.configured = settings.redis->command.size() != 1;
  token.shared = lines_of(settings, "cluster", 0,
                          {"name", "seeds", "bootstrap_expect", "key_file", "stateful_set",
                           "users_dir", "voter", "hold_timeout_ms", "hold_bytes_max"});
  if (const std::string merge = lines_of(settings, "merge", 0, {}); !merge.empty()) {
    token.shared += "\n[merge]\n" + merge;
  }
  if (settings.admin) token.admin_password = settings.admin->password;
  token.links = *settings.peer;
  add_listeners(settings, token);
  const auto clients =
      std::ranges::find(settings.listen, Protocol::kResp, &ListenSettings::protocol);
  if (clients != settings.listen.end()) token.durability = clients->durability;
  if (settings.dns)
    token.dns = Listener{settings.dns->address, lines_of(settings, "dns", 0, {"address"})};
  return token;
}

std::string to_text(const Token& token) {
  WireWriter out;
  out.text(token.cluster);
  out.text(token.key.view());
  out.number(token.nodes.size());
  for (const Endpoint& node : token.nodes) out.text(to_string(node));
  out.text(token.login.username);
  out.text(token.login.password);
  out.boolean(token.open);
  out.boolean(token.configured);
  out.text(token.shared);
  out.text(token.sentinel.name);
  out.number(token.sentinel.port);
  out.text(token.admin_password);
  out.number(token.listeners.size());
  for (const Listener& each : token.listeners) write_listener(out, each);
  const PeerSettings& links = token.links;
  out.boolean(links.plaintext);
  for (const auto* path : {&links.tls_cert_file, &links.tls_key_file, &links.tls_ca_file}) {
    out.text(*path);
  }
  out.boolean(token.dns.has_value());
  if (token.dns) write_listener(out, *token.dns);
  out.boolean(token.durability == Durability::kQuorum);
  out.boolean(token.narrowed);
  std::string text = to_base64(out.bytes() + checksum_of(out.bytes()));
  std::erase(text, '=');
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  return std::string(kJoinTokenPrefix) + text;
}

Result<Token> parse_token(std::string_view given) {
  const std::string again = ": `azimuth token` on a member prints it again";
  // The user may have pasted the whole `azimuth join` line, with the options of a move behind it.
  std::string text(given.substr(0, given.find(" --sentinel-conf", given.find(kJoinTokenPrefix))));
  std::erase_if(text, [](unsigned char c) { return std::isspace(c) != 0; });
  const std::size_t begin = text.find(kJoinTokenPrefix);
  if (begin == std::string::npos) {
    return unfit("that is not a token of azimuth's, which begins with " +
                 std::string(kJoinTokenPrefix) + again);
  }
  text.erase(0, begin + kJoinTokenPrefix.size());
  std::ranges::replace(text, '-', '+');
  std::ranges::replace(text, '_', '/');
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
  token.open = in.boolean();
  token.configured = in.boolean();
  token.shared = in.text(kFieldBytesMax);
  token.sentinel.name = in.text(kFieldBytesMax);
  token.sentinel.port = static_cast<std::uint16_t>(in.number(UINT16_MAX));
  if (!in.at_end()) token.admin_password = in.text(kFieldBytesMax);
  if (!in.at_end()) {
    for (std::uint64_t left = in.number(kTokenListenersMax); left > 0; --left) {
      token.listeners.push_back(read_listener(in));
    }
    PeerSettings& links = token.links;
    links.plaintext = in.boolean();
    for (auto* path : {&links.tls_cert_file, &links.tls_key_file, &links.tls_ca_file}) {
      *path = in.text(kFieldBytesMax);
    }
  }
  if (!in.at_end() && in.boolean()) token.dns = read_listener(in);
  if (!in.at_end() && in.boolean()) token.durability = Durability::kQuorum;
  token.narrowed = !in.at_end() && in.boolean();
  if (!in.ok() || key.size() != SecretKey::kBytes || token.nodes.empty()) {
    return unfit("the token is cut short or mistyped" + again);
  }
  return token;
}

}  // namespace azimuth::setup
