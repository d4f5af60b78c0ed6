// Elections on slow disks. Each step of an election is saved before the next can begin. A node that
// waits for its disk says so (Saving), and the deadlines of that election then start anew.
#include <utility>

#include "health/leadership/consensus/consensus.h"

namespace azimuth {
namespace {

constexpr Duration kTellSavingEvery = milliseconds(100);
// A ballot that could elect another member waits for a save of the intended successor only so long.
// Clients' writes are held meanwhile, by default for five seconds at most.
constexpr std::uint64_t kSuccessorSaveMsMax = 2500;
// That wait outlasts a few lost notices, and the fencing of Redis after the save.
constexpr Duration kAfterLastNotice = milliseconds(500);

}  // namespace

bool Consensus::set_saving(Instant now, bool waits) {
  if (waits == is_saving()) return false;
  await_own_save(now);
  saving_ = {.since = waits ? now : kNever, .tell_at = waits ? now + kTellSavingEvery : kNever};
  // The Renews and Grants that were sent during the save have left out what was being saved.
  if (!waits && lead) lead->next_round = now;
  if (!waits && follows(now)) send_grant(state.leader, state.accepted, true);
  settle(now);
  return true;
}

// During a save, neither Redis nor the workers learn of a decision. So whatever counts from the
// moment at which they have learned of it must not begin yet.
void Consensus::await_own_save(Instant now) {
  if (pending_) pending_->since = now;
  if (change && !change->copied_at) change->told_at.reset();
  for (auto& [node, known] : peers)
    if (known.uncounted) known.uncounted = now;
}

void Consensus::saving_progress(Instant now) {
  if (!is_saving()) return;
  await_own_save(now);
  if (now < saving_.tell_at) return;
  saving_.tell_at = now + kTellSavingEvery;
  postpone_deadlines(now);
  for (const auto& [node, known] : peers) {
    if (known.facts.wants_vote || state.electorate.has(node) || node == state.promised_to)
      send(node, Saving{state.promised, ms_until(now, saving_.since)});
  }
}

void Consensus::on_saving(Instant now, std::string_view from, const Saving& saving) {
  if (saving.epoch != state.promised || foreign.contains(from)) return;
  postpone_deadlines(now);
  if (ballot_ && from == ballot_->preferred && saving.for_ms < kSuccessorSaveMsMax)
    ballot_->preferred_saves_until = now + kAfterLastNotice;
}

void Consensus::postpone_deadlines(Instant now) {
  last_saving_ = now;
  if (state.promised > state.accepted && !is_self(state.promised_to))
    quiet_until_ = later_of(quiet_until_, now + times.ballot);
  if (ballot_ && !ballot_->winner.empty()) ballot_->announced = now;
  if (lead) lead->promote_by = later_of(lead->promote_by, now + times.promotion);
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
