#include "proxy/peer/cluster_key.h"

#include <fcntl.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/kdf.h>
#include <openssl/params.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <memory>

#include "conf/letters.h"
#include "conf/plain_text.h"
#include "conf/quoted.h"
#include "health/base/lookup.h"
#include "proxy/net/files.h"
#include "proxy/net/mounted_secret.h"
#include "proxy/net/openssl.h"

namespace azimuth {
namespace {

constexpr std::size_t kDigits = 2 * SecretKey::kBytes;
// Two keys in UTF-16 with some blanks and empty lines, and no more.
constexpr std::size_t kFileBytesMax = 512;
constexpr std::string_view kMakeOne = "make one with \"azimuth keygen\" and copy it to every node";

Error bad_key(std::string message) {
  return make_error(ErrorCode::kInvalid, Fault::kSelf, std::move(message));
}

// The errors say how the text is shaped and never what it is.
Result<ClusterKeys> keys_from(std::string_view text) {
  if (text.empty()) return bad_key("is empty: " + std::string(kMakeOne));
  if (text.size() != kDigits) {
    return bad_key("holds " + std::to_string(text.size()) + " characters and not " +
                   std::to_string(kDigits) + " hexadecimal digits: " + std::string(kMakeOne));
  }
  SecretKey key;
  for (std::size_t i = 0; i < SecretKey::kBytes; ++i) {
    const int high = hex_value(text[2 * i]);
    const int low = hex_value(text[2 * i + 1]);
    if (high < 0 || low < 0) {
      return bad_key("holds something other than a hexadecimal digit at place " +
                     std::to_string(2 * i + (high < 0 ? 1 : 2)) + ": " + std::string(kMakeOne));
    }
    key.data()[i] = static_cast<std::uint8_t>(high * 16 + low);
  }
  if (key.view() == SecretKey().view()) {
    return bad_key("holds nothing but zeros, which is no secret: " + std::string(kMakeOne));
  }
  return keys_of(key);
}

Result<KeyList> keys_in_lines(std::string_view text) {
  KeyList all;
  text = trimmed(text);
  do {
    const std::string_view line = text.substr(0, text.find('\n'));
    const Result<ClusterKeys> keys = keys_from(trimmed(line));
    if (!keys) return keys.error();
    add_once(all, *keys);
    text = trimmed(text.substr(line.size()));
  } while (!text.empty());
  if (all.size() > kKeysInFileMax) return bad_key("holds more than two keys: take the oldest out");
  return all;
}

}  // namespace

SecretKey::~SecretKey() { OPENSSL_cleanse(bytes_.data(), bytes_.size()); }

SecretKey derive_key(const SecretKey& key, std::string_view label, std::string_view context) {
  // A length in front of the label: no label and context run into each other.
  std::string info(1, static_cast<char>(label.size()));
  info.append(label).append(context);
  char digest[] = "SHA256";
  const OSSL_PARAM params[] = {
      OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, digest, 0),
      OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, const_cast<char*>(key.view().data()),
                                        SecretKey::kBytes),
      OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, info.data(), info.size()),
      OSSL_PARAM_construct_end()};
  const std::unique_ptr<EVP_KDF, Free<EVP_KDF_free>> kdf(EVP_KDF_fetch(nullptr, "HKDF", nullptr));
  AZIMUTH_CHECK(kdf != nullptr);
  const std::unique_ptr<EVP_KDF_CTX, Free<EVP_KDF_CTX_free>> run(EVP_KDF_CTX_new(kdf.get()));
  SecretKey derived;
  AZIMUTH_CHECK(run && EVP_KDF_derive(run.get(), derived.data(), SecretKey::kBytes, params) == 1);
  return derived;
}

std::array<std::uint8_t, 32> keyed_digest(std::string_view key, std::string_view text) {
  std::array<std::uint8_t, 32> digest{};
  unsigned size = 0;
  const bool done = HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                         reinterpret_cast<const unsigned char*>(text.data()), text.size(),
                         digest.data(), &size) != nullptr;
  AZIMUTH_CHECK(done && size == digest.size());
  return digest;
}

ClusterKeys keys_of(const SecretKey& root) {
  const SecretKey name = derive_key(root, "azimuth id v1");
  std::string id(name.view().substr(0, 8));
  for (char& c : id) c = "0123456789abcdef"[static_cast<unsigned char>(c) % 16];
  return {derive_key(root, "azimuth datagram v1"), derive_key(root, "azimuth link v1"),
          derive_key(root, "azimuth token v1"), root, id};
}

Result<KeyList> parse_cluster_keys(std::string_view bytes) {
  std::string text = utf8_text(bytes);
  Result<KeyList> keys = keys_in_lines(text);
  OPENSSL_cleanse(text.data(), text.size());
  return keys;
}

Result<KeyList> read_cluster_key(const std::string& path) {
  const auto named = [&](const std::string& what) {
    return bad_key("key_file " + path + " " + what);
  };
  const auto system = [&](const char* what) {
    const bool missing = errno == ENOENT;
    const std::string reason = std::strerror(errno);
    return make_error(missing ? ErrorCode::kUnavailable : ErrorCode::kSystem, Fault::kSelf,
                      "key_file " + path + " " + what + ": " + reason +
                          (missing ? ": " + std::string(kMakeOne) : ""));
  };
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (fd < 0) return system("cannot be opened");
  const OwnedFd closed(fd);
  struct stat info {};
  if (::fstat(fd, &info) != 0) return system("cannot be looked at");
  if (!S_ISREG(info.st_mode)) return named("is no file");
  if ((info.st_mode & 077U) != 0 && !is_mounted_secret(fd, info.st_dev)) {
    char mode[8];
    std::snprintf(mode, sizeof mode, "%04o", info.st_mode & 07777U);
    return named("has mode " + std::string(mode) +
                 ", so that others than its owner may use it: chmod 600 " + shell_word(path));
  }
  std::string text;
  text.reserve(kFileBytesMax + 1);
  if (!read_up_to(fd, kFileBytesMax + 1, text)) return system("cannot be read");
  Result<KeyList> keys = parse_cluster_keys(text);
  if (text.size() > kFileBytesMax)
    keys = bad_key("is longer than two keys: " + std::string(kMakeOne));
  OPENSSL_cleanse(text.data(), text.size());
  if (!keys) return named(keys.error().message);
  return keys;
}

}  // namespace azimuth
