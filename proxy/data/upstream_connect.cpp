// What an upstream's requests do while its connection is made, moves to another primary, or ends.
#include <optional>
#include <utility>

#include "conf/defects.h"
#include "proxy/data/upstream.h"
#include "proxy/data/worker.h"

namespace azimuth {

// --- dialing -----------------------------------------------------------------------------------

void Upstream::dial() {
  if (!has_destination()) return lost("there is no primary", true);
  choose_copies();
  dial_primary();
}

void Upstream::reconnect() {
  if (ready() || connector_.opening()) {
    disconnect();
    requeue_outstanding();
    connector_.retry_at(0);
  }
  connect();
}

void Upstream::on_redis_back() {
  if (traits_.shares_primary() && connector_.idle() && !retired_) {
    connector_.end_outage();
    connect();
  } else if (role_ == Role::kAuth && wanted()) {
    connect();
  }
}

// --- events of the socket or stream ------------------------------------------------------------

void Upstream::fail(std::string_view why) {
  if (!ready()) worker_.metrics().upstream_connect_failures.add();
  if (!ready() || positions_.release(true)) lost(why, false);
}

void Upstream::on_stream_note(std::string_view payload) {
  if (!positions_.takes_note(payload)) BackendConnection::on_stream_note(payload);
}

void Upstream::on_stream_end(StreamEnd end, uint64_t delivered) {
  // The far node knows how much Redis was given. The rest cannot have run.
  if (end != StreamEnd::kLost) queue_.sent_only_to(io_.place_after(delivered));
  if (defective(Defect::kLostLinkRepeats)) queue_.sent_only_to(io_.place_after(0));
  if (ready() && !positions_.release(true)) return;
  lose_stream(end);
}

// --- the handshake -----------------------------------------------------------------------------

void Upstream::start_handshake() {
  std::optional<Handshake> handshake = make_handshake();
  if (!handshake) return;
  positions_.want_stamps();
  greet(std::move(*handshake), queue_.sent());
}

void Upstream::on_greeting(Greeting greeting, const std::string& reply) {
  if (greeting == Greeting::kAccepted) return become_ready();
  fail_greeting(greeting, reply);
  if (greeting == Greeting::kUnavailable) return;
  connector_.on_refused();
  const bool busy = greeting == Greeting::kBusy;
  connector_.retry_at(worker_.now_ms() + (busy ? kReconnectDelayLeastMs : kReconnectDelayMostMs));
  answer_all(Canned::kHandshake);
  const bool needs_login = greeting == Greeting::kNeedsLogin;
  if (needs_login || greeting == Greeting::kWrongPassword) {
    backend_.pool().on_identity_refused(*identity_, needs_login);
  }
}

void Upstream::become_ready() {
  heard_ms_ = worker_.now_ms();
  note_ready();
  may_load_ = !traits_.at_replica;  // the primary answers for a replica that is loading
  positions_.tags().set_epoch(backend_.target().epoch);
  // The time spent waiting for a connection is not Redis's latency.
  for (size_t i = 0; i < queue_.size(); ++i) queue_[i].start_us = worker_.now_us();
  mark_dirty();
  backend_.on_upstream_ready(*this);
}

// --- a primary that moves ----------------------------------------------------------------------

void Upstream::hold() {
  if (hand_over_.held() || traits_.at_replica) return;
  hand_over_.hold(worker_.now_ms());
  hand_over_.find_fence(unfinished().any());
  mark_dirty();
}

void Upstream::release() {
  if (!hand_over_.held() || awaits_end_) return;
  hand_over_.release();
  mark_dirty();
}

void Upstream::on_stream_hold() {
  hold();
  worker_.peers().prepare_for_successor();
  backend_.retry_in(kStragglersMsMax);
}

void Upstream::leave_far_node() {
  hand_over_.release();
  lost("its node hands over", true);
}

void Upstream::on_primary_leaves() {
  // Messages that wait for a stamp would be dropped with the connection.
  if (positions_.stamps().wanted_for_messages() && !positions_.release(true)) return;
  if (!traits_.at_replica) positions_.on_primary_leaves(blocks(), hand_over_.stopped_sending());
}

// Gossip may bring the news of a hand-over before the stream brings its END, which alone says what
// has not run. The wait is bounded by the link's timeouts, and by that of the hold in on_tick().
bool Upstream::needs_end() {
  if (!traits_.shared || io_.stream() == nullptr || !ready() || !hand_over_.held()) return false;
  const auto uncertain = [this](const Entry& entry, uint64_t place) {
    return place < queue_.sent() && !entry.injected && !entry.repeatable && !entry.answered();
  };
  return quorum_.empty() && queue_.find(uncertain).index != queue_.size();
}

void Upstream::follow_primary(bool has_state, bool eager) {
  awaits_end_ = needs_end();
  if (awaits_end_) return;
  hand_over_.release();
  const bool was_ready = ready();
  if (!connector_.idle()) lost("the primary has moved", true);
  if (!connector_.idle() || !has_destination()) return;
  if (!was_ready) has_state ? recheck_in_place() : requeue_outstanding();
  connector_.end_outage();
  connector_.reset_backoff();
  if (eager || !queue_.empty()) connect();
}

// --- time --------------------------------------------------------------------------------------

void Upstream::on_tick(uint64_t now_ms) {
  if (io_.awaits_lease() && backend_.leads()) {
    io_.await_lease(false);
    mark_dirty();
  }
  drop_abandoned();
  if (closed()) return;
  if (quorum_.stalled() && quorum_.due()) mark_dirty();
  check_voters();
  if (hand_over_.held()) {
    const uint64_t held_ms = hand_over_.held_for_ms(now_ms);
    if (held_ms >= kStragglersMsMax) break_off();
    // The far node must have given its hand-over up, or the epoch would be over by now.
    if (io_.stream() != nullptr && held_ms > io_.deadline_ms(kHandOverMsMax) && !blocks()) {
      release();
      return lost("its node did not hand over", false);
    }
  }
  if (retired_ && forsaken()) return close();
  check_deadline(now_ms, true);
  if (connector_.gives_up(now_ms, worker_.settings().hold.timeout_ms)) {
    answer_all(Canned::kClusterDown);
    on_given_up();
  }
  if (connector_.may_retry(now_ms) && (!queue_.empty() || wanted())) connect();
}

bool Upstream::blocks() {
  return ready() && !queue_.empty() && queue_.front().topic == Topic::kBlocking &&
         queue_.place_of(1) <= queue_.sent() && !io_.backlogged();
}

// --- ending ------------------------------------------------------------------------------------

bool Upstream::serves_nobody() {
  const auto of_client = [](const Entry& entry, uint64_t) { return !entry.injected; };
  return !quorum_.asking() && quorum_.empty() && queue_.find(of_client).index == queue_.size();
}

bool Upstream::unused_for(uint64_t ms) const {
  return !worker_.draining() && ready() && queue_.empty() && !hand_over_.held() &&
         worker_.now_ms() - heard_ms_ > ms;
}

bool Upstream::long_unused() const {
  return (backend_.sparing() || bulk || (traits_.at_replica && identity_->lone)) &&
         unused_for(kSparingIdleMsMax);
}

bool Upstream::forsaken() {
  const auto matters = [this](const Entry& entry, uint64_t) {
    return entry.injected || !entry.repeatable || worker_.client(entry.client) != nullptr;
  };
  return queue_.find(matters).index == queue_.size();
}

void Upstream::retire() {
  retired_ = true;
  resume_waiting();  // they will find the connection that takes over
}

void Upstream::disconnect() {
  BackendConnection::disconnect();
  positions_.end_stamps();
  may_load_ = true;
  loading_ = awaits_end_ = false;
}

void Upstream::close() {
  if (closed()) return;
  positions_.drop_tags(hand_over_.stopped_sending());
  disconnect();
  connector_.close();
  resume_waiting();
  backend_.pool().bury(*this);
}

}  // namespace azimuth
