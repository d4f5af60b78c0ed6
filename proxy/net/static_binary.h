// Lets the static binary, which carries Debian's glibc and OpenSSL, run on any Linux. A dynamic
// binary leaves these matters to the system's own libraries. No state: any thread may call.
#pragma once

#include <openssl/ssl.h>

namespace azimuth {

// Keeps glibc and OpenSSL from loading the system's plug-ins, which were built for other versions
// of them. Host names then resolve by /etc/hosts and DNS, whatever nsswitch.conf says, and no
// openssl.cnf is read. Call it before any other thread starts.
void ignore_system_plugins();

// Trusts the CAs that SSL_CERT_FILE and SSL_CERT_DIR name, or else the system's.
void trust_system_cas(SSL_CTX* context);

}  // namespace azimuth
