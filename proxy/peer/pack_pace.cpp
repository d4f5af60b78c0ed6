#include "proxy/peer/pack_pace.h"

#include <algorithm>
#include <array>
#include <utility>

#include "conf/limits.h"

namespace azimuth {
namespace {

constexpr int kLevelFirst = 3;
constexpr std::uint64_t kPeriodMs = 1000;
// A stream that begins anew has forgotten what it could refer to: a better level has to pay for it.
constexpr std::uint64_t kRiseMs = 10'000;
constexpr std::uint64_t kCeilingMsLeast = 30'000;
constexpr std::uint64_t kCeilingMsMost = 600'000;

// Of the worker's time: what compressing may take before the level falls, what it falls to, what it
// rises to, and what it rises to where the network is slower still. Half a core is much, and still
// the cheaper side: a megabyte a second that does not cross is 86 GB a day.
constexpr double kShareMost = 0.50;
constexpr double kShareAfterFall = 0.42;
constexpr double kShareGoal = 0.12;
constexpr double kShareGoalStuck = 0.40;
constexpr double kShareMostStuck = 0.60;

// Of a stream that shrinks by this factor, the highest level saves only about a thousandth more
// than the lowest, in five times the time. Long-distance matching multiplies the time by five
// again. That matters unless the time is negligible.
constexpr std::uint64_t kRepetitiveRatio = 16;
constexpr double kShareNegligible = 0.02;
constexpr std::uint64_t kBusyBytes = 256 * kKiB;  // in a period; fewer say little about the stream

// What a level takes beside level 3, measured (in pieces of 8 KiB, with the wide window).
constexpr std::array<double, kPackLevelMost + 1> kCost = {0,   0.65, 0.75, 1,   1.25,
                                                          1.5, 2,    2.4,  2.9, 3.5};

constexpr std::uint64_t kRateMs = 50;
// A write's reply and its replication reach their workers at about the same time, in either order.
constexpr std::uint64_t kReplySkewMs = 2;

constexpr std::uint64_t kNsPerMs = 1'000'000;
// Light links pack for this share of the time, and may use the share of kBudgetAheadNs at once.
constexpr std::uint64_t kBudgetPercent = 40;
constexpr std::uint64_t kBudgetAheadNs = 25 * kNsPerMs;
// Bytes that find the budget spent are charged about half of what packing takes. Otherwise packing
// would keep its whole share however far the worker is behind.
constexpr std::uint64_t kPassedNsPerByte = 4;
// A stream that shrinks by less than a third, such as base64, is charged this many times as much.
constexpr std::uint64_t kPoorStreamWeight = 4;
// A single long wait for a processor must not use up the budget.
constexpr std::uint64_t kPackedNsPerByteMost = 50;
// A call of zstd takes about as long as sending a packet, however few its bytes. After a pause its
// tables have left the processor's caches, and it takes longer.
constexpr std::size_t kSmallTurnBytes = 384, kSmallColdTurnBytes = 1024;
constexpr std::uint64_t kColdNs = 5 * kNsPerMs;
constexpr std::uint64_t kSmallTurnRatio = 4;
// One turn is packed this often in any case, to learn how well the stream shrinks.
constexpr std::uint64_t kTrialNs = 100 * kNsPerMs;
// A link packs everything for a multiple of the time that it has waited for the network. So a short
// stall of the peer changes little, and a thin line is compressed throughout.
constexpr std::uint64_t kFullPerWaitedMost = 4;
constexpr std::uint64_t kFullNsMost = 1000 * kNsPerMs;

}  // namespace

PackLevel::PackLevel(int least, int most, bool light)
    : least_(std::clamp(least, 1, static_cast<int>(kPackLevelMost))),
      most_(std::clamp(most, least_, static_cast<int>(kPackLevelMost))),
      light_(light),
      level_(light ? least_ : std::clamp(kLevelFirst, least_, most_)),
      long_distance_(!light),
      ceiling_(most_) {}

bool PackLevel::on_tick(std::uint64_t now_ms, const PackLoad& load) {
  if (period_began_ms_ == 0) period_began_ms_ = now_ms;
  period_.own_ns += load.own_ns;
  period_.worker_ns += load.worker_ns;
  period_.plain_bytes += load.plain_bytes;
  period_.packed_bytes += load.packed_bytes;
  ++ticks_;
  stuck_ticks_ += load.stuck ? 1 : 0;
  const std::uint64_t period_ms = now_ms - period_began_ms_;
  if (period_ms < kPeriodMs) return false;
  const double share =
      static_cast<double>(period_.worker_ns) / 1e6 / static_cast<double>(period_ms);
  const bool changed = period_.own_ns != 0 && decide(now_ms, share, stuck_ticks_ * 2 > ticks_);
  period_began_ms_ = now_ms;
  period_ = {};
  ticks_ = stuck_ticks_ = 0;
  return changed;
}

bool PackLevel::decide(std::uint64_t now_ms, double worker, bool slow_network) {
  if (light_ && !slow_network) {
    const bool raised = level_ != least_ || long_distance_;
    return raised && now_ms - changed_ms_ >= kRiseMs && set(least_, false, now_ms);
  }
  // The share of the worker's time that another level would take. The other links, which see the
  // same, are expected to do the same.
  const auto share_at = [&](int level) {
    return worker * kCost[static_cast<std::size_t>(level)] /
           kCost[static_cast<std::size_t>(level_)];
  };
  const std::uint64_t ratio =
      period_.plain_bytes / std::max<std::uint64_t>(period_.packed_bytes, 1);
  if (!long_distance_ && period_.plain_bytes >= kBusyBytes) {
    if (ratio * 2 > long_distance_ratio_ && !slow_network) return false;
    // The stream owed its ratio to distant matches, or has changed.
    long_distance_until_ms_ = now_ms + kCeilingMsMost;
    return set(level_, true, now_ms);
  }
  const bool wasteful = ratio >= kRepetitiveRatio && !slow_network && worker > kShareNegligible;
  if (wasteful || worker > (slow_network ? kShareMostStuck : kShareMost)) {
    int level = wasteful ? least_ : std::max(level_ - 1, least_);
    while (level > least_ && share_at(level) > kShareAfterFall) --level;
    const bool goes_without = long_distance_ && wasteful && now_ms >= long_distance_until_ms_;
    if (level == level_ && !goes_without) return false;
    if (goes_without) long_distance_ratio_ = ratio;
    ceiling_ms_ = std::clamp(ceiling_ms_ * 2, kCeilingMsLeast, kCeilingMsMost);
    ceiling_until_ms_ = now_ms + ceiling_ms_;
    ceiling_ = level;
    return set(level, long_distance_ && !goes_without, now_ms);
  }
  if (changed_ms_ != 0 && now_ms - changed_ms_ < kRiseMs) return false;
  const bool capped = now_ms < ceiling_until_ms_;
  int level = capped ? std::max(ceiling_, level_) : most_;
  const double goal = slow_network ? kShareGoalStuck : kShareGoal;
  while (level > level_ && share_at(level) > goal) --level;
  return (level > level_ || !(long_distance_ || capped)) && set(level, true, now_ms);
}

bool PackLevel::set(int level, bool long_distance, std::uint64_t now_ms) {
  level_ = level;
  long_distance_ = long_distance;
  changed_ms_ = now_ms;
  return true;
}

bool PackBudget::is_spent(std::uint64_t now_ns) const {
  return repaid_at_ns_ > now_ns + kBudgetAheadNs;
}

// The debt is bounded, so that packing resumes soon after a burst.
void PackBudget::spend(std::uint64_t now_ns, std::uint64_t took_ns) {
  repaid_at_ns_ = std::min(std::max(repaid_at_ns_, now_ns) + took_ns * 100 / kBudgetPercent,
                           now_ns + 2 * kBudgetAheadNs);
}

bool PackChoice::packs(std::uint64_t now_ns, std::size_t bytes) {
  if (now_ns < full_until_ns_ || now_ns - packed_ns_ >= kTrialNs) return true;
  const std::size_t small = now_ns - packed_ns_ < kColdNs ? kSmallTurnBytes : kSmallColdTurnBytes;
  if (bytes < small && ratio_ < kSmallTurnRatio) return false;
  // Packing a repetitive stream takes less time than encrypting and sending all of it.
  if (ratio_ >= kRepetitiveRatio || !budget_.is_spent(now_ns)) return true;
  budget_.spend(now_ns, bytes * kPassedNsPerByte * weight_);
  return false;
}

void PackChoice::on_packed(std::uint64_t began_ns, std::uint64_t took_ns, std::size_t plain_bytes,
                           std::size_t packed_bytes) {
  const auto cost_ns = std::min<std::uint64_t>(took_ns, plain_bytes * kPackedNsPerByteMost);
  weight_ = packed_bytes * 3 > plain_bytes * 2 ? kPoorStreamWeight : 1;
  budget_.spend(began_ns, cost_ns * weight_);
  packed_ns_ = began_ns;
  ratio_ = plain_bytes / std::max<std::size_t>(packed_bytes, 1);
}

void PackChoice::on_unblocked(std::uint64_t now_ns) {
  const std::uint64_t left_ns = full_until_ns_ - std::min(full_until_ns_, blocked_ns_);
  // The better a stream shrinks, the more bytes must be packed to fill the line.
  const std::uint64_t multiple = std::clamp<std::uint64_t>(ratio_, 1, kFullPerWaitedMost);
  full_until_ns_ = now_ns + std::min(left_ns + multiple * (now_ns - blocked_ns_), kFullNsMost);
}

void PackDelay::note(std::uint64_t now_ms, std::size_t bytes) {
  const std::uint64_t elapsed_ms = now_ms - counted_from_ms_;
  if (elapsed_ms >= kRateMs) {
    bytes_per_s_ = counted_ * 1000 / elapsed_ms;
    counted_from_ms_ = now_ms;
    counted_ = 0;
  }
  counted_ += bytes;
}

bool PackDelay::wait(std::uint64_t now_ms, std::size_t bytes, std::uint64_t commands_ms) {
  const std::uint64_t asked_ms = std::exchange(asked_ms_, now_ms);
  const bool awaited = commands_ms != 0 && commands_ms + kReplySkewMs > asked_ms;
  if (!waiting_) {
    if (bytes >= kPackBatchBytes || bytes_per_s_ * delay_ms_ < kPackBatchWorthBytes * 1000) {
      return false;
    }
    waiting_ = true;
    since_ms_ = now_ms;
  }
  waiting_ = !awaited && bytes < kPackBatchBytes && now_ms < since_ms_ + delay_ms_;
  return waiting_;
}

}  // namespace azimuth
