#include "proxy/group/replication/read_lease_keeper.h"

#include <utility>
#include <variant>

#include "health/base/lookup.h"
#include "proxy/base/clock.h"
#include "proxy/group/topology_of.h"

namespace azimuth {

ReadLeaseKeeper::ReadLeaseKeeper(uv_loop_t* loop, const GroupView& view, const Gossip& gossip,
                                 Messenger& messenger, Proofs& proofs, ReadLeaseBoard& board,
                                 Hooks hooks)
    : view_(view),
      gossip_(gossip),
      messenger_(messenger),
      proofs_(proofs),
      board_(board),
      hooks_(std::move(hooks)),
      started_(clock_now()),
      limit_timer_(loop, hooks_.on_limit),
      renewal_timer_(loop, [this] { renew(); }) {}

void ReadLeaseKeeper::close() {
  limit_timer_.close();
  renewal_timer_.close();
}

bool ReadLeaseKeeper::on_message(Instant now, const std::string& from,
                                 const GroupMessage& message) {
  if (const auto* const report = std::get_if<HasApplied>(&message))
    grantor_.on_report(now, from, report->position);
  if (const auto* const question = std::get_if<AskReadLease>(&message)) {
    on_question(now, from, *question);
    return true;
  }
  // An announcement has a time in the future, and an earlier process's proof one before `started_`.
  const auto* const proof = std::get_if<HasOffset>(&message);
  if (proof != nullptr && from == view_.leader && std::cmp_greater(proof->asked_ms, started_.ms) &&
      std::cmp_less_equal(proof->asked_ms, now.ms)) {
    holder_.on_proof(proof->position);
  }
  const auto* const told = std::get_if<ReadLeaseAnswer>(&message);
  if (told == nullptr) return false;
  if (from != view_.leader) return true;
  const Instant asked{static_cast<std::int64_t>(told->asked_ms)};
  holder_.on_answer(now, asked, told->floor, told->granted);
  lack_.on_answer(now, asked);
  publish();
  return true;
}

// --- as the primary's node -----------------------------------------------------------------------

void ReadLeaseKeeper::on_question(Instant now, const std::string& node,
                                  const AskReadLease& question) {
  grantor_.on_question(now, node, question.applied);
  hooks_.on_limit();
  const std::optional<Position> known = proofs_.position_while_busy(now);
  if (known && question.caught_up) return answer(node, question.asked_ms, now, *known);
  proofs_.with_offset(
      node, question,
      std::bind_front(&ReadLeaseKeeper::answer, this, node, question.asked_ms, now));
}

// Only the members whose copies count are asked to report, so no other may hold a lease.
void ReadLeaseKeeper::answer(const std::string& node, std::uint64_t asked_ms, Instant arrived,
                             Position written) {
  const bool eligible = is_in(node, view_.counted) && !hooks_.is_avoided(node);
  const auto floor = eligible ? grantor_.grant(clock_now(), node, arrived, written) : std::nullopt;
  messenger_.send(node,
                  ReadLeaseAnswer{asked_ms, {written.epoch, floor.value_or(0)}, floor.has_value()});
}

Position ReadLeaseKeeper::limit(Position copied) {
  const Instant now = clock_now();
  const Position safe = grantor_.limit(now, copied);
  const Instant wakeup = grantor_.next_wakeup();
  wakeup != kNever ? limit_timer_.start(ms_until(wakeup, now)) : limit_timer_.stop();
  return safe;
}

// --- as a replica's node -------------------------------------------------------------------------

// Other nodes may still read here while no leader is known, so the last verdict then stays.
void ReadLeaseKeeper::on_view() {
  const NodeRecord& self = gossip_.self();
  const bool votes = has_or_gets_vote(self, view_.electorate);
  bool exempt = holder_.held().exempt && holder_.held().epoch == view_.epoch;
  if (const NodeRecord* const leader = gossip_.find(view_.leader))
    exempt = !why_lease_exempt(self, votes, *leader, view_.epoch).empty();
  holder_.follow(view_.epoch, exempt);
  publish();
  if (!renewal_timer_.running()) renew();
}

void ReadLeaseKeeper::want() {
  holder_.want(clock_now());
  if (!renewal_timer_.running()) renew();
}

void ReadLeaseKeeper::on_applied(Position applied) {
  holder_.on_applied(applied);
  publish();
}

// Once the renewals have stopped, want() or on_view() starts them again.
void ReadLeaseKeeper::renew() {
  const Instant now = clock_now();
  const bool follows = view_.leader_ready && !view_.leading && gossip_.self().readable;
  if (!follows || !holder_.is_wanted(now)) return;
  messenger_.send(view_.leader, AskReadLease{static_cast<std::uint64_t>(now.ms), holder_.ask(now),
                                             holder_.has_caught_up()});
  renewal_timer_.start(static_cast<std::uint64_t>(kReadLeaseRenewal.ms));
}

// The clock is read last, so that no worker can have found the old lease expired any later.
void ReadLeaseKeeper::publish() {
  const HeldLease before = board_.get();
  const HeldLease& held = holder_.held();
  board_.set(held);
  const Instant now = clock_now();
  lack_.on_lease(now, held.epoch, held.until);
  const auto is_awaited = [&held, now](const HeldLease& lease) {
    return lease.at(now, held.epoch).standing == LeaseStanding::kAwaited;
  };
  if (is_awaited(before) && !is_awaited(held)) hooks_.on_news();
}

}  // namespace azimuth
