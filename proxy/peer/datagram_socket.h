// The UDP socket of a node, and the envelope that tells what a datagram is about.
//
// Invariants: a turn of the loop receives a bounded number of datagrams; sending never
// blocks nor queues: what the kernel does not take now is counted and gone, as the network may lose
// anything. Addresses are texts "host:port" with a numeric host; one address has one spelling (an
// IPv4 address that came in over IPv6 is written as IPv4). Owned by the control thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "conf/endpoint.h"
#include "conf/result.h"
#include "proxy/net/polled_socket.h"
#include "proxy/net/return_path.h"

namespace azimuth {

// --- The envelope: the first byte under the seal -------------------------------------------------

enum class DatagramKind : std::uint8_t {
  kGossip = 1,
  kLeadership = 2,
  kJournal = 3,
  kMerge = 4,
  kKeys = 5,
  kConfig = 6,
  kTakeover = 7,
  kProbe = 8,
  kHistory = 9,
  kSetup = 10,
};

struct Envelope {
  DatagramKind kind;
  std::string_view sender;  // a node id; empty for kGossip
  std::string_view body;
};
std::string gossip_envelope(std::string_view packet);
// For the other kinds.
std::string envelope_from(DatagramKind kind, std::string_view sender, std::string_view message);
// Points into `text`. Nothing for a kind that this release does not know.
std::optional<Envelope> open_envelope(std::string_view text);

// --- The socket ----------------------------------------------------------------------------------

// "10.0.1.5:7380", "[fe80::1%eth0]:7380".
std::string datagram_address_text(const sockaddr* address);

// The largest datagram that the kernel sends to "host:port" in one packet, up to
// kLargeProbeBytesMax. It is kDatagramBytesMax if the kernel does not say. Sends nothing.
std::size_t unfragmented_bytes(std::string_view to);

class DatagramSocket {
 public:
  using OnDatagram = std::function<void(std::string_view from, std::string_view datagram)>;
  struct Counters {
    std::uint64_t sent = 0, received = 0;
    std::uint64_t sent_bytes = 0, received_bytes = 0;
    std::uint64_t send_errors = 0;     // the network or the kernel said no
    std::uint64_t receive_errors = 0;  // longer than kLargeProbeBytesMax, or the kernel's
  };

  // Binds `address` (numeric; port 0 lets the kernel choose) and begins to receive.
  // `on_datagram` must not destroy the socket.
  static Result<std::unique_ptr<DatagramSocket>> open(uv_loop_t* loop, const Endpoint& address,
                                                      OnDatagram on_datagram);

  // False where it could not be sent.
  bool send(std::string_view to, std::string_view datagram);
  // What it is bound to.
  std::string local() const { return datagram_address_text(local_address(socket_.fd()).get()); }
  const Counters& counters() const { return counters_; }

 private:
  void receive();

  PolledSocket socket_;
  OnDatagram on_datagram_;
  Counters counters_;
  bool ipv6_ = false;
  // The sender of the last datagram. What is sent there leaves from the address that it asked.
  std::string last_sender_;
  ReturnPath return_path_;
};

}  // namespace azimuth
