// This node's probes to one other node, and what has become of them.
//
// A probe is bad if it is lost, or answered 50 ms later than is usual for the path. Two kinds of
// probes do not count: those of a silence of over two seconds, as from a process that was stopped,
// and large ones on a path that has never carried one. Pure.
#pragma once

#include <cstdint>
#include <deque>

#include "conf/instant.h"
#include "health/impairment/verdict.h"

namespace azimuth::impairment {

// What a path is like in health.
struct Usual {
  std::uint16_t round_trip_ms = 1000;  // a longer one is never usual
  bool carries_large = false;

  friend bool operator==(const Usual&, const Usual&) = default;
};

class Path {
 public:
  void on_sent(Instant now, std::uint16_t number, bool large);
  // An unknown or repeated `number` is ignored. `told` is the other end's usual(). The first answer
  // adopts it, so that a node that restarts on a bad day does not take that day for usual.
  void on_answer(Instant now, std::uint16_t number, Usual told);
  // The other node has died or restarted, which explains the probes since its last answer.
  void excuse_silence();

  Usual usual() const;
  Tally tally(Instant now) const;
  // Whether the path is worth more probes: a twentieth of the last ones are bad or overdue.
  bool is_doubtful(Instant now) const;
  // Whether a large probe is due out of turn: the first one, or one after a large one has vanished.
  bool needs_large(Instant now) const;
  Instant last_large() const { return large_sent_; }  // kNever before the first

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
  // Counts an overdue probe as lost only if it was sent before `lost_before`.
  Tally count(Instant now, Instant lost_before) const;

  static constexpr Duration kUnmeasured{Usual{}.round_trip_ms};

  std::deque<Sent> sent_;  // the oldest first
  Instant answered_{};     // when the latest probe that has an answer was sent
  Instant heard_{};        // when the last answer arrived; {} before the first
  // The usual round trip is the shortest one of today and yesterday. So a zone that stays slow for
  // hours stays impaired, while a lasting change of the network becomes usual in the end.
  Duration shortest_today_ = kUnmeasured, shortest_yesterday_ = kUnmeasured;
  Instant day_ends_{};
  Instant large_sent_ = kNever;
  bool carries_large_ = false, owes_large_ = false;
};

}  // namespace azimuth::impairment
