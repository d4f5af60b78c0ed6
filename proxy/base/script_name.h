// The name by which Redis knows a script. Any thread.
#pragma once

#include <openssl/evp.h>

#include <string>
#include <string_view>

namespace azimuth {

// The script's SHA-1 in hex, as EVALSHA takes it; empty if OpenSSL refuses SHA-1.
inline std::string script_name(std::string_view body) {
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned int size = 0;
  if (EVP_Digest(body.data(), body.size(), digest, &size, EVP_sha1(), nullptr) != 1) return {};
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string name;
  for (unsigned int i = 0; i < size; ++i) {
    name += kDigits[digest[i] >> 4];
    name += kDigits[digest[i] & 15];
  }
  return name;
}

}  // namespace azimuth
