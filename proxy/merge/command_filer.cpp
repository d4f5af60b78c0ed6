#include "proxy/merge/command_filer.h"

#include <vector>

#include "conf/letters.h"
#include "health/base/numbers.h"

namespace azimuth::merge {
namespace {

// Returns a unit number for the transaction at `offset`. The number is the same in each attempt,
// and too high to collide with the unit numbers that the class Touches assigns.
UnitId transaction_at(std::uint64_t offset) {
  constexpr UnitId kFirst = 1'000'000'000;
  return kFirst + static_cast<UnitId>(offset % kFirst);
}

}  // namespace

LabelOf all_as(std::string_view why) {
  return [why](int, const std::string&) { return Label{why}; };
}

void CommandFiler::add(const Words& words, std::uint64_t offset) {
  const std::string name = lower_case(words[0]);
  const std::string_view first = words.size() > 1 ? words[1] : "";
  if (name == "select") read_number(first, db_);
  if (name == "multi" || name == "exec") {
    unit_ = name == "multi" ? transaction_at(offset) : 0;
    merged_ = false;
  }
  merged_ = merged_ || (unit_ != 0 && first.starts_with(kMarkerPrefix));
  if (merged_) return;
  // If effects_of() does not know the command, assume that its first argument is the key.
  const Effect unknown{.op = Op::kUnknown, .db = db_, .key = std::string(first)};
  for (const Effect& effect : effects_of(words, db_).value_or(std::vector{unknown})) {
    const Label label = label_of_(effect.db, effect.key);
    if (label.reason.empty()) continue;
    const Loss loss{{Kind::kCommand, "", encode({words.begin(), words.end()})},
                    std::string(effect.has_key() ? label.reason : reason::kNotCarried)};
    return losers_.add(db_, effect.key, offset, loss, label.unit != 0 ? label.unit : unit_);
  }
}

}  // namespace azimuth::merge
