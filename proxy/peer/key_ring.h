// The cluster keys that a node accepts, and which of them it uses with whom. There is one, except
// while the key is being changed: then the keys of the key file are joined by the former ones,
// which the file held before.
//
// Invariants: a former key is kept until every awaited node has had one of the file's keys in its
// own file for kRetireAfter, or until the operator's limit. Nodes are known by their addresses, at
// most 2 * kGossipNodesMax of them. Pure; owned by the control thread.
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

// What a node says about its key file, by datagram. The last release ignores it.
struct KeyNotice {
  bool asks = false;  // the receiver is to answer with its own
  std::uint64_t boot = 0;
  std::vector<std::string> in_file;  // ClusterKeys::id
};
std::string encode(const KeyNotice& notice);
std::optional<KeyNotice> decode_key_notice(std::string_view bytes);

// An immutable picture of the ring, for workers and for whoever encrypts under the cluster key.
struct KeysInForce {
  // Never empty. The first is the one that all nodes have: sign and encrypt with that one, and try
  // each when reading.
  KeyList accepted;
  // The key's id for each node with which links are not to be opened by the first.
  std::map<std::string, std::string, std::less<>> by_address;
  // Keys that were retired lately. They open nothing, but sessions may still hold their tokens.
  KeyList retired;

  friend bool operator==(const KeysInForce&, const KeysInForce&) = default;
};

class KeyRing {
 public:
  static constexpr std::size_t kFormerMax = 2;
  // Lets datagrams and handshakes under a former key arrive, and all notices be repeated.
  static constexpr Duration kRetireAfter = seconds(10);
  static constexpr Duration kTokensOutlive = seconds(3600);

  // Another node. One that is `awaited` keeps former keys accepted until it has a new one.
  struct Node {
    std::string id, address;
    std::uint64_t boot = 0;
    bool alive = false;
    bool awaited = false;
  };

  // `in_file` is not empty. `former`: as former() was before a restart.
  KeyRing(KeyList in_file, const KeyList& former, Instant now);

  // The key file holds these keys now. Returns false if it did before.
  bool set_file(Instant now, KeyList in_file);
  // An authentic datagram under the key `id` came from `address`.
  void on_heard(Instant now, std::string_view address, std::string_view id);
  void on_notice(Instant now, std::string_view address, KeyNotice notice);
  // Call about once a second. `alone`: the cluster needs no other node, so having heard of none
  // is no reason to wait. `limit`: the longest life of a former key; 0: none. Returns the keys that
  // have been retired by this call.
  KeyList on_tick(Instant now, const std::vector<Node>& nodes, bool alone, Duration limit);

  // The file's keys, then the former ones.
  const KeyList& keys() const { return keys_; }
  KeyList former() const;
  std::vector<std::string> ids_in_file() const;
  // The id of the best key that the node at `address` is known to have. Empty if none is known.
  std::string_view key_for(std::string_view address) const;
  // The awaited nodes that had none of the file's keys at the last tick.
  const std::vector<std::string>& lacking() const { return lacking_; }
  KeysInForce in_force() const;

 private:
  struct Peer {
    std::string last_key;  // of its last datagram
    Instant heard{};
    std::optional<KeyNotice> notice;
  };

  Peer* peer_at(std::string_view address);
  bool has(std::string_view address, std::string_view id) const;
  bool accepts(std::string_view id) const;
  void forget_stale(Instant now, const std::vector<Node>& nodes);
  void choose_common(const std::vector<Node>& nodes);

  KeyList keys_;
  std::size_t in_file_;  // how many of keys_
  std::string common_;   // the id of the last key that all awaited nodes had
  KeyList retired_;
  Instant changed_at_, retired_at_{};
  Instant all_have_since_ = kNever;
  std::vector<std::string> lacking_;
  std::map<std::string, Peer, std::less<>> peers_;  // by address
};

}  // namespace azimuth
