// Tells the connection's QuorumHold what is known about the voters. At a near primary that comes
// from the control thread (voters.h), at a far one from its node, over the link.
#include <algorithm>

#include "conf/split_epoch.h"
#include "proxy/data/upstream.h"
#include "proxy/data/worker.h"
#include "session/role_reply.h"

namespace azimuth {

// The highest position that a quorum has reached. Nothing: the primary's release does not report
// it.
std::optional<Position> Upstream::safe_position() {
  if (backend_.topology().source) return std::nullopt;
  return io_.stream() != nullptr ? io_.stream()->safe() : backend_.voters().safe();
}

// How many replicas a quorum takes. Nothing: the primary has not said.
std::optional<unsigned> Upstream::quorum_count() {
  if (backend_.topology().source) return backend_.topology().quorum_replicas;
  if (io_.stream() != nullptr) return io_.stream()->quorum();
  return backend_.voters().count();
}

void Upstream::prompt_voters() {
  io_.stream() != nullptr ? io_.stream()->await_safe() : backend_.voters().prompt();
}

void Upstream::on_quorum_count(unsigned replicas) {
  if (io_.stream() == nullptr) on_stream_quorum(static_cast<uint16_t>(replicas));
}

void Upstream::on_stream_quorum(uint16_t replicas) {
  quorum_.on_count(replicas);
  if (quorum_.due()) mark_dirty();
}

// From Redis 7.2 on, WAIT covers only what its own connection has written, so it is the last
// resort. False: neither question could be asked for hold_timeout_ms, or this side of a split has
// no majority, and the requests have been refused.
bool Upstream::ask_quorum() {
  using Line = QuorumHold::Line;
  const bool streams = unfinished().request;
  const Line line = traits_.shared ? Line::kShared : streams ? Line::kStreaming : Line::kOwn;
  const bool split = is_split_epoch(backend_.target().epoch) && quorum_.can_refuse();
  if (!split && safe_position() && !identity_->denies_role(worker_.now_ms())) {
    prompt_voters();
    quorum_.ask_offset(line, worker_.now_us());
    return true;
  }
  if (const std::optional<unsigned> replicas = quorum_count(); replicas && !split) {
    quorum_.ask_wait(line, *replicas, worker_.now_us());
    return true;
  }
  const uint64_t stalled_ms = quorum_.stall(worker_.now_ms());
  if (hand_over_.held() || (!split && stalled_ms < worker_.settings().hold.timeout_ms)) return true;
  if (!split) backend_.voters().warn_uncounted();
  if (streams && queue_.back().quorum) {
    lost(split ? "this side of a split has no majority"
               : "the primary has not said how many copies a quorum takes",
         false);
  } else {
    quorum_.refuse_uncovered();
    mark_dirty();
    deliver_canned();
  }
  return false;
}

bool Upstream::in_time(const Entry& question) {
  const uint64_t timeout_ms = std::max(worker_.settings().hold.timeout_ms, kQuorumMsLeast);
  return worker_.now_us() - question.start_us < timeout_ms * 1000;
}

void Upstream::take_quorum_answer(const Entry& question, std::string_view answer) {
  using Verdict = QuorumHold::Verdict;
  Verdict verdict{};
  if (!QuorumHold::asks_offset(question)) {
    verdict = quorum_.on_wait(question, answer, in_time(question) ? quorum_count() : std::nullopt);
  } else if (const std::optional<uint64_t> offset = primary_offset(answer)) {
    quorum_.on_offset(question, {backend_.target().epoch, *offset});
    return check_voters();
  } else {
    verdict = quorum_.on_no_offset(question, quorum_count());
  }
  mark_dirty();
  if (verdict != Verdict::kAskedAgain) release_withheld(verdict == Verdict::kEnough);
}

void Upstream::check_voters() {
  if (!quorum_.awaited()) return;
  const bool enough = quorum_.is_reached_by(safe_position().value_or(Position{}));
  if (in_time(queue_.front()) && (!enough || !may_use_redis())) {
    prompt_voters();
    return backend_.voters().await(*this, quorum_.awaited()->offset);
  }
  quorum_.stop_awaiting();
  if (queue_.unsent_bytes() != 0) mark_dirty();
  release_withheld(enough);
  after_replies();
}

void Upstream::release_withheld(bool enough) {
  for (Reply& each : quorum_.release(enough)) offer(std::move(each));
}

// Withheld replies have the same bound as unread ones (I8). Only the client that holds the most is
// cut, so that the others still learn what became of their writes.
void Upstream::bound_withheld() {
  const uint64_t bytes_max = worker_.settings().limits.client_output_bytes_max;
  const ClientRef front = queue_.front().client;
  while (intake_.kept_bytes() + quorum_.bytes() > bytes_max) {
    const ClientRef largest = quorum_.drop_largest(front, intake_.kept_bytes());
    if (largest == front) intake_.stop_keeping(Fate::kDrop);
    worker_.clients().cut(largest, CutReason::kOutputLimit);
  }
}

}  // namespace azimuth
