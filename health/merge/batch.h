// Plans the changes of one transaction, and decides which of the loser's units are filed.
//
// Invariant: a unit is merged whole or filed whole, and so is all that builds on it (I11). Pure.
#pragma once

#include <map>
#include <span>
#include <string>
#include <string_view>

#include "health/merge/rules.h"

namespace azimuth::merge {

// One change on its way into the winner.
struct Item {
  Change change;
  Present present = {};
  Plan plan = {};
  bool done = false;  // then `plan.verdict` says how
};
using Items = std::span<Item>;

// The items of the first unit, or the first item if it is no unit's. `items` must not be empty.
Items first_unit(Items items);

class BatchPlanner {
 public:
  // `winner` must track the tail's keys, and outlive this object. `marker` as for plan_merge().
  BatchPlanner(Touches& winner, std::string marker) : winner_(winner), marker_(std::move(marker)) {}

  // Plans the items that are not done. Units must come whole and in their order, unless they are
  // filed already. Returns false if more has to be read.
  bool plan(Items items);
  // Plans one item as if it were no unit's.
  void plan_alone(Item& item);

  // The first reason stays.
  void file(UnitId unit, std::string_view why);
  // Empty unless the unit is filed.
  std::string_view filed_as(UnitId unit) const;
  // Whether an earlier attempt has merged the change.
  bool was_merged(const Change& change) const;
  // Whether the plan will depend on what the winner holds.
  bool needs_reading(const Change& change) const;
  // The number that the change's losses have in the file of losers; 0 if they are no unit's.
  UnitId filed_with(const Change& change) const;

 private:
  void plan_unit(Items unit);
  std::string_view reason_to_file(Items unit) const;
  const Touch& touch_of(const Change& change) const { return winner_.track(change.db, change.key); }

  Touches& winner_;
  const std::string marker_;
  std::map<UnitId, std::string> filed_;
  std::map<const Touch*, UnitId> filed_hashes_;  // with the first filed unit that wrote each
  std::map<const Touch*, Additions> ahead_;      // in the transaction that is being planned
};

}  // namespace azimuth::merge
