// How far another node's clock is ahead of this one's, by what it answers to probes: it was that
// time there at some moment between the question and its answer. Pure.
#pragma once

#include <optional>

#include "conf/instant.h"

namespace azimuth {

class ClockSight {
 public:
  struct Ahead {
    Duration by;
    Duration give_or_take;
  };

  // `there`, `here`: since 1970, by the clocks of both; `asked`, `now`: by that of deadlines.
  void on_answer(Instant asked, Instant now, Duration there, Duration here);
  // By the quickest answer of late; none: it has never said.
  const std::optional<Ahead>& ahead() const { return ahead_; }

 private:
  std::optional<Ahead> ahead_;
  Instant at_{};
};

// Whether this node's clock is so far ahead of the primary's that keys expire too early in reads
// here. (A replica's Redis hides what has expired by its own clock.)
// `primary`: how far that one's is ahead; none where this node leads, or nobody knows.
bool is_hasty(const std::optional<ClockSight::Ahead>& primary, bool was_hasty);

}  // namespace azimuth
