// Samples the reads that replicas answer, so that their keys can be touched at the primary. Only
// the primary evicts. Under maxmemory-policy *-lru or *-lfu, keys that are read only at replicas
// would look unused to it, and be evicted from all servers.
//
// Requests are sampled at random, each with all of its keys, so every key is touched in proportion
// to its reads. Sampled keys are queued in random order. In each period some are sent, as one TOUCH
// for each user and database. The "share" is this worker's budget in keys per second. When the
// queue exceeds one second's budget, a random half of its keys is dropped and the sampling rate is
// halved. So the last read of a burst has the same chance of being touched as the first.
//
// Invariant: the TOUCH commands cost the primary no more than the share, however many reads there
// are. The waiting keys take less than a megabyte. Pure; owned by one worker.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth {

// All nodes together may touch kCountedReadsMax keys per second. A key that misses the CPU cache
// costs Redis a microsecond, so this budget is 0.8 % of the primary's time. Each TOUCH command has
// an overhead of up to kTouchCost microseconds, and is charged as that many extra keys.
inline constexpr std::uint32_t kCountedReadsMax = 8'000;
inline constexpr std::uint32_t kTouchCost = 64;

class ReadSample {
 public:
  // Identifies the user and database for which a key is touched. The pointer is shared so that its
  // address cannot be reused for another reader while keys wait.
  using Reader = std::shared_ptr<const void>;

  explicit ReadSample(std::uint64_t seed) : state_(seed) {}

  // Sets the budget in keys per second. 0 turns sampling off.
  void set_share(std::uint32_t keys_per_s);
  bool counts() const { return share_ != 0; }

  // Call for each read at a replica. Returns true if the read is sampled, and must be passed to
  // add().
  bool draws() {
    ++seen_;
    if (skip_ != 0) [[likely]] {
      --skip_;
      return false;
    }
    return true;
  }
  // Queues the keys of a sampled `request` to be touched. Skips a key that is so long that it alone
  // would exceed the budget of one period.
  void add(const Reader& reader, std::string_view request);

  struct Touch {
    Reader reader;
    std::vector<std::string> keys;
    std::string command() const;
  };
  // Returns the TOUCH commands for one period, or none if the next period is not due yet.
  std::vector<Touch> take(std::uint64_t now_ms);

 private:
  struct Key {
    Reader reader;
    std::string name;
  };
  std::uint64_t next_skip();
  std::uint32_t next_number();

  std::uint64_t state_;  // the state of the random generator, next_number()
  std::uint32_t share_ = 0;
  std::uint32_t period_ms_ = 0;
  std::uint32_t room_ = 0;  // the budget of one period, in keys
  std::uint64_t due_ms_ = 0;
  std::uint64_t every_ = 1;  // on average, one in `every_` reads is sampled
  std::uint64_t skip_ = UINT64_MAX;
  std::uint64_t seen_ = 0;  // reads in this period
  std::vector<Key> waiting_;
  std::uint64_t cost_ = 0;  // the total cost of `waiting_`, in keys
};

}  // namespace azimuth
