#include "proxy/group/replication/proofs.h"

#include <variant>

#include "conf/limits.h"
#include "health/redis/stream_ping.h"
#include "health/replication/read_leases.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"

namespace azimuth {
namespace {

constexpr unsigned kUnansweredProofsTold = 50;
// A primary that never answers AskOffset probably runs an older release, which counts each of these
// messages as an error. So that primary is asked only this often.
constexpr Duration kAskOlderEvery = seconds(2);
// This value in HasOffset::asked_ms marks the message as an announcement, rather than the answer to
// an AskOffset. Older releases read the value as a time in the future, and so ignore the message.
constexpr std::uint64_t kUnasked = UINT64_MAX;
// If one renewal of a read lease waits for ROLE, the next one finds it overdue.
constexpr Duration kRoleOverdueAfter = milliseconds(kReadLeaseRenewal.ms / 2);

}  // namespace

// --- as a replica's node -------------------------------------------------------------------------

void Proofs::on_tick(Instant now) {
  if (now < next_wakeup()) return;
  const bool older = answered_epoch_ != view_.epoch && unanswered_ >= kUnansweredProofsTold;
  asking_.on_run(now, older ? kAskOlderEvery : milliseconds(kProofEveryMs));
  messenger_.send(view_.leader, AskOffset{static_cast<std::uint64_t>(now.ms)});
  if (answered_epoch_ == view_.epoch || ++unanswered_ != kUnansweredProofsTold) return;
  log_info("proofs_unanswered",
           {{"node", view_.leader},
            {"reason", "the primary's azimuth does not tell its offset, as older releases do not"},
            {"effect", "the first reads after a quiet time go to the primary"}});
}

bool Proofs::on_message(Instant now, const std::string& from, const GroupMessage& message) {
  if (const auto* question = std::get_if<AskOffset>(&message)) {
    with_offset(from, message, [this, from, asked_ms = question->asked_ms](Position written) {
      messenger_.send(from, HasOffset{asked_ms, written});
    });
    return true;
  }
  const auto* told = std::get_if<HasOffset>(&message);
  if (told == nullptr) return false;
  const bool expected = from == view_.leader && told->position.epoch == view_.epoch &&
                        told->asked_ms <= static_cast<std::uint64_t>(now.ms);
  if (!expected) return true;
  answered_epoch_ = view_.epoch;
  unanswered_ = 0;
  freshness_.add(told->asked_ms, told->position);
  reached_ = reached();
  take_(Instant{static_cast<std::int64_t>(told->asked_ms)}, told->position);
  return true;
}

std::optional<Instant> Proofs::reached() const {
  const std::optional<Freshness::Proof> proof = freshness_.reached(applied_.get());
  return proof ? Instant{static_cast<std::int64_t>(proof->asked_ms)} : reached_;
}

std::optional<Duration> Proofs::lag(Instant now) const {
  const std::optional<Instant> since = reached();
  return since && !view_.leading ? std::optional(now - *since) : std::nullopt;
}

// --- as the primary's node -----------------------------------------------------------------------

void Proofs::with_offset(const std::string& node, const GroupMessage& question, Then then) {
  if (waiting_.size() < kMembersMax + kVotersMax)
    waiting_[{node, question.index()}] = std::move(then);
  ask_redis();
}

// The replication stream may show writes that Redis has made since the last ROLE.
std::optional<Position> Proofs::position_while_busy(Instant now) const {
  if (now < role_owed_since_ + kRoleOverdueAfter || !last_role_ || !view_.leader_ready ||
      !lease_.holds(last_role_->epoch)) {
    return std::nullopt;
  }
  const LocalRedis& facts = redis_.control().pilot().facts();
  const std::uint64_t streamed = facts.replid == view_.replid ? facts.offset : 0;
  return Position{last_role_->epoch, std::max(last_role_->offset, streamed)};
}

void Proofs::ask_redis() {
  if (!view_.leading || !view_.leader_ready) waiting_.clear();
  if (waiting_.empty() || !asked_.empty()) return;
  asked_.swap(waiting_);
  role_owed_since_ = earlier_of(role_owed_since_, clock_now());
  redis_.control().ask_offset(
      [this, epoch = view_.epoch](std::optional<std::uint64_t> offset) { answer(epoch, offset); });
}

void Proofs::answer(std::uint64_t epoch, std::optional<std::uint64_t> offset) {
  const auto asked = std::exchange(asked_, {});
  if (!offset || !lease_.holds(epoch)) return;
  last_role_ = {epoch, *offset};
  role_owed_since_ = kNever;
  for (const auto& [question, then] : asked) then({epoch, *offset});
  ask_redis();
}

// --- announcing ----------------------------------------------------------------------------------

void Announcer::on_written(std::string_view replid, std::uint64_t offset) {
  if (!view_.leader_ready || replid != view_.replid) return;
  const Position before = std::exchange(written_, {view_.epoch, offset});
  // A ping needs no announcement.
  const bool is_ping = written_ == Position{before.epoch, before.offset + kStreamPingBytes};
  if (!due_ && written_ != before && !is_ping) start_tick();
}

void Announcer::start_tick() {
  due_ = written_;
  hooks_.start_timer();
}

void Announcer::on_tick(const Topology& topology, bool leased) {
  const Position due = std::exchange(due_, std::nullopt).value_or(Position{});
  if (written_ != due) start_tick();
  if (!leased || due.epoch != view_.epoch || topology.local < 0) return;
  const Member& self = topology.members[static_cast<std::size_t>(topology.local)];
  for (const Member& each : topology.members) {
    if (&each != &self && each.alive && each.region == self.region)
      hooks_.send(each.id, HasOffset{kUnasked, due});
  }
}

bool Announcer::on_message(const std::string& from, const GroupMessage& message) const {
  const auto* const told = std::get_if<HasOffset>(&message);
  if (told == nullptr || told->asked_ms != kUnasked) return false;
  if (from == view_.leader && told->position.epoch == view_.epoch)
    hooks_.on_announced(told->position);
  return true;
}

}  // namespace azimuth
