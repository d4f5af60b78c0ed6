// How long an election waits for absent voters. ../absent_voters.md has the rule.
//
// Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "conf/instant.h"

namespace azimuth {

// What an election may lose if it goes on without the absent voters, the least first.
enum class Stake : std::uint8_t {
  kNothing,      // no election waits for them, or it lacks a majority anyway
  kUnsaved,      // `async` writes that had not reached the disks of the members that answer
  kMuchData,     // far more than a failover loses, or an unknown amount
  kQuorumWrite,  // a `quorum` write, or a write that a `strong` read has shown
};

// How long an absent member may hold up an election that can go on without an operator. Sentinel
// by default waits as long for a primary.
inline constexpr Duration kAwaitAbsent = seconds(30);

class AbsenceTimer {
 public:
  // `force_after` is cluster.force_after_ms. If it is set, it replaces kAwaitAbsent.
  explicit AbsenceTimer(std::optional<Duration> force_after) : force_after_(force_after) {}

  // Call when a ballot has found no winner. `may_force` says that absence was its only obstacle.
  void on_failed_ballot(Instant now, Stake stake, bool may_force);
  // Call when a voter returns, whose Redis may need time to start. The wait begins anew, unless the
  // voter has returned before and is not needed for a majority: it may be crashing again and again.
  void on_return(std::string_view voter, bool is_needed);
  void reset() { *this = AbsenceTimer(force_after_); }

  // Returns the highest stake that an election may accept by now, without the last leader's file.
  Stake accepted(Instant now) const;
  // Whether an election may go on at once with the last leader's file. A written
  // cluster.force_after_ms forbids that.
  bool may_skip_wait() const { return !force_after_; }
  // Whether cluster.force_after_ms has passed.
  bool forces(Instant now) const { return force_after_ && now >= ends_at(stake_); }
  // Says for operators how long the wait lasts, and what going on may cost. The text begins with
  // "; ", or is empty if nothing is at stake.
  std::string outlook(Instant now) const;

 private:
  Instant ends_at(Stake stake) const;

  std::optional<Duration> force_after_;
  Instant since_ = kNever;
  Stake stake_ = Stake::kNothing;  // of the last failed ballot
  std::set<std::string, std::less<>> returned_;
};

}  // namespace azimuth
