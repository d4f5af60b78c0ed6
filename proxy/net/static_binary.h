// Lets the statically linked binary run on any Linux, although it contains Debian's glibc and
// OpenSSL. A dynamically linked binary uses the system's own libraries, and needs no such help. Any
// thread may call these functions.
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
