// The hashes that Redis uses for scripts and passwords. Thread-safe.
#pragma once

#include <openssl/evp.h>

#include <string>
#include <string_view>

#include "conf/text.h"

namespace azimuth {

// Returns the digest in hexadecimal, or empty if OpenSSL refuses the algorithm.
inline std::string hex_digest(std::string_view body, const EVP_MD* algorithm) {
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned int size = 0;
  if (EVP_Digest(body.data(), body.size(), digest, &size, algorithm, nullptr) != 1) return {};
  return to_hex({reinterpret_cast<const char*>(digest), size});
}

// The script's SHA-1, as EVALSHA takes it.
inline std::string script_name(std::string_view body) { return hex_digest(body, EVP_sha1()); }
// Returns the password's SHA-256, as ACL GETUSER shows it.
inline std::string password_hash(std::string_view password) {
  return hex_digest(password, EVP_sha256());
}

}  // namespace azimuth
