#include "health/history/went_back.h"

#include <algorithm>

#include "conf/text.h"
#include "conf/units.h"

namespace azimuth::history {
namespace {

// Whether a primary that began with `start` certainly lacked the `write` of `term`. A file may hold
// any writes after its last checkpoint, so only a missing checkpoint shows where it ends.
bool lacks(const Start& start, const Term& term, const WriteMark& write) {
  if (start.from == Start::From::kCheckpoint)
    return write.checkpoint && start.at < Position{term.epoch, *write.checkpoint};
  if (start.from != Start::From::kOffset) return false;
  return start.lineage == term.lineage ? start.at.offset < write.offset
                                       : start.at < Position{term.epoch, write.offset};
}

// Measures the writes that the former primary held, and the new one's file lacks. They include
// those of earlier terms, as far as each primary since then is known to have begun with them.
Back writes_missing(const Succession& change, const std::vector<Succession>& all,
                    const FactSet& facts) {
  Back back;
  std::uint64_t beyond_file = 0;
  Position kept{UINT64_MAX, UINT64_MAX};
  for (const Term* term = &change.before;;) {
    std::vector<WriteMark> writes = fact_at<Held>(facts, term->key()).value_or(Held{}).writes;
    std::erase_if(writes, [&](const WriteMark& write) {
      return Position{term->epoch, write.offset} > kept || !lacks(change.start, *term, write);
    });
    if (!writes.empty()) {
      back.to = Back::To::kOlderFile;
      const std::uint64_t last = writes.back().offset;
      back.bytes += last - std::min(writes.front().offset, last);
      if (change.start.lineage == term->lineage)
        beyond_file = std::max(beyond_file, last - change.start.at.offset);
      const std::int64_t span_ms = writes.back().at_ms - writes.front().at_ms;
      back.ms += static_cast<std::uint64_t>(std::max<std::int64_t>(span_ms, 0));
    }
    const auto began = std::ranges::find(all, term->key(), &Succession::key);
    if (began == all.end() || began->before.epoch >= term->epoch ||
        began->before.epoch < change.start.at.epoch)
      break;
    kept = std::min(kept, began->start.at);
    term = &began->before;
  }
  back.bytes = std::max(back.bytes, beyond_file);
  return back;
}

}  // namespace

Back went_back(const Succession& change, const std::vector<Succession>& all, const FactSet& facts) {
  const Start& start = change.start;
  if (change.in_split() || start.from == Start::From::kOther) return {};
  const bool is_blank = start.from == Start::From::kNothing;
  const Back missing = is_blank ? Back{} : writes_missing(change, all, facts);
  if (!start.keyless) return missing;
  // A file that lacks no write has no keys because they were deleted, or have expired.
  const bool had_keys = fact_at<Held>(facts, change.before.key()).value_or(Held{}).has_keys;
  return had_keys && (is_blank || missing.to != Back::To::kNone) ? Back{Back::To::kEmpty} : Back{};
}

std::string back_in_words(const Back& back, const std::string& primary) {
  if (back.to == Back::To::kEmpty) return "all keys were lost: " + primary + " started empty";
  std::vector<std::string> amounts;
  if (back.bytes > 1) amounts.push_back(size_text(back.bytes, SizeStyle::kLong));
  if (const std::uint64_t s = back.ms / 1000; s != 0)
    amounts.push_back(s < 120 ? std::to_string(s) + " s" : std::to_string(s / 60) + " min");
  return "the data went back: " + primary + " started from an older file" +
         (amounts.empty() ? ""
                          : ", which lacks at least " + joined(amounts, " and ") + " of writes");
}

}  // namespace azimuth::history
