#include "health/history/outcome.h"

#include <algorithm>
#include <array>
#include <format>
#include <string>
#include <string_view>

#include "conf/defects.h"
#include "conf/text.h"
#include "health/history/went_back.h"

namespace azimuth::history {
namespace {

// --- what is proven ------------------------------------------------------------------------------

// Returns why the new primary has every write of the former one, or "" if that is not certain.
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

// --- what was found ------------------------------------------------------------------------------

std::string count_of_writes(std::uint64_t count) {
  return std::to_string(count) + (count == 1 ? " write" : " writes");
}

// Whether the merge of `tail` has ended, and has counted every write. A merge of an exact tail also
// fails if it comes too late, and then sets all its writes aside.
bool is_counted(const Tail& tail, const Succession& change) {
  const bool is_exact = change.aof && change.aof->exact && change.aof->key() == tail.key();
  return tail.state == Tail::State::kDone ||
         (tail.state == Tail::State::kFailed && is_exact && tail.set_aside != 0);
}

// Adds the counts of the tails to `record`, and returns them in words. Sets the fate if there are
// any.
std::vector<std::string> count_tails(const Succession& change, const std::vector<Succession>& all,
                                     Record& record) {
  std::vector<std::string> parts;
  for (const Tail& tail : change.tails) {
    record.merged += tail.merged;
    const bool keeps_more = tail.state == Tail::State::kFailed && !is_counted(tail, change);
    if (!keeps_more && is_unacknowledged(tail, change, all)) {
      record.unacknowledged += tail.superseded + tail.set_aside;
      continue;
    }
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

// Sets `record.aof`, and returns it in words. Returns "" if there is nothing to say yet.
std::string judge_aof(const Succession& change, Record& record) {
  if (!change.aof) return {};
  const AofRead& read = *change.aof;
  if (!read.exact) {
    record.aof = Aof::kInexact;
    return "the last writes of " + read.member + " are not known exactly" +
           (read.why.empty() ? "" : ": " + read.why);
  }
  bool has_counts = false;
  for (const Tail& tail : change.tails) {
    if (tail.member != read.member) continue;
    if (!is_counted(tail, change)) return {};
    has_counts = has_counts || (tail.merged | tail.superseded | tail.set_aside) != 0;
  }
  record.aof = Aof::kExact;
  return std::format("the AOF of {} holds no {}write that the data lacks", read.member,
                     has_counts ? "other " : "");
}

// --- what stays in doubt -------------------------------------------------------------------------

struct Doubt {
  bool applies = false;
  Fate fate = Fate::kUnknown;  // unless writes were counted
  std::string words = {};
  bool has_span = false;  // the words speak of the writes of Began::lacks
};

// Returns the name of the first member whose tail is in `state`, or "".
std::string member_with(const std::vector<Tail>& tails, Tail::State state) {
  const auto found = std::ranges::find(tails, state, &Tail::state);
  return found != tails.end() ? found->member : "";
}

// Says which writes are not accounted for, if nothing proves that none was lost. The first row that
// applies counts.
Doubt doubt_about(const Succession& change, const FactSet& facts, const Record& record) {
  using enum Fate;
  const std::string former = primary_of(change.at_stake());
  const std::string writes = record.quorum_kept ? "async writes" : "writes";
  const std::string its_last = "its last " + writes + " may be lost";
  const std::string the_last = "the last " + writes + " of " + former + " may be lost";
  const std::string merging = member_with(change.tails, Tail::State::kMerging);
  const std::string uncounted = member_with(change.tails, Tail::State::kUncounted);
  const std::string keeper = change.tails.empty() ? "" : change.tails.front().member;
  const auto own = std::ranges::find(change.tails, former, &Tail::member);
  const bool has_tail = own != change.tails.end(), has_file = has_tail || change.aof;
  const std::optional<Settled> settled = fact_at<Settled>(facts, change.at_stake().key());
  const bool leads_again = !change.in_split() && former == change.term.primary;
  const bool is_away = !has_file && !settled && !leads_again && !change.at_stake().primary.empty();
  const bool is_removed = !has_file && settled && settled->removed;
  const bool has_gone_back = record.back.to != Back::To::kNone;
  const bool has_rested = change.resigned.stops && (leads_again || change.follows_stop());
  const std::array<Doubt, 11> rows = {{
      {!merging.empty(), kPending,
       "unknown until " + merging + " has gone through its last writes"},
      {!uncounted.empty(), kUnknown, "only the log of " + uncounted + " says how its merge ended"},
      {has_tail && own->whole, kMerged, ""},
      {is_away && record.quorum_kept && change.only_quorum, kPending,
       "unknown until " + former + " returns: whether it took async writes at the very end", true},
      {is_away, kPending, "unknown until " + former + " returns: " + its_last, true},
      {is_removed, kUnknown, former + " was removed, and " + its_last, true},
      {!has_file && !keeper.empty(), kUnknown,
       the_last + "; " + keeper + " has kept those that it had"},
      {!has_file && has_gone_back, kUnknown, ""},
      {has_rested, kUnknown,
       former + " stopped in order, so only " + writes + " that its files lacked can be lost"},
      {has_file, kUnknown, writes + " that had not reached the disk of " + former + " may be lost",
       true},
      {true, kUnknown, "no member has found a write that the data lacks, but " + the_last, true},
  }};
  return *std::ranges::find_if(rows, &Doubt::applies);
}

std::string time_of_day(std::int64_t unix_s) {
  return std::format("{:02}:{:02}:{:02}", unix_s / 3600 % 24, unix_s / 60 % 60, unix_s % 60);
}

// All numbers are rounded outwards, so that the words stay a bound.
std::string span_in_words(const Span& span) {
  const std::uint64_t tenths = (span.ms + 99) / 100;
  const std::int64_t end_ms = span.from_unix_ms + static_cast<std::int64_t>(span.ms);
  return std::format(" (at most {}.{} s, between {} and {} UTC)", tenths / 10, tenths % 10,
                     time_of_day(span.from_unix_ms / 1000), time_of_day((end_ms + 999) / 1000));
}

// Appends to `parts`, which has the counts, what else is known and what is not.
void add_doubt(const Succession& change, const FactSet& facts, Record& record,
               std::vector<std::string>& parts) {
  Doubt doubt = doubt_about(change, facts, record);
  if (parts.empty()) record.fate = doubt.fate;
  if (record.back.to != Back::To::kNone)
    parts.insert(parts.begin(), back_in_words(record.back, record.to));
  parts.push_back(judge_aof(change, record));
  if (doubt.has_span && change.lacks && change.continues()) {
    record.doubt = change.lacks;
    doubt.words += span_in_words(*change.lacks);
  }
  parts.push_back(doubt.words);
  std::erase(parts, "");
  if (parts.empty()) parts.emplace_back("the merge of the last writes changed nothing");
}

}  // namespace

void add_outcome(const Succession& change, const std::vector<Succession>& all, const FactSet& facts,
                 Record& record) {
  if (record.kind == Kind::kFounding) return;
  if (record.kind == Kind::kRestore) {
    record.fate = Fate::kReplaced;
    record.outcome = "the backup replaced all data";
    return;
  }
  std::string proof = proof_of(change, all, facts);
  record.quorum_kept = (change.keeps_quorum && change.continues()) ||
                       (change.keeps_quorum && defective(Defect::kAnyElectionKeeps)) ||
                       (!proof.empty() && !change.in_split());
  record.only_quorum = proof.empty() && change.keeps_acknowledged;
  if (record.only_quorum)
    proof = "every acknowledged write was a quorum write, and " + record.to + " had them all";
  std::vector<std::string> parts = count_tails(change, all, record);
  if (!proof.empty() && parts.empty()) {
    record.fate = Fate::kNothingLost;
    record.outcome = "nothing lost: " + proof;
    if (record.unacknowledged != 0) {
      record.outcome += "; " + count_of_writes(record.unacknowledged) +
                        " that got no acknowledgement went to the conflict log";
    }
    return;
  }
  if (!record.only_quorum) {
    record.back = went_back(change, all, facts);
    add_doubt(change, facts, record, parts);
  }
  if (record.quorum_kept) {
    parts.insert(parts.begin(), record.only_quorum ? "no acknowledged write was lost"
                                                   : "no quorum write was lost");
  }
  record.outcome = joined(parts, "; ");
}

}  // namespace azimuth::history
