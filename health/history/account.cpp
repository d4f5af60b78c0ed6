#include "health/history/account.h"

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "health/history/outcome.h"
#include "health/history/succession.h"

namespace azimuth::history {
namespace {

// A primary may only raise its epoch. That gets no record, unless writes have waited this long.
constexpr std::uint64_t kNotablePauseMs = 1000;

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
  if (change.follows_stop())
    return record(Kind::kRestart, "restart with " + to + " as the primary", from + " was stopped");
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

Record described(const ValueChanged& change) {
  std::string value = change.value;
  if (value.size() == kValueBytesMax) {
    value += "...";
  } else if (value.size() > 2 && value.starts_with('"')) {
    value = value.substr(1, value.size() - 2);
  }
  return {.unix_ms = change.unix_ms,
          .kind = Kind::kConfig,
          .epoch = change.epoch,
          .title = change.setting + (value.empty() ? " was unset" : " was set to " + value),
          .cause = change.who.empty() ? "" : change.who + " asked for it"};
}

// Returns the records of the changes that a primary has made during its term, oldest first.
std::vector<Record> changes_within_terms(const FactSet& facts) {
  std::vector<Record> of_members, all;
  for (MembersChanged& each : facts_of<MembersChanged>(facts))
    of_members.push_back(
        {.unix_ms = each.unix_ms, .epoch = each.epoch, .title = std::move(each.words)});
  auto next = of_members.begin();
  for (const ValueChanged& each : facts_of<ValueChanged>(facts)) {
    while (next != of_members.end() &&
           std::tie(next->epoch, next->unix_ms) <= std::tie(each.epoch, each.unix_ms))
      all.push_back(std::move(*next++));
    all.push_back(described(each));
  }
  std::move(next, of_members.end(), std::back_inserter(all));
  return all;
}

}  // namespace

Report account_of(const FactSet& facts) {
  const std::vector<Succession> changes = successions_in(facts);
  Report report;
  std::vector<Record> of_primary;
  for (const Succession& change : changes) {
    Record record = described(change);
    record.pause_ms = pause_of(change);
    add_outcome(change, changes, facts, record);
    for (const Tail& tail : change.tails) {
      // A merge counts its lines that are open, so they must not be closed before its end.
      if (tail.state != Tail::State::kMerging && is_unacknowledged(tail, change, changes))
        report.unacknowledged.push_back({tail.member, tail.merge_id});
    }
    const bool is_trifle = record.kind == Kind::kReelection && record.fate == Fate::kNothingLost &&
                           record.pause_ms.value_or(kNotablePauseMs) < kNotablePauseMs;
    if (!is_trifle) of_primary.push_back(std::move(record));
  }
  std::vector<Record> others = changes_within_terms(facts);

  // The epochs interleave the two lists, because the primaries' clocks may differ.
  auto next = others.begin();
  for (Record& record : of_primary) {
    while (next != others.end() && next->epoch < record.epoch)
      report.records.push_back(std::move(*next++));
    report.records.push_back(std::move(record));
  }
  std::move(next, others.end(), std::back_inserter(report.records));

  for (const Unresolved& each : facts_of<Unresolved>(facts)) {
    if (each.open.any()) report.unresolved[each.member] = each.open;
  }
  report.revision = facts.digest();
  return report;
}

}  // namespace azimuth::history
