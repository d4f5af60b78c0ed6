// How hard a link packs, and when: the level of zstd by what it costs and by what the network
// takes, which bytes are not worth the time, and how long replication waits for more of its kind,
// so that they are packed and sent together.
//
// Invariants: the level stays between its bounds and changes at most once a second, since the
// stream begins anew with each change; nothing waits longer than the delay, and nothing at all
// where waiting would not bring enough. Pure.
#pragma once

#include <cstddef>
#include <cstdint>

namespace azimuth {

// What one link's compressor did in a while.
struct PackLoad {
  std::uint64_t own_ns = 0;     // time in it, including waits for a processor
  std::uint64_t worker_ns = 0;  // time in all compressors of the worker, this one included
  std::uint64_t plain_bytes = 0, packed_bytes = 0;  // what went in, and what came out
  bool stuck = false;                               // the network did not take what there was
};

class PackLevel {
 public:
  // `light`: the level stays at `least`, without long-distance matching, unless the network is the
  // limit.
  PackLevel(int least, int most, bool light = false);

  int level() const { return level_; }
  bool long_distance() const { return long_distance_; }
  // `load`: since the last tick. Returns true if level() or long_distance() has changed.
  bool on_tick(std::uint64_t now_ms, const PackLoad& load);

 private:
  bool decide(std::uint64_t now_ms, double worker, bool slow_network);
  bool set(int level, bool long_distance, std::uint64_t now_ms);

  const int least_, most_;
  const bool light_;
  int level_;
  bool long_distance_;
  std::uint64_t long_distance_ratio_ = 0;  // by which the stream shrank before that was turned off
  std::uint64_t long_distance_until_ms_ = 0;  // it stays on that long, because it was needed
  std::uint64_t period_began_ms_ = 0;
  PackLoad period_;  // the sum of its ticks
  unsigned ticks_ = 0, stuck_ticks_ = 0;
  std::uint64_t changed_ms_ = 0;
  // A level that was too much is not tried again for a while, which grows.
  int ceiling_;
  std::uint64_t ceiling_until_ms_ = 0;
  std::uint64_t ceiling_ms_ = 0;
};

// The share of a worker's time that its light links may spend on packing, as a leaky bucket.
class PackBudget {
 public:
  bool is_spent(std::uint64_t now_ns) const;
  void spend(std::uint64_t now_ns, std::uint64_t took_ns);

 private:
  std::uint64_t repaid_at_ns_ = 0;
};

// Chooses which turns of a light link are packed. The others are sent as they are.
class PackChoice {
 public:
  // `budget` outlives this object.
  explicit PackChoice(PackBudget& budget) : budget_(budget) {}

  // Called once for each turn. After true, on_packed() follows.
  bool packs(std::uint64_t now_ns, std::size_t bytes);
  void on_packed(std::uint64_t began_ns, std::uint64_t took_ns, std::size_t plain_bytes,
                 std::size_t packed_bytes);
  // The socket takes no more; it takes bytes again.
  void on_blocked(std::uint64_t now_ns) { blocked_ns_ = now_ns; }
  void on_unblocked(std::uint64_t now_ns);

 private:
  PackBudget& budget_;
  std::uint64_t packed_ns_ = 0;  // when a turn was last packed
  std::uint64_t ratio_ = 0;      // by which that turn shrank
  std::uint64_t weight_ = 1;     // multiplies what this link charges to the budget
  std::uint64_t blocked_ns_ = 0;
  std::uint64_t full_until_ns_ = 0;  // the network counts as the limit until then
};

class PackDelay {
 public:
  explicit PackDelay(std::uint32_t delay_ms) : delay_ms_(delay_ms) {}

  // So much was put there that may wait.
  void note(std::uint64_t now_ms, std::size_t bytes);
  // Whether what has come together, `bytes`, all of which may wait, goes on waiting. Otherwise it
  // is sent now: no more until the next. `commands_ms`: when the replica's region last sent a
  // command or was sent a reply, after which a client there may read.
  bool wait(std::uint64_t now_ms, std::size_t bytes, std::uint64_t commands_ms = 0);
  // It was sent, for another reason.
  void sent() { waiting_ = false; }
  bool delays() const { return delay_ms_ != 0; }

 private:
  const std::uint32_t delay_ms_;
  bool waiting_ = false;
  std::uint64_t since_ms_ = 0;
  std::uint64_t asked_ms_ = 0;  // when wait() was last called
  std::uint64_t counted_from_ms_ = 0;
  std::uint64_t counted_ = 0;      // bytes since then
  std::uint64_t bytes_per_s_ = 0;  // before that
};

}  // namespace azimuth
