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

class Path {
 public:
  void on_sent(Instant now, std::uint16_t number, bool large);
  // An unknown or repeated `number` is ignored.
  void on_answer(Instant now, std::uint16_t number);
  // The other node has died or restarted, which explains the probes since its last answer.
  void excuse_silence();

  Tally tally(Instant now) const;
  // Whether the path is worth more probes: a twentieth of the last ones are bad or overdue.
  bool is_doubtful(Instant now) const;
  // Whether the next probe should be a large one. They are `pause` apart while they arrive.
  bool wants_large(Instant now, Duration pause) const;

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

  static constexpr Duration kUnmeasured = seconds(1);

  std::deque<Sent> sent_;  // the oldest first
  Instant answered_{};     // when the latest probe that has an answer was sent
  // The usual round trip is the shortest one of today and yesterday. So a zone that stays slow for
  // hours stays impaired, while a lasting change of the network becomes usual in the end.
  Duration shortest_today_ = kUnmeasured, shortest_yesterday_ = kUnmeasured;
  Instant day_ends_{};
  Instant large_sent_ = kNever;
  bool carries_large_ = false, owes_large_ = false;
};

}  // namespace azimuth::impairment
