// A "gate" is a ROLE before a batch of reads at a replica, and "opens" if the replica is fresh
// enough. For a user who may not run ROLE, azimuth runs it under its own login on a second
// connection. That reply is a Stamp. Stamp::series changes when the second connection is replaced
// or the replica begins a new sync.
#include "proxy/data/replicas/replica_upstream.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "conf/defects.h"
#include "proxy/base/log.h"
#include "proxy/data/connections/change_upstream.h"
#include "proxy/data/worker.h"
#include "proxy/peer/proof_note.h"
#include "router/transient.h"

namespace azimuth {
namespace {

// How long after a gate further reads may go without a gate of their own. Redis needs longer than
// this to connect to another primary and do a full resync.
constexpr uint32_t kUngatedUsMax = 2000;
// Redis's default busy-reply-threshold, after which a replica's node ends a script.
constexpr uint64_t kReplicaScriptMsMax = 5000;

// Whether an error is about the request, and not about the state of the replica.
bool is_verdict(const Entry& entry, const std::string& error) {
  if (!entry.runs_script()) return error.starts_with("-ERR ") || error.starts_with("-NOPERM ");
  return transient_of(error, true) == Transient::kNone && !error.starts_with("-BUSY ");
}

}  // namespace

void ReplicaUpstream::dial() {
  place_ = backend_.replica().place(seat_);
  if (place_.near) return dial_near();
  if (queue_.followed()) return dial_server(place_.address, place_.server);
  dial_far(place_.address, place_.node, StreamKind::kReads, place_.epoch);
}

// A replica has its own ACL. A user whom the replica refuses reads at the primary.
void ReplicaUpstream::on_greeting(Greeting greeting, const std::string& reply) {
  if (greeting == Greeting::kAccepted) return queue_.followed() ? compare_rights() : begin_reads();
  lost(error_text(reply), false);
  denied_ = greeting == Greeting::kWrongPassword || greeting == Greeting::kNeedsLogin;
}

// Compares the user's ACL rights at the replica with those at the primary. The connection does not
// become ready until the comparison has finished.
void ReplicaUpstream::compare_rights() {
  const Topology& topology = backend_.topology();
  if (topology.vacant() || place_.member < 0) return lost("another one is read", true);
  const auto at = [&](int member) -> Judge::Ask {
    return [&, member](std::string_view request, Judge::OnReply on_reply) {
      Pool& pool = backend_.pool();
      pool.for_changes(pool.own_identity(), topology.members[static_cast<size_t>(member)])
          .ask(request,
               [then = std::move(on_reply)](auto, std::string_view reply) { then(reply); });
    };
  };
  const auto then = [this](bool alike) {
    if (closed()) return;
    if (alike) return begin_reads();
    lost("it may give this user other rights", true);
    denied_ = true;
    connector_.retry_at(worker_.now_ms() + Judge::kCompareAgainMs);
  };
  comparison_ = backend_.judge().compare_rights(identity_->user, at(topology.primary),
                                                at(place_.member), then);
}

void ReplicaUpstream::begin_reads() {
  become_ready();
  denied_ = failed_ = false;
  wanted_since_ms_ = 0;
  if (!backend_.distant() || backend_.topology().cut_off()) return backend_.replica().on_news();
  // Send a ROLE alone first. If the user may not run ROLE, a read in the same batch would have to
  // fall back on the primary in another region.
  ask_state();
  state_owed_ = true;
}

std::optional<uint64_t> ReplicaUpstream::prepare(bool insist) {
  const uint64_t now_ms = worker_.now_ms();
  if (!ready()) {
    if (wanted_since_ms_ == 0) wanted_since_ms_ = now_ms;
    tend();
    return failed_ && !insist ? std::nullopt : std::optional(wanted_since_ms_);
  }
  const bool pushed = place_.near && vouched();
  if (!pushed && now_ms - state_asked_ms_ > 2 * kProofEveryMs) {
    ask_state();
    state_owed_ = true;
  }
  return state_owed_ ? std::optional(state_asked_ms_) : std::nullopt;
}

// For a remote replica, also sends its node a control message that asks how fresh the replica is.
// The node answers at once, so that answer arrives before Redis's reply to the ROLE.
void ReplicaUpstream::ask_state() {
  if (!state_owed_) state_asked_ms_ = worker_.now_ms();
  if (io_.stream() != nullptr) io_.stream()->note(proof_question(worker_.now_ms()));
  require(0, true);
}

void ReplicaUpstream::on_stream_note(std::string_view note) {
  if (lease_questions_.on_note(note)) return;
  if (const std::optional<Position> floor = decode_floor(note))
    return worker_.process().floor.raise(*floor);
  const std::optional<PassedProofs> passed = decode_proofs(note, worker_.now_ms());
  if (!passed) return Upstream::on_stream_note(note);
  if (passed->applied.epoch != place_.epoch || retired()) return;
  for (const Freshness::Proof& each : {passed->reached, passed->youngest}) {
    backend_.replica().freshness().add(each.asked_ms, {place_.epoch, each.offset});
  }
  backend_.replica().on_offset(seat_, passed->applied.offset);
}

// --- gates and positions -----------------------------------------------------------------------

void ReplicaUpstream::require(uint64_t offset, bool any, bool detached) {
  if (needs_gate()) {
    gates_.require(offset, any, worker_.now_us(), detached);
  } else if (!any) {
    ungated_series_ = vouched_series_;
    ungated_end_ = RequestQueue::kNoFence;  // flush() lowers this to the end of the batch
  }
  mark_dirty();
}

void ReplicaUpstream::flush() {
  if (std::exchange(batch_needs_lease_, false) && io_.stream() != nullptr)
    io_.stream()->note(lease_questions_.ask(place_.epoch, gates_.owed(), vouched()));
  gates_.end_batch();
  ungated_end_ = std::min(ungated_end_, queue_.end());
  if (queue_.has_stand_in()) sample_reads();
  Upstream::flush();
}

void ReplicaUpstream::take_answer(const Entry& question, const std::string& text) {
  if (question.topic == Topic::kScriptAgain) {
    load_denied_ = text.starts_with("-NOPERM");
    return;
  }
  if (question.topic != Topic::kGate) return place_reads(text);
  // A new series may mean that a full resync has emptied the replica.
  const uint64_t series = std::exchange(gated_series_, positions_.stamps().series());
  if (series != 0 && series != gated_series_) gates_.refuse_detached();
  if (stamped_offset_ && stamped_series_ != positions_.stamps().series()) doubt();
  const std::optional<uint64_t> applied = check_gate(text);
  if (ready() && queue_.has_stand_in()) applied ? vouch(*applied, question.start_us) : doubt();
}

std::optional<uint64_t> ReplicaUpstream::check_gate(std::string_view role) {
  const GateVerdict verdict =
      queue_.followed() ? gates_.check(role, place_.replid) : gates_.check(role, place_.port);
  if (verdict.applied && !retired()) backend_.replica().on_offset(seat_, *verdict.applied);
  if (verdict.open) {
    if (const std::optional<ReadLease> lease = lease_questions_.on_gate())
      check_lease(*lease, verdict.applied.value_or(0));
    sample_reads();
    if (std::exchange(state_owed_, false)) backend_.replica().on_news();
    return verdict.applied;
  }
  worker_.metrics().gates_closed.add();
  // A denied ROLE does not count as a failure of the replica.
  const bool denied = role.starts_with("-NOPERM");
  lost("its gate is closed", denied);
  failed_ = !denied;
  return std::nullopt;
}

// Without the lease, only the clients that need one are moved to the primary. The connection stays.
void ReplicaUpstream::check_lease(ReadLease lease, uint64_t applied) {
  LeaseCheck& leases = backend_.replica().leases();
  if (!retired() && leases.on_checked(seat_, lease.standing)) backend_.replica().on_news();
  if (lease.admits(applied) || defective(Defect::kRemoteLeaseIgnored)) return;
  give_away(Cause::kNoReadLease, [&](const Client& client, const Entry&) {
    worker_.metrics().unleased_reads.add(leases.applies(client));
    return leases.applies(client);
  });
}

// Takes the reply to the ROLE after a batch. Its offset is the most that the readers can have seen.
void ReplicaUpstream::place_reads(std::string_view role) {
  std::optional<BatchTag> tag = positions_.tags().take();
  if (!tag) return;
  const GateVerdict verdict = queue_.followed() ? judge(role, ReadGate(), place_.replid)
                                                : judge(role, ReadGate(), place_.port);
  if (!verdict.applied || retired()) return tag->lose();
  backend_.replica().on_offset(seat_, *verdict.applied);
  backend_.floors().on_read_tag(*tag, {place_.epoch, *verdict.applied});
  for (const ScopePart& part : tag->parts) {
    part.scope->place_read({place_.epoch, *verdict.applied}, part.number, place_.key);
  }
}

// Samples the reads whose gate has opened, so that azimuth can TOUCH their keys at the primary
// against eviction. All of these reads are also recorded for MONITOR.
void ReplicaUpstream::sample_reads() {
  ReadSample& sample = backend_.replica().sample();
  const bool monitored = worker_.monitors().recording();
  if (!sample.counts() && !monitored) return;
  bool gated = false;
  uint64_t end = queue_.begin();
  queue_.for_each([&](const Entry& entry, std::string_view request) {
    gated = gated || entry.topic == Topic::kGate;
    end += entry.size;
    if (gated || entry.injected || end <= sampled_end_) return;
    sampled_end_ = end;
    if (monitored) worker_.monitors().record(entry.client, request);
    if (sample.counts() && sample.draws()) sample.add(identity_->shared_from_this(), request);
  });
}

// --- with stamps -------------------------------------------------------------------------------

void ReplicaUpstream::take_unstamped(const Entry& question, PositionStamps::Verdict verdict,
                                     const std::string& text) {
  doubt();
  if (verdict == PositionStamps::Verdict::kDenied) {
    lost(error_text(text), true);
    denied_ = true;
    connector_.retry_at(worker_.now_ms() + kRoleDeniedMs);
  } else if (question.topic == Topic::kGate) {
    // A connection's first Stamp gives no usable offset. So ask again, and keep the waiting reads
    // waiting.
    const bool again =
        verdict == PositionStamps::Verdict::kAskAgain && std::exchange(state_owed_, false);
    if (!check_gate(text) || !again) return;
    state_owed_ = true;
    require(0, true);
  } else if (std::optional<BatchTag> tag = positions_.tags().take()) {
    tag->lose();
    if (!queue_.followed()) return;
    // The clients may have seen data that the next primary lacks, and their floors (the offsets
    // that their later reads must reach) do not record that.
    for (const ClientRef ref : tag->clients) {
      if (Client* const client = worker_.client(ref)) backend_.floors().on_untaggable(*client);
    }
    backend_.floors().on_tag_lost(*tag);
  }
}

// Reads are routed by the replica's reported offset, which may date from before a restart or a full
// resync. No such report exceeds the primary's offset at the start of this Stamp::series. So once
// the replica has reached that offset, all reports can be trusted.
void ReplicaUpstream::vouch(uint64_t applied, uint32_t asked_us) {
  gate_asked_us_ = asked_us;
  stamped_offset_ = applied;
  stamped_series_ = positions_.stamps().series();
  if (following_since_ms_ == 0) following_since_ms_ = worker_.now_ms() + 1;
  if (vouched()) return;
  const auto written = backend_.replica().freshness().needed(place_.epoch, following_since_ms_, 0);
  if (written && applied >= *written) vouched_series_ = positions_.stamps().series();
}

void ReplicaUpstream::doubt() {
  gates_.doubt();
  following_since_ms_ = vouched_series_ = 0;
  stamped_offset_.reset();
}

void ReplicaUpstream::seek_vouching(uint64_t now_ms) {
  Replica& replica = backend_.replica();
  if (vouched() || !ready() || retired() || !replica.awake()) return;
  if (gates_.owed() == 0) require(0, true);
  if (following_since_ms_ == 0 || now_ms < primary_asked_ms_ + kProofEveryMsLeast ||
      replica.freshness().needed(place_.epoch, following_since_ms_, 0)) {
    return;
  }
  primary_asked_ms_ = now_ms;
  Upstream& primary = backend_.pool().for_questions(*identity_);
  if (primary.ready()) primary.ask_offset();
}

// Whether the next batch of reads needs a gate. For a user who may not run ROLE, a gate costs a
// second round trip. At the local replica most batches can skip the gate, because this node relays
// the replication stream and notices every new sync. One gate every few milliseconds still detects
// a manual REPLICAOF.
bool ReplicaUpstream::needs_gate() {
  if (vouched_series_ == 0 || !place_.near || gates_.batch_open()) return true;
  // now_us() wraps, so a long idle time is detected in milliseconds.
  const bool idle = worker_.now_ms() - heard_ms_ > kReplicaSilenceMsMax;
  return idle || worker_.now_us() - gate_asked_us_ > kUngatedUsMax ||
         positions_.asker_series() != vouched_series_;
}

const char* ReplicaUpstream::consume_next(const BlockRef& block, const char* p, const char* end) {
  // The gate has opened in an earlier epoch. The server may have been promoted, or have taken
  // another primary's data, before it ran the next read (I4).
  if (retired() && !in_reply() && place_.epoch != backend_.topology().epoch) [[unlikely]] {
    lost("the primary has moved", true);
    return end;
  }
  if (queue_.begin() >= ungated_end_ || in_reply() ||
      positions_.asker_series() == ungated_series_) {
    return Upstream::consume_next(block, p, end);
  }
  worker_.metrics().gates_closed.add();
  lost("it has begun to sync", false);
  return end;
}

// --- falling back on the primary ---------------------------------------------------------------

// An error is normally retried at the primary, because its cause may be local to the replica: a
// narrower ACL, an older release, data that is still loading. Only a plain read's WRONGTYPE follows
// from the data alone. Where there is no primary to ask, an error about the command itself goes to
// the client, too.
void ReplicaUpstream::judge_error(const std::string& error) {
  const Entry front = queue_.front();
  Client* const client = worker_.client(front.client);
  if (client == nullptr) return;
  const bool mended =
      front.is_evalsha() && error.starts_with("-NOSCRIPT ") && load_missing_script();
  const bool stands = (!front.runs_script() && error.starts_with("-WRONGTYPE ")) ||
                      (backend_.topology().cut_off() && !mended && is_verdict(front, error));
  if (!stands) return fall_back(*client);
  if (!front.silent) worker_.clients().reply(*client, error);
}

// Redis does not replicate scripts. Returns true if a SCRIPT LOAD was queued for the front request.
bool ReplicaUpstream::load_missing_script() {
  const std::string request = queue_.copy_of_front();
  const std::vector<std::string_view> args = args_of(request);
  const ScriptCache::Body body = args.size() > 1 ? backend_.scripts().body(args[1]) : nullptr;
  if (!body || load_denied_ || queue_.front().moves != 0) return false;
  send_script(*body);
  return true;
}

void ReplicaUpstream::leave() {
  const bool begun = ready() && (in_reply() || (paused() && !queue_.empty()));
  Client* const front = begun ? worker_.client(queue_.front().client) : nullptr;
  if (front == nullptr) return lost("another one is read", true);
  if (!retired()) retire();
  move_others(*front);
}

// Called when the replica's node accepts no more reads on this stream. From now on, the replica may
// switch to another replication history.
void ReplicaUpstream::on_stream_hold() {
  if (!ready() || !in_reply()) return Upstream::on_stream_hold();
  backend_.replica().on_lost(seat_, !retired(), read_by_ms_);
  leave();
}

void ReplicaUpstream::lost(std::string_view why, bool planned) {
  if (closed()) return;
  const bool was_ready = ready();
  if (was_ready) log_info("replica_given_up", {{"reason", why}, {"outstanding", queue_.size()}});
  if (was_ready) judge_loss(why, planned);
  disconnect();
  connector_.back_off(worker_.now_ms(), worker_.random());
  comparison_.reset();
  gates_.clear();
  lease_questions_.clear();
  doubt();
  denied_ = state_owed_ = load_denied_ = batch_needs_lease_ = false;
  failed_ = true;
  state_asked_ms_ = 0;
  sampled_end_ = ungated_end_ = gated_series_ = 0;
  backend_.replica().on_lost(seat_, was_ready && !planned, read_by_ms_);
  fall_back_after_loss();
}

// --- time --------------------------------------------------------------------------------------

void ReplicaUpstream::tend() {
  const uint64_t now_ms = worker_.now_ms();
  if (timed_out(now_ms)) return lost("connect timed out", false);
  if (connector_.may_retry(now_ms) && backend_.replica().there(seat_) && wanted()) return connect();
  // The timeout is longer in the middle of a reply, where giving up would disconnect the client,
  // and when there is no primary to fall back on. The longer timeout also leaves time for another
  // client's script to finish.
  const bool patient = in_reply() || backend_.topology().cut_off();
  const uint64_t owed_ms = paused() ? 0 : front_age_us() / 1000;
  const uint64_t silent_ms = std::min(owed_ms, now_ms - heard_ms_);
  const uint64_t script_ms = worker_.settings().reads.scripts ? kReplicaScriptMsMax : 0;
  if (silent_ms > kReplicaSilenceMsMax &&
      silent_ms > (patient ? io_.deadline_ms(kLinkSilentMsMax) + script_ms
                           : io_.answer_ms(kReplicaSilenceMsMax))) {
    return lost("it is silent", false);
  }
  seek_vouching(now_ms);
}

void ReplicaUpstream::on_tick(uint64_t) {
  if (retired() && forsaken()) return close();
  // While reads keep coming, leave tend() to Replica's timer. That timer can tell a silent replica
  // from a worker that was itself delayed.
  if (!backend_.replica().awake()) tend();
  if (!long_unused()) return;
  // Report the close, because the next connection may reach another Redis process.
  backend_.replica().on_lost(seat_, false, read_by_ms_);
  close();
}

}  // namespace azimuth
