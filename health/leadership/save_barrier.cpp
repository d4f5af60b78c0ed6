#include "health/leadership/save_barrier.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace azimuth {
namespace {

void move_to_end(auto& from, auto& to) {
  std::ranges::move(from, std::back_inserter(to));
  from.clear();
}

bool has_accepted(const GroupState& state, std::uint64_t epoch) {
  return state.accepted == epoch && state.promised == epoch;
}

// Gives `view` the replication source that the leader has ordered last, and returns whether that is
// a change. A Grant confirms the order during a save, so no earlier source may be used afterwards.
bool follow_source(GroupView& view, const GroupView& latest) {
  return latest.epoch == view.epoch && std::exchange(view.source, latest.source) != latest.source;
}

}  // namespace

void SaveBarrier::add(LeadershipOutbox outbox, const GroupView& view) {
  if (!order_) order_ = outbox.order.withheld();
  move_to_end(outbox.events, ready_.events);
  if (outbox.save && !next_) next_.emplace();
  if (!holds()) return release(std::move(outbox), view);

  Batch& batch = next_ ? *next_ : *running_;
  if (outbox.save) batch.outbox.save = std::move(outbox.save);
  // Leadership resends its requests until they are answered, so duplicates pile up during a save.
  // Queue each message only once.
  for (LeadershipOutbox::Send& send : outbox.sends) {
    if (std::ranges::count(batch.outbox.sends, send) == 0)
      batch.outbox.sends.push_back(std::move(send));
  }
  move_to_end(outbox.results, batch.outbox.results);
  batch.outbox.order = std::move(outbox.order);
  batch.outbox.view_changed = true;
  batch.view = view;
  if (running_) follow_source(running_->view, view);
  ready_.view_changed |= follow_source(view_, view);
}

std::optional<GroupState> SaveBarrier::take_save() {
  if (running_ || !next_) return std::nullopt;
  running_.swap(next_);
  return running_->outbox.save;
}

void SaveBarrier::end_save() {
  if (!running_) return;
  state_ = std::move(*running_->outbox.save);
  release(std::move(running_->outbox), running_->view);
  running_.reset();
}

void SaveBarrier::release(LeadershipOutbox outbox, const GroupView& view) {
  move_to_end(outbox.sends, ready_.sends);
  move_to_end(outbox.results, ready_.results);
  order_ = std::move(outbox.order);
  if (outbox.view_changed) view_ = view;
  ready_.view_changed |= outbox.view_changed;
}

LeadershipOutbox SaveBarrier::take() {
  if (holds()) follow_lease((next_ ? next_ : running_)->view);
  if (running_) pass_lease(*running_);
  if (next_) pass_lease(*next_);
  ready_.order = order_.value_or(RedisOrder{});
  return std::exchange(ready_, {});
}

// Applies changes of this leader's lease to the published view without waiting for the disk. The
// lease is extended when voters renew it, and ends at once when this node stops leading.
void SaveBarrier::follow_lease(const GroupView& latest) {
  if (!view_.leading) return;
  if (latest.leading && latest.epoch == view_.epoch) {
    view_.lease_until = latest.lease_until;
    return;
  }
  view_.leading = view_.leader_ready = view_.handing_over = view_.allows_quorum = false;
  view_.leader = view_.successor = "";
  view_.lease_until = {};
  view_.why = latest.why;
  ready_.view_changed = true;
  if (order_->kind == OrderKind::kLead) order_ = order_->withheld();
}

// Sends the batch's lease messages (Renew and Grant) now, since they would be outdated after the
// save. A message that cut_down() rejects is dropped, and Leadership sends a new one after the
// save.
void SaveBarrier::pass_lease(Batch& batch) {
  for (LeadershipOutbox::Send& send : std::exchange(batch.outbox.sends, {})) {
    bool passes = true;
    if (auto* const renew = std::get_if<Renew>(&send.message)) {
      passes = cut_down(*renew);
    } else if (auto* const split = std::get_if<SplitRenew>(&send.message)) {
      passes = cut_down(split->renew);
    } else if (auto* const grant = std::get_if<Grant>(&send.message)) {
      passes = cut_down(*grant, *batch.outbox.save);
    } else if (!std::holds_alternative<Saving>(send.message)) {
      batch.outbox.sends.push_back(std::move(send));
      continue;
    }
    if (passes) ready_.sends.push_back(std::move(send));
  }
}

bool SaveBarrier::cut_down(Renew& renew) const {
  if (!has_accepted(state_, renew.epoch)) return false;
  renew.ready = renew.ready && view_.leader_ready;
  renew.quorum_copies = std::max<std::uint64_t>(renew.quorum_copies, view_.quorum_copies);
  renew.founding = state_.founding;
  renew.counted_to = {};
  if (renew.electorate.version != 0) renew.electorate = state_.electorate;
  if (!renew.committed.empty()) renew.committed = state_.members.committed;
  if (renew.forks != state_.forks) renew.forks.clear();
  cut_to_fit(renew);
  return true;
}

bool SaveBarrier::cut_down(Grant& grant, const GroupState& made_from) const {
  // After a restart, this voter waits for its earlier grants to expire before it votes. It takes
  // the length of that wait from the saved `lease_ms`. So it must not grant a longer lease until
  // the new length is saved.
  if (!has_accepted(state_, grant.epoch) || state_.members.lease_ms < grant.lease_ms) return false;
  grant.granted = grant.granted && !state_.forgetful;
  grant.intact = grant.intact && made_from.intact_run_id == state_.intact_run_id;
  // After a crash, the disk holds either the last state or the one that is being saved.
  for (const GroupState* disk : {&state_, running_ ? &*running_->outbox.save : &state_}) {
    const bool knows_gap = disk->members.checkpoints_from >= made_from.members.checkpoints_from;
    grant.quorum_epoch = knows_gap ? std::min(grant.quorum_epoch, disk->members.quorum_epoch) : 0;
  }
  grant.electorate_epoch = state_.electorate.epoch;
  grant.electorate_version = state_.electorate.version;
  grant.forks_digest = digest(state_.forks);
  return true;
}

}  // namespace azimuth
