// Turns the replicas' lag into a "pressure" from 0 to 1, and that pressure into a delay for each
// write. A replica that fails to keep up for too long is "hopeless", and stops delaying writes.
#include "health/replication/back_pressure.h"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>

#include "conf/limits.h"
#include "conf/names.h"
#include "conf/units.h"
#include "health/replication/tunnel_priority.h"

namespace azimuth {
namespace {

// The scale of the delay curve, in microseconds: delays grow exponentially from about this value.
// It is the shortest delay that a writer notices, a little less than a round trip over loopback.
constexpr double kLeastUs = 100;
// A lag below this many bytes never delays writes, however long the lag lasts. So small a lag comes
// from a pause, not from a slow replica.
constexpr std::uint64_t kLagBytesLeast = 64 * kKiB;

// The longest write delays if back_pressure.delay_ms_max is not set. kNeededMsMax applies when a
// replica lags, and kSuccessorMsMax while a switchover waits for the next primary to catch up.
constexpr std::uint32_t kNeededMsMax = 100, kSuccessorMsMax = 500;
// The highest pressure from a replica that `quorum` writes do not need. With the default settings,
// this pressure gives a delay of just under 10 ms.
constexpr double kStragglerPressureMax = 2.0 / 3;
constexpr double kSuccessorDoublingMs = 200;

// From this value of ramp_position() on, a replica counts as unable to keep up. The threshold is
// below 1, because the growing delay makes the lag of such a replica settle just short of 1.
constexpr double kEndOfRamp = 0.9;
constexpr std::size_t kLacksKeptMax = 256;

constexpr Duration kStep = milliseconds(20);  // the least time between two updates
// The interval at which replicas are polled while writes are slowed.
constexpr Duration kAskAgain = milliseconds(50);
constexpr Duration kHeardWithin = seconds(1);
constexpr Duration kSamplesKept = milliseconds(kOwnOffsetsKeptMs);
constexpr Duration kStandsStill = seconds(1);
// A replica that was given up as hopeless may delay writes again once it has been up to date for
// this long.
constexpr Duration kCurrentFor = seconds(1);
constexpr double kPressurePerMs = 2.0 / 1000;
constexpr double kWeightPerMs = 1.0 / 1000;
// The time constants of the recent write rate, and of the decay of the usual rate. A replica's lag
// in time is its lag in bytes divided by the usual rate. If that rate fell quickly when writers are
// slowed, the lag would seem to grow, and the delay would oscillate.
constexpr double kRateMs = 500;
constexpr double kRateForgottenMs = 60'000;
constexpr Duration kRateKnown = seconds(1);

constexpr Duration kQuietBeforeNews = seconds(2);

// The workers are the limit from the first share of the time on, until it is below the second. The
// time constant is long enough that one large value does not count.
constexpr double kWorkersLimitFrom = 0.25, kWorkersLimitUntil = 0.1;
constexpr double kWorkersBehindMs = 5000;

double toward(double from, double to, double most) {
  return from + std::clamp(to - from, -most, most);
}

// Adds the primary's offset `own` to `lacks`, and removes the offsets up to `applied`. Returns the
// age of the oldest offset that the replica still lacks.
Duration note_lack(std::vector<BackPressure::Sample>& lacks, BackPressure::Sample own,
                   std::uint64_t applied) {
  if (lacks.empty() || lacks.back().offset != own.offset) lacks.push_back(own);
  std::size_t index = 0;
  const bool thin_out = lacks.size() > kLacksKeptMax;
  std::erase_if(lacks, [&](const BackPressure::Sample& each) {
    return each.offset <= applied || (thin_out && index++ % 2 == 1);
  });
  return lacks.empty() ? Duration{} : own.at - lacks.front().at;
}

}  // namespace

std::string_view to_string(ReplicaStanding standing) {
  constexpr std::array<std::string_view, 6> kNames = {"away",   "catching-up", "no-vote",
                                                      "counts", "drowned",     "hopeless"};
  return name_of(kNames, standing);
}

double ramp_position(const BackPressureSettings& ramp, std::uint64_t lag_bytes, Duration behind) {
  if (lag_bytes < kLagBytesLeast) return 0;
  const auto along = [](double value, double start, double full) {
    return (value - start) / std::max(full - start, 1.0);
  };
  const double bytes = along(static_cast<double>(lag_bytes), static_cast<double>(ramp.start_bytes),
                             static_cast<double>(ramp.full_bytes));
  const double time = along(static_cast<double>(behind.ms), ramp.start_ms, ramp.full_ms);
  return std::max({bytes, time, 0.0});
}

std::uint32_t delay_us_at(const BackPressureSettings& ramp, double pressure) {
  const double most = ramp.delay_ms_max.value_or(kNeededMsMax) * 1000.0;
  const double factor = std::pow(most / kLeastUs + 1, std::clamp(pressure, 0.0, 1.0));
  return static_cast<std::uint32_t>(std::lround(std::min(kLeastUs * (factor - 1), most)));
}

bool BackPressure::due(Instant now) const { return !last_ || now >= *last_ + kStep; }

void BackPressure::on_progress(Instant now, std::uint64_t own_offset,
                               std::span<const ReplicaProgress> replicas) {
  if (!due(now)) return;
  const Duration passed = last_ ? now - *last_ : Duration{};
  if (!first_) first_ = now;
  sample(now, own_offset);
  last_ = now;
  for (const ReplicaProgress& each : replicas) hear(now, each);
  for (auto& [id, replica] : replicas_) judge(now, passed, id, replica);
  pressure_ = toward(pressure_, wanted_pressure(), kPressurePerMs * static_cast<double>(passed.ms));
  delay_us_ = std::max(delay_us_at(ramp_, pressure_), successor_delay_us(now));
  judge_workers(passed);
  tell_slowness(now);
}

double BackPressure::wanted_pressure() const {
  if (ramp_.delay_ms_max == 0U) return 0;
  // Sort the replicas by lag. A `quorum` write waits only for the best `needed_` of them. The other
  // replicas ("stragglers") cause a pressure of at most `straggler_max`.
  std::vector<const Replica*> best_first;
  for (const auto& [id, replica] : replicas_)
    if (replica.standing != ReplicaStanding::kAway) best_first.push_back(&replica);
  std::ranges::sort(best_first, {}, [](const Replica* each) {
    return std::tuple(each->standing != ReplicaStanding::kCounts, each->position, -each->weight);
  });
  const double straggler_max = ramp_.delay_ms_max ? 1 : kStragglerPressureMax;
  double wanted = 0;
  for (std::size_t place = 0; place < best_first.size(); ++place) {
    const Replica& replica = *best_first[place];
    const double most = place < needed_ ? 1 : replica.impaired ? 0 : straggler_max;
    wanted = std::max(wanted, replica.weight * std::min(replica.position, most));
  }
  return wanted;
}

std::uint32_t BackPressure::successor_delay_us(Instant now) const {
  if (awaits_successor_since_ == kNever) return 0;
  const double doublings =
      static_cast<double>((now - awaits_successor_since_).ms) / kSuccessorDoublingMs;
  const double most_ms = ramp_.delay_ms_max.value_or(kSuccessorMsMax);
  return static_cast<std::uint32_t>(1000 * std::min(std::exp2(doublings), most_ms));
}

void BackPressure::on_rest(Instant now) {
  if (!last_) return;
  pressure_ = 0;
  tell_slowness(now);
  BackPressure rested(ramp_);
  rested.events_ = take_events();
  *this = std::move(rested);
}

// --- measuring the write rate and the replicas' lag ----------------------------------------------

void BackPressure::sample(Instant now, std::uint64_t own_offset) {
  if (const Sample* last = own_.last()) {
    const auto passed = static_cast<double>((now - last->at).ms);
    const std::uint64_t before = last->offset;
    const double rate =
        own_offset > before ? static_cast<double>(own_offset - before) / passed : 0.0;
    rate_now_ += (rate - rate_now_) * (1 - std::exp(-passed / kRateMs));
    rate_ += (rate_now_ - rate_) * (1 - std::exp(-passed / kRateForgottenMs));
    rate_ = std::max(rate_, rate_now_);
  }
  own_.add(now, own_offset, kSamplesKept);
}

void BackPressure::hear(Instant now, const ReplicaProgress& told) {
  Replica& replica = replicas_[std::string(told.id)];
  replica.impaired = told.impaired;
  if (told.asked <= replica.asked) return;
  replica.asked = told.asked;
  replica.heard = now;
  replica.ready = told.in_sync && told.whole;
  replica.votes = told.votes;
  if (!told.whole) {
    replica.current = false;
    replica.strain = Duration{};
    if (std::exchange(replica.hopeless, false)) {
      event("replica_back", told.id, "is copied anew, and counts once it is up to date");
    }
  }
  if (told.offset != replica.offset) replica.moved = now;
  replica.offset = told.offset;
  const std::uint64_t own = own_.at(told.asked);
  replica.lag_bytes = own > told.offset ? own - told.offset : 0;
  replica.age = note_lack(replica.lacks, {told.asked, own}, told.offset);
  const bool known_rate = now >= *first_ + kRateKnown;
  const double behind_ms =
      known_rate ? static_cast<double>(replica.lag_bytes) / std::max(rate_, 1e-3) : 0.0;
  replica.behind = milliseconds(static_cast<std::int64_t>(std::min(behind_ms, 1e9)));
}

// Updates a replica's standing and weight. `passed` is the time since the last update.
void BackPressure::judge(Instant now, Duration passed, std::string_view id, Replica& replica) {
  if (!replica.ready || now > replica.heard + kHeardWithin) {
    replica.standing = ReplicaStanding::kAway;
    replica.position = 0;
    replica.weight = replica.hopeless || !replica.votes ? 0 : 1;
    return;
  }
  replica.position = ramp_position(ramp_, replica.lag_bytes, replica.behind);
  const bool up_to_date = replica.position <= 0;
  if (!up_to_date) replica.current_since = now;
  // A lagging replica that becomes a voter must catch up before it may delay writes, as after a
  // full copy.
  replica.current = up_to_date || (replica.current && replica.votes);
  if (!replica.current || !replica.votes) {
    replica.standing = replica.votes ? ReplicaStanding::kCatchingUp : ReplicaStanding::kNoVote;
    replica.weight = 0;
    return;
  }
  const bool stands_still = !up_to_date && now > replica.moved + kStandsStill;
  const bool strains = replica.position >= kEndOfRamp || stands_still;
  const Duration strain = strains ? replica.strain + passed : replica.strain - passed;
  replica.strain = std::max(strain, Duration{});
  give_up_or_take_back(now, id, replica);
  const bool drowned = replica.lag_bytes / kDrownedRamps >= ramp_.full_bytes;
  replica.standing = replica.hopeless ? ReplicaStanding::kHopeless
                     : drowned        ? ReplicaStanding::kDrowned
                                      : ReplicaStanding::kCounts;
  const double weight = replica.standing == ReplicaStanding::kCounts ? 1 : 0;
  replica.weight = toward(replica.weight, weight, kWeightPerMs * static_cast<double>(passed.ms));
}

void BackPressure::give_up_or_take_back(Instant now, std::string_view id, Replica& replica) {
  if (!replica.hopeless && replica.strain.ms >= ramp_.give_up_ms) {
    replica.hopeless = true;
    event("replica_hopeless", id,
          "counts as out of sync: " + size_text(replica.lag_bytes) +
              " behind, and no better after " + std::to_string(replica.strain.ms / 1000) +
              " s; writes do not wait for it any more",
          LogLevel::kWarn);
  } else if (replica.hopeless && replica.position <= 0 &&
             now >= replica.current_since + kCurrentFor) {
    replica.hopeless = false;
    event("replica_back", id, "is up to date, and counts again");
  }
  if (replica.hopeless) replica.strain = Duration{};
}

// --- polling replicas, and log events ------------------------------------------------------------

std::vector<std::string> BackPressure::to_ask(Instant now) {
  std::vector<std::string> ids;
  if (pressure_ <= 0) return ids;
  for (auto& [id, replica] : replicas_) {
    if (replica.standing != ReplicaStanding::kCounts) continue;
    if (now < replica.asked + kAskAgain || now < replica.asked_again + kAskAgain) continue;
    replica.asked_again = now;
    ids.push_back(id);
  }
  return ids;
}

Instant BackPressure::next_wakeup() const {
  if (!last_ || pressure_ <= 0) return kNever;
  return *last_ + kAskAgain;
}

const std::pair<const std::string, BackPressure::Replica>* BackPressure::worst() const {
  const auto found = std::ranges::max_element(
      replicas_, {}, [](const auto& each) { return each.second.weight * each.second.position; });
  return found == replicas_.end() ? nullptr : &*found;
}

void BackPressure::judge_workers(Duration passed) {
  const double behind = workers_backlog_ > kTunnelBehindBytes ? 1 : 0;
  const auto kept = [](Duration time) {
    return std::exp(-static_cast<double>(time.ms) / kWorkersBehindMs);
  };
  // A long gap between two calls was idle time, whatever has ended it.
  workers_behind_ =
      workers_behind_ * kept(passed) + behind * (1 - kept(std::min(passed, kAskAgain)));
  const bool is_limit =
      workers_behind_ >= (workers_are_limit_ ? kWorkersLimitUntil : kWorkersLimitFrom);
  if (is_limit && !workers_are_limit_) {
    event("workers_at_limit", "",
          "writes come faster than this node can carry them to the replicas; raise node.workers",
          LogLevel::kWarn);
  }
  workers_are_limit_ = is_limit;
}

// Logs one event when writes are first slowed for a replica, and one after kQuietBeforeNews
// without pressure.
void BackPressure::tell_slowness(Instant now) {
  if (pressure_ > 0) {
    quick_since_ = now;
    if (slow_told_ || worst() == nullptr) return;
    const auto& [id, replica] = *worst();
    if (replica.position <= 0 || 2 * workers_backlog_ > replica.lag_bytes) return;
    slow_told_ = true;
    slow_since_ = now;
    event("writes_slowed", id,
          size_text(replica.lag_bytes) + " behind, which is " + std::to_string(replica.behind.ms) +
              " ms of writing",
          LogLevel::kWarn);
  } else if (slow_told_ && now >= quick_since_ + kQuietBeforeNews) {
    slow_told_ = false;
    event("writes_free", "", "after " + std::to_string((quick_since_ - slow_since_).ms) + " ms");
  }
}

void BackPressure::event(std::string name, std::string_view replica, std::string text,
                         LogLevel level) {
  events_.push_back({std::move(name), std::move(text), level, std::string(replica)});
}

std::vector<Event> BackPressure::take_events() { return std::exchange(events_, {}); }

}  // namespace azimuth
