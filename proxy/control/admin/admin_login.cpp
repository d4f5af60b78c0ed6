#include "proxy/control/admin/admin_login.h"

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>
#include <optional>

#include "conf/plain_text.h"
#include "conf/text.h"
#include "proxy/base/base64.h"

namespace azimuth {
namespace {

const unsigned char* octets_of(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

std::optional<std::string> offered_password(std::string_view authorization) {
  const std::string_view scheme = take_until(authorization, ' ');
  const std::string_view token = trimmed(authorization);
  if (equal_ignoring_case(scheme, "Bearer")) return std::string(token);
  if (!equal_ignoring_case(scheme, "Basic") || token.empty()) return std::nullopt;
  const std::string login = from_base64(token).value_or("");
  const size_t colon = login.find(':');
  if (colon == std::string::npos) return std::nullopt;
  return login.substr(colon + 1);
}

// Returns whether the host in `address` ("HOST" or "HOST:PORT") is a loopback address or localhost.
bool names_loopback(std::string_view address) {
  if (address.starts_with("[::1]")) return true;
  if (address.starts_with("[::ffff:127.")) return true;
  const std::string_view host = address.substr(0, address.find(':'));
  return host == "localhost" ||
         (host.starts_with("127.") && host.find_first_not_of("0123456789.") == host.npos);
}

}  // namespace

bool proves_password(std::string_view authorization, std::string_view password) {
  const std::optional<std::string> offered = offered_password(authorization);
  std::array<unsigned char, SHA256_DIGEST_LENGTH> theirs{}, ours{};
  return offered && SHA256(octets_of(*offered), offered->size(), theirs.data()) != nullptr &&
         SHA256(octets_of(password), password.size(), ours.data()) != nullptr &&
         CRYPTO_memcmp(theirs.data(), ours.data(), ours.size()) == 0;
}

std::string operations_password(const ClusterKeys& keys) {
  return to_hex(derive_key(keys.root, "azimuth admin operations v1").view());
}

bool is_known_host(const AdminSettings& admin, std::string_view host) {
  const auto is_named = [&](const std::string& name) {
    return equal_ignoring_case(name, host.substr(0, host.find(':')));
  };
  return admin.hosts.empty() || !is_loopback(admin.address) || host.empty() ||
         names_loopback(host) || std::ranges::any_of(admin.hosts, is_named);
}

bool is_local_request(std::string_view peer, std::string_view host) {
  const bool by_unix_socket = peer.find('/') != peer.npos;
  return (by_unix_socket || names_loopback(peer)) && names_loopback(host);
}

std::string basic_authorization(std::string_view password) {
  return "Basic " + to_base64("azimuth:" + std::string(password));
}

}  // namespace azimuth
