// One end of a TCP connection, as Linux shows it to a program.
//
// Invariants: bytes arrive in their order, in pieces of any size, and wait while the network is
// cut. A writer is at most one window ahead of its reader. What has arrived can be read even after
// a reset.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "tests/sim/os/file.h"
#include "tests/sim/scheduler.h"

namespace azimuth::sim {

class Tcp;

struct Address {
  std::size_t machine = 0;
  std::uint16_t port = 0;
  friend auto operator<=>(const Address&, const Address&) = default;
};

class Socket final : public File, public std::enable_shared_from_this<Socket> {
 public:
  Socket(Tcp& tcp, Address local) : tcp_(tcp), local_(local) {}

  // Begins to connect. The socket later becomes writable, or fails with ECONNREFUSED.
  void connect(Address remote);
  // Returns the pending errno and clears it, like SO_ERROR. Returns 0 if there is none.
  int take_error();
  Address local() const { return local_; }
  Address remote() const { return remote_; }
  bool connected() const { return state_ == State::kConnected; }
  bool was_accepted() const { return window_ != 0; }
  // Implements SO_RCVLOWAT. The socket is readable only once it holds `bytes` bytes or half a
  // window, whichever is less.
  void set_wake_bytes(std::size_t bytes) { wake_bytes_ = std::min(bytes, window_ / 2); }

  int events() const override;
  std::string_view input() const override { return {buffer_.data() + read_, arrived_ - read_}; }
  void consume(std::size_t bytes) override;
  ssize_t why_no_input() override;
  ssize_t write(std::string_view bytes) override;
  void close() override;
  // Sends a FIN and goes on reading, like shutdown() with SHUT_WR.
  void hang_up();
  // Resets the connection, like connect() with AF_UNSPEC. Bytes that a cut holds up never arrive.
  void abort();

  // Whether the peer's program has read all that was written here.
  bool is_read() const {
    const std::shared_ptr<Socket> reader = peer_.lock();
    return !reader || reader->buffer_.size() == reader->read_;
  }
  // Returns how many of the bytes written here have reached the peer, or 0 if the peer no longer
  // exists.
  std::uint64_t delivered() const;

  // Simulates a crash of this socket's machine. Data in flight is lost, and the peer gets a reset
  // two seconds later.
  void vanish();
  // Breaks the connection after `bytes` more bytes have arrived at this end.
  void cut_after(std::size_t bytes) {
    if (!spared_) bytes_until_cut_ = bytes;
  }
  // Exempts both ends of this connection from cut_after(), and cancels any pending cut.
  void spare();

  // Called with the byte count at the moment when the peer writes, before the bytes arrive.
  std::function<void(std::size_t)> on_peer_write;

 private:
  enum class State : std::uint8_t { kConnecting, kConnected, kReset, kClosed };
  struct Segment {
    enum class Kind : std::uint8_t { kAccept, kData, kEnd, kReset } kind;
    std::size_t bytes = 0;
    Time due = 0;
    // Whether `due` already includes the wait on a link with limited bandwidth (see
    // Network::queue()).
    bool queued = false;
  };

  void knock();
  std::size_t room() const;
  Time latency();
  // Queues a segment from the peer to this end, behind all segments that are in flight.
  void expect(Segment segment, Time extra = 0);
  void await_front();
  void receive();
  void receive_data(std::size_t bytes);
  // Drops all segments in flight to this end, and all future ones. Instead, one final segment of
  // the kind `last` (a FIN or a reset) arrives, with the extra delay `after`.
  void break_off(Segment::Kind last, Time after);

  Tcp& tcp_;
  Address local_, remote_;
  std::weak_ptr<Socket> peer_;
  State state_ = State::kConnecting;
  int error_ = 0;
  bool ended_ = false;  // the other end's FIN has come
  // Whether break_off() was called, so that no further segment is queued.
  bool broken_ = false;
  bool spared_ = false;
  std::size_t window_ = 0;
  std::size_t wake_bytes_ = 1;
  // The probability that a write arrives in two pieces. A short write is a quarter as likely.
  double choppiness_ = 0;
  // The bytes that the peer has written, in three parts. Those before the offset `read_` are
  // consumed, those from `read_` to `arrived_` are readable, and the remainder is still in flight.
  std::string buffer_;
  std::size_t read_ = 0, arrived_ = 0;
  std::uint64_t received_ = 0;  // the total number of bytes that have arrived
  std::deque<Segment> on_the_way_;
  bool awaiting_ = false;
  std::optional<std::size_t> bytes_until_cut_;
};

}  // namespace azimuth::sim
