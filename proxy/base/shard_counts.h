// Counts the workers' traffic to each server of a Redis Cluster. Workers add their counts
// periodically, so no request takes the lock. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>

namespace azimuth {

class ShardCounts {
 public:
  struct Counts {
    uint64_t requests = 0;   // each part of a split command counts as one request
    uint64_t redirects = 0;  // MOVED and ASK that the server has answered
    uint64_t losses = 0;     // connections that failed or were lost

    friend bool operator==(const Counts&, const Counts&) = default;
  };
  using ByServer = std::map<std::string, Counts>;  // by ShardServer::id

  void add(const std::string& server, const Counts& more) {
    const std::lock_guard lock(mutex_);
    Counts& counts = counts_[server];
    counts.requests += more.requests;
    counts.redirects += more.redirects;
    counts.losses += more.losses;
  }
  void forget(const std::string& server) {
    const std::lock_guard lock(mutex_);
    counts_.erase(server);
  }
  ByServer all() const {
    const std::lock_guard lock(mutex_);
    return counts_;
  }

 private:
  mutable std::mutex mutex_;
  ByServer counts_;
};

}  // namespace azimuth
