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

  // It becomes writable, or fails with ECONNREFUSED.
  void connect(Address remote);
  // Returns the pending errno, once, or 0.
  int take_error();
  Address local() const { return local_; }
  Address remote() const { return remote_; }
  bool connected() const { return state_ == State::kConnected; }
  bool was_accepted() const { return window_ != 0; }
  // SO_RCVLOWAT: less input is no event, unless it fills half of the window.
  void set_wake_bytes(std::size_t bytes) { wake_bytes_ = std::min(bytes, window_ / 2); }

  int events() const override;
  std::string_view input() const override { return {buffer_.data() + read_, arrived_ - read_}; }
  void consume(std::size_t bytes) override;
  ssize_t why_no_input() override;
  ssize_t write(std::string_view bytes) override;
  void close() override;

  // How many of the bytes written here have arrived at the other end; 0 once that is gone.
  std::uint64_t delivered() const;

  // Its machine is gone: what was on its way is lost, and the other end hears of it much later.
  void vanish();
  // The connection breaks when so many more bytes have arrived here.
  void cut_after(std::size_t bytes) {
    if (!spared_) bytes_until_cut_ = bytes;
  }
  // cut_after() has no effect on either end any more.
  void spare();

  // The other end has written so many bytes, at this very moment.
  std::function<void(std::size_t)> on_peer_write;

 private:
  enum class State : std::uint8_t { kConnecting, kConnected, kReset, kClosed };
  struct Segment {
    enum class Kind : std::uint8_t { kAccept, kData, kEnd, kReset } kind;
    std::size_t bytes = 0;
    Time due = 0;
    bool queued = false;  // see Network::queue()
  };

  void knock();
  std::size_t room() const;
  Time latency();
  // From the other end to this one, behind all that is on its way.
  void expect(Segment segment, Time extra = 0);
  void await_front();
  void receive();
  void receive_data(std::size_t bytes);
  // Nothing more arrives, but for `last`.
  void break_off(Segment::Kind last, Time after);

  Tcp& tcp_;
  Address local_, remote_;
  std::weak_ptr<Socket> peer_;
  State state_ = State::kConnecting;
  int error_ = 0;
  bool ended_ = false;   // the other end's FIN has come
  bool broken_ = false;  // see break_off()
  bool spared_ = false;
  std::size_t window_ = 0;
  std::size_t wake_bytes_ = 1;
  double choppiness_ = 0;  // the chance that a write is short, or that it arrives in two pieces
  std::string buffer_;     // consumed, then arrived, then on its way
  std::size_t read_ = 0, arrived_ = 0;
  std::uint64_t received_ = 0;  // in all
  std::deque<Segment> on_the_way_;
  bool awaiting_ = false;
  std::optional<std::size_t> bytes_until_cut_;
};

}  // namespace azimuth::sim
