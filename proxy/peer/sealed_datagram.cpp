#include "proxy/peer/sealed_datagram.h"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <bitset>
#include <cstring>
#include <list>
#include <map>
#include <unordered_map>
#include <utility>

#include "conf/names.h"
#include "conf/result.h"
#include "health/base/lookup.h"
#include "health/base/wire.h"
#include "proxy/net/openssl.h"

namespace azimuth {
namespace {

constexpr char kVersion = 1;
constexpr std::size_t kSessionBytes = 16;
constexpr std::size_t kMarkBytes = 2;
constexpr std::size_t kCounterBytes = 8;
constexpr std::size_t kTagBytes = 16;
constexpr std::size_t kHeadBytes = 1 + kSessionBytes + kCounterBytes;
static_assert(kHeadBytes + kTagBytes == kDatagramSealBytes);
static_assert(SealedDatagrams::kRandomBytes + 2 * kMarkBytes == kSessionBytes);

constexpr Duration kLineEvery = seconds(60);

constexpr std::array<std::string_view, kDatagramFaults> kFaultNames = {
    "accepted",      "malformed", "other_version", "wrong_key",
    "other_cluster", "forged",    "replayed",      "rationed"};
constexpr std::array<std::string_view, kDatagramFaults> kExplanations = {
    "accepted",
    "it is not from azimuth: something else sends to peer.address",
    "its format is of another release: bring both nodes to the same one",
    "its sender has another cluster key: every node needs the same key_file",
    "its sender has this cluster's key and another cluster.name: give each cluster its own key",
    "it does not authenticate: it was altered, or made up",
    "it had arrived before, or is too old to tell",
    "too many nodes appeared at once"};

using Cipher = EVP_CIPHER_CTX*;
using OwnedCipher = std::unique_ptr<EVP_CIPHER_CTX, Free<EVP_CIPHER_CTX_free>>;

const unsigned char* bytes_of(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}
unsigned char* bytes_of(std::string& text) { return reinterpret_cast<unsigned char*>(text.data()); }

// Encrypts or decrypts `in` to `out`, as `cipher` was made to. `datagram` begins with the head,
// which holds the nonce and is authenticated together with the cluster's name.
bool run_cipher(Cipher cipher, std::string_view datagram, std::string_view cluster,
                std::string_view in, unsigned char* out) {
  std::array<unsigned char, 12> nonce{};
  std::memcpy(&nonce[nonce.size() - kCounterBytes], &datagram[1 + kSessionBytes], kCounterBytes);
  const auto update = [cipher](unsigned char* to, std::string_view from) {
    int size = 0;
    return EVP_CipherUpdate(cipher, to, &size, bytes_of(from), static_cast<int>(from.size())) == 1;
  };
  return EVP_CipherInit_ex(cipher, nullptr, nullptr, nullptr, nonce.data(), -1) == 1 &&
         update(nullptr, datagram.substr(0, kHeadBytes)) && update(nullptr, cluster) &&
         update(out, in);
}

// The counters of a session that have been seen: the highest, and which of those just below it.
class ReplayWindow {
 public:
  bool fresh(std::uint64_t counter) const {
    if (counter > highest_) return true;
    return highest_ - counter < kReplayWindow && !seen_[counter % kReplayWindow];
  }
  // Only once the datagram has proved authentic: else anybody could move the window on.
  void mark(std::uint64_t counter) {
    if (counter > highest_) {
      const std::uint64_t steps = counter - highest_;
      if (steps >= kReplayWindow) {
        seen_.reset();
      } else {
        for (std::uint64_t i = 1; i <= steps; ++i) seen_.reset((highest_ + i) % kReplayWindow);
      }
      highest_ = counter;
    }
    seen_.set(counter % kReplayWindow);
  }

 private:
  std::bitset<kReplayWindow> seen_;
  std::uint64_t highest_ = 0;
};

struct SenderSession {
  std::string id;
  OwnedCipher cipher;
  ReplayWindow window;
  std::string key;  // its id
};

struct SealingKey {
  SecretKey root;
  std::string own_session;
  OwnedCipher own_cipher;
  std::uint64_t counter = 0;
};

OwnedCipher make_cipher(const SecretKey& root, std::string_view session, bool sealing) {
  const SecretKey key = derive_key(root, "session", session);
  OwnedCipher cipher(EVP_CIPHER_CTX_new());
  AZIMUTH_CHECK(cipher != nullptr);
  AZIMUTH_CHECK(EVP_CipherInit_ex(cipher.get(), EVP_aes_256_gcm(), nullptr, bytes_of(key.view()),
                                  nullptr, sealing ? 1 : 0) == 1);
  return cipher;
}

}  // namespace

std::string_view to_string(DatagramFault fault) { return name_of(kFaultNames, fault); }
std::string_view explain(DatagramFault fault) { return name_of(kExplanations, fault); }

struct SealedDatagrams::Machine {
  using Sessions = std::list<SenderSession>;  // the last heard from first

  std::map<std::string, SealingKey, std::less<>> keys;  // by id
  std::string cluster;
  Sessions sessions;
  std::unordered_map<std::string_view, Sessions::iterator> by_id;  // keys point into the sessions
  double ration = kDatagramNewSessionsPerSecond;
  Instant ration_at{};
  std::array<Instant, kDatagramFaults> next_line{};

  static std::string mark(const SecretKey& root, std::string_view random, std::string_view what) {
    const auto digest =
        keyed_digest(root.view(), std::string(what).append(1, '\0').append(random).append(1, '\0'));
    return {reinterpret_cast<const char*>(digest.data()), kMarkBytes};
  }
  std::string cluster_mark(const SecretKey& root, std::string_view random) const {
    return mark(root, random, "cluster " + cluster);
  }

  // Finds the key whose marks the session bears.
  DatagramFault find_key(std::string_view session, std::string& id) const {
    const std::string_view random = session.substr(0, kRandomBytes);
    DatagramFault fault = DatagramFault::kWrongKey;
    for (const auto& [name, key] : keys) {
      if (session.substr(kRandomBytes, kMarkBytes) != mark(key.root, random, "key")) continue;
      fault = DatagramFault::kOtherCluster;
      if (session.substr(kRandomBytes + kMarkBytes) != cluster_mark(key.root, random)) continue;
      id = name;
      return DatagramFault::kNone;
    }
    return fault;
  }

  // What an unknown session shows before any key is made for it.
  DatagramFault look_at(Instant now, std::string_view session, std::string& key) {
    const DatagramFault fault = find_key(session, key);
    if (fault != DatagramFault::kNone) return fault;
    const Duration since = std::max(Duration{}, now - ration_at);
    ration_at = now;
    ration = std::min<double>(
        kDatagramNewSessionsPerSecond,
        ration + static_cast<double>(since.ms) * kDatagramNewSessionsPerSecond / 1000);
    if (ration < 1) return DatagramFault::kRationed;
    --ration;
    return DatagramFault::kNone;
  }

  bool decrypt(Cipher cipher, std::string_view datagram, std::string& text) const {
    const std::string_view sealed =
        datagram.substr(kHeadBytes, datagram.size() - kHeadBytes - kTagBytes);
    std::string tag(datagram.substr(datagram.size() - kTagBytes));
    text.resize(sealed.size());
    int size = 0;
    return run_cipher(cipher, datagram, cluster, sealed, bytes_of(text)) &&
           EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, kTagBytes, tag.data()) == 1 &&
           EVP_DecryptFinal_ex(cipher, bytes_of(text) + text.size(), &size) == 1;
  }

  DatagramFault open(Instant now, std::string_view datagram, std::string& text, std::string& key) {
    if (datagram.size() < kDatagramSealBytes || datagram.size() > kLargeProbeBytesMax)
      return DatagramFault::kMalformed;
    // A later release keeps the version's place.
    if (datagram[0] != kVersion) return DatagramFault::kOtherVersion;
    const std::string_view id = datagram.substr(1, kSessionBytes);
    const std::uint64_t number = read_big_endian(datagram.substr(1 + kSessionBytes, kCounterBytes));
    const auto known = by_id.find(id);
    if (known != by_id.end()) {
      SenderSession& session = *known->second;
      if (!session.window.fresh(number)) return DatagramFault::kReplayed;
      if (!decrypt(session.cipher.get(), datagram, text)) return DatagramFault::kForged;
      session.window.mark(number);
      key = session.key;
      sessions.splice(sessions.begin(), sessions, known->second);
      return DatagramFault::kNone;
    }
    const DatagramFault fault = look_at(now, id, key);
    if (fault != DatagramFault::kNone) return fault;
    SenderSession session{std::string(id), make_cipher(keys.at(key).root, id, false), {}, key};
    if (!decrypt(session.cipher.get(), datagram, text)) return DatagramFault::kForged;
    session.window.mark(number);
    if (sessions.size() == kDatagramSessionsMax) {
      by_id.erase(sessions.back().id);
      sessions.pop_back();
    }
    sessions.push_front(std::move(session));
    by_id.emplace(sessions.front().id, sessions.begin());
    return DatagramFault::kNone;
  }
};

SealedDatagrams::SealedDatagrams(const SecretKey& datagram_key, std::string_view cluster,
                                 std::string_view random, std::string_view id)
    : machine_(std::make_unique<Machine>()) {
  machine_->cluster = cluster;
  add_key(datagram_key, random, id);
}

void SealedDatagrams::add_key(const SecretKey& datagram_key, std::string_view random,
                              std::string_view id) {
  AZIMUTH_CHECK(random.size() == kRandomBytes);
  if (machine_->keys.contains(id)) return;
  SealingKey& key = machine_->keys[std::string(id)];
  key.root = datagram_key;
  key.own_session = std::string(random) + Machine::mark(key.root, random, "key") +
                    machine_->cluster_mark(key.root, random);
  key.own_cipher = make_cipher(key.root, key.own_session, true);
}

void SealedDatagrams::keep_keys(const KeyList& kept) {
  Machine& machine = *machine_;
  std::erase_if(machine.keys,
                [&](const auto& each) { return !find_by(kept, &ClusterKeys::id, each.first); });
  const auto orphaned = [&](const SenderSession& each) { return !machine.keys.contains(each.key); };
  std::erase_if(machine.by_id, [&](const auto& each) { return orphaned(*each.second); });
  machine.sessions.remove_if(orphaned);
}

SealedDatagrams::~SealedDatagrams() = default;

std::string SealedDatagrams::seal(std::string_view text, std::string_view id) {
  Machine& machine = *machine_;
  const auto found = machine.keys.find(id);
  AZIMUTH_CHECK(found != machine.keys.end());
  SealingKey& key = found->second;
  std::string datagram(kHeadBytes + text.size() + kTagBytes, '\0');
  datagram[0] = kVersion;
  std::memcpy(datagram.data() + 1, key.own_session.data(), kSessionBytes);
  write_big_endian(datagram.data() + 1 + kSessionBytes, kCounterBytes, ++key.counter);
  Cipher cipher = key.own_cipher.get();
  unsigned char* out = bytes_of(datagram) + kHeadBytes;
  int size = 0;
  const bool done =
      run_cipher(cipher, datagram, machine.cluster, text, out) &&
      EVP_EncryptFinal_ex(cipher, out + text.size(), &size) == 1 &&
      EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, kTagBytes, out + text.size()) == 1;
  AZIMUTH_CHECK(done);
  return datagram;
}

SealedDatagrams::Opened SealedDatagrams::open(Instant now, std::string_view datagram) {
  Opened opened;
  opened.fault = machine_->open(now, datagram, opened.text, opened.key);
  const auto fault = static_cast<std::size_t>(opened.fault);
  ++counters_.opened[fault];
  if (opened.fault == DatagramFault::kNone) return opened;
  opened.text.clear();
  opened.worth_a_line = now >= machine_->next_line[fault];
  if (opened.worth_a_line) machine_->next_line[fault] = now + kLineEvery;
  return opened;
}

std::size_t SealedDatagrams::sessions() const { return machine_->sessions.size(); }

}  // namespace azimuth
