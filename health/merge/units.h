// Divides a loser's changes among its units. rules.md says which writes share a fate.
//
// Only the last value of a key, field or member is known. So units that wrote the same one are
// joined, and count as one from here on. Increments, elements and entries each belong to one unit,
// so a counter, a list or a stream that all units write does not join them.
//
// Invariant: a unit builds only on units with lower numbers, so one pass can decide them all. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "health/merge/change.h"
#include "health/merge/touches.h"

namespace azimuth::merge {

class Units {
 public:
  // The length of each list that is in the style kQueue and has acts.
  using Lengths = std::map<const Touch*, std::int64_t>;

  // `loser` must outlive this object.
  Units(const Touches& loser, Lengths lengths);

  // The first unit that has a share in the key; 0 if no unit wrote it.
  UnitId first_of(const Touch& touch) const;
  // The shares of `change`, which has its values and was made from `touch`.
  std::vector<Change> split(Change change, const Touch& touch) const;

 private:
  std::int64_t length_of(const Touch& touch) const;
  UnitId find(UnitId unit);
  void join(UnitId a, UnitId b);
  void keep_order(const std::vector<std::pair<UnitId, UnitId>>& pairs);
  void assign(Change& share, UnitId unit) const;

  Lengths lengths_;
  std::vector<UnitId> root_;           // by number: the lowest one that it is joined with
  std::vector<bool> atomic_, broken_;  // by root
};

}  // namespace azimuth::merge
