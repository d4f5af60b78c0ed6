#include "proxy/control/admin_login.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <strings.h>

#include <array>
#include <optional>
#include <vector>

#include "conf/plain_text.h"

namespace azimuth {
namespace {

const unsigned char* octets_of(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

std::optional<std::string> offered_password(std::string_view authorization) {
  const std::string scheme(authorization.substr(0, authorization.find(' ')));
  std::string_view token = trimmed(authorization.substr(scheme.size()));
  if (::strcasecmp(scheme.c_str(), "Bearer") == 0) return std::string(token);
  if (::strcasecmp(scheme.c_str(), "Basic") != 0 || token.empty()) return std::nullopt;
  std::vector<unsigned char> decoded(token.size());
  int size = EVP_DecodeBlock(decoded.data(), octets_of(token), static_cast<int>(token.size()));
  for (; token.ends_with('='); token.remove_suffix(1)) --size;  // OpenSSL counts the padding
  if (size <= 0) return std::nullopt;
  const std::string login(decoded.begin(), decoded.begin() + size);
  const size_t colon = login.find(':');
  if (colon == std::string::npos) return std::nullopt;
  return login.substr(colon + 1);
}

}  // namespace

bool proves_password(std::string_view authorization, std::string_view password) {
  const std::optional<std::string> offered = offered_password(authorization);
  std::array<unsigned char, SHA256_DIGEST_LENGTH> theirs{}, ours{};
  return offered && SHA256(octets_of(*offered), offered->size(), theirs.data()) != nullptr &&
         SHA256(octets_of(password), password.size(), ours.data()) != nullptr &&
         CRYPTO_memcmp(theirs.data(), ours.data(), ours.size()) == 0;
}

std::string basic_authorization(std::string_view password) {
  const std::string login = "azimuth:" + std::string(password);
  std::vector<unsigned char> encoded(2 * login.size());
  const int size =
      EVP_EncodeBlock(encoded.data(), octets_of(login), static_cast<int>(login.size()));
  return "Basic " + std::string(encoded.begin(), encoded.begin() + size);
}

}  // namespace azimuth
