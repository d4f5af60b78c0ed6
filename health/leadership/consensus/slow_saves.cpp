// Elections on slow disks. Each step of an election is saved before the next can begin. A node that
// waits for its disk says so (Saving), and the deadlines of that election then start anew.
#include <utility>

#include "health/leadership/consensus/consensus.h"

namespace azimuth {
namespace {

// The time between two notices. A save that ends sooner fits into the usual deadlines.
constexpr Duration kTellSavingEvery = milliseconds(100);
// An election that could go on without a saving node waits only so long for it, unless this node's
// disk is slow too. Clients' writes are held meanwhile, by default for five seconds at most.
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
    // A coordinator sends its notice at once, before another node begins a rival ballot.
    saving_.tell_at = ballot_ ? now : now + kTellSavingEvery;
  }
  // The Renews and Grants that were sent during the save have left out what was being saved.
  if (!waits && lead) lead->next_round = now;
  if (!waits && follows(now)) send_grant(state.leader, state.accepted, true);
  settle(now);
  return true;
}

// During a save, neither Redis nor the workers nor other nodes learn of a decision. So the timers
// that wait for their reaction start again.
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
  // The sender is saving for a later ballot. Start no rival ballot, which all would have to save
  // too.
  if (saving.epoch > state.promised && is_worth_waiting)
    quiet_until_ = later_of(quiet_until_, now + kAfterLastNotice);
  // Keep staying out (stand_aside()) during a slow election, or this node could join late and win.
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

// Repeats a ballot in its own epoch, so that nobody has to save again. A longer ballot would not
// do, because readmit() relies on all promises that count being given within one `times.ballot`.
// So the voters are asked anew, and only their answers to this round count.
void Consensus::next_round(Instant now) {
  ++ballot_->round;
  ballot_->since = ballot_->next_send = now;
  std::erase_if(ballot_->promises, [&](const auto& one) { return !is_self(one.first); });
  send_prepares(now);
}

}  // namespace azimuth
