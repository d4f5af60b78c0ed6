// Flow control for one of the streams that share a link (a TCP connection between nodes). The
// window limits the bytes in flight, and the sender's credit is the part of the window that the
// sender may still send. Like TCP's receive buffer, the window tracks the receiver's rate times the
// round trip. A stream's "user" is the code that consumes its bytes.
//
// Invariants: a window is a multiple of its initial size. A window grows only as the user consumes
// bytes, so a peer cannot make this node buffer more (I8). Bytes are counted after decompression,
// because the receiver may have to keep them in that form. Pure.
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "conf/instant.h"
#include "conf/limits.h"

namespace azimuth {

// The largest window of an ordinary stream, and of a replication stream (tunnel) to a replica.
inline constexpr std::size_t kStreamWindowBytesMax = 16 * kMiB;
inline constexpr std::size_t kTunnelWindowBytesMax = 64 * kMiB;
// The limit on the total growth of a worker's windows. Half of it is reserved for replication
// streams (tunnels).
inline constexpr std::size_t kWindowsGrownBytesMax = 256 * kMiB;
// Windows do not grow on a link with a shorter round trip than this.
inline constexpr Duration kWindowRoundTripLeast = milliseconds(2);
// A replica's window is sized for at least this round trip, because a busy node returns credit that
// late. What does not fit the window waits in the primary's Redis, where a failover loses it.
inline constexpr Duration kReplicaRoundTripLeast = milliseconds(10);
// How often a sender gives back the credit that it has not used.
inline constexpr std::uint32_t kWindowUnusedMs = 5'000;

// The kind of consumer that a stream's bytes go to.
enum class Taker : std::uint8_t { kClient, kRedis, kReplica };

// Returns the size limit for a window whose initial size is `first` bytes. `others` is the total
// growth of the worker's other windows. A window may take half of what remains of the worker's
// budget (see kWindowsGrownBytesMax), to leave room for later windows.
inline std::size_t widest_window(Taker taker, std::size_t first, std::size_t others) {
  const bool replica = taker == Taker::kReplica;
  const std::size_t all = replica ? kWindowsGrownBytesMax : kWindowsGrownBytesMax / 2;
  return std::min(replica ? kTunnelWindowBytesMax : kStreamWindowBytesMax,
                  first + (all - std::min(all, others)) / 2);
}

// Returns how much of its `credit` a sender gives back, after sending `sent` bytes in the last
// kWindowUnusedMs. The sender keeps `sent` plus the initial window `first`. The receiver returns
// credit only in batches, so it may still owe up to a quarter of `first`. That quarter counts as
// part of what the sender keeps.
inline std::size_t unused_credit(std::size_t credit, std::size_t first, std::uint64_t sent) {
  const std::uint64_t kept = first - first / 4 + sent;
  return credit <= kept ? 0 : (credit - kept) / first * first;
}

// The number of bytes that a replication stream (tunnel) may write to its link in one turn, before
// other streams may write. The limit is higher than for other streams, because no commands share
// that link, and larger writes need fewer system calls and packets.
inline constexpr std::size_t kTunnelTurnBytes = 2 * kStreamTurnBytes;
static_assert(kTunnelTurnBytes <= kLinkOutBytesMax);

// The streams of a link take turns to write. This class sets how many bytes a stream other than a
// replication stream may write in one turn. The kernel may hold two turns' worth of unsent bytes,
// and a small frame waits behind about four turns' worth in total. To keep that wait short on a
// slow, saturated network, a turn shrinks to what the network carries in an eighth of a round
// trip, or in a millisecond if that is more.
class TurnShare {
 public:
  std::size_t bytes() const { return bytes_; }
  // Whether a whole turn was written of late.
  bool is_busy() const { return written_ >= bytes_; }
  void on_written(std::size_t n) { written_ += n; }
  // Call every 100 ms. `full` means that the network is saturated. Returns true if bytes() has
  // changed.
  bool on_tick(bool full, Duration round_trip) {
    const auto turn_ms =
        static_cast<std::size_t>(std::clamp<std::int64_t>(round_trip.ms / 8, 1, 12));
    const std::size_t fits =
        std::clamp(std::bit_floor(written_ / 400 * turn_ms), kLeast, kStreamTurnBytes);
    written_ -= written_ / 4;
    // The share grows in steps, so that it outlasts the gap between two pipelines of an import.
    const std::size_t grown = std::clamp(2 * bytes_, fits, kStreamTurnBytes);
    const std::size_t before = std::exchange(bytes_, full ? fits : grown);
    return bytes_ != before;
  }

 private:
  static constexpr std::size_t kLeast = 8 * kKiB;
  std::size_t bytes_ = kStreamTurnBytes;
  std::size_t written_ = 0;  // the bytes written in about the last 400 ms
};

// The receiver's flow-control state for one stream.
class ReceiveWindow {
 public:
  // `first` is the initial window in bytes, the same on both sides. It must be above 0.
  ReceiveWindow(std::size_t first, Taker taker)
      : first_(first), taker_(taker), size_(first), open_(first) {}

  Taker taker() const { return taker_; }
  std::size_t first() const { return first_; }
  std::size_t grown() const { return size_ - first_; }
  // Returns how many bytes the peer may still send.
  std::size_t open() const { return open_; }

  // Charges `n` received bytes to the peer's credit. Returns false if `n` exceeds that credit.
  bool admit(std::size_t n) {
    if (n > open_) return false;
    open_ -= n;
    return true;
  }
  // Call when `n` admitted bytes have been passed to the stream's user.
  void on_given(std::size_t n) { owed_ += n; }
  // Whether credit should be returned to the sender now. Credit is returned in batches of at least
  // a quarter of the initial window, because a WINDOW frame for each small reply would cost more
  // than the reply.
  bool refill_due() const { return !paused_ && owed_ >= first_ / 4; }

  // Returns the credit to send now. The window grows to at most `widest` bytes.
  std::size_t refill(Instant now, Duration round_trip, std::size_t widest) {
    round_trip = sized_for(round_trip);
    if (now - counted_from_ > round_trip) count_from(now);
    taken_ += owed_ - std::exchange(late_, 0);
    // The window grows more slowly if the stream's consumer is a client. A client may stop reading
    // at any time, and this node must then buffer the whole window.
    const std::size_t gain = taker_ == Taker::kClient ? 2 : 4;
    const std::size_t wanted = round_down(std::min(gain * taken_ + first_ - 1, widest));
    if (round_trip >= kWindowRoundTripLeast && wanted > size_) {
      owed_ += wanted - size_;
      size_ = wanted;
    }
    open_ += owed_;
    return std::exchange(owed_, 0);
  }

  // Call when the consumer stops taking bytes. The sender gets no more credit until resume().
  void pause(Instant now) {
    if (!std::exchange(paused_, true)) paused_at_ = now;
  }
  // Call when the consumer takes bytes again after pause(). A consumer that was paused for more
  // than a round trip is slower than the network, so its window shrinks by up to half. The bytes
  // that arrived during the pause do not count towards the consumer's rate.
  void resume(Instant now, Duration round_trip) {
    if (!std::exchange(paused_, false) || now - paused_at_ <= sized_for(round_trip)) return;
    const std::size_t cut = round_down(std::min({owed_, size_ / 2, grown()}));
    size_ -= cut;
    owed_ -= cut;
    late_ = owed_;
    count_from(now);
  }

  // Call when the peer gives back `n` bytes of credit. Returns false if that amount is invalid.
  bool shrink(std::size_t n) {
    if (n > grown() || n != round_down(n) || !admit(n)) return false;
    size_ -= n;
    return true;
  }

 private:
  Duration sized_for(Duration round_trip) const {
    return taker_ == Taker::kReplica ? std::max(round_trip, kReplicaRoundTripLeast) : round_trip;
  }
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
  std::size_t owed_ = 0;   // bytes passed to the user, and not yet returned as credit
  std::size_t late_ = 0;   // the part of `owed_` that was held up by a long pause
  std::size_t taken_ = 0;  // bytes consumed since `counted_from_`, at most a round trip ago
  Instant counted_from_, paused_at_;
};

}  // namespace azimuth
