// Links while the cluster key changes. A link that stands is not made anew, which would lose the
// requests on it: each side proves its new keys over it instead, by a MAC of a number that belongs
// to this link alone. A link ends once this node accepts no key that the peer has proved.
#include <openssl/crypto.h>

#include <utility>

#include "proxy/peer/link.h"
#include "proxy/peer/links.h"

namespace azimuth {
namespace {

std::vector<std::string> psks_of(const LinkSettings& settings) {
  std::vector<std::string> all = settings.other_psks;
  all.insert(all.begin(), settings.psk);
  return all;
}

std::string key_proof(std::string_view psk, bool of_opener, const SecureChannel& channel) {
  return link_mac(psk, (of_opener ? "keys of opener" : "keys of acceptor") + channel.binding());
}

}  // namespace

void use_keys(LinkSettings& settings, const KeysInForce& keys) {
  settings.psk = keys.accepted.front().link.view();
  settings.other_psks.clear();
  settings.psk_by_address.clear();
  for (const ClusterKeys& key : keys.accepted) {
    if (key.link.view() != settings.psk) settings.other_psks.emplace_back(key.link.view());
    for (const auto& [address, id] : keys.by_address) {
      if (id == key.id) settings.psk_by_address[address] = key.link.view();
    }
  }
}

void Links::set_keys(const KeysInForce& keys) {
  const std::vector<std::string> before = psks_of(settings_);
  use_keys(settings_, keys);
  if (closed_ || psks_of(settings_) == before) return;
  make_channels();
  for (Link* link : all_links()) {
    if (link->up()) link->prove_keys();
    if (link->up()) link->check_keys();
  }
}

void Links::set_certificates(std::shared_ptr<const LinkCertificates> certificates) {
  settings_.certificates = std::move(certificates);
  make_channels();
}

// A maker for each key: it opens links by that one, and accepts all.
void Links::make_channels() {
  channels_.clear();
  for (const std::string& psk : psks_of(settings_)) {
    std::vector<std::string> others = psks_of(settings_);
    std::erase(others, psk);
    channels_[psk] = settings_.plaintext ? make_plaintext(psk, others)
                     : settings_.certificates
                         ? make_certified_tls(settings_.certificates, psk, others)
                         : make_tls(psk, others);
  }
}

const std::shared_ptr<SecureChannelMaker>& Links::channels_for(const std::string& address) const {
  const auto found = settings_.psk_by_address.find(address);
  return channels_.at(found == settings_.psk_by_address.end() ? settings_.psk : found->second);
}

void Link::prove_keys() {
  std::string proofs;
  for (const std::string& psk : psks_of(links_.settings())) {
    proofs += key_proof(psk, opener_, *channel_);
  }
  put_frame(FrameType::kKeys, 0, proofs);
}

// The peer's proofs are kept, because this node may get their keys later.
void Link::check_keys() {
  const std::string& proofs = channel_->later_proofs();
  for (const std::string& psk : psks_of(links_.settings())) {
    if (psk == channel_->key()) return;
    const std::string wanted = key_proof(psk, !opener_, *channel_);
    for (std::size_t at = 0; at + wanted.size() <= proofs.size(); at += wanted.size()) {
      if (CRYPTO_memcmp(wanted.data(), proofs.data() + at, wanted.size()) == 0) return;
    }
  }
  die(LinkFault::kUnsafe, "the peer has only a cluster key that is no longer accepted");
}

}  // namespace azimuth
