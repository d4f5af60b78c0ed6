// TLS 1.3 as a channel: how OpenSSL meets our wire, and the proof of the cluster key inside a
// session that certificates have made. For tls.cpp and certificates.cpp alone.
//
//   opener                                   acceptor
//     TLS 1.3, certificates on both sides <->
//     MAC("opener" exporter)              ->        checked first,
//                                         <-        then answered by MAC("acceptor" exporter)
//
// The exporter (RFC 8446, 7.5) is a number of this very session, which both sides know and nobody
// else: who sits in the middle with a good certificate has two sessions, and a proof of one is
// worth nothing in the other. Owned by one worker.
#pragma once

#include <openssl/bio.h>
#include <openssl/ssl.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/net/openssl.h"
#include "proxy/peer/tls.h"

namespace azimuth {

// What all links have in common: TLS 1.3 alone, one cipher, no tickets.
SslContext make_tls_context();
BioMethod make_wire_method();

// HMAC-SHA256.
std::string link_mac(std::string_view key, std::string_view text);

// The keys of a maker's channels, the opener's first. Wiped when they go out of use.
struct ChannelKeys {
  ChannelKeys(std::string_view psk, const std::vector<std::string>& others);
  ~ChannelKeys();
  ChannelKeys(const ChannelKeys&) = delete;
  ChannelKeys& operator=(const ChannelKeys&) = delete;

  std::vector<std::string> all;
};

// By what the sides know each other. Told apart in the first message, so that a node that was set
// up the other way hears so.
enum class LinkTrust : std::uint8_t { kKey, kCertificates };
void refuse_others(SSL_CTX* context, LinkTrust trust);

class TlsChannel final : public SecureChannel {
 public:
  // `keys` outlive the channel.
  TlsChannel(SSL_CTX* context, const BIO_METHOD* method, bool opener, LinkTrust trust,
             const ChannelKeys& keys);

  void receive(std::string_view wire) override;
  std::size_t read(char* to, std::size_t size) override;
  void write(std::string_view plain) override;
  void renew_key() override;
  void shrink() override;
  std::string_view key() const override { return keys_.all[key_]; }
  std::string binding() const override;

 private:
  struct WireEnds {
    std::string_view in;
    std::string* out = nullptr;
  };
  friend BioMethod make_wire_method();
  static int wire_write(BIO* bio, const char* data, std::size_t size, std::size_t* written);
  static int wire_read(BIO* bio, char* data, std::size_t size, std::size_t* got);

  void begin(SSL_CTX* context);
  bool try_next_key();
  void go_on();
  void on_secured();
  std::string proof(bool of_opener) const;
  void take_proof();
  void put(std::string_view plain);
  void fail_by(int error);
  std::string reason_text(unsigned long code) const;

  Ssl ssl_;
  WireEnds ends_;
  const bool opener_;
  const LinkTrust trust_;
  bool secured_ = false;  // the handshake is over, and with kCertificates the proof begins
  const BIO_METHOD* const method_;
  const ChannelKeys& keys_;
  std::size_t key_ = 0;  // the one of keys_ that is being tried, or has been proved
  // The opener's first message does not say which key it is by. So an acceptor with several keys
  // keeps it until it has answered, and plays it again for each key.
  bool keeps_hello_;
  std::string hello_;
  std::string heard_proof_;
  std::uint64_t records_ = 0;
};

}  // namespace azimuth
