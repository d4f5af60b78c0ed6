// Shows the Group's state to its HistoryKeeper.
#include <utility>

#include "health/merge/rules.h"
#include "proxy/group/group.h"

namespace azimuth {
namespace {

// Counts are left out while the merge runs, or each step would be sent to all members.
history::Tail tail_for_history(const merge::MergeStatus& status) {
  using State = history::Tail::State;
  if (status.stage < merge::Stage::kDone) return {.merge_id = status.id};
  const auto count = [&](merge::Verdict verdict) {
    return status.counts[static_cast<std::size_t>(verdict)];
  };
  return {.merge_id = status.id,
          .state = status.stage == merge::Stage::kDone ? State::kDone : State::kFailed,
          .merged = count(merge::Verdict::kTaken) + count(merge::Verdict::kMerged),
          .superseded = status.replaced,
          .set_aside = status.missing};
}

}  // namespace

void Group::keep_history(Instant now) {
  if (redis_.bypass().found().may_write) quorum_only_.on_direct_client(now);
  if (const auto ended = quorum_only_.on_round(barrier_.state().promised))
    history_.state(history_unix_ms(now), *ended);
  for (const history::MergeAt& each : history_.report()->unacknowledged) {
    if (each.member == gossip_.self().id) merges_.set_aside().on_unacknowledged(each.merge_id);
  }
  if (const auto open = merges_.set_aside().open()) history_.set_unresolved(*open);
  merge::MergeReport merges = merges_.report();
  const NodeRecord* const primary = gossip_.find(published_.leader);
  history_.on_round({.now = now,
                     .unix_ms = history_unix_ms(now),
                     .core = leadership_.core(),
                     .view = published_,
                     .saved = barrier_.state(),
                     .redis = pilot() != nullptr ? pilot()->facts() : redis_.reported_facts(),
                     .primary_keeps_history = primary == nullptr || primary->keeps_history,
                     .tail = tail_for_history(merges.last),
                     .merging = merges_.pending() || merges.last.under_way(),
                     .merged = std::move(merges.merged),
                     .info = pilot() != nullptr ? &pilot()->last_info() : nullptr,
                     .aof = {.merge_id = std::move(merges.aof.id),
                             .exact = merges.aof.exact,
                             .why = std::move(merges.aof.why)}});
}

}  // namespace azimuth
