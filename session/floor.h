// A session's floor: what becomes of it in a later epoch and after a merge, and how the connections
// of a scope share one. Is what the session has seen part of the history that goes on?
//
// Offsets run on from one epoch to the next of a history, so a floor that is kept is the same
// offset in the new epoch. Invariant: a floor is never lowered in silence (I4): who gets kLost has
// to count and tell it. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "conf/position.h"

namespace azimuth {

// Where the history of an epoch begins: what an older epoch wrote beyond `offset` is not in it.
using EpochStart = Position;

enum class FloorFate : std::uint8_t {
  kKept,
  kLost,     // the history that goes on is not known to hold it
  kUnknown,  // a later epoch than the table knows of: not to be compared with anything
};

// The offset of what was shown and has no position yet, nor will get one before the primary is
// asked again: beyond all that another epoch may begin with.
inline constexpr std::uint64_t kUnplaced = UINT64_MAX;

// `starts`: ascending epochs, the last one the one that goes on. kKept and kLost move `floor` to
// that epoch; where it was lost, to what is left of it.
FloorFate carry(Position& floor, const std::vector<EpochStart>& starts) noexcept;

// Whether all of the past `epoch` is kept, if only completed switchovers have followed the epoch
// `lossless_from` (0: none).
bool is_lossless(std::uint64_t epoch, std::uint64_t lossless_from) noexcept;

// If only completed switchovers have followed the floor's epoch: the same floor in the last epoch
// but one, with an offset that carry() keeps. Otherwise `floor`.
Position across_switchovers(Position floor, const std::vector<EpochStart>& starts,
                            std::uint64_t lossless_from) noexcept;

// The table `before` gives way to `starts`. If that drops the floor's epoch for lack of room, and
// the floor was kept: the same floor in the oldest epoch that stays. Otherwise `floor`.
Position within_table(Position floor, const std::vector<EpochStart>& before,
                      const std::vector<EpochStart>& starts) noexcept;

// The floor of a session that takes a token, both carried into one epoch.
Position with_token(Position floor, Position token) noexcept;

// --- merges -------------------------------------------------------------------------------------
// What a merge means for the sessions of the side that lost: their floors were lost with that
// side's history, and come back at the position where its writes were merged.

// A set of key names that fits into a datagram (a Bloom filter). It never misses a name. With 500
// names it also matches one other name in 200, and with 5,000 most of them.
struct KeyFilter {
  static constexpr std::size_t kBytes = 960;
  std::string bits;  // empty, or kBytes

  void add(std::string_view key);
  bool may_have(std::string_view key) const noexcept;
  friend bool operator==(const KeyFilter&, const KeyFilter&) = default;
};

// Each write of the loser's history is in the winner's by `at`, or a later write stands there.
struct MergedTail {
  std::vector<EpochStart> history;  // the loser's last epochs; empty: there is no such tail
  Position at;
  KeyFilter superseded = {};

  friend bool operator==(const MergedTail&, const MergedTail&) = default;
};
using MergedTails = std::vector<MergedTail>;

// For a floor that the history `starts` has lost: moves it to where it was merged, and returns that
// tail. Returns null, and changes nothing, if it was not merged into this history.
const MergedTail* recover(Position& floor, const MergedTails& tails,
                          const std::vector<EpochStart>& starts) noexcept;

// --- the floor of a scope -----------------------------------------------------------------------
// What the connections of one session scope (conf/consistency.h) have seen together: the floor
// that every read of theirs must reach, and whether that floor covers everything shown to any of
// them.
//
// Everything shown to a connection has a position, which the primary, or the replica that was
// read, reports right behind it. Usually both arrive together. If the data is shown first, it gets
// a number, and as long as any number is open nobody may rely on the floor. A number is closed by
// its own position, or by any position that the primary was asked for later, since that lies
// beyond everything shown until then. So a position that gets lost does no lasting harm.
//
// Invariants: within an epoch the floor never falls. A position from an epoch older than the
// floor's closes nothing. A new scope is incomplete until the primary has answered, because it may
// be an old one that was forgotten.

class ScopeFloor {
 public:
  const Position& floor() const noexcept { return floor_; }
  // It covers all that was shown.
  bool whole() const noexcept { return open_.empty() && lost_number_ == 0; }

  // Something is about to be shown of which the position is not known yet: its number. `before`:
  // that of what was shown already and will have the same position; else 0. (The primary may have
  // been asked between the two: that covers the one and not the other.)
  std::uint64_t show(std::uint64_t before = 0);
  // The position of that will not come.
  void lose(std::uint64_t number);
  // The number that was given last: kept by whoever asks the primary for its position.
  std::uint64_t last() const noexcept { return last_; }
  // What was shown lies below `position`. `number`: if it was shown before; else 0. `asked`: last()
  // from before the primary was asked; 0: a replica said it, and it says nothing of other things.
  // A position of an epoch that is over for the scope says nothing, and the scope is not whole.
  void place(Position position, std::uint64_t number, std::uint64_t asked);
  // A token's, in the present epoch as somebody knows it.
  void raise(Position position);

  // Into the present epoch. True: something is lost that nobody was told of.
  bool carry(const std::vector<EpochStart>& starts);
  // A connection's own floor was lost: true if that is not what the scope has lost already.
  bool loses(Position floor) noexcept;

 private:
  Position floor_;
  Position told_;  // the highest floor that was lost
  std::uint64_t last_ = 1;
  std::uint64_t lost_number_ = 1;    // the highest one whose own position will not come; 0: none
  std::vector<std::uint64_t> open_;  // ascending; as many as connections to Redis at the most
};

}  // namespace azimuth
