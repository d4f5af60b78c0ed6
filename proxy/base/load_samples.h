// Samples of clients' requests and large replies, for the rankings on the status page.
//
// Invariant: memory does not grow with the load. A worker takes a fixed number of samples per
// second, and a few more while its load rises. Samples are small, and are dropped when they expire.
// Thread-safe, except for SamplePace, which is owned by one worker.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "conf/instant.h"

namespace azimuth {

// How long a sample stays in the rankings. Large replies are rare, so they stay longer.
inline constexpr Duration kRequestsRankedFor = seconds(10);
inline constexpr Duration kRepliesRankedFor = seconds(60);

// A request, or a large reply. All texts are printable ASCII.
struct LoadSample {
  Instant at;                // the time of the sample, on the clock of clock_now()
  uint64_t weight = 0;       // how many requests, or bytes of large replies, this sample represents
  uint64_t reply_bytes = 0;  // 0 if the sample is a request
  std::string address, name, user, command;
  std::vector<std::string> keys;  // some of the command's `key_count` keys
  uint32_t key_count = 0;
  int32_t db = 0;
  bool logged_in = false;  // the client logged in, or Redis seemed to require a login
};

// Chooses about `per_second` samples per second from a stream of requests or bytes. The gaps are
// random, so that a periodic load cannot always fall between the samples. Pure.
class SamplePace {
 public:
  explicit SamplePace(uint64_t per_second) : per_second_(per_second) {}

  // Counts `amount`. Returns true if this item is to be sampled; the caller must then call take().
  bool draws(int64_t amount) { return (left_ -= amount) <= 0; }
  // Chooses the gap to the next sample from the number `random`. Returns the amount that draws()
  // has counted since the previous sample, which is the new sample's weight.
  uint64_t take(uint64_t random) {
    const auto amount = static_cast<uint64_t>(gap_ - left_);
    this_second_ += amount;
    const uint64_t mean_gap = std::max(last_second_, this_second_) / per_second_;
    left_ = gap_ = static_cast<int64_t>(1 + random % (2 * mean_gap + 1));
    return amount;
  }
  // Call once a second, so that the gaps shrink when the load falls.
  void on_second(uint64_t random) {
    last_second_ = std::exchange(this_second_, 0) + static_cast<uint64_t>(gap_ - left_);
    left_ = gap_;
    take(random);
  }

 private:
  int64_t left_ = 1, gap_ = 1;
  uint64_t this_second_ = 0, last_second_ = 0;
  const uint64_t per_second_;
};

// The samples of all workers. Thread-safe.
class LoadSamples {
 public:
  // Moves all samples out of `fresh` into this store, and drops expired samples.
  void add(Instant now, std::vector<LoadSample>& fresh) {
    const std::lock_guard lock(mutex_);
    for (LoadSample& each : fresh) {
      (each.reply_bytes == 0 ? requests_ : replies_).push_back(std::move(each));
    }
    fresh.clear();
    drop_until(requests_, now - kRequestsRankedFor);
    drop_until(replies_, now - kRepliesRankedFor);
  }
  std::vector<LoadSample> copy() const {
    const std::lock_guard lock(mutex_);
    std::vector<LoadSample> all(requests_.begin(), requests_.end());
    all.insert(all.end(), replies_.begin(), replies_.end());
    return all;
  }

 private:
  static void drop_until(std::deque<LoadSample>& samples, Instant until) {
    while (!samples.empty() && samples.front().at <= until) samples.pop_front();
  }

  mutable std::mutex mutex_;
  std::deque<LoadSample> requests_, replies_;
};

}  // namespace azimuth
