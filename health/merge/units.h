// Divides a former primary's changes among its units (transactions or scripts with several writes).
// rules.md says which writes must be merged or rejected together. Only the last value of a key,
// field or member is known. So units that wrote the same key, field or member are joined into one
// unit. In contrast, each increment, list element and stream entry belongs to just one unit. So
// sharing a counter, a list or a stream does not join units.
// Invariant: a unit depends only on units with lower numbers, so a merge can decide all units in
// one pass. Pure.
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
  // The length of each list that a unit wrote and that had only pushes and pops (Style::kQueue).
  using Lengths = std::map<const Touch*, std::int64_t>;

  // `loser` summarizes the former primary's writes, and must outlive this object.
  Units(const Touches& loser, Lengths lengths);

  // Returns the lowest-numbered unit that wrote the key, or 0 if no unit did.
  UnitId first_of(const Touch& touch) const;
  // Splits `change` by unit. `change` must have been made from `touch`, and already hold its
  // values.
  std::vector<Change> split(Change change, const Touch& touch) const;

 private:
  std::int64_t length_of(const Touch& touch) const;
  UnitId find(UnitId unit);
  void join(UnitId a, UnitId b);
  void keep_order(const std::vector<std::pair<UnitId, UnitId>>& pairs);
  void assign(Change& share, UnitId unit) const;

  Lengths lengths_;
  std::vector<UnitId> root_;  // for each unit, the lowest unit that it is joined with (union-find)
  // For each set of joined units: whether it includes a real transaction or script, and whether it
  // includes one of Touches::broken_units(). The index is the set's entry in `root_`.
  std::vector<bool> atomic_, broken_;
};

}  // namespace azimuth::merge
