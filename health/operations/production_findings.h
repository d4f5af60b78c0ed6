// Judges two parts of a member's setup that only `azimuth doctor` examines: the names in its
// certificates, and its daily backup. Neither finding is more than a warning. Pure.
#pragma once

#include <cstddef>
#include <functional>
#include <string>

#include "conf/settings.h"
#include "health/operations/findings.h"

namespace azimuth {

// Judges the certificate of settings.listen[listener], a TLS port for Redis clients of a member.
// `host` is what azimuth's answers give out for that port, and `names` says whether the certificate
// has a name or address. If nothing sends clients to `host`, the certificate may rightly name only
// a load balancer, so the finding is no warning.
Finding certificate_name_finding(const Settings& settings, std::size_t listener,
                                 const std::string& host,
                                 const std::function<bool(const std::string&)>& names);

// Reports that the last run of azimuth-backup.service has failed. `last_words` may be empty.
Finding daily_backup_failed(const std::string& last_words);

}  // namespace azimuth
