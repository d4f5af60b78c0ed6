// Tracks the TLS certificates that this node presents. It installs renewed certificates, and warns
// before they expire.
//
// Invariant: a certificate whose renewal is overdue is logged once a day, and once more when it
// expires. A reload resets this schedule, so a warning may then be repeated sooner. Owned by the
// control thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "proxy/group/status/report.h"
#include "proxy/net/tls_context.h"
#include "proxy/peer/certificates.h"

namespace azimuth {

class CertificateWatch {
 public:
  // `certificates` are for the links between nodes. Here and in replace(), a null pointer means
  // that the links use no certificates, and are authenticated by the cluster key alone.
  CertificateWatch(std::shared_ptr<const LinkCertificates> certificates, TlsContexts tls)
      : certificates_(std::move(certificates)), tls_(std::move(tls)) {}

  // Replaces the certificates for links between nodes, and logs the change. Returns false if both
  // the old and the new ones are null.
  bool replace(std::shared_ptr<const LinkCertificates> certificates);
  const std::shared_ptr<const LinkCertificates>& current() const { return certificates_; }

  // Copies newly loaded certificates from `fresh` into the TLS contexts in use for clients and
  // Redis. `wanted` holds the settings with which `fresh` was loaded, and `running` the settings in
  // force. This never turns TLS on or off, so a context that is missing from `fresh` stays
  // unchanged.
  void renew(const TlsContexts& fresh, const Settings& running, const Settings& wanted);
  std::vector<CertificateExpiry> expiries(const Settings& running) const;
  // The same, with the certificate for links between nodes, whose use is "peer".
  std::vector<CertificateExpiry> with_links(const Settings& running) const;

  // One sentence for each certificate in use that has expired.
  std::vector<std::string> expired(const Settings& running) const;

  // Returns true if the node uses any TLS files, which a reload would have to read again.
  bool any() const;
  // Logs the warnings that are due. Call regularly.
  void warn_of_expiry(const Settings& running);

 private:
  std::shared_ptr<const LinkCertificates> certificates_;
  const TlsContexts tls_;
  std::map<std::string, std::int64_t> warned_unix_s_;  // the time of the last warning, by file name
};

}  // namespace azimuth
