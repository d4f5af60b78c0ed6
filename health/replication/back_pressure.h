// Computes how long the primary delays writes while a replica does not keep up.
//
//   lag of each replica -> its pressure, 0 to 1 -> the largest, by weight -> delay
//
// Only the replicas that a `quorum` write needs may cause the whole delay. Any other is a
// straggler: it adds at most 10 ms unless `delay_ms_max` is set, and nothing if its network is slow
// or lossy ("impaired") (I17).
//
// The *ramp* is the range of lag from the threshold at which delays begin to the lag with the
// longest delay. The delay grows exponentially along the ramp. That keeps the control loop (delay
// -> write rate -> lag -> delay) equally stable at 0.1 ms and at 50 ms. README.md has the curve.
//
// Invariants: the delay is at most `delay_ms_max`. It is 0 unless a replica that counts is on the
// ramp, or a switchover waits for the next primary to catch up. A replica counts if it votes, is in
// sync, answers, and has caught up since its last full copy. A replica becomes *hopeless* after
// `give_up_ms` in the last tenth of the ramp, or on the ramp without progress. That timer pauses
// while the replica is silent or out of sync. A hopeless replica is ignored until it has been up to
// date for a second. A replica is *drowned* while it lags by four times `full_bytes`. A drowned
// replica is ignored, since no delay would help. The pressure changes by at most 2 per second.
// Pure; owned by the control thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "conf/settings.h"
#include "health/base/event.h"
#include "health/base/offset_trail.h"

namespace azimuth {

// The replication progress that a replica has reported to the primary in this epoch. `asked` is the
// time at which the primary requested the report.
struct ReplicaProgress {
  std::string_view id;
  bool in_sync = false;  // the replica follows this epoch's primary, and its link is up
  bool whole = false;    // the replica has caught up at least once since its last full copy
  std::uint64_t offset = 0;
  Instant asked{};
  bool votes = true;
  bool impaired = false;
};

// Returns a lag's position on the ramp: 0 up to the start, 1 at the end, and more beyond the end.
double ramp_position(const BackPressureSettings& ramp, std::uint64_t lag_bytes, Duration behind);
// Returns the delay in microseconds for a pressure from 0 to 1.
std::uint32_t delay_us_at(const BackPressureSettings& ramp, double pressure);

// A replica's part in back-pressure. Only a replica in kCounts keeps delaying writes.
enum class ReplicaStanding : std::uint8_t {
  kAway,        // the replica is out of sync, in its first copy, or silent
  kCatchingUp,  // the replica has not been up to date since its last full copy
  kNoVote,      // the replica does not vote, so no election relies on its data
  kCounts,
  kDrowned,   // the replica currently lags so far that no delay would help
  kHopeless,  // the replica has failed to keep up for too long
};
std::string_view to_string(ReplicaStanding standing);

class BackPressure {
 public:
  using Sample = OffsetTrail::Sample;
  struct Replica {
    ReplicaStanding standing = ReplicaStanding::kAway;
    std::uint64_t lag_bytes = 0;
    Duration behind{};    // `lag_bytes` divided by the primary's usual write rate
    Duration age{};       // a lower bound on the age of the oldest write that the replica lacks
    double position = 0;  // the result of ramp_position()
    double weight = 1;

   private:
    friend class BackPressure;
    Instant asked{}, heard{};  // when the last report was requested, and when it arrived
    bool ready = false;        // the last report had both `in_sync` and `whole`
    bool current = true;       // the replica has caught up since its last full copy
    bool votes = true;
    bool impaired = false;
    bool hopeless = false;
    // The primary's offsets that the replica has not reached yet, oldest first. Each offset was
    // sampled when the primary requested a report.
    std::vector<Sample> lacks;
    std::uint64_t offset = 0;
    Instant moved{};  // when the replica's offset last changed
    // A timer that runs up while the replica is stalled or lags almost enough for the longest
    // delay, and runs down otherwise. When it reaches `give_up_ms`, the replica becomes hopeless.
    Duration strain{};
    Instant current_since{};  // since when the replica has been up to date
    Instant asked_again{};
  };
  explicit BackPressure(const BackPressureSettings& ramp) : ramp_(ramp) {}
  void set_ramp(const BackPressureSettings& ramp) { ramp_ = ramp; }
  // Sets how many replicas a `quorum` write needs. Before the first call, all replicas count as
  // needed.
  void set_needed(std::size_t replicas) { needed_ = replicas; }
  // Sets whether a switchover is waiting for the next primary to catch up. During that wait, the
  // delay starts at 1 ms and doubles every 200 ms, up to `delay_ms_max` (500 ms if unset). The
  // normal delay would not do, since it only keeps the lag from growing.
  void set_awaits_successor(Instant now, bool awaits) {
    awaits_successor_since_ = awaits ? earlier_of(awaits_successor_since_, now) : kNever;
  }

  // Sets the bytes that wait in Redis for a tunnel whose line has room (tunnel_priority.h).
  void set_workers_backlog(std::uint64_t bytes) { workers_backlog_ = bytes; }

  // While this node is the primary, call on_progress() whenever its offset or a replica's report
  // may have changed. on_progress() does nothing unless due() is true.
  bool due(Instant now) const;
  void on_progress(Instant now, std::uint64_t own_offset,
                   std::span<const ReplicaProgress> replicas);
  // Call when this node is not the primary, or is handing that role over. Ends the delay and
  // forgets all measurements.
  void on_rest(Instant now);

  std::uint32_t delay_us() const { return delay_us_; }
  // Whether this node's workers limit the writes, and no replica does: they have been behind for a
  // quarter of the last seconds.
  bool workers_are_limit() const { return workers_are_limit_; }
  const std::map<std::string, Replica, std::less<>>& replicas() const { return replicas_; }
  // Returns the replicas to poll again, because their last reports are too old to control the
  // delay.
  std::vector<std::string> to_ask(Instant now);
  Instant next_wakeup() const;
  std::vector<Event> take_events();

 private:
  void sample(Instant now, std::uint64_t own_offset);
  void hear(Instant now, const ReplicaProgress& told);
  void judge(Instant now, Duration passed, std::string_view id, Replica& replica);
  void give_up_or_take_back(Instant now, std::string_view id, Replica& replica);
  double wanted_pressure() const;
  std::uint32_t successor_delay_us(Instant now) const;
  const std::pair<const std::string, Replica>* worst() const;
  void judge_workers(Duration passed);
  void tell_slowness(Instant now);
  void event(std::string name, std::string_view replica, std::string text,
             LogLevel level = LogLevel::kInfo);

  BackPressureSettings ramp_;
  std::map<std::string, Replica, std::less<>> replicas_;
  std::size_t needed_ = SIZE_MAX;
  Instant awaits_successor_since_ = kNever;
  OffsetTrail own_;
  // The recent and the usual write rate, in bytes per millisecond.
  double rate_now_ = 0, rate_ = 0;
  std::optional<Instant> first_, last_;
  double pressure_ = 0;
  std::uint32_t delay_us_ = 0;
  std::uint64_t workers_backlog_ = 0;
  double workers_behind_ = 0;  // the recent share of the time, 0 to 1
  bool workers_are_limit_ = false;
  bool slow_told_ = false;
  Instant slow_since_{}, quick_since_{};
  std::vector<Event> events_;
};

}  // namespace azimuth
