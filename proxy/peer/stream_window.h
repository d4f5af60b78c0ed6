// How much may be on its way on one stream. The window follows the rate at which the receiver takes
// bytes, times the round trip, as TCP's receive buffer does.
//
// Invariants: a window is a multiple of its first size. Only bytes that the stream's user has taken
// make it grow, so what a peer says makes nobody buffer more (I8). Bytes count as they are after
// decompression, because those are what the receiver may have to keep. Pure.
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "conf/instant.h"
#include "conf/limits.h"

namespace azimuth {

// The widest window of a stream, and of a tunnel towards its replica.
inline constexpr std::size_t kStreamWindowBytesMax = 16 * kMiB;
inline constexpr std::size_t kTunnelWindowBytesMax = 64 * kMiB;
// What all windows of a worker may grow by, together. Half of it is for tunnels alone.
inline constexpr std::size_t kWindowsGrownBytesMax = 256 * kMiB;
// On a shorter line no window grows.
inline constexpr Duration kWindowRoundTripLeast = milliseconds(2);
// How often a sender gives back the credit that it has not used.
inline constexpr std::uint32_t kWindowUnusedMs = 5'000;

// Who takes the bytes of a stream.
enum class Taker : std::uint8_t { kClient, kRedis, kReplica };

// How wide a window that began with `first` bytes may become, while the worker's other windows have
// grown by `others` bytes. It gets half of what is left, so that later ones find room too.
inline std::size_t widest_window(Taker taker, std::size_t first, std::size_t others) {
  const bool replica = taker == Taker::kReplica;
  const std::size_t all = replica ? kWindowsGrownBytesMax : kWindowsGrownBytesMax / 2;
  return std::min(replica ? kTunnelWindowBytesMax : kStreamWindowBytesMax,
                  first + (all - std::min(all, others)) / 2);
}

// What a sender gives back of its `credit`, having sent `sent` bytes in the last kWindowUnusedMs.
// The receiver may owe up to a quarter of `first`, which counts as credit here.
inline std::size_t unused_credit(std::size_t credit, std::size_t first, std::uint64_t sent) {
  const std::uint64_t kept = first - first / 4 + sent;
  return credit <= kept ? 0 : (credit - kept) / first * first;
}

// What a tunnel may put on its link in one turn. No command waits behind it there, and larger turns
// need fewer system calls and packets.
inline constexpr std::size_t kTunnelTurnBytes = 2 * kStreamTurnBytes;
static_assert(kTunnelTurnBytes <= kLinkOutBytesMax);

// What another stream may put on its link in one turn, and the kernel may hold unsent twice over. A
// small frame waits behind about four times this, so on a full, thin line it follows the rate.
class TurnShare {
 public:
  std::size_t bytes() const { return bytes_; }
  void on_written(std::size_t n) { written_ += n; }
  // Every 100 ms. `full`: the line does not take what there is. True if bytes() has changed.
  bool on_tick(bool full, Duration round_trip) {
    const bool follows = full && round_trip >= kWindowRoundTripLeast;
    const std::size_t fits = std::clamp(std::bit_floor(written_ / 32), kLeast, kStreamTurnBytes);
    written_ -= written_ / 4;
    const std::size_t before = std::exchange(bytes_, follows ? fits : kStreamTurnBytes);
    return bytes_ != before;
  }

 private:
  static constexpr std::size_t kLeast = 8 * kKiB;
  std::size_t bytes_ = kStreamTurnBytes;
  std::size_t written_ = 0;  // in about the last 400 ms
};

// The receiver's account of one stream.
class ReceiveWindow {
 public:
  // `first`: the bytes with which both sides begin; above 0.
  ReceiveWindow(std::size_t first, Taker taker)
      : first_(first), taker_(taker), size_(first), open_(first) {}

  Taker taker() const { return taker_; }
  std::size_t first() const { return first_; }
  std::size_t grown() const { return size_ - first_; }
  // What the peer may still send.
  std::size_t open() const { return open_; }

  // False: `n` bytes are more than the peer may send.
  bool admit(std::size_t n) {
    if (n > open_) return false;
    open_ -= n;
    return true;
  }
  // The user has been given `n` admitted bytes.
  void on_given(std::size_t n) { owed_ += n; }
  // Credit goes back in large parts: a frame for each small reply would cost more than the reply.
  bool refill_due() const { return !paused_ && owed_ >= first_ / 4; }

  // The credit to send now. The window grows to at most `widest` bytes.
  std::size_t refill(Instant now, Duration round_trip, std::size_t widest) {
    if (now - counted_from_ > round_trip) count_from(now);
    taken_ += owed_ - std::exchange(late_, 0);
    // A client may stop reading at any time, and then all of its window is kept for it.
    const std::size_t gain = taker_ == Taker::kClient ? 2 : 4;
    const std::size_t wanted = round_down(std::min(gain * taken_ + first_ - 1, widest));
    if (round_trip >= kWindowRoundTripLeast && wanted > size_) {
      owed_ += wanted - size_;
      size_ = wanted;
    }
    open_ += owed_;
    return std::exchange(owed_, 0);
  }

  // No credit is due until resume().
  void pause(Instant now) {
    if (!std::exchange(paused_, true)) paused_at_ = now;
  }
  // A user that was paused for more than a round trip is slower than the line: its window halves,
  // and what has come meanwhile says nothing about its rate.
  void resume(Instant now, Duration round_trip) {
    if (!std::exchange(paused_, false) || now - paused_at_ <= round_trip) return;
    const std::size_t cut = round_down(std::min({owed_, size_ / 2, grown()}));
    size_ -= cut;
    owed_ -= cut;
    late_ = owed_;
    count_from(now);
  }

  // The peer gives back `n` bytes of credit. False: it has none such to give.
  bool shrink(std::size_t n) {
    if (n > grown() || n != round_down(n) || !admit(n)) return false;
    size_ -= n;
    return true;
  }

 private:
  std::size_t round_down(std::size_t bytes) const { return bytes / first_ * first_; }
  void count_from(Instant now) {
    counted_from_ = now;
    taken_ = 0;
  }

  const std::size_t first_;
  const Taker taker_;
  bool paused_ = false;
  std::size_t size_;
  std::size_t open_;
  std::size_t owed_ = 0;   // given to the user, and not yet back in the peer's credit
  std::size_t late_ = 0;   // of those, what the user was slow to take
  std::size_t taken_ = 0;  // since counted_from_, which is at most a round trip ago
  Instant counted_from_, paused_at_;
};

}  // namespace azimuth
