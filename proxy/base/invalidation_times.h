// When this node last sent each user an invalidation (CLIENT TRACKING with BCAST).
//
// The user's next step is to read the invalidated key, usually on another connection, and a replica
// may not have the change yet. So a replica answers that user only if it has applied everything
// that the primary had written at the time of the invalidation.
//
// Invariant: an invalidation is recorded here before its bytes are sent. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

namespace azimuth {

class InvalidationTimes {
 public:
  // Records that `user` is about to be sent an invalidation.
  void record(std::string_view user, std::uint64_t now_ms) {
    const std::lock_guard<std::mutex> lock(mutex_);
    std::erase_if(last_ms_by_user_,
                  [&](const auto& each) { return each.second + kRetentionMs < now_ms; });
    last_ms_by_user_.insert_or_assign(std::string(user), now_ms);
    latest_ms_ = now_ms;
  }

  // Returns the time of the user's last invalidation, or 0 if there was no recent one.
  std::uint64_t last(std::string_view user) const {
    if (latest_ms_ == 0) [[likely]]
      return 0;
    const std::lock_guard<std::mutex> lock(mutex_);
    const auto found = last_ms_by_user_.find(user);
    return found == last_ms_by_user_.end() ? 0 : found->second;
  }

 private:
  // Older entries can go: this is the upper limit of reads.lag_ms_max, so a replica that lags more
  // is never read.
  static constexpr std::uint64_t kRetentionMs = 60'000;

  std::atomic<std::uint64_t> latest_ms_{0};  // of any user; while it is 0, last() takes no lock
  mutable std::mutex mutex_;
  std::map<std::string, std::uint64_t, std::less<>> last_ms_by_user_;
};

}  // namespace azimuth
