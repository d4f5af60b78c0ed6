// The part of Upstream that lets a long reply finish from the former primary (cluster.md).
//
// Redis has run a command before its reply begins. So a switchover need not wait for the rest of
// that reply, and the rest needs no lease (I2). The connection "winds down": it sends nothing more,
// and ends with that reply. It delivers no later reply, because Redis may have become a replica
// before it ran that request.
#include <algorithm>
#include <utility>

#include "proxy/data/connections/upstream.h"
#include "proxy/data/worker.h"

namespace azimuth {

bool Upstream::may_wind_down() {
  if (!intake_.partly_delivered() || quiet() || !needs_lease()) return false;
  const bool offered = io_.stream() != nullptr ? socket_.wind_down_offered
                                               : !backend_.succession().successor().empty();
  if (!offered || socket_.awaits_end || socket_.reported_quiet) return false;
  // The connection ends even if the switchover is abandoned, which must cost no client its state.
  const Client* const client = owner();
  if (client != nullptr && (client->holds_state() || client->stream || positions_.distrusted()))
    return false;
  return !backend_.refusals().any() && hand_over_.needs_only_front(quorum_);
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

void Upstream::tend_wind_down(uint64_t now_ms) {
  if (worker_.client(queue_.front().client) == nullptr) return lost(kWoundDown, true);
  // Silence does not count if the client is slow, or if the server is still the primary.
  const Target& target = backend_.target();
  if (paused() || (target.kind != TargetKind::kNone && target.epoch == socket_.last_epoch))
    heard_ms_ = now_ms;
  const uint64_t silent_ms = now_ms - std::min(now_ms, heard_ms_);
  if (silent_ms > kHandOverMsMax && silent_ms > io_.deadline_ms(kHandOverMsMax))
    lost("the former primary has fallen silent in a reply", false);
}

}  // namespace azimuth
