#include "health/history/account.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "conf/defects.h"
#include "conf/split_epoch.h"
#include "conf/text.h"
#include "conf/units.h"
#include "health/history/facts.h"
#include "health/leadership/era.h"

namespace azimuth::history {
namespace {

// A primary may only raise its epoch. That gets no record, unless writes have waited this long.
constexpr std::uint64_t kNotablePauseMs = 1000;

// A change of primary, with the other facts that concern it.
struct Succession : Began {
  Resigned resigned = {};
  std::vector<Tail> tails = {};
  // No fact says that `before` began, although earlier terms are known. Its primary may have
  // crashed before it led, and then no other record covers the term that it followed.
  bool follows_gap = false;

  bool in_split() const { return is_split_epoch(term.epoch); }
  bool same_process() const { return term.lineage == before.lineage; }
  bool begins_era() const {
    return before.epoch != 0 && era_of(term.epoch) != era_of(before.epoch);
  }
  // Whether no other primary can have led since `before`. A majority would have accepted its epoch,
  // and one of that majority has voted in this election.
  bool is_direct() const {
    return !forced && !begins_era() && !follows_gap &&
           (last_accepted != 0 ? last_accepted : term.epoch - 1) == before.epoch;
  }
  // The term whose writes may be lost. A side without a majority risks its own writes.
  const Term& at_stake() const { return in_split() ? term : before; }
};

std::string primary_of(const Term& term) {
  return term.primary.empty() ? "the former primary" : term.primary;
}

std::string count_of_writes(std::uint64_t count) {
  return std::to_string(count) + (count == 1 ? " write" : " writes");
}

// --- which facts belong together -----------------------------------------------------------------

// A new primary may have missed a term, or may not know who led it.
void correct_predecessor(Succession& change, const std::vector<Succession>& earlier) {
  std::uint64_t latest = 0;
  for (const Succession& each : earlier) {
    const Term& known = each.term;
    if (each.in_split() || known.epoch >= change.term.epoch) continue;
    const bool missed = known.epoch > change.before.epoch && !change.in_split();
    if (missed) change.holds.reset();
    if (missed || (known.epoch == change.before.epoch && known.lineage == change.before.lineage))
      change.before = known;
    latest = std::max(latest, known.epoch);
  }
  change.follows_gap = latest != 0 && latest < change.before.epoch;
}

void attach(const Tail& tail, std::vector<Succession>& changes) {
  const auto to_latest = [&](const auto& fits) {
    const auto found = std::find_if(changes.rbegin(), changes.rend(), fits);
    if (found != changes.rend()) found->tails.push_back(tail);
    return found != changes.rend();
  };
  const std::string lineage = lineage_of(tail.merge_id);
  const auto may_cut = [&](const Succession& each) {
    return each.term.epoch <= tail.found_in && !each.in_split() && !each.same_process();
  };
  const bool of_side = to_latest(
      [&](const Succession& each) { return each.in_split() && each.term.lineage == lineage; });
  const bool of_majority = to_latest(
      [&](const Succession& each) { return may_cut(each) && each.before.lineage == lineage; });
  if (of_side || of_majority) return;
  // Data that was loaded from a file may name no lineage.
  to_latest([&](const Succession& each) {
    return may_cut(each) && !each.handed_over && each.before.epoch != 0 &&
           (each.before.primary == tail.member ||
            (!each.holds && each.term.epoch == tail.found_in));
  });
}

std::vector<Succession> successions_in(const FactSet& facts) {
  std::vector<Succession> changes;
  for (Began& began : facts_of<Began>(facts)) {
    Succession change{std::move(began)};
    correct_predecessor(change, changes);
    change.resigned = fact_at<Resigned>(facts, change.before.key()).value_or(Resigned{});
    // A primary that was cut off may be stopped long after it has been replaced.
    const Resigned& told = change.resigned;
    if (told.stops && !told.hands_over && told.unix_ms > change.unix_ms) change.resigned = {};
    changes.push_back(std::move(change));
  }
  for (const Tail& tail : facts_of<Tail>(facts)) attach(tail, changes);
  return changes;
}

// --- what happened -------------------------------------------------------------------------------

Record described(const Succession& change) {
  const std::string from = primary_of(change.before), &to = change.term.primary;
  const std::string& told = change.resigned.cause;
  const auto record = [&](Kind kind, std::string title, std::string cause) {
    return Record{.unix_ms = change.unix_ms,
                  .kind = kind,
                  .epoch = change.term.epoch,
                  .from = change.before.primary,
                  .to = to,
                  .title = std::move(title),
                  .cause = std::move(cause)};
  };
  if (change.in_split())
    return record(Kind::kSplit, to + " took writes without a majority", "the network was split");
  if (change.restored)
    return record(Kind::kRestore, "restore at " + to, "an operator asked for it");
  if (change.before.epoch == 0 && change.last_accepted == 0)
    return record(Kind::kFounding, to + " became the first primary", "");
  if (change.forced || (change.begins_era() && told.empty())) {
    return record(Kind::kForced, "forced election of " + to,
                  change.forced ? "an operator or cluster.force_after_ms ended the wait"
                                : "an operator declared voters lost");
  }
  if (from == to) {
    const char* const guess =
        change.same_process() ? "it had lost touch with other voters" : "its Redis restarted";
    return record(Kind::kReelection, to + " was elected again", told.empty() ? guess : told);
  }
  const std::string way = " from " + from + " to " + to;
  if (change.handed_over) return record(Kind::kSwitchover, "switchover" + way, told);
  if (change.resigned.hands_over)
    return record(Kind::kFailover, "failover" + way, "a switchover broke off (" + told + ")");
  return record(Kind::kFailover, "failover" + way,
                told.empty() ? from + " stopped answering" : told);
}

std::optional<std::uint64_t> pause_of(const Succession& change) {
  const Resigned& resigned = change.resigned;
  if (change.vacant_ms) return *change.vacant_ms + resigned.paused_ms;
  // The new primary has restarted meanwhile, so only the time of day is left to go by.
  if (resigned.cause.empty() || resigned.unix_ms > change.unix_ms) return std::nullopt;
  return static_cast<std::uint64_t>(change.unix_ms - resigned.unix_ms) + resigned.paused_ms;
}

// --- whether the data went back ------------------------------------------------------------------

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

// --- what it has cost ----------------------------------------------------------------------------

// Returns why no acknowledged write can have been lost, or "" if that is not certain.
std::string proof_of(const Succession& change, const std::vector<Succession>& all,
                     const FactSet& facts) {
  const std::string from = primary_of(change.before), &to = change.term.primary;
  if (change.in_split()) {
    const bool won = std::ranges::any_of(all, [&](const Succession& later) {
      return !later.in_split() && later.term.epoch > change.term.epoch &&
             later.term.lineage == change.term.lineage;
    });
    return won ? "a majority then elected " + to + " with all its data" : "";
  }
  if (!change.holds) return {};
  if (change.handed_over && from == to) return to + " kept every write, and nobody else took over";
  if (change.handed_over) return to + " had every write of " + from + " before it took over";
  if (!change.is_direct()) return {};
  if (change.same_process()) return "the Redis of " + to + " kept running with all its data";
  const std::optional<Ended> ended = fact_at<Ended>(facts, change.before.key());
  if (ended && ended->offset <= *change.holds)
    return "the Redis of " + from + " kept running, and had no write that " + to + " lacked";
  if (defective(Defect::kReturnProvesNoLoss) && fact_at<Settled>(facts, change.before.key()))
    return from + " is back";
  return {};
}

// Adds the counts of `tails` to `record`, and returns them in words. Sets the fate if there are
// any.
std::vector<std::string> count_tails(const std::vector<Tail>& tails, Record& record) {
  std::vector<std::string> parts;
  for (const Tail& tail : tails) {
    record.merged += tail.merged;
    record.superseded += tail.superseded;
    record.set_aside += tail.set_aside;
    if (tail.set_aside != 0)
      parts.push_back(count_of_writes(tail.set_aside) + " set aside at " + tail.member);
    else if (tail.state == Tail::State::kFailed)
      parts.push_back("the merge failed, and data was set aside or discarded at " + tail.member);
  }
  const bool any_set_aside = !parts.empty();
  if (record.merged != 0) parts.push_back(count_of_writes(record.merged) + " merged");
  if (record.superseded != 0)
    parts.push_back(count_of_writes(record.superseded) + " replaced by later ones");
  if (!parts.empty()) record.fate = any_set_aside ? Fate::kSetAside : Fate::kMerged;
  return parts;
}

// Says which writes are not accounted for, if nothing proves that none was lost. `is_back`
// means that the data is known to lack writes.
std::pair<Fate, std::string> doubt_about(const Succession& change, const FactSet& facts,
                                         bool is_back) {
  const std::string former = primary_of(change.at_stake());
  const auto own = std::ranges::find(change.tails, former, &Tail::member);
  const std::optional<Settled> settled = fact_at<Settled>(facts, change.at_stake().key());
  for (const Tail& tail : change.tails) {
    if (tail.state == Tail::State::kMerging)
      return {Fate::kPending, "unknown until " + tail.member + " has gone through its last writes"};
    if (tail.state == Tail::State::kUncounted)
      return {Fate::kUnknown, "only the log of " + tail.member + " says how its merge ended"};
  }
  if (own != change.tails.end()) {
    if (own->whole) return {Fate::kMerged, ""};
    return {Fate::kUnknown, "writes that had not reached the disk of " + former + " may be lost"};
  }
  const bool leads_again = !change.in_split() && former == change.term.primary;
  if (!settled && !leads_again && !change.at_stake().primary.empty())
    return {Fate::kPending, "unknown until " + former + " returns: its last writes may be lost"};
  if (settled && settled->removed)
    return {Fate::kUnknown, former + " was removed, and its last writes may be lost"};
  if (!change.tails.empty()) {
    return {Fate::kUnknown, "the last writes of " + former + " may be lost; " +
                                change.tails.front().member + " has kept those that it had"};
  }
  if (is_back) return {Fate::kUnknown, ""};
  if (change.resigned.stops && leads_again) {
    return {Fate::kUnknown,
            former + " stopped in order, so only writes that its files lacked can be lost"};
  }
  return {Fate::kUnknown,
          "unknown: the last writes of " + former +
              " may be lost, although no member has found a write that the data lacks"};
}

void add_outcome(const Succession& change, const std::vector<Succession>& all, const FactSet& facts,
                 Record& record) {
  if (record.kind == Kind::kFounding) return;
  if (record.kind == Kind::kRestore) {
    record.fate = Fate::kReplaced;
    record.outcome = "the backup replaced all data";
    return;
  }
  std::vector<std::string> parts = count_tails(change.tails, record);
  if (const std::string proof = proof_of(change, all, facts); !proof.empty() && parts.empty()) {
    record.fate = Fate::kNothingLost;
    record.outcome = "nothing lost: " + proof;
    return;
  }
  record.back = went_back(change, all, facts);
  const bool is_back = record.back.to != Back::To::kNone;
  const auto [fate, doubt] = doubt_about(change, facts, is_back);
  if (parts.empty()) record.fate = fate;
  if (is_back) parts.insert(parts.begin(), back_in_words(record.back, record.to));
  if (!doubt.empty()) parts.push_back(doubt);
  record.outcome =
      parts.empty() ? "the merge of the last writes changed nothing" : joined(parts, "; ");
}

}  // namespace

Report account_of(const FactSet& facts) {
  const std::vector<Succession> changes = successions_in(facts);
  std::vector<Record> of_primary, of_members;
  for (const Succession& change : changes) {
    Record record = described(change);
    record.pause_ms = pause_of(change);
    add_outcome(change, changes, facts, record);
    const bool is_trifle = record.kind == Kind::kReelection && record.fate == Fate::kNothingLost &&
                           record.pause_ms.value_or(kNotablePauseMs) < kNotablePauseMs;
    if (!is_trifle) of_primary.push_back(std::move(record));
  }
  for (MembersChanged& each : facts_of<MembersChanged>(facts))
    of_members.push_back(
        {.unix_ms = each.unix_ms, .epoch = each.epoch, .title = std::move(each.words)});

  // The epochs interleave the two lists, because the primaries' clocks may differ.
  Report report;
  auto next = of_members.begin();
  for (Record& record : of_primary) {
    while (next != of_members.end() && next->epoch < record.epoch)
      report.records.push_back(std::move(*next++));
    report.records.push_back(std::move(record));
  }
  std::move(next, of_members.end(), std::back_inserter(report.records));

  for (const Unresolved& each : facts_of<Unresolved>(facts)) {
    if (each.open.any()) report.unresolved[each.member] = each.open;
  }
  report.revision = facts.digest();
  return report;
}

}  // namespace azimuth::history
