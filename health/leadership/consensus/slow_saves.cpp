// Keeps elections from timing out on slow disks. Each step of an election must be saved before the
// next can begin. A node that is waiting for its disk sends the message Saving, and the receivers
// then restart their timeouts for that election.
#include <utility>

#include "health/leadership/consensus/consensus.h"

namespace azimuth {
namespace {

// The interval between Saving messages. A save that takes less time needs no message, because the
// usual timeouts allow for it.
constexpr Duration kTellSavingEvery = milliseconds(100);
// The longest wait for a node that is still saving, if the election could go on without that node.
// The wait is extended if this node's own disk is slow too. It must stay short, because clients'
// writes are paused meanwhile, and by default they time out after five seconds.
constexpr Duration kOptionalWait = milliseconds(2500);
// How long an election waits after a node's last Saving notice. This allows for a few lost notices,
// and for blocking writes at Redis after the save.
constexpr Duration kAfterLastNotice = milliseconds(500);

}  // namespace

bool Consensus::set_saving(Instant now, bool waits, std::uint64_t saved_promise) {
  const bool changes = waits != is_saving() || (waits && saved_promise != saving_.saved_promise);
  if (!changes) return false;
  if (is_saving()) await_own_save(now);
  saving_ = {.saved_promise = saved_promise};
  if (waits) {
    saving_.since = now;
    // A coordinator sends its Saving message at once, before another node begins a rival ballot.
    saving_.tell_at = ballot_ ? now : now + kTellSavingEvery;
  }
  // The lease messages (Renew and Grant) that were sent during the save left out all unsaved facts
  // (SaveBarrier). So send complete ones as soon as the save has ended.
  if (!waits && lead) lead->next_round = now;
  if (!waits && follows(now)) send_grant(state.leader, state.accepted, true);
  settle(now);
  return true;
}

// Restarts the timers that wait for a reaction from Redis, the worker threads or other nodes. This
// node's output is held back during a save, so none of them can have reacted yet.
void Consensus::await_own_save(Instant now) {
  if (pending_) pending_->since = now;
  if (ballot_ && ballot_->epoch > saving_.saved_promise) ballot_->since = now;
  if (hand_over) hand_over->stage_since = now;
  if (change && !change->copied_at) change->told_at.reset();
  for (auto& [node, known] : peers)
    if (known.uncounted) known.uncounted = now;
}

void Consensus::saving_progress(Instant now) {
  if (!is_saving()) return;
  await_own_save(now);
  if (now < saving_.tell_at) return;
  saving_.tell_at = now + kTellSavingEvery;
  const Saving notice{state.promised, ms_until(now, saving_.since)};
  on_saving(now, settings.node, notice);
  for (const auto& [node, known] : peers) {
    if (known.facts.wants_vote || state.electorate.has(node) || node == state.promised_to)
      send(node, notice);
  }
}

void Consensus::on_saving(Instant now, std::string_view from, const Saving& saving) {
  if (foreign.contains(from)) return;
  const bool is_worth_waiting = std::cmp_less(saving.for_ms, kOptionalWait.ms + 2 * slow_save.ms);
  // The sender is saving its promise for a ballot in a later epoch. Do not start a rival ballot
  // meanwhile, since every voter would then need another slow save.
  if (saving.epoch > state.promised && is_worth_waiting)
    quiet_until_ = later_of(quiet_until_, now + kAfterLastNotice);
  // If this node is staying out of the election on purpose (stand_aside()), extend that time while
  // the election is delayed. Otherwise this node could join late and win.
  if (saving.epoch > state.promised && now < aside_until_)
    aside_until_ = later_of(aside_until_, now + times.ballot);
  if (saving.epoch != state.promised || std::cmp_less(saving.for_ms, kTellSavingEvery.ms)) return;

  last_saving_ = now;
  if (lead) {
    lead->promote_by = later_of(lead->promote_by, now + times.promotion);
  } else if (ballot_) {
    if (from == ballot_->winner || is_self(from)) ballot_->announced = now;
    if (from == ballot_->preferred && is_worth_waiting)
      ballot_->preferred_saves_until = now + kAfterLastNotice;
  } else if (state.promised > state.accepted) {
    quiet_until_ = later_of(quiet_until_, now + times.ballot);
  }
}

// Repeats the ballot in the same epoch, so that no voter has to save a new promise. Simply
// extending the ballot's timeout would be unsafe, because readmit() assumes that no promise counts
// for longer than `times.ballot`. So the voters are asked again, and only their answers to the new
// round count.
void Consensus::next_round(Instant now) {
  ++ballot_->round;
  ballot_->since = ballot_->next_send = now;
  std::erase_if(ballot_->promises, [&](const auto& one) { return !is_self(one.first); });
  send_prepares(now);
}

}  // namespace azimuth
