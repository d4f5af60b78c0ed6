// The certificates that new links use, and the warnings before they expire.
//
// Invariant: a set of certificates is warned of at most once a day, starting two weeks before it
// expires. Owned by the control thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "proxy/peer/certificates.h"

namespace azimuth {

class CertificateWatch {
 public:
  // Null `certificates`, here and below, mean that links use only the cluster key.
  explicit CertificateWatch(std::shared_ptr<const LinkCertificates> certificates)
      : certificates_(std::move(certificates)) {}

  // Takes the certificates of a reload. Returns false if there were none and are none.
  bool replace(std::shared_ptr<const LinkCertificates> certificates);
  const std::shared_ptr<const LinkCertificates>& current() const { return certificates_; }
  std::optional<std::int64_t> ends_unix_s() const;
  // Logs a warning that names `file`, if one is due. Call regularly.
  void warn_of_expiry(std::string_view file);
  // Logs which certificates are in use. Call after a reload has passed them to the workers.
  void log_current() const;

 private:
  std::shared_ptr<const LinkCertificates> certificates_;
  std::int64_t warned_unix_s_ = 0;
};

}  // namespace azimuth
