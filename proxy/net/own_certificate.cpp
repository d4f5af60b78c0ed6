#include "proxy/net/own_certificate.h"

#include <openssl/x509v3.h>

#include <string_view>

#include "proxy/net/openssl.h"

namespace azimuth {

bool certificate_names(const TlsContext& context, const std::string& host) {
  constexpr int kNoIpAddress = -2;
  const TlsContext::Contents contents = context.contents();
  X509* const certificate = SSL_CTX_get0_certificate(contents.openssl.get());
  int found = X509_check_ip_asc(certificate, host.c_str(), 0);
  if (found == kNoIpAddress) {
    const std::string_view name(host.data(), host.size() - (host.ends_with('.') ? 1 : 0));
    found = X509_check_host(certificate, name.data(), name.size(),
                            X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS, nullptr);
  }
  ERR_clear_error();
  return found == 1;
}

std::string own_fingerprint(const TlsContext& context) {
  const TlsContext::Contents contents = context.contents();
  return fingerprint_of(SSL_CTX_get0_certificate(contents.openssl.get()));
}

}  // namespace azimuth
