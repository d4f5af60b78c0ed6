// Judges how long an election waits, by the true histories and the model of Redis. The rules are
// those of health/leadership/absent_voters.md.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>

#include "tests/disks/judge.h"
#include "tests/health/timed_ballots.h"

namespace azimuth::disks {

using test::Wait;

inline constexpr Verdict kOddWait{"a wait ends by itself, but not after 30 s"};
inline constexpr Verdict kHasty{
    "an absent member is not awaited, though the last leader is not back"};
inline constexpr Verdict kNeedlessWait{"the election waits, though the last leader is back"};
inline constexpr Verdict kNeedlessOperator{
    "the election waits for an operator, though no quorum write and no stale data is in doubt"};
inline constexpr Verdict kUndatedWins{"data of unknown age wins while a member is absent"};

// What matters of a member that answers.
struct Standing {
  bool runs = false;         // its Redis has not restarted
  bool led_last = false;     // it has won the last election
  bool has_stopped = false;  // in order
  bool is_from_aof = false;  // its Redis has loaded an AOF
  bool has_keys = false;
  bool has_all = false;         // it has every write that it had
  bool is_complete = false;     // and an orderly stop or `appendfsync always` lets it prove that
  bool is_undated = false;      // it has data, but neither an offset nor a fresh checkpoint
  bool is_trusted = false;      // as is_trusted() says
  bool has_last_write = false;  // of the last primary
  std::uint64_t epoch = 0;      // in which its data ends
  std::uint64_t shown = 0;      // the epoch of its offset or checkpoint; 0 if it has neither

  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 mistakes the 0 of the comparison
  friend auto operator<=>(const Standing&, const Standing&) = default;
};

inline Standing standing_of(const Story& story, const Member& member) {
  const Process& redis = member.redis;
  const GroupState& last = story.roles.front().state;
  const Point &now = redis.data.point, &had = member.had;
  const bool has_offset = shows_offset(redis), is_fresh = story.is_checkpoint_fresh(now);
  const bool has_data = now.path != 0 || redis.data.has_direct_write;
  const std::uint64_t by_checkpoint = now.checkpoint ? now.checkpoint->position.epoch : 0;
  const bool led_last = member.has_led_last && member.saved.state.accepted == last.accepted;
  // A primary saves its last checkpoint at its stop only for the election that ends its own epoch.
  const bool is_covered =
      is_fresh && (now.writes & ~now.before_checkpoint) == 0 && (led_last || !member.was_primary);
  // A synced file from before the last epoch with `quorum` writes may be an old copy.
  // And a coordinator of release 0.6.0 would take a winner's complete file for all of its epoch.
  const std::uint64_t least = led_last ? last.accepted : last.members.quorum_epoch;
  const bool is_vouched = member.has_synced ? is_fresh && now.epoch >= least
                                            : member.has_stopped && (has_offset || is_covered);
  return {.runs = !redis.has_restarted,
          .led_last = led_last,
          .has_stopped = member.has_stopped,
          .is_from_aof = redis.is_from_aof,
          .has_keys = redis.data.writes() != 0,
          .has_all = (had.writes & ~now.writes) == 0,
          .is_complete = is_vouched && now.path == had.path,
          .is_undated = has_data && !has_offset && !is_fresh,
          .is_trusted = is_trusted(story, member),
          .has_last_write = (story.points.back().writes & ~now.writes) == 0,
          .epoch = now.epoch,
          .shown = has_offset ? now.epoch : by_checkpoint};
}

// Judges one ballot. `present` are the two or three members that answer.
class WaitJudge {
 public:
  WaitJudge(const Story& story, std::span<const Standing> present)
      : story_(story), present_(present), last_epoch_(story.roles.front().state.accepted) {}

  const Verdict* judge(Wait wait) const {
    switch (wait) {
      case Wait::kNone:
        return may_go_on() ? judge_age() : &kHasty;
      case Wait::kHalfAMinute:
        return must_go_on() ? &kNeedlessWait : judge_age();
      case Wait::kForOperator:
        return needs_operator() ? nullptr : &kNeedlessOperator;
      case Wait::kOtherLength:
        break;
    }
    return &kOddWait;
  }

 private:
  bool any(const auto& predicate) const { return std::ranges::any_of(present_, predicate); }
  bool all(const auto& predicate) const { return std::ranges::all_of(present_, predicate); }
  bool all_answer() const { return present_.size() == kMembers; }

  // Whether no restart has put anything in doubt that the absent member could settle.
  bool is_ordinary() const {
    return all_answer() || all(&Standing::runs) ||
           any([](const Standing& one) { return one.led_last && one.runs; });
  }

  bool may_go_on() const {
    // A leader that stops in order saves where its writes end, so another member can be known to
    // have them all.
    const bool has_end = any([](const Standing& one) { return one.led_last && one.has_stopped; });
    if (has_end && any(&Standing::has_last_write)) return true;
    const auto is_sound = [&](const Standing& one) {
      return one.is_trusted || (one.epoch == last_epoch_ && (one.is_from_aof || one.has_all));
    };
    return is_ordinary() || any([&](const Standing& one) { return one.led_last && is_sound(one); });
  }

  // The election can go only by what a file shows. One without keys may have been flushed.
  bool must_go_on() const {
    return is_ordinary() || any([&](const Standing& one) {
             return one.led_last && one.shown == last_epoch_ && one.has_keys &&
                    (one.is_from_aof || one.is_complete);
           });
  }

  bool shows_no_age() const {
    return !all_answer() && all([](const Standing& one) { return one.shown == 0; });
  }

  const Verdict* judge_age() const {
    const auto is_vouched = [](const Standing& one) {
      return one.is_trusted || (one.led_last && one.has_stopped && one.has_all);
    };
    return shows_no_age() && !any(is_vouched) ? &kUndatedWins : nullptr;
  }

  // Whether the absent member may alone hold a `quorum` write, for all that the others can show.
  bool is_quorum_write_in_doubt() const {
    const std::uint64_t last = story_.roles.front().state.members.quorum_epoch;
    const auto has_kept = [&](const Standing& one) { return one.runs || one.is_complete; };
    if (all_answer() || last == 0 || all(has_kept)) return false;
    return !any([&](const Standing& one) {
      return one.shown > last ||
             (one.led_last && (one.runs || (one.is_complete && one.shown == last_epoch_)));
    });
  }

  bool needs_operator() const {
    return is_quorum_write_in_doubt() || shows_no_age() || any(&Standing::is_undated);
  }

  const Story& story_;
  std::span<const Standing> present_;
  std::uint64_t last_epoch_;
};

}  // namespace azimuth::disks
