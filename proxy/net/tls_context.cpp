#include "proxy/net/tls_context.h"

#include <openssl/x509v3.h>

#include <array>
#include <set>

#include "conf/fingerprint.h"
#include "conf/limits.h"
#include "proxy/net/openssl.h"
#include "proxy/net/pem_files.h"
#include "proxy/net/static_binary.h"

namespace azimuth {
namespace {

// Only ciphers with forward secrecy and authenticated encryption are allowed. They are listed with
// the fastest first.
constexpr const char* kTls12Ciphers = "ECDHE+AESGCM+AES128:ECDHE+AESGCM:ECDHE+CHACHA20";
constexpr const char* kTls13Ciphers =
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
constexpr unsigned char kSessionIdContext[] = "azimuth";
constexpr size_t kTicketServersMax = 256;

TlsContext::Contents new_contents(const SSL_METHOD* method) {
  SSL_CTX* const context = SSL_CTX_new(method);
  AZIMUTH_CHECK(context != nullptr);
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_ciphersuites(context, kTls13Ciphers);
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
  // The first option frees the buffers of an idle connection. The second lets OpenSSL read a
  // record's header and body with one recv instead of two.
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_read_ahead(context, 1);
  // Turn off OpenSSL's session cache. Sessions are resumed with tickets instead, which the client
  // stores.
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  return {{context, SSL_CTX_free}, {}, 0, {}, {}};
}

// Ignores a session ticket whose client certificate has expired. A resumed handshake verifies
// nothing and yields a fresh ticket, so the client could otherwise keep reconnecting for ever.
SSL_TICKET_RETURN judge_ticket(SSL* ssl, SSL_SESSION* session, const unsigned char*, size_t,
                               SSL_TICKET_STATUS status, void*) {
  if (status != SSL_TICKET_SUCCESS && status != SSL_TICKET_SUCCESS_RENEW) {
    return SSL_TICKET_RETURN_IGNORE_RENEW;
  }
  const X509* const peer = SSL_SESSION_get0_peer(session);
  if (peer != nullptr && X509_cmp_current_time(X509_get0_notAfter(peer)) <= 0) {
    return SSL_TICKET_RETURN_IGNORE_RENEW;
  }
  return SSL_version(ssl) == TLS1_3_VERSION ? SSL_TICKET_RETURN_USE_RENEW : SSL_TICKET_RETURN_USE;
}

TlsContext::Contents new_server_contents() {
  TlsContext::Contents contents = new_contents(TLS_server_method());
  SSL_CTX* const context = contents.openssl.get();
  SSL_CTX_set_cipher_list(context, kTls12Ciphers);
  SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
  SSL_CTX_set_num_tickets(context, 1);
  SSL_CTX_set_session_ticket_cb(context, nullptr, judge_ticket, nullptr);
  SSL_CTX_set_session_id_context(context, kSessionIdContext, sizeof kSessionIdContext);
  SSL_CTX_set_max_cert_list(context, static_cast<long>(kLinkCertificateBytesMax));
  return contents;
}

void verify_peer(SSL_CTX* context, bool required) {
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | (required ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0),
                     nullptr);
}

using Fingerprints = std::set<std::string>;

int verify_by_fingerprint(X509_STORE_CTX* store, void* trusted) {
  const std::string seen = fingerprint_of(X509_STORE_CTX_get0_cert(store));
  if (static_cast<Fingerprints*>(trusted)->contains(seen) || X509_verify_cert(store) == 1) return 1;
  X509_STORE_CTX_set_error(store, X509_V_ERR_APPLICATION_VERIFICATION);
  return 0;
}

void free_fingerprints(void*, void* trusted, CRYPTO_EX_DATA*, int, long, void*) {
  delete static_cast<Fingerprints*>(trusted);
}

// Makes `context` accept the certificates with these fingerprints, whatever their names, dates and
// issuers. Other certificates must come from a trusted CA, or fail with
// X509_V_ERR_APPLICATION_VERIFICATION. The context owns the list, because a handshake may still
// need it after a reload.
void trust_fingerprints(SSL_CTX* context, const std::vector<std::string>& written) {
  static const int slot = SSL_CTX_get_ex_new_index(0, nullptr, nullptr, nullptr, free_fingerprints);
  auto* const trusted = new Fingerprints;
  AZIMUTH_CHECK(SSL_CTX_set_ex_data(context, slot, trusted) == 1);
  for (const std::string& each : written) trusted->insert(plain_fingerprint(each));
  SSL_CTX_set_cert_verify_callback(context, verify_by_fingerprint, trusted);
}

// Rejects azimuth's own certificate if it is expired or not valid yet, and copies its dates into
// `contents`. The chain is not verified here, because only the peer knows which CAs it trusts.
void take_checked_dates(PemFiles& files, TlsContext::Contents& contents) {
  if (!files.ok()) return;
  const PemFiles::Verdict verdict = files.check_dates();
  if (verdict.error == X509_V_ERR_CERT_HAS_EXPIRED) {
    files.reject("holds a certificate that has expired: renew it");
  } else if (verdict.error != X509_V_OK) {
    files.reject("holds a certificate that is not valid yet: check this machine's clock");
  }
  contents.ends_unix_s = verdict.ends_unix_s;
  contents.renew_by_unix_s = verdict.renew_by_unix_s;
}

std::shared_ptr<TlsContext> read_listener(const SettingsResult& settings, size_t index,
                                          std::vector<SettingsError>& errors) {
  const ListenSettings& listen = settings.settings.listen[index];
  if (listen.tls_cert_file.empty()) return nullptr;
  TlsContext::Contents contents = new_server_contents();
  SSL_CTX* const context = contents.openssl.get();
  PemFiles files(context, settings, "listen." + std::to_string(index), errors);
  files.present(listen.tls_cert_file, listen.tls_key_file);
  take_checked_dates(files, contents);
  if (!listen.tls_ca_file.empty()) {
    files.trust(listen.tls_ca_file);
    verify_peer(context, listen.tls_client_auth == TlsClientAuth::kRequired);
  }
  return std::make_shared<TlsContext>(std::move(contents));
}

std::shared_ptr<TlsContext> read_redis(const SettingsResult& settings, const RedisSettings& redis,
                                       const char* section, std::vector<SettingsError>& errors) {
  TlsContext::Contents contents = new_contents(TLS_client_method());
  SSL_CTX* const context = contents.openssl.get();
  PemFiles files(context, settings, section, errors);
  if (!redis.tls_cert_file.empty()) {
    files.present(redis.tls_cert_file, redis.tls_key_file);
    take_checked_dates(files, contents);
  }
  if (!redis.tls_ca_file.empty()) {
    files.trust(redis.tls_ca_file);
  } else if (redis.tls_fingerprints.empty()) {
    trust_system_cas(context);
  }
  if (!redis.tls_fingerprints.empty()) trust_fingerprints(context, redis.tls_fingerprints);
  verify_peer(context, true);
  contents.tickets = std::make_shared<TlsTickets>();
  contents.server_name = redis.tls_server_name;
  return std::make_shared<TlsContext>(std::move(contents));
}

std::shared_ptr<TlsContext> read_tunnel(const SettingsResult& settings, const RedisSettings& redis,
                                        std::vector<SettingsError>& errors) {
  if (redis.tls_cert_file.empty() || redis.tls_ca_file.empty()) return nullptr;
  TlsContext::Contents contents = new_server_contents();
  SSL_CTX* const context = contents.openssl.get();
  PemFiles files(context, settings, "redis", errors);
  files.present(redis.tls_cert_file, redis.tls_key_file);
  files.trust(redis.tls_ca_file);
  if (!files.ok() || files.verify("ssl_server").error != X509_V_OK) return nullptr;
  verify_peer(context, true);
  // REDIS: a replica presents its server certificate, unless it has a tls-client-cert-file. So
  // accept a certificate that was not issued for client authentication.
  SSL_CTX_set_purpose(context, X509_PURPOSE_ANY);
  SSL_CTX_set_num_tickets(context, 0);
  return std::make_shared<TlsContext>(std::move(contents));
}

TlsTarget target_at(const Endpoint& endpoint, const std::shared_ptr<TlsContext>& context) {
  if (!context || endpoint.kind == Endpoint::Kind::kUnix) return {};
  return {context, endpoint.host};
}

}  // namespace

// offer() and keep() both duplicate the session, because OpenSSL modifies the session object that a
// connection uses.
bool TlsTickets::offer(const std::string& server, SSL* ssl) {
  const std::lock_guard<std::mutex> lock(mutex_);
  const auto found = sessions_.find(server);
  if (found == sessions_.end() || !found->second) return false;
  const SslSession copy(SSL_SESSION_dup(found->second.get()));
  return copy && SSL_set_session(ssl, copy.get()) == 1;
}

void TlsTickets::keep(const std::string& server, const SSL* ssl) {
  const SSL_SESSION* const session = SSL_get_session(ssl);
  if (SSL_session_reused(ssl) == 1 || SSL_SESSION_is_resumable(session) != 1) return;
  const std::lock_guard<std::mutex> lock(mutex_);
  if (sessions_.size() >= kTicketServersMax) sessions_.clear();
  const auto [at, is_new] = sessions_.try_emplace(server);
  if (is_new || at->second) at->second.reset(SSL_SESSION_dup(session), SSL_SESSION_free);
}

void TlsTickets::give_up(const std::string& server) {
  const std::lock_guard<std::mutex> lock(mutex_);
  sessions_[server].reset();
}

TlsContext::Contents TlsContext::contents() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return contents_;
}

void TlsContext::renew(const TlsContext& fresh) {
  Contents contents = fresh.contents();
  const std::lock_guard<std::mutex> lock(mutex_);
  std::swap(contents_, contents);
}

TlsTarget TlsContexts::target(const Endpoint& endpoint) const {
  return target_at(endpoint, endpoint == source_address ? source : redis);
}

TlsTarget TlsContexts::sentinel_target(const Endpoint& endpoint) const {
  return target_at(endpoint, sentinels);
}

std::string fingerprint_of(const X509* certificate) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  std::array<char, std::size_t{3} * EVP_MAX_MD_SIZE> text{};
  unsigned size = 0;
  if (X509_digest(certificate, EVP_sha256(), digest.data(), &size) == 1) {
    OPENSSL_buf2hexstr_ex(text.data(), text.size(), nullptr, digest.data(), size, ':');
  }
  return text.data();
}

Result<std::shared_ptr<const TlsContext>> read_client_context(const std::string& ca_file) {
  TlsContext::Contents contents = new_contents(TLS_client_method());
  const Outcome trusted = trust_file(contents.openssl.get(), ca_file);
  if (!trusted.ok()) return system_fault(ca_file + " " + trusted.error().message);
  verify_peer(contents.openssl.get(), true);
  contents.tickets = std::make_shared<TlsTickets>();
  return std::make_shared<const TlsContext>(std::move(contents));
}

TlsContexts read_tls_contexts(const SettingsResult& settings, std::vector<SettingsError>& errors) {
  TlsContexts contexts;
  if (!settings.ok()) return contexts;
  for (size_t i = 0; i < settings.settings.listen.size(); ++i) {
    contexts.listeners.push_back(read_listener(settings, i, errors));
  }
  if (const std::optional<RedisSettings>& source = settings.settings.source) {
    contexts.source_address = source->address;
    if (source->tls) contexts.source = read_redis(settings, *source, "source", errors);
  }
  const std::optional<RedisSettings>& redis = settings.settings.redis;
  const std::optional<FollowSettings>& follow = settings.settings.follow;
  const bool to_sentinels = follow && follow->sentinel_tls;
  if (!redis || (!redis->tls && !to_sentinels)) return contexts;
  const std::shared_ptr<TlsContext> context = read_redis(settings, *redis, "redis", errors);
  if (redis->tls) contexts.redis = context;
  if (to_sentinels) contexts.sentinels = context;
  if (settings.settings.cluster && errors.empty()) {
    contexts.tunnel = read_tunnel(settings, *redis, errors);
  }
  return contexts;
}

}  // namespace azimuth
