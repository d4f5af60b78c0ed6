// This node's UDP endpoint for messages to and from other nodes. Messenger encrypts ("seals") and
// decrypts datagrams, finds the address of a node, and counts dropped datagrams.
//
// Invariants: only datagrams sealed with an accepted key reach the receiver. Except for gossip,
// their sender must also be admitted (Gossip::admits). At most kCorrespondentsMax sender addresses
// are remembered. Owned by the control thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "conf/endpoint.h"
#include "conf/result.h"
#include "health/gossip/gossip.h"
#include "health/leadership/leadership_messages.h"
#include "proxy/group/status/report.h"
#include "proxy/peer/datagram_socket.h"
#include "proxy/peer/key_ring.h"
#include "proxy/peer/sealed_datagram.h"

namespace azimuth {

class Messenger {
 public:
  // `from` is the sender's address. `from` and the Envelope's string views are valid during the
  // call only.
  using Receiver = std::function<void(Instant now, std::string_view from, const Envelope&)>;

  // `gossip` supplies this node's id and the others' addresses, and must outlive this object.
  Messenger(std::string cluster, Endpoint bind, KeyRing ring, const Gossip& gossip);

  // Binds the socket. Datagrams are ignored until start() is called.
  Outcome open(uv_loop_t* loop);
  void start(Receiver receiver) { receiver_ = std::move(receiver); }
  void close() { socket_.reset(); }

  // Sending is allowed between open() and close(). A message to an unknown node is dropped.
  void send(const GossipOutbox::Packet& packet);
  void send(const std::string& node, const GroupMessage& message);
  // Does nothing while the socket is closed, or if `address` is empty.
  void send(DatagramKind kind, std::string_view address, std::string_view message);
  // Sends `message` to every node of this cluster, unless `message` is empty.
  void send_merge_news(std::string_view message);
  // Counts a message that the caller dropped instead of sending it.
  void count_unsent() { ++messages_unsent_; }
  // Decodes a leadership message and notes its sender's address. Returns nothing if the message is
  // invalid.
  std::optional<GroupMessage> accept(std::string_view from, const Envelope& envelope);

  // Sets a separate receiver for journal datagrams, which carry data for the status page
  // (proxy/live). They never reach the receiver that was passed to start().
  void receive_journals(Receiver receiver) { journal_receiver_ = std::move(receiver); }
  const Gossip& gossip() const { return gossip_; }

  // Returns the ring of cluster keys. Call take_keys() after the ring has gained or lost a key.
  KeyRing& ring() { return ring_; }
  void take_keys();
  // Whether a datagram encrypted with a cluster key that this node lacks has arrived in the last
  // few seconds.
  bool hears_other_key() const;

  // Returns the address that `node` advertises. If gossip does not know the node, or takes it for
  // dead, sender_address() is preferred. Empty if neither is known, or if `node` is not admitted.
  std::string address_of(const std::string& node) const;
  // Returns the source address of the last leadership message that came from `node` while gossip
  // did not list `node` as alive. Returns nullopt if there was no such message.
  std::optional<std::string> sender_address(const std::string& node) const;

  // Fills in the cluster's name and the datagram counters.
  void describe(ClusterReport& report) const;

 private:
  void seal_and_send(std::string_view address, std::string_view envelope);
  void on_datagram(std::string_view from, std::string_view datagram);

  const std::string cluster_;
  const Endpoint bind_;
  const Gossip& gossip_;
  KeyRing ring_;
  SealedDatagrams sealed_;
  Instant other_key_until_{};
  std::unique_ptr<DatagramSocket> socket_;
  Receiver receiver_, journal_receiver_;
  // Maps a node's id to the result of sender_address().
  std::map<std::string, std::string, std::less<>> sender_addresses_;
  std::uint64_t messages_refused_ = 0;
  std::uint64_t messages_unsent_ = 0;
};

}  // namespace azimuth
