// The certificates of this node's links, where the settings name some: the three PEM files of
// [peer] read, checked and made into what TLS needs.
//
// Invariants: what read_certificates() hands out can be used: the key belongs to the certificate,
// the chain leads to a CA of tls_ca_file, is valid today and may serve as server and as client.
// Nothing of the key is in an error. Immutable, so that all workers share one; reading touches the
// disk.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "conf/settings.h"
#include "proxy/net/openssl.h"

namespace azimuth {

// By what the sides know each other. Told apart in the first message, so that a node that was set
// up the other way hears so.
enum class LinkTrust : std::uint8_t { kKey, kCertificates };
// What all links have in common: TLS 1.3 alone, one cipher, no tickets.
SslContext make_link_context(LinkTrust trust);

struct LinkCertificates {
  SslContext context;  // for both sides of a link; nobody changes it any more
  // When this node's certificate ends, or one above it that ends before.
  std::int64_t ends_unix_s = 0;
  std::int64_t renew_by_unix_s = 0;  // when the first renewal in the chain is overdue
};

struct [[nodiscard]] CertificatesResult {
  std::shared_ptr<const LinkCertificates> certificates;  // none: the settings name none, or errors
  std::vector<SettingsError> errors;                     // each at the key that names the file
};

// Of settings without errors; of others nothing is read.
CertificatesResult read_certificates(const SettingsResult& settings);

// Why `whose` certificate is not trusted, by an X509_V_ERR_ code, and what to do.
std::string trust_fault(long error, std::string_view whose);

}  // namespace azimuth
