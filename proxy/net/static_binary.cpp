#include "proxy/net/static_binary.h"

#include <openssl/err.h>

#include <array>
#include <cstdlib>

#ifdef AZIMUTH_STATIC
#include <nss.h>
#endif

namespace azimuth {
namespace {

#ifdef AZIMUTH_STATIC
constexpr bool kStaticBinary = true;
#else
constexpr bool kStaticBinary = false;
#endif

constexpr std::array kCaBundles = {
    "/etc/ssl/certs/ca-certificates.crt",                 // Debian, Ubuntu, Alpine, Arch
    "/etc/pki/tls/certs/ca-bundle.crt",                   // RHEL, Amazon Linux
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // Fedora
    "/etc/ssl/ca-bundle.pem",                             // SUSE
    "/etc/ssl/cert.pem",                                  // others
};

bool environment_names_cas() {
  return std::getenv(X509_get_default_cert_file_env()) != nullptr ||
         std::getenv(X509_get_default_cert_dir_env()) != nullptr;
}

}  // namespace

void ignore_system_plugins() {
#ifdef AZIMUTH_STATIC
  __nss_configure_lookup("hosts", "files dns");  // both are built into glibc from 2.34 on
  OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr);
#endif
}

void trust_system_cas(SSL_CTX* context) {
  SSL_CTX_set_default_verify_paths(context);
  if (!kStaticBinary || environment_names_cas()) return;
  for (const char* bundle : kCaBundles) {
    if (SSL_CTX_load_verify_file(context, bundle) == 1) break;
  }
  ERR_clear_error();
}

}  // namespace azimuth
