#include "proxy/peer/tls.h"

#include <openssl/crypto.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "conf/result.h"
#include "proxy/base/random.h"
#include "proxy/net/tls_engine.h"
#include "proxy/peer/certificates.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth {
namespace {

constexpr std::string_view kGreeting = "azimuth plain 1\n";
constexpr std::size_t kNumberBytes = 32;

// Links without encryption, for machines that are joined by a network that encrypts by itself. The
// key is asked for all the same: each side sends a fresh number, then the other proves that it
// knows the key by a MAC of both numbers. Nothing else is said before.
//
//   opener                            acceptor
//     "azimuth plain 1\n" number  ->
//                                 <-  "azimuth plain 1\n" number
//     MAC("opener" both)          ->                                 checked first,
//                                 <-  MAC("acceptor" both)           then answered
class PlainChannel final : public SecureChannel {
 public:
  PlainChannel(const Keys& keys, bool opener) : SecureChannel(keys, opener) {
    if (opener_) greet();
  }

  void receive(std::string_view wire) override { in_ = wire; }

  std::size_t read(char* to, std::size_t size) override {
    while (state_ == State::kHandshake && gather()) step();
    if (state_ != State::kOpen) return 0;
    const std::size_t n = std::min(size, in_.size());
    std::memcpy(to, in_.data(), n);
    in_.remove_prefix(n);
    return n;
  }

  void write(std::string_view plain) override {
    AZIMUTH_CHECK(state_ != State::kHandshake);
    if (state_ == State::kOpen) wire_ += plain;
  }

  std::string binding() const override {
    return opener_ ? own_number_ + peer_number_ : peer_number_ + own_number_;
  }

 private:
  void greet() {
    wire_ += kGreeting;
    wire_ += own_number_;
  }

  // Whether the handshake's next message is there, whole.
  bool gather() {
    const std::size_t wanted = peer_number_.empty() ? kGreeting.size() + kNumberBytes : kProofBytes;
    const std::size_t n = std::min(wanted - gathered_.size(), in_.size());
    gathered_ += in_.substr(0, n);
    in_.remove_prefix(n);
    return gathered_.size() == wanted;
  }

  void step() {
    if (peer_number_.empty()) {
      if (!gathered_.starts_with(kGreeting)) return fail("the peer does not speak plain text");
      peer_number_ = gathered_.substr(kGreeting.size());
      if (opener_) {
        wire_ += proof("", true);
      } else {
        greet();
      }
    } else {
      if (!accept_proof("", gathered_))
        return fail_over_key("the peer does not know the cluster key");
      if (!opener_) wire_ += proof("", false);
      state_ = State::kOpen;
    }
    gathered_.clear();
  }

  const std::string own_number_ = random_bytes(kNumberBytes);
  std::string peer_number_;
  std::string gathered_;
  std::string_view in_;
};

// RFC 8446 allows 2^24.5 full records a key; a link may live for months.
constexpr std::uint64_t kRecordsPerKeyMax = std::uint64_t{1} << 22U;
constexpr std::size_t kKeptHelloBytesMax = 4096;
constexpr std::string_view kExporterLabel = "EXPORTER-azimuth-link-1";
constexpr const char* kProofPrefix = "certified ";
// Says nothing of the cluster to whoever listens on the wire.
constexpr std::string_view kPskIdentity = "azimuth link 1";
constexpr std::size_t kPskBytes = 32;
constexpr unsigned char kCipherId[2] = {0x13, 0x01};  // TLS_AES_128_GCM_SHA256

SslSession psk_session(SSL* ssl) {
  const std::string_view psk = static_cast<const SecureChannel*>(SSL_get_app_data(ssl))->key();
  SslSession session(SSL_SESSION_new());
  const SSL_CIPHER* cipher = SSL_CIPHER_find(ssl, kCipherId);
  const auto* key = reinterpret_cast<const unsigned char*>(psk.data());
  if (session == nullptr || cipher == nullptr ||
      SSL_SESSION_set1_master_key(session.get(), key, psk.size()) != 1 ||
      SSL_SESSION_set_cipher(session.get(), cipher) != 1 ||
      SSL_SESSION_set_protocol_version(session.get(), TLS1_3_VERSION) != 1) {
    return nullptr;
  }
  return session;
}

int offer_psk(SSL* ssl, const EVP_MD* digest, const unsigned char** id, std::size_t* id_size,
              SSL_SESSION** out) {
  *id = reinterpret_cast<const unsigned char*>(kPskIdentity.data());
  *id_size = kPskIdentity.size();
  SslSession session = psk_session(ssl);
  if (session == nullptr) return 0;
  // After a HelloRetryRequest OpenSSL names the digest that the offer has to have.
  const bool fits = digest == nullptr || EVP_MD_get_type(digest) == NID_sha256;
  *out = fits ? session.release() : nullptr;
  return 1;
}

int find_psk(SSL* ssl, const unsigned char* id, std::size_t id_size, SSL_SESSION** out) {
  *out = nullptr;
  const std::string_view asked(reinterpret_cast<const char*>(id), id_size);
  if (asked == kPskIdentity) *out = psk_session(ssl).release();
  return 1;  // without a session there is no certificate to go on with, and the handshake ends
}

// TLS 1.3 as a channel: by the links' key alone (an external PSK), or by certificates and then a
// proof of that key:
//
//   opener                                   acceptor
//     TLS 1.3, certificates on both sides <->
//     MAC("opener" exporter)              ->        checked first,
//                                         <-        then answered by MAC("acceptor" exporter)
//
// The exporter (RFC 8446, 7.5) is a number of this very session, which both sides know and nobody
// else: who sits in the middle with a good certificate has two sessions, and a proof of one is
// worth nothing in the other.
class TlsChannel final : public SecureChannel {
 public:
  TlsChannel(SSL_CTX* context, LinkTrust trust, const Keys& keys, bool opener)
      : SecureChannel(keys, opener),
        trust_(trust),
        keeps_hello_(!opener && trust == LinkTrust::kKey && keys.size() > 1) {
    begin(context);
    if (opener) go_on();
  }

  void receive(std::string_view wire) override {
    engine_.feed(wire);
    keeps_hello_ = keeps_hello_ && hello_.size() + wire.size() <= kKeptHelloBytesMax;
    if (keeps_hello_) hello_ += wire;
  }

  std::size_t read(char* to, std::size_t size) override {
    if (state_ == State::kHandshake) go_on();
    if (state_ != State::kOpen) return 0;
    const std::size_t got = engine_.read(to, size, wire_);
    fail_with_engine();
    return got;
  }

  void write(std::string_view plain) override {
    AZIMUTH_CHECK(state_ != State::kHandshake);
    if (state_ != State::kOpen || plain.empty()) return;
    records_ += 1 + plain.size() / TlsEngine::kRecordBytes;
    if (records_ > kRecordsPerKeyMax) renew_key();
    if (!engine_.write(plain, wire_)) fail_with_engine();
  }

  void renew_key() override {
    records_ = 0;
    SSL_key_update(engine_.ssl(), SSL_KEY_UPDATE_NOT_REQUESTED);
  }

  void shrink() override {
    SecureChannel::shrink();
    SSL_free_buffers(engine_.ssl());  // allocated again by the next record; not if one is under way
  }

  std::string binding() const override {
    std::string exporter(kProofBytes, '\0');
    AZIMUTH_CHECK(SSL_export_keying_material(engine_.ssl(),
                                             reinterpret_cast<unsigned char*>(exporter.data()),
                                             exporter.size(), kExporterLabel.data(),
                                             kExporterLabel.size(), nullptr, 0, 0) == 1);
    return exporter;
  }

 private:
  void begin(SSL_CTX* context) {
    engine_.begin(context, opener_ ? TlsEngine::Side::kClient : TlsEngine::Side::kServer);
    SSL_set_app_data(engine_.ssl(), static_cast<SecureChannel*>(this));
    // Whoever answers an offered PSK by a certificate has none: with nobody to trust, no
    // certificate is good.
    if (opener_ && trust_ == LinkTrust::kKey)
      SSL_set_verify(engine_.ssl(), SSL_VERIFY_PEER, nullptr);
  }

  void go_on() {
    if (!engine_.secured()) shake_hands();
    if (engine_.secured() && state_ == State::kHandshake) take_proof();
    fail_with_engine();
  }

  void shake_hands() {
    engine_.shake_hands(wire_);
    while (engine_.end() != TlsEngine::End::kNone && keeps_hello_ && key_ + 1 < keys_.size()) {
      ++key_;
      wire_.clear();  // the alert
      begin(SSL_get_SSL_CTX(engine_.ssl()));
      engine_.feed(hello_);
      engine_.shake_hands(wire_);
    }
    keeps_hello_ = keeps_hello_ && wire_.empty() && !engine_.secured();
    if (engine_.secured()) on_secured();
  }

  // What the contexts allow is looked at once more: nothing else may ever pass.
  void on_secured() {
    const SSL* const ssl = engine_.ssl();
    AZIMUTH_CHECK(SSL_version(ssl) == TLS1_3_VERSION);
    const bool by_key = SSL_session_reused(ssl) != 0;
    if (trust_ == LinkTrust::kKey) {
      if (!by_key) return fail_over_key("the peer has not used the cluster key");
      state_ = State::kOpen;
      return;
    }
    if (by_key || SSL_get0_peer_certificate(ssl) == nullptr ||
        SSL_get_verify_result(ssl) != X509_V_OK) {
      return fail("the peer has not shown a good certificate");
    }
    if (opener_) engine_.write(proof(kProofPrefix, true), wire_);
  }

  void take_proof() {
    char bytes[kProofBytes];
    heard_proof_.append(bytes, engine_.read(bytes, kProofBytes - heard_proof_.size(), wire_));
    if (engine_.end() == TlsEngine::End::kGoodbye) {
      return fail_over_key(
          "the peer did not take the proof of the cluster key: every node needs the same key_file");
    }
    if (heard_proof_.size() < kProofBytes) return;
    if (!accept_proof(kProofPrefix, heard_proof_)) {
      engine_.say_goodbye(wire_);
      return fail_over_key(
          "the peer has a good certificate and another cluster key: every node needs the same "
          "key_file");
    }
    if (!opener_) engine_.write(proof(kProofPrefix, false), wire_);
    state_ = State::kOpen;
  }

  void fail_with_engine() {
    if (engine_.end() == TlsEngine::End::kNone || state_ == State::kFailed) return;
    if (engine_.end() == TlsEngine::End::kGoodbye) return fail("closed by the peer");
    fail_with_code(engine_.cause());
  }
  void fail_with_code(unsigned long code);

  TlsEngine engine_;
  const LinkTrust trust_;
  // The opener's first message does not say which key it is by. So an acceptor with several keys
  // keeps it until it has answered, and plays it again for each key.
  bool keeps_hello_;
  std::string hello_;
  std::string heard_proof_;
  std::uint64_t records_ = 0;
};

void TlsChannel::fail_with_code(unsigned long code) {
  constexpr const char* kEverywhere =
      ": the tls_ settings of [peer] are for every node or for none (and SIGHUP puts them in "
      "force)";
  const bool certified = trust_ == LinkTrust::kCertificates;
  const char* const plain = ERR_reason_error_string(code);
  const std::string otherwise = plain != nullptr ? plain : "TLS failed";
  if (ERR_GET_LIB(code) != ERR_LIB_SSL) return fail(otherwise);
  switch (ERR_GET_REASON(code)) {
    case SSL_R_CALLBACK_FAILED:  // check_hello() of certificates.cpp here, and the others there
    case SSL_R_TLSV1_ALERT_INSUFFICIENT_SECURITY:
    case SSL_R_TLSV1_ALERT_UNKNOWN_PSK_IDENTITY:
      return fail_over_key(
          (certified ? "this node links by certificates, the peer by the cluster key alone"
                     : "this node links by the cluster key alone, the peer by certificates") +
          std::string(kEverywhere));
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
      if (!certified)
        return fail("the peer answers with a certificate: it is no azimuth of this cluster");
      return fail(trust_fault(SSL_get_verify_result(engine_.ssl()), "the peer's certificate"));
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
      return fail("the peer has no certificate" + std::string(kEverywhere));
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
      return fail(
          "the peer says that this node's certificate, or a CA above it, has expired: renew it, "
          "or compare the clocks");
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
      return fail(certified
                      ? "the peer knows no CA of this node's certificate: its tls_ca_file lacks it"
                      : otherwise);
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
      return fail("the peer does not accept this node's certificate: its own log says why");
    case SSL_R_BINDER_DOES_NOT_VERIFY:
    case SSL_R_TLSV1_ALERT_DECRYPT_ERROR:      // the same, as the opener hears it
    case SSL_R_SSLV3_ALERT_ILLEGAL_PARAMETER:  // and from a peer with an older OpenSSL
      if (certified) return fail(otherwise);
      return fail_over_key("the peer has another cluster key: every node needs the same key_file");
    default:
      return fail(otherwise);
  }
}

}  // namespace

std::string link_mac(std::string_view key, std::string_view text) {
  const auto mac = keyed_digest(key, text);
  return {mac.begin(), mac.end()};
}

void SecureChannel::sent(std::size_t n) {
  wire_sent_ += n;
  if (wire_sent_ < wire_.size()) return;
  wire_.clear();
  wire_sent_ = 0;
}

void SecureChannel::shrink() {
  if (wire_.empty()) std::string().swap(wire_);
}

void SecureChannel::fail(std::string_view why) {
  state_ = State::kFailed;
  why_ = why;
}

void SecureChannel::fail_over_key(std::string_view why) {
  fail(why);
  failed_over_key_ = true;
}

std::string SecureChannel::proof(const std::string& prefix, bool of_opener) const {
  return link_mac(key(), prefix + (of_opener ? "opener" : "acceptor") + binding());
}

bool SecureChannel::accept_proof(const std::string& prefix, std::string_view heard) {
  while (CRYPTO_memcmp(proof(prefix, !opener_).data(), heard.data(), kProofBytes) != 0) {
    if (opener_ || key_ + 1 == keys_.size()) return false;
    ++key_;
  }
  return true;
}

SecureChannelMaker::SecureChannelMaker(std::string_view psk, SecureChannel::Keys others,
                                       bool plaintext,
                                       std::shared_ptr<const LinkCertificates> certificates)
    : keys_(std::move(others)), plaintext_(plaintext), certificates_(std::move(certificates)) {
  keys_.emplace(keys_.begin(), psk);
  if (plaintext_ || certificates_) return;
  AZIMUTH_CHECK(psk.size() == kPskBytes);
  psk_context_ = make_link_context(LinkTrust::kKey);
  SSL_CTX_set_psk_use_session_callback(psk_context_.get(), offer_psk);
  SSL_CTX_set_psk_find_session_callback(psk_context_.get(), find_psk);
}

SecureChannelMaker::~SecureChannelMaker() {
  for (std::string& key : keys_) OPENSSL_cleanse(key.data(), key.size());
}

std::unique_ptr<SecureChannel> SecureChannelMaker::make(bool opener) const {
  if (plaintext_) return std::make_unique<PlainChannel>(keys_, opener);
  SSL_CTX* const context = certificates_ ? certificates_->context.get() : psk_context_.get();
  const LinkTrust trust = certificates_ ? LinkTrust::kCertificates : LinkTrust::kKey;
  return std::make_unique<TlsChannel>(context, trust, keys_, opener);
}

}  // namespace azimuth
