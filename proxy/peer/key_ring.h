// KeyRing holds the cluster keys that a node accepts, and chooses the key to use with each peer.
// Normally there is one key. During a key change, the ring holds the keys in the key file, and the
// "former" keys that were recently removed from that file.
//
// Invariants: a key change waits for every live node and every voter (the "awaited" nodes). A
// former key is dropped kRetireAfter after all these nodes have a new key in their key files, or
// when the operator's time limit has passed. Nodes are identified by address, and at most 2 *
// kGossipNodesMax are tracked. Pure; owned by the control thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth {

// A datagram that lists the keys in the sender's key file. Older releases ignore it.
struct KeyNotice {
  bool asks = false;  // the receiver should reply with its own KeyNotice
  std::uint64_t boot = 0;
  std::vector<std::string> in_file;  // the ClusterKeys::id of each key in the file
};
std::string encode(const KeyNotice& notice);
std::optional<KeyNotice> decode_key_notice(std::string_view bytes);

// An immutable snapshot of the ring, for workers and other code that encrypts with the cluster key.
struct KeysInForce {
  // The keys that this node accepts. There is at least one. Sign and encrypt with the first key,
  // which all nodes have. Try every key when reading.
  KeyList accepted;
  // Maps a node's address to the id of the key for links to that node. Nodes that use
  // accepted.front() have no entry.
  std::map<std::string, std::string, std::less<>> by_address;
  // Recently retired keys. Links and datagrams reject them, but client sessions may still hold
  // tokens that were signed with these keys.
  KeyList retired;

  friend bool operator==(const KeysInForce&, const KeysInForce&) = default;
};

class KeyRing {
 public:
  static constexpr std::size_t kFormerMax = 2;
  // A former key stays accepted for this long after all nodes have the new key. That leaves time
  // for datagrams and handshakes that still use the former key, and for every node to repeat its
  // KeyNotice.
  static constexpr Duration kRetireAfter = seconds(10);
  static constexpr Duration kTokensOutlive = seconds(3600);

  // Describes another node of the cluster. Former keys stay accepted until every `awaited` node has
  // a new key.
  struct Node {
    std::string id, address;
    std::uint64_t boot = 0;
    bool alive = false;
    bool awaited = false;
  };

  // `in_file` must not be empty. `former` is the result of former() from before a restart.
  KeyRing(KeyList in_file, const KeyList& former, Instant now);

  // Sets the keys read from the key file. Returns false if they have not changed.
  bool set_file(Instant now, KeyList in_file);
  // Call when a valid datagram encrypted with the key `id` has arrived from `address`.
  void on_heard(Instant now, std::string_view address, std::string_view id);
  void on_notice(Instant now, std::string_view address, KeyNotice notice);
  // Call about once a second. `alone` means that the cluster needs no other node, so keys may be
  // retired although no peer is known. `limit` is the longest life of a former key, or 0 for no
  // limit. Returns the keys that this call has retired.
  KeyList on_tick(Instant now, const std::vector<Node>& nodes, bool alone, Duration limit);

  // Returns all accepted keys: first those in the key file, then the former keys.
  const KeyList& keys() const { return keys_; }
  KeyList former() const;
  std::vector<std::string> ids_in_file() const;
  // Returns the id of the first key in keys() that the node at `address` is known to have, or an
  // empty string if there is none.
  std::string_view key_for(std::string_view address) const;
  // Returns the ids of the nodes that delay a key change. At the last on_tick(), they were not
  // known to have any key from this node's key file.
  const std::vector<std::string>& lacking() const { return lacking_; }
  KeysInForce in_force() const;

 private:
  struct Peer {
    std::string last_key;  // the id of the key that encrypted the peer's last datagram
    Instant heard{};
    std::optional<KeyNotice> notice;
  };

  Peer* peer_at(std::string_view address);
  bool has(std::string_view address, std::string_view id) const;
  bool accepts(std::string_view id) const;
  void forget_stale(Instant now, const std::vector<Node>& nodes);
  void choose_common(const std::vector<Node>& nodes);

  KeyList keys_;
  std::size_t in_file_;  // how many keys at the front of `keys_` are from the key file
  std::string common_;   // the id of the last key that all awaited nodes had
  KeyList retired_;
  Instant changed_at_, retired_at_{};
  Instant all_have_since_ = kNever;
  std::vector<std::string> lacking_;
  std::map<std::string, Peer, std::less<>> peers_;  // what is known of each peer's keys, by address
};

}  // namespace azimuth
