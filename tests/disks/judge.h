// Judges by the true histories. Nothing here reads a member's report or its saved state.
#pragma once

#include <array>
#include <optional>
#include <string_view>

#include "health/merge/split.h"
#include "tests/disks/members.h"

namespace azimuth::disks {

// A fault, or an exception that the manual names. Each is one constant, known by its address.
struct Verdict {
  std::string_view text;
  std::string_view page = {};  // below examples/manual; empty for a fault
};

// --- the exceptions ------------------------------------------------------------------------------

inline constexpr Verdict kUnsyncedAof{"an AOF lacks its last seconds, although a snapshot has them",
                                      "reference/redis.md#keep-every-write-through-a-power-cut"};
inline constexpr Verdict kAllHoldersCrashed{
    "no holder of a quorum write has kept it and the next checkpoint",
    "reference/limits.md#durability"};
inline constexpr Verdict kForced{"a forced election passes over a holder of a quorum write",
                                 "reference/limits.md#durability"};
inline constexpr Verdict kTrustedFile{
    "without checkpoints, the shortened file of a primary that stopped in order is trusted",
    "reference/limits.md#restarts-and-power-cuts"};
inline constexpr Verdict kAfterCheckpoint{"a replica's writes after its checkpoint are overlooked",
                                          "reference/merging.md#writes-that-only-one-member-holds"};
inline constexpr Verdict kSentDirectly{"a direct write that no offset shows is overlooked",
                                       "reference/merging.md#writes-that-only-one-member-holds"};
inline constexpr Verdict kCompared{"a former primary compares data that may only be old",
                                   "reference/merging.md#when-writes-cannot-be-merged"};
inline constexpr std::array kExceptions{&kUnsyncedAof, &kAllHoldersCrashed, &kForced,
                                        &kTrustedFile, &kAfterCheckpoint,   &kSentDirectly,
                                        &kCompared};

// --- the faults ----------------------------------------------------------------------------------

inline constexpr Verdict kWrongFile{"Redis loads a file that lacks writes of the other"};
inline constexpr Verdict kQuorumWriteLost{"the winner lacks a quorum write that a member has kept"};
inline constexpr Verdict kErased{"a write is neither in the winner nor set aside"};
inline constexpr Verdict kNeedless{"data is set aside that the winner is known to hold"};

// --- the start -----------------------------------------------------------------------------------
// Each judge returns null if there is nothing to say.

inline const Verdict* judge_start(const Member& member) {
  if (member.ignored == 0) return nullptr;
  return member.aof_was_on && member.redis.is_from_aof ? &kUnsyncedAof : &kWrongFile;
}

// Whether Redis shows where in a primary's stream its data ends.
inline bool shows_offset(const Process& redis) {
  const std::string& replid = redis.data.point.replid;
  return !replid.empty() && (redis.facts.replid == replid || redis.facts.replid2 == replid);
}

// Whether `member` has led last and stopped in order, and neither a checkpoint nor an offset shows
// what its file holds.
inline bool is_trusted(const Story& story, const Member& member) {
  const Process& redis = member.redis;
  const bool is_log = redis.is_from_aof || story.redis_major == 6;
  const bool has_data = redis.data.point.path != 0 || redis.data.has_direct_write;
  return story.checkpoints_from == kNoLimit && member.has_led_last && member.has_stopped &&
         is_log && has_data && !shows_offset(redis);
}

inline bool has_trusted_file(const Story& story, const Member& member) {
  return is_trusted(story, member) && (member.had.writes & ~member.redis.data.writes()) != 0;
}

// --- the winner ----------------------------------------------------------------------------------

struct Copies {
  Writes confirmed = 0;  // the `quorum` writes that the member had confirmed before the failure
  Writes kept = 0;       // those of them that it still holds, with their checkpoint
  Writes held = 0;       // all writes in its data
  bool has_trusted_file = false;

  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 mistakes the 0 of the comparison
  friend auto operator<=>(const Copies&, const Copies&) = default;
};

inline Copies copies_at(const Story& story, const Member& member) {
  const Point& now = member.redis.data.point;
  return {member.had.confirmed, now.confirmed, now.writes, has_trusted_file(story, member)};
}

// To set a `quorum` write aside is not enough. Any write that two members have confirmed may have
// been acknowledged.
inline const Verdict* judge_winner(const Copies& a, const Copies& b, const Copies& c,
                                   const Copies& winner, bool is_forced) {
  const Writes acknowledged =
      (a.confirmed & b.confirmed) | (a.confirmed & c.confirmed) | (b.confirmed & c.confirmed);
  const Writes lost = acknowledged & ~winner.held;
  if (lost == 0) return nullptr;
  if ((lost & (a.kept | b.kept | c.kept)) == 0) return &kAllHoldersCrashed;
  if (is_forced) return &kForced;
  return winner.has_trusted_file ? &kTrustedFile : &kQuorumWriteLost;
}

// --- the losers ----------------------------------------------------------------------------------

// Returns the writes that proxy/merge/save.cpp keeps for `split`. If the backlog reaches back to
// the fork, it reads that up to the split's end. Otherwise it goes by the AOF or by all data.
inline Writes set_aside(const Story& story, const Process& redis, const merge::Split& split) {
  using enum merge::Evidence;
  if (split.evidence == kUnplaced) return redis.data.writes();
  const bool in_backlog =
      redis.has_backlog && (!redis.has_restarted || split.fork >= redis.data.point.offset);
  const bool has_end = in_backlog && (split.evidence == kProcess || split.evidence == kCopied);
  const auto is_kept = [&](std::uint64_t offset) {
    return offset > split.fork && (!has_end || offset <= split.end);
  };
  Writes kept = !has_end || is_kept(redis.facts.offset) ? kDirectWrite : 0;
  for (std::size_t i = 0; i < story.points.size(); ++i)
    if (is_kept(story.points[i].offset)) kept |= Writes{1} << i;
  return kept & redis.data.writes();
}

// Whether the two Redises show that the winner has all of the loser's data. An offset shows that by
// itself. A fresh checkpoint shows that the data ends before the next one, and the manual lets it
// stand for all of a replica's data.
inline bool is_known_to_be_held(const Story& story, const Member& loser, const Process& winner) {
  const Point &its = loser.redis.data.point, &won = winner.data.point;
  if (loser.redis.data.has_direct_write || !its.leads_to(won)) return false;
  // A winner without an offset begins a new fork table. A former primary can then compare only
  // within its own epoch, since it does not learn where that has ended.
  const bool is_one_epoch = its.epoch == loser.had.epoch && won.epoch == its.epoch;
  if (loser.was_primary && !shows_offset(winner) && !is_one_epoch) return false;
  const bool ends_before_checkpoint = (its.path & ~won.before_checkpoint) == 0;
  if (shows_offset(loser.redis)) return shows_offset(winner) || ends_before_checkpoint;
  return story.is_checkpoint_fresh(its) && (ends_before_checkpoint || !loser.was_primary);
}

// Returns the exception that lets `loser` erase the writes `lost`, or kErased.
inline const Verdict* judge_loss(const Story& story, const Member& loser, const Member& winner,
                                 Writes lost) {
  const Process& redis = loser.redis;
  const Point& its = redis.data.point;
  if (has_trusted_file(story, winner)) return &kTrustedFile;
  if (lost == kDirectWrite && !shows_offset(redis)) return &kSentDirectly;
  const bool goes_by_checkpoint = !loser.was_primary && redis.has_restarted &&
                                  !(shows_offset(redis) && shows_offset(winner.redis));
  const bool is_late = story.is_checkpoint_fresh(its) && (lost & its.before_checkpoint) == 0;
  return goes_by_checkpoint && is_late ? &kAfterCheckpoint : &kErased;
}

// `split` is what `loser` saves before it follows `winner`.
inline const Verdict* judge_loser(const Story& story, const Member& loser, const Member& winner,
                                  const std::optional<merge::Split>& split) {
  if (split && is_known_to_be_held(story, loser, winner.redis)) {
    const bool compares = loser.was_primary && split->evidence == merge::Evidence::kNone;
    return compares && !shows_offset(loser.redis) ? &kCompared : &kNeedless;
  }
  const Writes aside = split ? set_aside(story, loser.redis, *split) : 0;
  const Writes lost = loser.redis.data.writes() & ~winner.redis.data.point.writes & ~aside;
  return lost == 0 ? nullptr : judge_loss(story, loser, winner, lost);
}

}  // namespace azimuth::disks
