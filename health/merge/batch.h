// Plans one transaction of a merge from the loser (the former primary) into the winner (the present
// one). It also decides which units are filed, that is, written to the conflict log instead of
// merged. A unit is a transaction or script with several writes.
// Invariant: a unit is merged whole or filed whole, as is every unit that builds on it (I11). Pure.
#pragma once

#include <map>
#include <span>
#include <string>
#include <string_view>

#include "health/merge/rules.h"

namespace azimuth::merge {

// The loser's change to one key, with the key's state on the winner and the plan for merging it.
struct Item {
  Change change;
  Present present = {};
  Plan plan = {};
  bool done = false;  // if true, `plan.verdict` holds the outcome
};
using Items = std::span<Item>;

// Returns the items of the first unit, or just the first item if that item belongs to no unit.
// `items` must not be empty.
Items first_unit(Items items);

class BatchPlanner {
 public:
  // `winner` must track the keys to be merged, and outlive this object. `marker` is the name of the
  // merge's scratch key (see plan_merge()).
  BatchPlanner(Touches& winner, std::string marker) : winner_(winner), marker_(std::move(marker)) {}

  // Plans the items that are not done. `items` must be sorted by unit, and must hold all items of
  // each unit that is not filed yet. Returns false if a plan needs more data from the winner. The
  // caller must then run the commands in `Plan::reads` and call this function again.
  bool plan(Items items);
  // Plans one item as if it belonged to no unit.
  void plan_alone(Item& item);

  // Decides that `unit` goes to the conflict log. If called again, keeps the first reason.
  void file(UnitId unit, std::string_view why);
  // Returns the reason why `unit` is filed; empty if it is not filed.
  std::string_view filed_as(UnitId unit) const;
  // Whether an earlier attempt has merged the change.
  bool was_merged(const Change& change) const;
  // Whether the plan will depend on what the winner holds.
  bool needs_reading(const Change& change) const;
  // Returns the unit number under which `change` appears in the conflict log, or 0 if the change is
  // not filed as part of a unit.
  UnitId filed_with(const Change& change) const;

 private:
  void plan_unit(Items unit);
  std::string_view reason_to_file(Items unit) const;
  const Touch& touch_of(const Change& change) const { return winner_.track(change.db, change.key); }

  Touches& winner_;
  const std::string marker_;
  std::map<UnitId, std::string> filed_;
  // For each Redis hash, the first filed unit that wrote to the hash.
  std::map<const Touch*, UnitId> filed_hashes_;
  // The list elements and stream entries that the transaction being planned has added to each key
  // so far.
  std::map<const Touch*, Additions> ahead_;
};

}  // namespace azimuth::merge
