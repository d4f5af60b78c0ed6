#include "health/history/succession.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "health/history/quorum_only.h"

namespace azimuth::history {
namespace {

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

// Returns the offset at which a tail begins, which ends its id (Split::id), or else 0.
std::uint64_t begin_of(const Tail& tail) {
  const std::string& id = tail.merge_id;
  std::uint64_t begin = 0;
  if (id.size() > kLineageBytes + 1)
    std::from_chars(id.data() + kLineageBytes + 1, id.data() + id.size(), begin);
  return begin;
}

// Whether `later` is a change of the majority's primary after `change`, and before `tail` was
// found.
bool is_between(const Succession& later, const Succession& change, const Tail& tail) {
  return !later.in_split() && later.term.epoch > change.term.epoch &&
         later.term.epoch <= tail.found_in;
}

// Whether the new primary began with all that the former one had begun with.
bool passes_on(const Succession& change) {
  return change.holds && (change.handed_over || (change.continues() && change.holds_earlier));
}

// If `change` has lost no acknowledged write, those of a tail are the loss of a later change.
Succession& answering_for(const Tail& tail, Succession& change, std::vector<Succession>& all) {
  if (!change.keeps_acknowledged) return change;
  const auto later = std::ranges::find_if(all, [&](const Succession& each) {
    return is_between(each, change, tail) && !passes_on(each);
  });
  return later != all.end() ? *later : change;
}

void attach(const Tail& tail, std::vector<Succession>& changes) {
  const auto to_latest = [&](const auto& fits) {
    const auto found = std::find_if(changes.rbegin(), changes.rend(), fits);
    if (found != changes.rend()) answering_for(tail, *found, changes).tails.push_back(tail);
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
  // Data that was loaded from a file may name no lineage. But the change that has cut this tail may
  // also be a fact that is still under way, and then no earlier change must get the blame.
  std::uint64_t written_in = 0, known_up_to = 0;
  for (const Succession& each : changes) {
    known_up_to = std::max(known_up_to, each.term.epoch);
    if (each.term.lineage == lineage) written_in = each.term.epoch;
  }
  if (known_up_to < tail.found_in) return;
  to_latest([&](const Succession& each) {
    return may_cut(each) && each.term.epoch > written_in && !each.handed_over &&
           each.before.epoch != 0 &&
           (each.before.primary == tail.member ||
            (!each.holds && each.term.epoch == tail.found_in));
  });
}

// A file that has brought writes counts only together with them, since facts arrive in any order.
void attach(const AofRead& read, std::vector<Succession>& changes) {
  for (Succession& change : changes) {
    const Term& term = change.at_stake();
    if (term.primary != read.member) continue;
    const bool has_its_tail = std::ranges::count(change.tails, read.key(), &Tail::key) != 0;
    const bool is_its_file = term.lineage == lineage_of(read.merge_id) && !change.same_process();
    // After a term that is not on record, the file may have been compared with that term's data.
    const bool is_its_reading = !read.exact || change.in_split() || change.is_direct();
    if (read.has_tail ? has_its_tail : is_its_file && is_its_reading) change.aof = read;
  }
}

}  // namespace

std::vector<Succession> successions_in(const FactSet& facts) {
  std::vector<Succession> changes;
  for (Began& began : facts_of<Began>(facts)) {
    Succession change{std::move(began)};
    correct_predecessor(change, changes);
    change.resigned = fact_at<Resigned>(facts, change.before.key()).value_or(Resigned{});
    // A primary that was cut off may be stopped long after it has been replaced.
    const Resigned& told = change.resigned;
    if (told.stops && !told.hands_over && told.unix_ms > change.unix_ms) change.resigned = {};
    change.keeps_acknowledged = change.keeps_quorum && change.continues() && change.holds_earlier &&
                                change.only_quorum && had_only_quorum_writes(facts, change.before);
    changes.push_back(std::move(change));
  }
  for (const Tail& tail : facts_of<Tail>(facts)) attach(tail, changes);
  for (const AofRead& read : facts_of<AofRead>(facts)) attach(read, changes);
  return changes;
}

bool is_unacknowledged(const Tail& tail, const Succession& change,
                       const std::vector<Succession>& all) {
  if (!change.keeps_acknowledged || lineage_of(tail.merge_id) != change.before.lineage ||
      begin_of(tail) < change.holds.value_or(UINT64_MAX))
    return false;
  std::uint64_t reached = change.term.epoch;
  for (const Succession& each : all) {
    if (!is_between(each, change, tail)) continue;
    if (each.before.epoch != reached || !passes_on(each)) return false;
    reached = each.term.epoch;
  }
  return reached == tail.found_in;
}

std::string primary_of(const Term& term) {
  return term.primary.empty() ? "the former primary" : term.primary;
}

}  // namespace azimuth::history
