#include "proxy/group/key/key_change.h"

#include <openssl/crypto.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "health/leadership/choice.h"
#include "proxy/base/log.h"
#include "proxy/base/random.h"

namespace azimuth {
namespace {

constexpr std::size_t kAskedForKeysPerTickMax = 64;
constexpr std::size_t kLackingNamedMax = 8;

// The file former.keys is encrypted like a datagram, with a key derived for this purpose alone.
SealedDatagrams former_keys_seal(const ClusterKeys& key) {
  return {derive_key(key.root, "azimuth former keys v1"), saved::kFormerKeys.name,
          random_bytes(SealedDatagrams::kRandomBytes)};
}

// Returns the cipher for saved passwords. The name "cluster.config" is an input to the encryption
// on purpose, even for passwords that are saved in other files. Changing this input would make the
// existing passwords unreadable.
SealedDatagrams password_seal(const ClusterKeys& key) {
  return {derive_key(key.root, "azimuth redis password v1"), saved::kConfig.name,
          random_bytes(SealedDatagrams::kRandomBytes)};
}

std::vector<std::string> ids_of(const KeyList& keys) {
  std::vector<std::string> ids(keys.size());
  std::ranges::transform(keys, ids.begin(), &ClusterKeys::id);
  return ids;
}

}  // namespace

KeyList load_former_keys(const StateFile& file, const KeyList& in_file) {
  const std::string sealed = file.read(saved::kFormerKeys);
  KeyList former;
  for (const ClusterKeys& key : in_file) {
    std::string text = former_keys_seal(key).open({}, sealed).text;
    for (std::size_t at = 0; at + SecretKey::kBytes <= text.size(); at += SecretKey::kBytes) {
      SecretKey root;
      std::memcpy(root.data(), text.data() + at, SecretKey::kBytes);
      former.push_back(keys_of(root));
    }
    OPENSSL_cleanse(text.data(), text.size());
  }
  return former;
}

KeyChange::KeyChange(Messenger& messenger, const StateFile& file, const Electorate& electorate)
    : messenger_(messenger),
      ring_(messenger.ring()),
      file_(file),
      electorate_(electorate),
      in_force_(std::make_shared<const KeysInForce>(ring_.in_force())) {}

config::Cipher KeyChange::cipher(std::function<void()> reseal) {
  watch(
      [reseal = std::move(reseal), id = in_force_->accepted.front().id](const auto& keys) mutable {
        if (std::exchange(id, keys->accepted.front().id) != keys->accepted.front().id) reseal();
      });
  return {[this](std::string_view text) {
            return password_seal(in_force_->accepted.front()).seal(text);
          },
          [this](std::string_view sealed) -> std::optional<std::string> {
            for (const ClusterKeys& key : in_force_->accepted) {
              SealedDatagrams::Opened opened = password_seal(key).open({}, sealed);
              if (opened.fault == DatagramFault::kNone) return std::move(opened.text);
            }
            return std::nullopt;
          }};
}

void KeyChange::set_file(Instant now, KeyList in_file, Duration limit) {
  if (!ring_.set_file(now, std::move(in_file))) return;
  log_info("key_read", {{"key", listed(ring_.ids_in_file())},
                        {"still_accepted", listed(ids_of(ring_.former()))}});
  messenger_.take_keys();
  save();
  on_tick(now, limit);
}

// Lists the other nodes for the key ring. A key change waits for every live node. The change also
// waits for voters that are down, since they may come back with the old key file.
std::vector<KeyRing::Node> KeyChange::nodes() const {
  const Gossip& gossip = messenger_.gossip();
  std::vector<KeyRing::Node> all;
  for (const NodeRecord* each : gossip.nodes()) {
    const bool alive = each->lives();
    // A sidecar (client node) does not know the set of voters, so it relies on gossip.
    const bool votes = electorate_.version > 0 ? electorate_.has(each->id) : each->wants_vote;
    all.push_back({each->id, each->address, each->boot, alive, alive || votes});
  }
  for (const std::string& voter : electorate_.voters) {
    if (voter != gossip.self().id && gossip.find(voter) == nullptr) {
      all.push_back({voter, "", 0, false, true});
    }
  }
  return all;
}

void KeyChange::on_tick(Instant now, Duration limit) {
  const std::vector<KeyRing::Node> others = nodes();
  const bool alone = electorate_.voters == std::vector{messenger_.gossip().self().id};
  const KeyList retired = ring_.on_tick(now, others, alone, limit);
  if (KeysInForce fresh = ring_.in_force(); fresh != *in_force_) {
    in_force_ = std::make_shared<const KeysInForce>(std::move(fresh));
    for (const Watcher& watcher : watchers_) watcher(in_force_);
  }
  if (!retired.empty()) {
    log_event(ring_.lacking().empty() ? LogLevel::kInfo : LogLevel::kWarn, "key_retired",
              {{"key", listed(ids_of(retired))}, {"shut_out", listed(ring_.lacking())}});
    messenger_.take_keys();
  }
  if (!retired.empty() || unsaved_) save();
  if (ring_.keys().size() == 1) return;
  for (std::size_t i = 0; i < std::min(others.size(), kAskedForKeysPerTickMax); ++i) {
    const KeyRing::Node& node = others[next_asked_++ % others.size()];
    if (node.alive) send_notice(node.address, true);
  }
}

void KeyChange::send_notice(std::string_view address, bool asks) {
  const KeyNotice notice{asks, messenger_.gossip().self().boot, ring_.ids_in_file()};
  messenger_.send(DatagramKind::kKeys, address, encode(notice));
}

void KeyChange::on_notice(Instant now, std::string_view from, const Envelope& envelope) {
  const std::optional<KeyNotice> notice = decode_key_notice(envelope.body);
  if (!notice) return;
  const NodeRecord* const sender = messenger_.gossip().find(envelope.sender);
  const std::string_view address = sender != nullptr ? sender->address : from;
  ring_.on_notice(now, address, *notice);
  if (notice->asks) send_notice(address, false);
}

void KeyChange::save() {
  std::string text;
  text.reserve(KeyRing::kFormerMax * SecretKey::kBytes);
  for (const ClusterKeys& key : ring_.former()) text += key.root.view();
  const std::string sealed = text.empty() ? "" : former_keys_seal(ring_.keys().front()).seal(text);
  OPENSSL_cleanse(text.data(), text.size());
  const Outcome saved = file_.replace(saved::kFormerKeys, sealed);
  if (!saved.ok() && !unsaved_) log_error("key_not_saved", {{"reason", saved.error().message}});
  unsaved_ = !saved.ok();
}

void KeyChange::describe(NodeReport& report) const {
  report.cluster->keys = ring_.ids_in_file();
  report.cluster->former_keys = ids_of(ring_.former());
  std::vector<std::string> lacking = ring_.lacking();
  std::string why;
  if (!report.cluster->former_keys.empty() && !lacking.empty()) {
    if (lacking.size() > kLackingNamedMax) {
      const std::size_t more = lacking.size() - kLackingNamedMax;
      lacking.resize(kLackingNamedMax);
      lacking.push_back(std::to_string(more) + " more");
    }
    why = "the old cluster key is still accepted: waiting for the new one at " + listed(lacking);
  } else if (!report.primary && messenger_.hears_other_key()) {
    why = "datagrams arrive under another cluster key: every node needs the same key_file";
  } else if (report.cluster->keys.size() > 1) {
    why = "key_file holds two keys: take the old one out when all nodes have the new one";
  }
  report.why.add(coded(WhyCode::kClusterKey, why));
}

}  // namespace azimuth
