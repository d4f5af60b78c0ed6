// Which of the reads that replicas answer are counted at the primary, too. Only its Redis evicts,
// and by maxmemory-policy *-lru or *-lfu what was read there least: keys that are read next door
// would look unused to it, and go everywhere.
//
// Requests are drawn at random, and what is drawn names all of its keys: so each key is counted as
// often as it is read, divided by the same number. The keys of a while make one TOUCH for each user
// and database.
//
// Invariant: what is taken costs the primary's Redis no more than this node's share of
// kCountedReadsMax, however many reads there are, and holds no more than a few kilobytes. Pure;
// owned by one worker.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "router/command_table.h"

namespace azimuth {

// Of all nodes together, in keys a second: 0.8 % of a Redis's time. A key that is in no cache of
// the processor's costs it a microsecond, a command by itself up to kTouchCost of them.
inline constexpr std::uint32_t kCountedReadsMax = 8'000;
inline constexpr std::uint32_t kTouchCost = 64;

class ReadSample {
 public:
  explicit ReadSample(std::uint64_t seed) : state_(seed) {}

  // Of kCountedReadsMax; 0: nothing is counted.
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
  // `reader`: on whose behalf.
  void add(const void* reader, std::string_view request);

  struct Touch {
    const void* reader;
    std::uint32_t keys = 0;
    std::string words;
    std::string command() const;
  };
  // What was drawn, when it is time for it.
  std::vector<Touch> take(std::uint64_t now_ms);

 private:
  bool add_key(const void* reader, std::string_view key);
  std::uint32_t next_skip();
  std::uint32_t next_number();

  std::uint64_t state_;  // of next_number()
  std::uint32_t share_ = 0;
  std::uint32_t period_ms_ = 0;
  std::uint32_t room_ = 0;  // of a period, in keys
  std::uint64_t due_ms_ = 0;
  std::uint32_t left_ = 0;   // of the room
  std::uint32_t every_ = 1;  // one read in so many is drawn
  std::uint32_t skip_ = UINT32_MAX;
  std::uint64_t seen_ = 0;   // reads in this period
  std::uint64_t drawn_ = 0;  // ... of which so many were drawn
  std::uint64_t cost_ = 0;   // ... and have cost so much
  std::vector<Touch> touches_;
};

}  // namespace azimuth
