// The writes that the tunnel (tunnel.h) gathers for the local replica, so that Redis wakes once for
// all of them. The tap reads in batches too (proxy/group/redis/tap.h). A read at the replica pauses
// both: its worker first sends the gathered writes to Redis, whichever worker owns the tunnel.
//
// Invariants: each byte leaves once and in order, through pause() or take(). No bytes gather during
// a pause. The socket is not used after take(). Batches decide only when Redis and the tap get a
// write, so no read depends on them for I4. Times are those of the event loops. Thread-safe.
#pragma once

#include <sys/socket.h>

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

namespace azimuth {

// How long a read pauses the batches. Reads that come more often than this never meet a batch.
inline constexpr std::uint64_t kBatchPauseMs = 5;
// The pause for a reader that would lose by meeting a batch, however rarely it reads.
inline constexpr std::uint64_t kLongBatchPauseMs = 2000;

class TunnelBatch {
 public:
  // Stands for a socket that only the tunnel can write to, because it has TLS.
  static constexpr int kNoSocket = -1;

  // --- for the tunnel's worker
  // Adds `bytes` for the socket `fd`, which must have no other unsent bytes. Returns false, and
  // adds nothing, during a pause. Call take() before any other use of `fd` for output or close().
  bool add(std::uint64_t now_ms, int fd, std::string_view bytes) {
    const std::lock_guard lock(mutex_);
    if (now_ms < paused_until_ms_) return false;
    fd_ = fd;
    bytes_ += bytes;
    return true;
  }
  // Removes and returns the bytes that no reader has sent.
  std::string take() {
    const std::lock_guard lock(mutex_);
    return std::exchange(bytes_, {});
  }

  // --- for the control thread
  // Returns false during a pause. After true, the next pause has Paused::wakes_tap set.
  bool lets_tap_batch(std::uint64_t now_ms) {
    if (now_ms < paused_until_ms_) return false;
    const std::lock_guard lock(mutex_);
    tap_batches_ = now_ms >= paused_until_ms_;
    return tap_batches_;
  }

  // --- for readers
  // What the caller of pause() still has to do.
  struct Paused {
    bool wakes_tunnel = false;  // bytes are left, which the tunnel must write
    bool wakes_tap = false;     // the tap must end its batch
  };
  // Sends the gathered bytes, and lets no more gather before `until_ms`.
  [[nodiscard]] Paused pause(std::uint64_t until_ms) {
    if (until_ms <= paused_until_ms_) return {};
    const std::lock_guard lock(mutex_);
    if (!bytes_.empty() && fd_ != kNoSocket) {
      const ssize_t n = ::send(fd_, bytes_.data(), bytes_.size(), MSG_NOSIGNAL);
      if (n > 0) bytes_.erase(0, static_cast<std::size_t>(n));
    }
    // This comes after send(), so that no other worker's read skips the lock and overtakes it.
    if (until_ms > paused_until_ms_) paused_until_ms_ = until_ms;
    return {!bytes_.empty(), std::exchange(tap_batches_, false)};
  }

 private:
  std::mutex mutex_;  // guards all changes
  std::atomic<std::uint64_t> paused_until_ms_{0};
  std::string bytes_;
  int fd_ = kNoSocket;
  bool tap_batches_ = false;
};

}  // namespace azimuth
