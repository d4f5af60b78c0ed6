// What stands between a link's bytes and its socket's: TLS 1.3 with the links' key; or, where the
// settings say so, TLS 1.3 with certificates, or plain text, both after a proof of the same key.
//
// Invariants: read() gives nothing and write() may not be called before the other side has proved
// its knowledge of the key (state kOpen); a side that fails to gets no answer but what TLS says by
// itself: an alert and, where there are certificates, ours. No tickets, no early data; keys are
// renewed long before AES-GCM's bound on the records of one key (RFC 8446, 5.5). No I/O: bytes in,
// bytes out. Owned by one worker.
#pragma once

#include <openssl/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth {

struct LinkCertificates;

// HMAC-SHA256.
std::string link_mac(std::string_view key, std::string_view text);

class SecureChannel {
 public:
  enum class State : std::uint8_t { kHandshake, kOpen, kFailed };

  using Keys = std::vector<std::string>;  // the opener's first

  // `keys` outlive the channel.
  SecureChannel(const Keys& keys, bool opener) : keys_(keys), opener_(opener) {}
  virtual ~SecureChannel() = default;
  // Bytes from the socket, to be read() before the next are given; they stay the caller's.
  virtual void receive(std::string_view wire) = 0;
  // Goes on with the handshake; then the other side's bytes. 0: nothing more for now.
  virtual std::size_t read(char* to, std::size_t size) = 0;
  // Adds to wire(). Only while kOpen.
  virtual void write(std::string_view plain) = 0;
  // Encrypts with a fresh key from here on. write() does it by itself where it is due.
  virtual void renew_key() {}

  // What is to be sent, from the front.
  std::string_view wire() const { return std::string_view(wire_).substr(wire_sent_); }
  void sent(std::size_t n);
  // Gives back the memory that traffic needs, which idle links by the thousand do not.
  virtual void shrink();

  // Once kOpen: the key that the other side has proved, and bytes that only this channel has, the
  // same at both its ends.
  std::string_view key() const { return keys_[key_]; }
  virtual std::string binding() const = 0;

  State state() const { return state_; }
  const std::string& why() const { return why_; }
  // Whether the channel has failed because the two sides could not agree on a cluster key.
  bool failed_over_key() const { return failed_over_key_; }

 protected:
  static constexpr std::size_t kProofBytes = 32;

  void fail(std::string_view why);
  void fail_over_key(std::string_view why);
  // A side proves that it knows key() by a MAC of `prefix`, its role and binding().
  std::string proof(const std::string& prefix, bool of_opener) const;
  // Whether `heard`, of kProofBytes, is the other side's proof. An acceptor tries all its keys.
  bool accept_proof(const std::string& prefix, std::string_view heard);

  const Keys& keys_;
  std::size_t key_ = 0;  // the one of keys_ that is being tried, or has been proved
  const bool opener_;
  std::string wire_;
  std::size_t wire_sent_ = 0;
  State state_ = State::kHandshake;
  bool failed_over_key_ = false;
  std::string why_;
};

// What the channels of a worker have in common. Outlives them.
class SecureChannelMaker {
 public:
  // `psk`: 32 bytes. An opener uses that one; an acceptor takes the `others` too. With
  // `certificates`, TLS is by them on both sides, and the key is proved inside it. `plaintext`
  // overrides them.
  explicit SecureChannelMaker(std::string_view psk, SecureChannel::Keys others = {},
                              bool plaintext = false,
                              std::shared_ptr<const LinkCertificates> certificates = nullptr);
  ~SecureChannelMaker();  // wipes the keys
  // `opener`: the side that connected. Its first bytes are in wire() at once.
  std::unique_ptr<SecureChannel> make(bool opener) const;

 private:
  SecureChannel::Keys keys_;
  const bool plaintext_;
  const std::shared_ptr<const LinkCertificates> certificates_;
  std::shared_ptr<SSL_CTX> psk_context_;  // only for TLS without certificates
};

}  // namespace azimuth
