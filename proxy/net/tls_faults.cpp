#include "proxy/net/tls_faults.h"

#include "proxy/base/log.h"
#include "proxy/net/openssl.h"
#include "proxy/net/socket.h"
#include "proxy/net/tls_context.h"

namespace azimuth {
namespace {

constexpr uint64_t kRefusalQuietMs = 60'000;

std::string describe_certificate(long error, const std::string& host) {
  switch (error) {
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return "is not for the host name " + host + ": set redis.tls_server_name to one of its names";
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return "has expired, or a CA above it has";
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
      return "comes from no trusted CA: see tls_ca_file";
    case X509_V_ERR_APPLICATION_VERIFICATION:
      return "is none of those in tls_fingerprints";
    default:
      return std::string("is not accepted: ") + X509_verify_cert_error_string(error);
  }
}

std::string server_fingerprint_seen(const SSL* ssl) {
  const STACK_OF(X509)* const chain = SSL_get_peer_cert_chain(ssl);
  if (SSL_is_server(ssl) == 1 || sk_X509_num(chain) < 1) return {};
  return "; its SHA-256 fingerprint is " + fingerprint_of(sk_X509_value(chain, 0));
}

}  // namespace

std::string describe_tls_fault(const TlsEngine& engine, const std::string& host) {
  using End = TlsEngine::End;
  if (engine.end() == End::kGoodbye) return "it closed the connection during the handshake";
  if (engine.end() == End::kRenegotiation) return "it tried to renegotiate, which is not allowed";
  if (engine.end() == End::kFlood) return "it sent a flood of key updates or tickets";
  const SSL* const ssl = engine.ssl();
  const unsigned long fault = engine.cause();
  std::string reason = openssl_reason(fault);
  if (const long error = SSL_get_verify_result(ssl); error != X509_V_OK) {
    return "its certificate " + describe_certificate(error, host) + server_fingerprint_seen(ssl);
  }
  switch (ERR_GET_REASON(fault)) {
    case SSL_R_WRONG_VERSION_NUMBER:
      return "it does not speak TLS";
    case SSL_R_UNSUPPORTED_PROTOCOL:
      return "it speaks neither TLS 1.2 nor 1.3";
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
      return "it has no client certificate, and one is required";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
      return "it requires a client certificate: set redis.tls_cert_file and tls_key_file";
    case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
      return "it refused the handshake: it requires a client certificate, or other ciphers";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
      return "it does not accept azimuth's certificate: " + reason;
    default:
      return reason;
  }
}

void TlsRefusalLog::add(int fd, std::string_view reason, uint64_t now_ms) {
  const std::string local = local_text(fd);
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    uint64_t& until_ms = quiet_until_ms_[local.substr(local.rfind(':') + 1).append(reason)];
    if (now_ms < until_ms) return;
    until_ms = now_ms + kRefusalQuietMs;
  }
  log_warning("tls_refused", {{"listen", local}, {"client", peer_text(fd)}, {"reason", reason}});
}

}  // namespace azimuth
