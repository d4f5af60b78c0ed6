// Divides a former primary's changes among its units. A unit is a transaction or script with
// several writes, and a single write is a write outside any unit. Joined units are merged or
// rejected together.
#include "health/merge/units.h"

#include <algorithm>
#include <array>
#include <numeric>
#include <set>
#include <string>

#include "conf/letters.h"

namespace azimuth::merge {
namespace {

// Says that a unit (a transaction or script with several writes) has contributed to one Write.
struct Claim {
  UnitId unit = 0;
  long double amount = 0;     // the unit's total increment, if the Write is a counter
  bool stands_alone = false;  // a single write has replaced what the unit wrote
};

// Works out which unit wrote each part of one key.
class Claims {
 public:
  Claims(const Touch& touch, std::int64_t length) : touch_(touch) {
    const bool is_intact = touch.replaced == 0 && touch.trimmed == 0;
    const ListEnd &left = touch.left, &right = touch.right;
    // If pops at one end have reached elements pushed at the other end, the counts no longer show
    // which unit pushed the remaining elements.
    const bool ends_met = left.added > 0 && right.added > 0 && length < left.added + right.added;
    if (is_intact && touch.style == Style::kCounter) {
      claim_counter("", all_acts());
    } else if (is_intact && collection_of(touch.style) != Kind::kNone) {
      claim_parts();
    } else if (is_intact && touch.style == Style::kQueue && !ends_met) {
      claim_elements(length);
    } else if (is_intact && touch.style == Style::kStream && only_adds_entries()) {
      claim_entries();
    } else {
      whole = true;
      claim_value("", all_acts(), true);
    }
  }

  // True if the key cannot be divided among units. Its only Claim is then in `by_field[""]`.
  bool whole = false;
  std::map<std::string, std::vector<Claim>, std::less<>> by_field;  // keyed by Write::field
  // The unit that popped list elements from before the histories diverged; 0 if no unit popped any.
  UnitId pops = 0;
  std::vector<std::pair<UnitId, UnitId>> joined, ordered;

 private:
  using Acts = std::vector<const Act*>;

  Acts all_acts() const {
    Acts acts;
    for (const Act& act : touch_.acts) acts.push_back(&act);
    return acts;
  }

  // Adds a Claim for each unit that incremented the counter `field`. An increment outside any unit
  // is attributed to the preceding unit.
  void claim_counter(const std::string& field, const Acts& acts) {
    std::vector<Claim>& claims = by_field[field];
    for (const Act* act : acts) {
      if (act->op == Op::kExpire) continue;
      if (claims.empty() || (!act->single && claims.back().unit != act->unit)) {
        if (!claims.empty()) ordered.emplace_back(claims.back().unit, act->unit);
        claims.push_back({act->unit});
      }
      claims.back().amount += act->amount;
    }
  }

  void claim_value(const std::string& field, const Acts& acts, bool of_key) {
    Claim claim;
    for (const Act* act : acts) {
      const bool replaces = of_key ? act->op == Op::kReplace || act->op == Op::kDelete
                                   : act->op == Op::kSetPart || act->op == Op::kRemovePart;
      if (act->single) {
        claim.stands_alone = claim.stands_alone || replaces;
        continue;
      }
      if (claim.unit != 0) joined.emplace_back(claim.unit, act->unit);
      claim.unit = act->unit;
      claim.stands_alone = false;
    }
    by_field[field] = {claim.unit != 0 ? claim : Claim{acts.back()->unit}};
  }

  // Attributes each field or member to the units that wrote it. Only a hash field's increments are
  // divided among units. Dividing a sorted set's score would cause rounding errors.
  void claim_parts() {
    std::map<std::string, Acts> by_part;
    for (const Act& act : touch_.acts) {
      if (act.op != Op::kExpire) by_part[act.part].push_back(&act);
    }
    for (const auto& [name, acts] : by_part) {
      const Part& part = touch_.parts.at(name);
      if (touch_.style == Style::kHash && part.only_incremented && part.written != 0) {
        claim_counter(name, acts);
      } else {
        claim_value(name, acts, false);
      }
    }
  }

  // Attributes list elements to the units that pushed them. The values of popped elements are
  // unknown, so their pushes cannot be merged without the pops. Therefore the units that popped,
  // and the units whose elements were popped, are all joined into one unit.
  void claim_elements(std::int64_t length) {
    // For each end of the list (0 is right, 1 is left), the Act that pushed each element, in push
    // order.
    std::array<Acts, 2> ends;
    Acts gone;
    for (const Act& act : touch_.acts) {
      Acts& end = ends[act.left ? 1 : 0];
      const auto count = static_cast<std::size_t>(act.amount);
      if (act.op == Op::kPush) end.insert(end.end(), count, &act);
      if (act.op != Op::kPop) continue;
      if (!act.single) pops = act.unit;
      gone.push_back(&act);
      for (std::size_t i = 0; i < count && !end.empty(); ++i, end.pop_back()) {
        gone.push_back(end.back());
      }
    }
    for (const bool left : {false, true}) {
      const Acts& end = ends[left ? 1 : 0];
      std::int64_t index = std::min((left ? touch_.left : touch_.right).added, length);
      index -= std::ssize(end);
      UnitId before = 0;
      for (const Act* act : end) {
        if (index < 0) gone.push_back(act);
        if (index >= 0) claim_in_order(left ? -index - 1 : index, before, act->unit);
        ++index;
      }
    }
    for (const Act* act : gone) {
      if (pops != 0 && !act->single) joined.emplace_back(pops, act->unit);
    }
  }

  bool only_adds_entries() const {
    Words words;
    return std::ranges::all_of(touch_.commands, [&](const std::string& one) {
      parse_command(one, words);
      return equal_ignoring_case(words[0], "xadd") || equal_ignoring_case(words[0], "xtrim");
    });
  }

  void claim_entries() {
    std::int64_t index = std::ssize(touch_.commands);
    for (const Act& act : touch_.acts) index -= static_cast<std::int64_t>(act.amount);
    UnitId before = 0;
    for (const Act& act : touch_.acts) {
      const std::int64_t end = index + static_cast<std::int64_t>(act.amount);
      for (; index < end; ++index) claim_in_order(index, before, act.unit);
    }
  }

  void claim_in_order(std::int64_t index, UnitId& before, UnitId unit) {
    by_field[std::to_string(index)] = {{unit}};
    if (before != 0 && before != unit) ordered.emplace_back(before, unit);
    before = unit;
  }

  const Touch& touch_;
};

// The Changes into which one key is split, indexed by unit and `Share::stands_alone`.
struct Shares {
  Change blank;  // each new entry of `all` starts as a copy of this
  std::map<std::pair<UnitId, bool>, Change> all = {};

  Change& of(UnitId unit, bool stands_alone = false) {
    return all.try_emplace({unit, stands_alone}, blank).first->second;
  }

  // Divides the counter's total increment `sum` among the units. Increments from before the first
  // claim belong to no unit.
  void divide_counter(const Write& write, long double sum, const std::vector<Claim>& claims) {
    std::map<UnitId, long double> amounts;
    UnitId before = 0;
    for (const Claim& claim : claims) {
      amounts[claim.unit] += claim.amount;
      sum -= claim.amount;
      if (before != 0 && before != claim.unit) of(claim.unit).share.builds_on.push_back(before);
      before = claim.unit;
    }
    if (sum != 0 || claims.empty()) amounts[0] = sum;
    for (const auto& [unit, amount] : amounts) {
      Write& share = of(unit).writes.emplace_back(write);
      share.increment = increment_text(amount);
      // Give this unit's increment the lowest timestamp, so that a merge can add it to the
      // primary's counter but never overwrites that counter. Overwriting with `share.value` would
      // be wrong, because that value includes the increments of other units.
      share.timestamp = 1;
    }
  }
};

// Gives each of `commands` to the share of its unit, whose number is in `roots`. A single write
// goes with the command before it, or else to the share that removes its field, or to the first.
void deal_out(std::vector<KeyCommand> commands, const std::vector<UnitId>& roots,
              std::vector<Change>& shares) {
  if (commands.empty() || shares.empty()) return;
  std::map<UnitId, Change*> by_unit;
  std::map<std::string, Change*> by_field;
  for (Change& share : shares) {
    by_unit.emplace(share.share.unit, &share);
    if (share.vanished) continue;
    for (const Write& write : share.writes) by_field.emplace(write.field, &share);
  }
  for (KeyCommand& command : commands) {
    Change*& share = by_field.try_emplace(command.field, shares.data()).first->second;
    const auto own = by_unit.find(roots[command.unit]);
    if (command.unit != 0 && own != by_unit.end()) share = own->second;
    share->commands.push_back(std::move(command));
  }
}

}  // namespace

Units::Units(const Touches& loser, Lengths lengths)
    : lengths_(std::move(lengths)),
      root_(loser.last_unit() + 1),
      atomic_(root_.size()),
      broken_(root_.size()) {
  std::iota(root_.begin(), root_.end(), 0);
  std::vector<std::pair<UnitId, UnitId>> ordered;
  for (const auto& [db, keys] : loser.databases()) {
    for (const auto& [key, touch] : keys) {
      if (touch.acts.empty()) continue;
      const Claims claims(touch, length_of(touch));
      for (const auto& [a, b] : claims.joined) join(a, b);
      ordered.insert(ordered.end(), claims.ordered.begin(), claims.ordered.end());
      for (const Act& act : touch.acts) atomic_[act.unit] = !act.single;
    }
  }
  std::sort(ordered.rbegin(), ordered.rend());
  keep_order(ordered);
  for (UnitId unit = 0; unit < root_.size(); ++unit) {
    root_[unit] = find(unit);
    if (atomic_[unit]) atomic_[root_[unit]] = true;
  }
  for (const UnitId unit : loser.broken_units()) broken_[root_[unit]] = true;
}

std::int64_t Units::length_of(const Touch& touch) const {
  const auto found = lengths_.find(&touch);
  return found == lengths_.end() ? 0 : found->second;
}

UnitId Units::find(UnitId unit) {
  while (root_[unit] != unit) unit = root_[unit] = root_[root_[unit]];
  return unit;
}

void Units::join(UnitId a, UnitId b) {
  const UnitId first = find(a), second = find(b);
  root_[std::max(first, second)] = std::min(first, second);
}

// Ensures that in each (earlier, later) pair of units, the later one is not merged first. Joined
// units are merged when the lowest-numbered of them is due. For example, if 1 and 3 are joined and
// 2 must precede 3, then 2 is joined too. `pairs` is sorted latest first, so that one pass can
// follow a whole chain of pairs.
void Units::keep_order(const std::vector<std::pair<UnitId, UnitId>>& pairs) {
  for (bool again = true; std::exchange(again, false);) {
    for (const auto& [earlier, later] : pairs) {
      if (find(earlier) <= find(later)) continue;
      join(earlier, later);
      again = true;
    }
  }
}

UnitId Units::first_of(const Touch& touch) const {
  UnitId first = touch.acts.empty() ? 0 : root_[touch.acts[0].unit];
  for (const Act& act : touch.acts) first = std::min(first, root_[act.unit]);
  return first;
}

void Units::assign(Change& share, UnitId unit) const {
  share.share.unit = unit;
  share.share.atomic = atomic_[unit];
  if (broken_[unit] && share.withheld.empty() && !share.share.stands_alone) {
    share.withheld = reason::kUnmerged;
  }
}

std::vector<Change> Units::split(Change change, const Touch& touch) const {
  std::vector<Change> result;
  std::vector<KeyCommand> commands = std::exchange(change.commands, {});
  std::set<UnitId> writers, ttl_writers;
  for (const Act& act : touch.acts) {
    if (!act.single) writers.insert(root_[act.unit]);
    if (act.op == Op::kExpire) ttl_writers.insert(root_[act.unit]);
  }
  Claims claims(touch, length_of(touch));
  const bool has_no_values =
      change.writes.empty() && (change.is_whole() || !change.withheld.empty());
  if (claims.whole || has_no_values) {
    change.share.stands_alone = claims.whole && claims.by_field[""][0].stands_alone;
    result.assign(writers.size() - 1, change);
    result.push_back(std::move(change));
    auto share = result.begin();
    for (const UnitId unit : writers) assign(*share++, unit);
    deal_out(std::move(commands), root_, result);
    return result;
  }

  std::vector<Write> writes = std::exchange(change.writes, {});
  Shares shares{change};
  shares.blank.did.left.taken = shares.blank.did.right.taken = 0;
  for (Write& write : writes) {
    std::vector<Claim>& claimed = claims.by_field[write.field];
    for (Claim& claim : claimed) claim.unit = root_[claim.unit];
    if (write.kind != Kind::kZset && !write.increment.empty()) {
      const bool is_field = write.kind == Kind::kHash;
      shares.divide_counter(write, is_field ? touch.parts.at(write.field).sum : touch.sum, claimed);
    } else {
      const Claim claim = claimed.empty() ? Claim{} : claimed[0];
      shares.of(claim.unit, claim.stands_alone).writes.push_back(std::move(write));
    }
  }
  if (change.did.popped_shared()) shares.of(root_[claims.pops]).did = change.did;
  // Every unit that wrote the key gets a Change, even if none of its data is left.
  for (const UnitId unit : writers) shares.of(unit);
  for (const UnitId unit : ttl_writers) shares.of(unit);
  for (auto& [whose, share] : shares.all) {
    if (share.writes.empty() && !share.did.popped_shared()) share.did.written = 0;
    share.share.stands_alone = whose.second;
    share.share.leaves_ttl =
        !ttl_writers.empty() && (whose.second || !ttl_writers.contains(whose.first));
    if (share.share.leaves_ttl) share.did.ttl = 0;
    assign(share, whose.first);
    result.push_back(std::move(share));
  }
  deal_out(std::move(commands), root_, result);
  return result;
}

}  // namespace azimuth::merge
