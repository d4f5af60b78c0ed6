// The part of Upstream that lets long replies finish from the former primary (cluster.md). The
// connection "winds down": it sends nothing more, and ends with those replies.
//
// Redis has run a command before its reply begins. So a switchover need not wait for the rest of
// that reply, and the rest needs no lease (I2). The requests behind it are sent again, because
// Redis may have become a replica before it ran them.
//
// If one of them cannot be repeated, the relay "reads ahead": it takes all replies out of Redis
// before the switchover goes on. So each reply was given under the lease and before the fence, and
// only arrives late. It belongs to the former primary's epoch (I4).
#include <algorithm>
#include <utility>

#include "proxy/data/connections/upstream.h"
#include "proxy/data/worker.h"
#include "session/floor.h"

namespace azimuth {

void Upstream::try_wind_down() {
  if (may_wind_down()) return wind_down();
  const bool offered =
      socket_.read_ahead == ReadAhead::kOffered && socket_.stopped_at == RequestQueue::kNoFence;
  if (offered && may_end_early() && hand_over_.has_sent_only_plain()) ask_read_ahead();
}

// Whether a reply is arriving, and the connection can do without all that is not sent.
bool Upstream::may_end_early() {
  if (intake_.frame() != ReplyIntake::Frame::kReply || quiet() || !needs_lease()) return false;
  if (socket_.awaits_end || socket_.reported_quiet) return false;
  // The connection ends even if the switchover is abandoned, which must cost no client its state.
  const Client* const client = owner();
  if (client != nullptr && (client->holds_state() || client->stream || positions_.distrusted()))
    return false;
  return !backend_.refusals().any();
}

// --- only the reply that has begun -------------------------------------------------------------

bool Upstream::may_wind_down() {
  const bool offered = io_.stream() != nullptr ? socket_.wind_down_offered
                                               : !backend_.succession().successor().empty();
  return offered && intake_.partly_delivered() && may_end_early() &&
         hand_over_.needs_only_front(quorum_);
}

void Upstream::wind_down() {
  socket_.winds_down = true;
  socket_.last_epoch = backend_.target().epoch;
  heard_ms_ = worker_.now_ms();  // the reads behind the reply have not stalled Redis
  hand_over_.stop();
  io_.await_lease(false);
  // The reply's offset is behind it, and will not be read. Its session therefore reads at the
  // primary next, and is told of a loss unless the switchover is completed (I4).
  positions_.drop_tags(hand_over_.stopped_sending());
  if (io_.stream() != nullptr) {
    io_.stream()->note(kWindsDownNote);
    backend_.succession().on_far_hold();
  }
  if (traits_.shared) leave_to_front_client();
}

// Unlike move_others(), this also moves the writes that the switchover has held back.
void Upstream::leave_to_front_client() {
  retire();
  stuck_since_ms_ = 0;
  // The unfinished reply is set aside, so that only the later requests count as interrupted.
  const Entry front = queue_.front();
  ReplyIntake begun = std::exchange(intake_, {});
  queue_.pop();
  std::vector<Salvaged> later = salvage_outstanding(false), own, others;
  queue_.push(front, {}, {}, false);
  intake_ = std::move(begun);
  for (Salvaged& each : later)
    (each.entry.client == front.client ? own : others).push_back(std::move(each));
  reroute(backend_, Cause::kLost, *this, std::move(own));
  reroute(backend_, Cause::kWindsDown, *this, std::move(others));
}

// --- all replies -------------------------------------------------------------------------------

void Upstream::ask_read_ahead() {
  const auto needs_quorum = [this](const Entry& entry, uint64_t place) {
    return place < queue_.sent() && (entry.quorum || entry.topic == Topic::kQuorum);
  };
  const bool for_quorum = !quorum_.empty() || queue_.find(needs_quorum).index != queue_.size();
  io_.stream()->note(for_quorum ? kReadAheadForQuorumNote : kReadAheadNote);
  socket_.read_ahead = ReadAhead::kAsked;
  socket_.winds_down = true;
  socket_.last_epoch = io_.stream()->epoch();
  positions_.on_primary_leaves(true, false);  // the offsets that are yet to come keep their epoch
  backend_.succession().on_far_hold();
  if (Client* const client = owner()) client->dedicated->taint();
  if (traits_.shared) retire();
}

void Upstream::on_read_ahead_done() {
  socket_.read_ahead = ReadAhead::kDone;
  release_early();
  if (reads_ahead()) end_if_wound_down();
}

// After a failover, the new primary may lack the writes that the remaining replies acknowledge.
void Upstream::check_former_primary() {
  const Target& target = backend_.target();
  if (!reads_ahead() || target.kind == TargetKind::kNone || target.epoch == socket_.last_epoch)
    return;
  if (!is_lossless(socket_.last_epoch, backend_.topology().lossless_from))
    lost("the primary has moved", true);
}

// --- the end -----------------------------------------------------------------------------------

void Upstream::end_if_wound_down() {
  const bool confirmed = socket_.read_ahead == ReadAhead::kDone;
  if (confirmed) release_withheld(true);
  if (!winds_down()) return;
  if (reads_ahead() && (confirmed ? hand_over_.is_owed_reply(false) : !hand_over_.quiet(quorum_)))
    return;
  lost(kWoundDown, true);
}

void Upstream::tend_wind_down(uint64_t now_ms) {
  if (reads_ahead()) {
    tend_slow_reader(now_ms);
    check_voters();
    if (winds_down()) tend_hold();
    if (!winds_down()) return;
  } else if (worker_.client(queue_.front().client) == nullptr) {
    return lost(kWoundDown, true);
  }
  // Silence does not count if the client is slow, or if the server is still the primary.
  const Target& target = backend_.target();
  const bool leads = target.kind != TargetKind::kNone && target.epoch == socket_.last_epoch;
  if (paused() || io_.awaits_voters() || leads) heard_ms_ = now_ms;
  const uint64_t silent_ms = now_ms - std::min(now_ms, heard_ms_);
  if (silent_ms > kHandOverMsMax && silent_ms > io_.deadline_ms(kHandOverMsMax))
    lost("the former primary has fallen silent in a reply", false);
}

}  // namespace azimuth
