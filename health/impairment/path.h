// Tracks the probes that this node sends to one other node, and their results.
//
// A probe is bad if it is lost, or answered 50 ms later than is usual for the path. Two kinds of
// probes are ignored. Probes sent during a silence of over two seconds are ignored, because the
// other process may have been stopped. Large (packet-sized) probes are ignored until one has been
// answered, because some healthy networks always drop them. Pure.
#pragma once

#include <cstdint>
#include <deque>

#include "conf/instant.h"
#include "health/impairment/verdict.h"

namespace azimuth::impairment {

// The baseline of a path: how it behaves while it is healthy.
struct Usual {
  std::uint16_t round_trip_ms = 1000;  // the default is also the upper limit
  bool carries_large = false;

  friend bool operator==(const Usual&, const Usual&) = default;
};

class Path {
 public:
  void on_sent(Instant now, std::uint16_t number, bool large);
  // Records the answer to the probe `number`. An unknown or repeated `number` is ignored. `told` is
  // the other node's usual() for this path. The first answer's `told` becomes our baseline, so that
  // this node keeps the old baseline even if it restarts while the network is slow.
  void on_answer(Instant now, std::uint16_t number, Usual told);
  // Discards the probes sent since the last answered one. Call if the other node died or restarted.
  void excuse_silence();

  Usual usual() const;
  Tally tally(Instant now) const;
  // Whether at least 5 % of the recent probes are bad or overdue. The caller should then probe this
  // path more often.
  bool is_doubtful(Instant now) const;
  // Whether the answers have for some seconds been later than the queue of a full link explains.
  bool is_far_too_slow() const;
  // Whether an extra large probe is due, because none was sent yet or the last one was lost.
  bool needs_large(Instant now) const;
  // Returns the time at which the last large probe was sent, or kNever if none was sent yet.
  Instant last_large() const { return large_sent_; }

 private:
  struct Sent {
    enum class Answer : std::uint8_t { kNone, kInTime, kLate };
    Instant at;
    std::uint16_t number = 0;
    bool large = false;
    Answer answer = Answer::kNone;
  };

  void note_round_trip(Instant now, Duration taken);
  bool is_late(Duration taken) const;
  // Tallies the recent probes. An overdue probe counts as lost if it was sent before `lost_before`,
  // and is left out otherwise.
  Tally count(Instant now, Instant lost_before) const;

  static constexpr Duration kUnmeasured{Usual{}.round_trip_ms};

  std::deque<Sent> sent_;  // the oldest first
  Instant answered_{};     // when the latest probe that has an answer was sent
  Instant heard_{};        // when the last answer arrived; {} before the first
  // The baseline is the shortest round trip of today and yesterday. So a zone that is slow for
  // hours stays impaired, while a permanent change of the network eventually becomes the new
  // baseline.
  Duration shortest_today_ = kUnmeasured, shortest_yesterday_ = kUnmeasured;
  Instant day_ends_{};
  Instant far_too_late_since_ = kNever;
  Instant large_sent_ = kNever;
  bool carries_large_ = false, owes_large_ = false;
};

}  // namespace azimuth::impairment
