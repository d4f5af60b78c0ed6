// Which of the reads that replicas answer are counted at the primary, too. Only its Redis evicts,
// and by maxmemory-policy *-lru or *-lfu what was read there least: keys that are read next door
// would look unused to it, and go everywhere.
//
// Requests are drawn at random, and what is drawn names all of its keys: so each key is counted as
// often as it is read, divided by the same number. Drawn keys wait in random order. Each period
// takes some, as one TOUCH for each user and database. When over a second's share waits, a random
// half is dropped and half as many are drawn, so a burst's last read has the chance of its first.
//
// Invariant: what is taken costs the primary's Redis no more than the share that is set,
// however many reads there are. What waits takes less than a megabyte. Pure;
// owned by one worker.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth {

// Of all nodes together, in keys a second: 0.8 % of a Redis's time. A key that is in no cache of
// the processor's costs it a microsecond, a command by itself up to kTouchCost of them.
inline constexpr std::uint32_t kCountedReadsMax = 8'000;
inline constexpr std::uint32_t kTouchCost = 64;

class ReadSample {
 public:
  // On whose behalf a key is counted. Shared, so that no other reader gets its address meanwhile.
  using Reader = std::shared_ptr<const void>;

  explicit ReadSample(std::uint64_t seed) : state_(seed) {}

  // In keys a second; 0: nothing is counted.
  void set_share(std::uint32_t keys_per_s);
  bool counts() const { return share_ != 0; }

  // A replica answers one more read. True: it is drawn, and goes to add().
  bool draws() {
    ++seen_;
    if (skip_ != 0) [[likely]] {
      --skip_;
      return false;
    }
    return true;
  }
  // A key that alone costs more than a period's share is left out.
  void add(const Reader& reader, std::string_view request);

  struct Touch {
    Reader reader;
    std::vector<std::string> keys;
    std::string command() const;
  };
  // A period's share of what was drawn, when it is time for it.
  std::vector<Touch> take(std::uint64_t now_ms);

 private:
  struct Key {
    Reader reader;
    std::string name;
  };
  std::uint64_t next_skip();
  std::uint32_t next_number();

  std::uint64_t state_;  // of next_number()
  std::uint32_t share_ = 0;
  std::uint32_t period_ms_ = 0;
  std::uint32_t room_ = 0;  // of a period, in keys
  std::uint64_t due_ms_ = 0;
  std::uint64_t every_ = 1;  // one read in so many is drawn
  std::uint64_t skip_ = UINT64_MAX;
  std::uint64_t seen_ = 0;  // reads in this period
  std::vector<Key> waiting_;
  std::uint64_t cost_ = 0;  // of those
};

}  // namespace azimuth
