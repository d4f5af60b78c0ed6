#include "health/merge/batch.h"

#include <algorithm>
#include <cstddef>

namespace azimuth::merge {

Items first_unit(Items items) {
  const UnitId unit = items[0].change.share.unit;
  std::size_t size = 1;
  while (unit != 0 && size < items.size() && items[size].change.share.unit == unit) ++size;
  return items.first(size);
}

bool BatchPlanner::plan(Items items) {
  ahead_.clear();
  for (Items rest = items; !rest.empty();) {
    const Items unit = first_unit(rest);
    rest = rest.subspan(unit.size());
    if (unit[0].done) continue;
    plan_unit(unit);
    for (const Item& item : unit) {
      if (!item.plan.commands.empty()) ahead_[&touch_of(item.change)] = item.plan.additions;
    }
  }
  ahead_.clear();
  return std::ranges::all_of(items, [](const Item& one) { return one.plan.complete; });
}

void BatchPlanner::plan_alone(Item& item) {
  const Touch& touch = touch_of(item.change);
  const auto ahead = ahead_.find(&touch);
  item.present.ahead = ahead == ahead_.end() ? std::nullopt : std::optional(ahead->second);
  item.plan = plan_merge(item.change, touch, item.present, marker_);
}

void BatchPlanner::plan_unit(Items unit) {
  const UnitId id = unit[0].change.share.unit;
  for (Item& item : unit) {
    if (needs_reading(item.change)) plan_alone(item);
  }
  if (id != 0 && filed_as(id).empty() && !winner_.done_units().contains(id)) {
    if (const std::string_view why = reason_to_file(unit); !why.empty()) file(id, why);
  }
  for (Item& item : unit) {
    const Change& change = item.change;
    if (needs_reading(change)) continue;
    if (was_merged(change)) {
      item.plan = {};
      item.plan.verdict = touch_of(change).written == 0 ? Verdict::kTaken : Verdict::kMerged;
      continue;
    }
    // Its commands would only bring back a piece of a key that has expired on both sides.
    const bool is_void = change.vanished && is_gone_on_both(change, touch_of(change), item.present);
    item.plan = is_void ? Plan{} : plan_filing(change, filed_as(id));
    if (change.type != Kind::kHash) continue;
    UnitId& first = filed_hashes_.try_emplace(&touch_of(change), id).first->second;
    first = std::min(first, id);
  }
}

std::string_view BatchPlanner::reason_to_file(Items unit) const {
  // Withheld deletions that the winner has made too, as of keys that have expired, need no line.
  // Nor do writes in doubt whose values the winner has, which only a complete plan can tell.
  const auto is_void = [&](const Item& item) {
    const Change& change = item.change;
    const bool may_be_void = change.type == Kind::kNone || change.maybe_same;
    return may_be_void && !change.withheld.empty() && needs_reading(change) &&
           (!item.plan.complete || item.plan.verdict != Verdict::kSetAside);
  };
  if (std::ranges::all_of(unit, is_void)) return {};
  const bool atomic = unit[0].change.share.atomic;
  for (const Item& item : unit) {
    if (atomic && !item.change.withheld.empty()) return item.change.withheld;
  }
  for (const Item& item : unit) {
    const bool lacks_base = std::ranges::any_of(
        item.change.share.builds_on, [&](UnitId each) { return !filed_as(each).empty(); });
    // An earlier unit (transaction) that wrote this hash may have gone to the conflict log. If the
    // primary lacks the hash, merging this unit would then create the hash with only some of its
    // fields. An incomplete object is worse than a missing one.
    const auto filed = filed_hashes_.find(&touch_of(item.change));
    const bool is_fragment = item.present.type == Kind::kNone && filed != filed_hashes_.end() &&
                             filed->second < item.change.share.unit;
    if ((atomic && item.plan.conflict) || lacks_base || is_fragment) return reason::kConflict;
  }
  return {};
}

void BatchPlanner::file(UnitId unit, std::string_view why) {
  if (!winner_.done_units().contains(unit)) filed_.emplace(unit, why);
}

std::string_view BatchPlanner::filed_as(UnitId unit) const {
  for (const auto* units : {&winner_.done_units(), &filed_}) {
    if (const auto found = units->find(unit); found != units->end()) return found->second;
  }
  return {};
}

bool BatchPlanner::was_merged(const Change& change) const {
  if (change.share.unit == 0) return touch_of(change).merged;
  return winner_.done_units().contains(change.share.unit) && filed_with(change) == 0;
}

bool BatchPlanner::needs_reading(const Change& change) const {
  return !was_merged(change) && filed_with(change) == 0 && change.withheld != reason::kForbidden;
}

UnitId BatchPlanner::filed_with(const Change& change) const {
  const Share& share = change.share;
  const bool goes_on = share.stands_alone && change.withheld.empty();
  return goes_on || filed_as(share.unit).empty() ? 0 : share.unit;
}

}  // namespace azimuth::merge
