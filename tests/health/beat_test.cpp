// Periodic work and the beats that it shares.
#include "health/base/beat.h"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "tests/catch.h"

namespace azimuth::beat_test {
namespace {

constexpr std::int64_t kBeatsEndMs = 30'000, kEndMs = 40'000;

struct Run {
  std::int64_t at_ms = 0;
  bool in_beat = false;
};

// Returns the runs of a Periodic. Within one millisecond, its timer fires before the beat.
std::vector<Run> runs_of(std::int64_t interval_ms, std::int64_t beat_ms, std::int64_t phase_ms) {
  Periodic work;
  std::vector<Run> runs;
  for (Instant now; now.ms < kEndMs; ++now.ms) {
    const bool by_timer = now >= work.due();
    const bool beats = now.ms < kBeatsEndMs && now.ms % beat_ms == phase_ms % beat_ms;
    if (!by_timer && !(beats && work.on_beat(now))) continue;
    work.on_run(now, milliseconds(interval_ms));
    runs.push_back({now.ms, !by_timer});
    if (by_timer && beats) work.on_beat(now);
  }
  return runs;
}

}  // namespace

TEST_CASE("a beat starts a poll early by at most three eighths of its interval, and never late") {
  const Instant due{10'000};
  CHECK(join_beat(Instant{9'699}, due, milliseconds(800)) == due);
  CHECK(join_beat(Instant{9'700}, due, milliseconds(800)) == Instant{9'700});
  CHECK(join_beat(Instant{10'050}, due, milliseconds(800)) == due);
  CHECK(join_beat(Instant{9'700}, kNever, milliseconds(800)) == kNever);
}

TEST_CASE("periodic work gets in step with the beats, whenever it began") {
  for (const std::int64_t interval_ms : {200, 1000}) {
    for (const std::int64_t beat_ms : {100, 200, 201}) {
      for (std::int64_t phase_ms = 0; phase_ms < beat_ms; phase_ms += 7) {
        CAPTURE(interval_ms, beat_ms, phase_ms);
        CHECK(std::ranges::all_of(runs_of(interval_ms, beat_ms, phase_ms), [](const Run& run) {
          return run.at_ms < 10'000 || run.at_ms >= kBeatsEndMs || run.in_beat;
        }));
      }
    }
  }
}

TEST_CASE("periodic work keeps its rate with any beats, and its exact interval without them") {
  for (const std::int64_t beat_ms : {1, 20, 100, 140, 200, 208, 300, 600, 2000}) {
    CAPTURE(beat_ms);
    const std::vector<Run> runs = runs_of(200, beat_ms, 33);
    std::vector<std::int64_t> gaps_ms;
    for (std::size_t i = 1; i < runs.size(); ++i)
      gaps_ms.push_back(runs[i].at_ms - runs[i - 1].at_ms);
    CHECK(std::ranges::min(gaps_ms) >= 180);
    CHECK(std::ranges::max(gaps_ms) <= 210);
    CHECK(std::count(gaps_ms.end() - 40, gaps_ms.end(), 200) == 40);
  }
}

}  // namespace azimuth::beat_test
