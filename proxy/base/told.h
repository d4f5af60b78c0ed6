// When users were last told that keys have changed (CLIENT TRACKING with BCAST), at this node. They
// ask for such a key next, as a rule on another connection, and a replica may not have the change
// yet. So a read is answered there only if that has applied what the primary had written by then.
//
// Invariant: a user is told, by the record, before the bytes that tell it leave. Any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

namespace azimuth {

class Told {
 public:
  void tell(std::string_view user, std::uint64_t now_ms) {
    const std::lock_guard<std::mutex> lock(mutex_);
    std::erase_if(users_, [&](const auto& each) { return each.second + kToldMs < now_ms; });
    users_.insert_or_assign(std::string(user), now_ms);
    last_ = now_ms;
  }

  // 0: not of late, or never.
  std::uint64_t last(std::string_view user) const {
    if (last_ == 0) [[likely]]
      return 0;
    const std::lock_guard<std::mutex> lock(mutex_);
    const auto found = users_.find(user);
    return found == users_.end() ? 0 : found->second;
  }

 private:
  // No replica is read that lags so far (the most that reads.lag_ms_max may be).
  static constexpr std::uint64_t kToldMs = 60'000;

  std::atomic<std::uint64_t> last_{0};  // of all
  mutable std::mutex mutex_;
  std::map<std::string, std::uint64_t, std::less<>> users_;
};

}  // namespace azimuth
