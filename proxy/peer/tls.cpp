#include "proxy/peer/tls.h"

#include <openssl/crypto.h>

#include <utility>

#include "proxy/peer/cluster_key.h"

namespace azimuth {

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

SecureChannelMaker::SecureChannelMaker(std::string_view psk, const SecureChannel::Keys& others,
                                       Make make)
    : keys_(others), make_(std::move(make)) {
  keys_.emplace(keys_.begin(), psk);
}

SecureChannelMaker::~SecureChannelMaker() {
  for (std::string& key : keys_) OPENSSL_cleanse(key.data(), key.size());
}

}  // namespace azimuth
