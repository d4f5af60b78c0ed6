// Answers questions about the certificate that a TLS context presents. The context must have one.
// Thread-safe.
#pragma once

#include <string>

#include "proxy/net/tls_context.h"

namespace azimuth {

// Whether a client that verifies `host`, a name or an IP address, finds it in the certificate.
bool certificate_names(const TlsContext& context, const std::string& host);
// The certificate's fingerprint, as fingerprint_of() writes it.
std::string own_fingerprint(const TlsContext& context);

}  // namespace azimuth
