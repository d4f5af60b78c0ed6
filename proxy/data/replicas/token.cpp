#include "proxy/data/replicas/token.h"

#include <openssl/crypto.h>

#include <algorithm>

#include "conf/letters.h"
#include "health/base/wire.h"
#include "proxy/base/base64.h"

namespace azimuth {
namespace {

constexpr std::string_view kVersion = "az1.";
constexpr size_t kBodyBytes = 16;
constexpr size_t kMacBytes = 12;
// 28 bytes in base64 are 40 characters, of which the last two are padding.
constexpr size_t kTextBytes = 38;

Error no_token(std::string_view why) {
  return make_error(ErrorCode::kInvalid, Fault::kClient,
                    "no token of this cluster (" + std::string(why) +
                        "): pass on what AZIMUTH TOKEN answered, unchanged");
}

}  // namespace

void Tokens::set_keys(const KeysInForce& keys) {
  keys_.clear();
  for (const ClusterKeys& key : keys.accepted) keys_.push_back(key.token);
  for (const ClusterKeys& key : keys.retired) keys_.push_back(key.token);
  ++generation_;
}

std::string Tokens::sealed(const SecretKey& key, std::string_view body) const {
  const auto digest = keyed_digest(key.view(), cluster_ + '\n' + std::string(body));
  return std::string(body) + std::string(reinterpret_cast<const char*>(digest.data()), kMacBytes);
}

std::string Tokens::make(Position position) const {
  std::string body(kBodyBytes, '\0');
  write_big_endian(body.data(), 8, position.epoch);
  write_big_endian(body.data() + 8, 8, position.offset);
  std::string text = to_base64(sealed(keys_.front(), body));
  text.resize(kTextBytes);
  std::replace(text.begin(), text.end(), '+', '-');
  std::replace(text.begin(), text.end(), '/', '_');
  return std::string(kVersion) + text;
}

Result<Position> Tokens::read(std::string_view token) const {
  if (!token.starts_with("az")) return no_token("it does not begin with az1.");
  if (!token.starts_with(kVersion)) return no_token("of another version");
  std::string text(token.substr(kVersion.size()));
  if (text.size() != kTextBytes) return no_token("cut short, or too long");
  const bool known = std::ranges::all_of(
      text, [](char c) { return is_letter(c) || is_digit(c) || c == '-' || c == '_'; });
  if (!known) return no_token("altered");
  std::replace(text.begin(), text.end(), '-', '+');
  std::replace(text.begin(), text.end(), '_', '/');
  const std::string bytes = from_base64(text + "==").value_or("");
  if (bytes.size() != kBodyBytes + kMacBytes) return no_token("altered");
  for (const SecretKey& key : keys_) {
    const std::string expected = sealed(key, bytes.substr(0, kBodyBytes));
    if (CRYPTO_memcmp(expected.data(), bytes.data(), bytes.size()) == 0) {
      return Position{read_big_endian(bytes.substr(0, 8)), read_big_endian(bytes.substr(8, 8))};
    }
  }
  return no_token("altered, or of another cluster");
}

}  // namespace azimuth
