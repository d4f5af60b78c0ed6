// Checks that the certificates of a member's client ports name the member, for `azimuth doctor`,
// `init` and `join`. Blocks on DNS lookups.
#pragma once

#include "conf/settings.h"
#include "health/operations/findings.h"
#include "proxy/net/tls_context.h"

namespace azimuth {

// Returns a finding for each TLS port that other machines' Redis clients can reach, or nothing if
// the node is no member. `tls` was read for `settings`.
Findings certificate_name_findings(const Settings& settings, const TlsContexts& tls);

}  // namespace azimuth
