#include "proxy/setup/token.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "conf/limits.h"
#include "health/base/wire.h"
#include "proxy/base/base64.h"

namespace azimuth::setup {
namespace {

constexpr std::string_view kJoinTokenPrefix = "azimuth1-";
constexpr std::size_t kChecksumBytes = 4;
constexpr std::size_t kTokenNodesMax = 3;
constexpr std::size_t kFieldBytesMax = 16 * kKiB;

std::string checksum_of(std::string_view bytes) {
  const auto digest = keyed_digest(SecretKey().view(), bytes);
  return {digest.begin(), digest.begin() + kChecksumBytes};
}

Error unfit(std::string why) {
  return make_error(ErrorCode::kInvalid, Fault::kSelf, std::move(why));
}

// The keys of [cluster] and [merge] that are not at their defaults, but for the node's own.
std::string shared_settings(const Settings& settings) {
  Settings plain = settings;
  plain.merge = {};
  plain.cluster = ClusterSettings();
  plain.cluster->name = settings.cluster->name;
  plain.cluster->seeds = settings.cluster->seeds;
  plain.cluster->bootstrap_expect = settings.cluster->bootstrap_expect;
  plain.cluster->key_file = settings.cluster->key_file;
  plain.cluster->stateful_set = settings.cluster->stateful_set;
  plain.cluster->users_dir = settings.cluster->users_dir;
  plain.cluster->voter = settings.cluster->voter;
  std::string text, table = "cluster";
  for (const SettingChange& change : diff(plain, settings)) {
    const std::size_t dot = change.key.find('.');
    if (change.key.substr(0, dot) != table) {
      table = change.key.substr(0, dot);
      text += "\n[" + table + "]\n";
    }
    text += change.key.substr(dot + 1) + " = " + change.after + "\n";
  }
  return text;
}

}  // namespace

Result<Token> token_of(const Settings& settings, const SecretKey& key) {
  if (!settings.cluster || !settings.redis) {
    return unfit("this node is no member of a cluster: run `azimuth token` on a member");
  }
  const bool client_tls = std::ranges::any_of(
      settings.listen, [](const ListenSettings& each) { return !each.tls_cert_file.empty(); });
  if (client_tls || settings.redis->tls || !settings.peer->tls_cert_file.empty() ||
      settings.peer->plaintext) {
    return unfit(
        "this cluster uses certificates or peer.plaintext, which a token does not carry: copy the "
        "settings and the key to the new machine, and change node.id and peer.advertise there");
  }
  Token token;
  token.cluster = settings.cluster->name;
  token.key = key;
  token.nodes = {settings.peer->advertise};
  for (const Endpoint& seed : settings.cluster->seeds) {
    if (token.nodes.size() < kTokenNodesMax && seed != token.nodes[0]) token.nodes.push_back(seed);
  }
  token.login = {settings.redis->username, settings.redis->password};
  token.open = !token.login.password.empty() &&
               std::ranges::any_of(settings.listen, [](const ListenSettings& each) {
                 return each.protocol == Protocol::kResp && !is_loopback(each.address);
               });
  token.configured = settings.redis->command.size() != 1;
  token.shared = shared_settings(settings);
  if (settings.admin) token.admin_password = settings.admin->password;
  for (const ListenSettings& listener : settings.listen) {
    if (listener.protocol != Protocol::kSentinel || !settings.sentinel.password.empty()) continue;
    token.sentinel = {settings.sentinel.name, listener.address.port};
  }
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
  std::string text = to_base64(out.bytes() + checksum_of(out.bytes()));
  std::erase(text, '=');
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  return std::string(kJoinTokenPrefix) + text;
}

Result<Token> parse_token(std::string_view given) {
  const std::string again = ": `azimuth token` on a member prints it again";
  std::string text(given);
  std::erase_if(text, [](unsigned char c) { return std::isspace(c) != 0; });
  const std::size_t begin = text.find(kJoinTokenPrefix);  // the whole line may have been pasted
  if (begin == std::string::npos) {
    return unfit("that is no token of azimuth's, which begins with " +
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
  if (!in.ok() || key.size() != SecretKey::kBytes || token.nodes.empty()) {
    return unfit("the token is cut short or mistyped" + again);
  }
  return token;
}

}  // namespace azimuth::setup
