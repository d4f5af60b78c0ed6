// The writes that the tunnel (tunnel.h) gathers for the local replica, so that Redis wakes once for
// all of them. Any worker can send them to Redis before a read, whichever worker owns the tunnel.
// Readers can also pause these batches, together with the tap's (proxy/group/redis/tap.h).
//
// Invariants: each byte leaves once and in order. No bytes gather during a pause. The socket is not
// used after take(). Batches decide only when Redis and the tap get a write, so no read depends on
// them for I4. Times are those of the event loops. Thread-safe.
#pragma once

#include <sys/socket.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

namespace azimuth {

class TunnelBatch {
 public:
  // Stands for a socket that only the tunnel can write to, because it has TLS.
  static constexpr int kNoSocket = -1;

  // --- for the tunnel's worker
  // Adds `bytes` for the socket `fd`, which must have no other unsent bytes. Returns false, and
  // adds nothing, during a pause. Call take() before any other use of `fd` for output or close().
  bool add(std::uint64_t now_ms, int fd, std::string_view bytes) {
    const std::lock_guard lock(mutex_);
    if (is_paused(now_ms)) return false;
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
  // Returns false during a pause. After true, the next pause has Wakes::tap set.
  bool lets_tap_batch(std::uint64_t now_ms) {
    if (is_paused(now_ms)) return false;
    const std::lock_guard lock(mutex_);
    if (is_paused(now_ms)) return false;
    tap_batches_ = true;
    return true;
  }

  // --- for readers
  // What the caller still has to do.
  struct [[nodiscard]] Wakes {
    bool tunnel = false;  // bytes are left, which the tunnel must write
    bool tap = false;     // the tap must end its batch
  };
  // Sends the gathered bytes.
  Wakes send() {
    const std::lock_guard lock(mutex_);
    return {.tunnel = !send_all()};
  }
  // Sends the gathered bytes, and pauses the batches until `until_ms` at least.
  Wakes pause(std::uint64_t until_ms) {
    if (until_ms <= paused_until_ms_) return {};
    const std::lock_guard lock(mutex_);
    const bool sent = send_all();
    // The pause begins after the send, so that no other read skips the lock and overtakes it.
    if (until_ms > paused_until_ms_) paused_until_ms_ = until_ms;
    return {!sent, std::exchange(tap_batches_, false)};
  }
  struct Release {
    void operator()(TunnelBatch* batch) const { --batch->holds_; }
  };
  // A pause that lasts as long as this object. It must not outlive the TunnelBatch.
  using Hold = std::unique_ptr<TunnelBatch, Release>;
  // Sends the gathered bytes, and sets `hold`.
  Wakes pause(Hold& hold) {
    const std::lock_guard lock(mutex_);
    ++holds_;
    hold.reset(this);
    return {!send_all(), std::exchange(tap_batches_, false)};
  }

 private:
  bool is_paused(std::uint64_t now_ms) const { return now_ms < paused_until_ms_ || holds_ != 0; }
  bool send_all() {
    if (!bytes_.empty() && fd_ != kNoSocket) {
      const ssize_t n = ::send(fd_, bytes_.data(), bytes_.size(), MSG_NOSIGNAL);
      if (n > 0) bytes_.erase(0, static_cast<std::size_t>(n));
    }
    return bytes_.empty();
  }

  std::mutex mutex_;  // guards all changes but the release of a Hold
  std::atomic<std::uint64_t> paused_until_ms_{0};
  std::atomic<unsigned> holds_{0};
  std::string bytes_;
  int fd_ = kNoSocket;
  bool tap_batches_ = false;
};

}  // namespace azimuth
