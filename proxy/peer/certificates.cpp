#include "proxy/peer/certificates.h"

#include <algorithm>

#include "conf/limits.h"
#include "conf/result.h"
#include "proxy/net/pem_files.h"

namespace azimuth {
namespace {

// The first message says by what the opener wants to be known: with a PSK or without.
template <LinkTrust trust>
int check_hello(SSL* ssl, int* alert, void*) {
  const unsigned char* psk = nullptr;
  std::size_t size = 0;
  const bool has_psk = SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_psk, &psk, &size) == 1;
  if (has_psk == (trust == LinkTrust::kKey)) return SSL_CLIENT_HELLO_SUCCESS;
  *alert = has_psk ? SSL_AD_INSUFFICIENT_SECURITY : SSL_AD_UNKNOWN_PSK_IDENTITY;
  return SSL_CLIENT_HELLO_ERROR;
}

}  // namespace

SslContext make_link_context(LinkTrust trust) {
  SslContext made(SSL_CTX_new(TLS_method()));
  SSL_CTX* context = made.get();
  AZIMUTH_CHECK(context != nullptr);
  AZIMUTH_CHECK(SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1);
  AZIMUTH_CHECK(SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") == 1);
  AZIMUTH_CHECK(SSL_CTX_set1_groups_list(context, "X25519") == 1);
  SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION);
  SSL_CTX_clear_options(context, SSL_OP_ENABLE_MIDDLEBOX_COMPAT);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  const auto check = trust == LinkTrust::kKey ? check_hello<LinkTrust::kKey>
                                              : check_hello<LinkTrust::kCertificates>;
  SSL_CTX_set_client_hello_cb(context, check, nullptr);
  return made;
}

CertificatesResult read_certificates(const SettingsResult& settings) {
  const auto& peer = settings.settings.peer;
  if (!settings.ok() || !peer || peer->tls_cert_file.empty()) return {};
  CertificatesResult result;
  SslContext context = make_link_context(LinkTrust::kCertificates);
  PemFiles files(context.get(), settings, "peer", result.errors);
  files.present(peer->tls_cert_file, peer->tls_key_file);
  files.trust(peer->tls_ca_file);
  std::int64_t first_end = INT64_MAX, renew_by = INT64_MAX;
  // A link's maker is TLS's client, and its other end the server: every node is both.
  for (const char* purpose : {"ssl_server", "ssl_client"}) {
    if (!files.ok()) break;
    const PemFiles::Verdict verdict = files.verify(purpose);
    if (verdict.error != X509_V_OK) files.reject(trust_fault(verdict.error, "holds one that"));
    first_end = std::min(first_end, verdict.ends_unix_s);
    renew_by = std::min(renew_by, verdict.renew_by_unix_s);
  }
  if (!files.ok()) return result;
  SSL_CTX_set_verify(context.get(), SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  SSL_CTX_set_max_cert_list(context.get(), static_cast<long>(kLinkCertificateBytesMax));
  result.certificates = std::make_shared<const LinkCertificates>(
      LinkCertificates{std::move(context), first_end, renew_by});
  return result;
}

std::string trust_fault(long error, std::string_view whose) {
  const std::string start(whose);
  switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return start + " has expired, or a CA above it has: renew it";
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return start + " is not valid yet: compare the clocks of the machines";
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
      return start +
             " comes from no CA in this node's tls_ca_file: all nodes need certificates of "
             "the CAs that all name, and the CAs in between behind their own in "
             "tls_cert_file";
    case X509_V_ERR_INVALID_PURPOSE:
      return start +
             " is made for something else: it, and the CAs above it, must be allowed for "
             "servers and for clients (extendedKeyUsage = serverAuth, clientAuth)";
    default:
      return start + " is not accepted: " + X509_verify_cert_error_string(error);
  }
}

}  // namespace azimuth
