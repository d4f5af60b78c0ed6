// A voter's side of an election: its promise, and its report on the local Redis.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/consensus/consensus.h"
#include "health/leadership/consensus/report.h"
#include "health/leadership/loaded_data.h"

namespace azimuth {

Position Consensus::checkpoint() const {
  return ready_redis() ? checkpoint_of(state, redis).value_or(Checkpoint{}).position : Position{};
}

bool Consensus::intact() const { return is_intact(state, redis); }

void Consensus::watch_intactness() {
  if (!redis.diverged)
    diverged_at_ = {};
  else if (diverged_at_ == Position{})
    diverged_at_ = own_position().value_or(kNoLimit);
  if (!settings.has_redis || lead) return;
  // intact() is false while Redis loads a full copy, because loading erases the old data first. A
  // copy from the leader has every acknowledged write, so intact() is true again once it is loaded.
  // A copy from another replica (`copied_nearby_`) may lag, so Redis must then catch up first.
  if (redis.alive && redis.loading && !carried_source().source.empty()) copied_nearby_ = true;
  if (redis.alive && redis.loading && !state.intact_run_id.empty()) {
    copying_run_id_ = std::exchange(state.intact_run_id, {});
  } else if (ready_redis() && !copying_run_id_.empty()) {
    if (redis.run_id == copying_run_id_ && !copied_nearby_) state.intact_run_id = copying_run_id_;
    copying_run_id_.clear();
  }
  if (ready_redis()) copied_nearby_ = false;
  if (!in_sync()) news.since_sync = 0;
  // A restart may lose writes. Redis becomes intact() again once it has synced and has reached
  // `whole_at`, an offset that the leader reported after that sync. That offset comes from the
  // second lease renewal since the sync, because the leader may have sent the first one before the
  // sync.
  if (!in_sync() || news.since_sync < 2 || redis.offset < news.whole_at) return;
  // Redis must not become intact() on a minority side of a network split, because that side's
  // leader may lack acknowledged writes.
  if (!in_split()) state.intact_run_id = redis.run_id;
}

// Whether the cluster may overwrite ("adopt") this Redis's data. Once the answer is true, it is
// remembered in state.adopted.
bool Consensus::may_adopt() {
  if (state.adopted) return true;
  if (!ready_redis()) return false;
  const LoadedData data = loaded_data(state, redis);
  // Adopt an empty Redis only once it blocks writes. A sync could otherwise erase a new write.
  if (redis.empty && !data.position && !redis.fenced && redis.trouble.empty()) return false;
  // Do not erase data that the cluster lacks, such as writes under a new replid.
  if (!redis.empty && (!data.position || (data.written && !defective(Defect::kFormerIdAdopted)))) {
    stays_out = true;
    return false;
  }
  state.adopted = true;
  return true;
}

// Whether azimuth "spares" Redis, that is, lets it take writes without a lease. This is safe while
// no other Redis can replace it as the primary (session/invariants.md, I13). There are two cases:
// - Its data is not part of the cluster yet (see may_adopt()).
// - This node is both the last leader and the only voter.
bool Consensus::spares_redis() const {
  if (removed()) return false;
  const bool is_to_follow = redis.empty && !state.leader.empty() && !is_self(state.leader);
  if (!state.adopted) return !own_position() && !(ready_redis() && is_to_follow);
  const bool makes_way = hand_over || (ballot_ && !ballot_->forced.empty()) || is_restoring();
  const std::vector<std::string>& voters = state.electorate.voters;
  return voters.size() == 1 && is_self(voters.front()) && is_self(state.leader) && !makes_way;
}

// Whether Redis still holds the backup being restored. A restart or full copy changes its replid.
bool ConsensusState::holds_backup() const {
  return is_restoring() && ready_redis() && !restore->replid.empty() &&
         redis.replid == restore->replid;
}

void Consensus::reserve_for_restore() {
  restore = Restore{};
  state.restoring = true;
}

void Consensus::finish_restore() {
  // After an abandoned restore, a full resync replaces the data in memory, but the AOF still holds
  // the backup. So clear `restoring` only when Redis is in sync and has rewritten its AOF.
  if (!is_restoring() && in_sync() && !redis.aof_pending) state.restoring = false;
  if (is_restoring() && !restore->replid.empty() && lead && lead->ready)
    restore->epoch = lead->epoch;
}

// Returns how long this voter must still wait before it may vote in an election by `asker`.
Duration Consensus::busy(Instant now, std::string_view asker, std::uint64_t released) const {
  Instant until = now;
  const bool given_up = released != 0 && released == state.accepted && asker == state.leader;
  if (!given_up) {
    if (!defective(Defect::kVoteDuringLease)) until = later_of(until, held_until_);
    if (is_pledged()) until = later_of(until, now + times.grant);
    until = std::max({until, resting_until, aside_until_});
    if (lead && !is_self(asker) && !in_split()) until = later_of(until, lead->lease_until);
  }
  return until - now;
}

void Consensus::on_probe(Instant now, std::string_view from, const Probe& probe) {
  see(probe.epoch);
  ProbeReply reply = reply_to(now, from, probe);
  if (!state.electorate.has(from)) {
    const GroupView seen = present_view(now);
    if (seen.leader.empty()) {
      reply.why = seen.why.text().substr(0, kReasonBytesMax);
      reply.why_codes = encode_reasons(seen.why);
    }
  }
  send(from, std::move(reply));
}

ProbeReply Consensus::probe_all(Instant now) {
  const Probe probe{state.accepted, 0};
  for (const std::string& voter : other_voters()) peer(voter);
  for (const auto& [node, known] : peers)
    if (!state.electorate.removes(node)) send(node, probe);
  return reply_to(now, settings.node, probe);
}

ProbeReply Consensus::reply_to(Instant now, std::string_view from, const Probe& probe) const {
  ProbeReply reply = reply_about(state, redis);
  reply.unplaced = reply.unplaced && settings.has_redis;
  reply.epoch = probe.epoch;
  reply.accepted = state.accepted;
  reply.promised = state.promised;
  Duration wait = std::max(busy(now, from, probe.released), quiet_until_ - now);
  // A node that is in no cluster may have lost its saved state, so it reports `forgetful`. The
  // exception is a node with a saved promise: it only missed the result of the cluster's first
  // election.
  reply.forgetful = state.forgetful || (!in_group() && state.promised == 0);
  if (reply.forgetful) wait = times.lease;
  reply.busy_ms = static_cast<std::uint64_t>(std::max<std::int64_t>(wait.ms, 0));
  reply.leader_at = leader_at_;
  if (leader_at_ != Position{})
    reply.leader_heard_ms = static_cast<std::uint64_t>((now - leader_heard_).ms);
  return reply;
}

std::optional<Reject> Consensus::objection(Instant now, std::string_view from,
                                           const Prepare& prepare) const {
  const auto reject = [&](RejectReason reason, Duration wait = {}) {
    return Reject{prepare.epoch, state.promised, state.promised_to, reason,
                  static_cast<std::uint64_t>(wait.ms)};
  };
  if (prepare.bootstrap) {
    if (in_group() || !prepare.electorate.has(settings.node))
      return reject(RejectReason::kOtherGroup);
    if ((settings.has_redis && !ready_redis()) || !all_ports_tried_)
      return reject(RejectReason::kNotReady, times.again);
  } else if (!in_group()) {
    // A node that is in no cluster may have lost its state, so it votes only in a forced ballot.
    // But it may vote if it only missed the result of the cluster's first election (`first`).
    // Such a node has saved a promise for the voter list's epoch, or for a later epoch.
    const bool first = state.promised > 0 && prepare.electorate.epoch <= state.promised;
    if (!first && !prepare.forced) return reject(RejectReason::kForgetful);
  } else if (state.forgetful && !prepare.forced) {
    return reject(RejectReason::kForgetful);
  }
  if (prepare.epoch < state.promised ||
      (prepare.epoch == state.promised && state.promised_to != from &&
       !defective(Defect::kPromiseToAnyone)))
    return reject(RejectReason::kPromised);
  // The coordinator has resent a Prepare for an epoch that this node has already promised to that
  // coordinator. There is no objection to repeating the promise.
  if (prepare.epoch == state.promised) return std::nullopt;
  // A voter that `forgot` its state may have granted a lease before it restarted. It must wait
  // until that lease has expired.
  const bool forgot = !prepare.bootstrap && (!in_group() || state.forgetful);
  if (forgot && now < started_ + times.grant)
    return reject(RejectReason::kWaiting, started_ + times.grant - now);
  const Duration wait = busy(now, from, prepare.released);
  // This node is staying out of elections on purpose. It may rejoin them at any moment, if the
  // leader turns out to be dead (stand_aside_with_leader()). So reply with a short wait, which
  // makes the coordinator ask again soon.
  if (wait.ms > 0 && now < aside_until_) return reject(RejectReason::kWaiting, times.again);
  if (wait.ms > 0)
    return reject(now < resting_until ? RejectReason::kWaiting : RejectReason::kLease, wait);
  return std::nullopt;
}

void Consensus::on_prepare(Instant now, std::string_view from, const Prepare& prepare) {
  if (is_foreign(from, prepare.founding)) return;
  // A promise would give a forgotten node an electorate that does not say that it is out. But if
  // its electorate is the newer one, an operator may have added it again.
  if (is_forgotten(from) && !prepare.electorate.newer_than(state.electorate)) return;
  see(prepare.epoch);
  if (!prepare.bootstrap) notice_put_back(now, from, prepare.electorate);
  // Ignore a ballot for an epoch number that is reserved for network splits. Only an older release
  // would choose such a number.
  if (is_split_epoch(prepare.epoch)) return;
  if (const std::optional<Reject> reject = objection(now, from, prepare)) {
    send(from, *reject);
    // If `from` and this node both began a ballot for this epoch, the one with the higher id quits.
    const bool rival = prepare.epoch == state.promised && is_self(state.promised_to);
    if (rival && from < settings.node && ballot_ && ballot_->winner.empty()) {
      event("ballot_yielded",
            "epoch " + std::to_string(ballot_->epoch) + " to " + std::string(from));
      ballot_.reset();
      quiet_until_ = now + times.ballot;
    }
    return;
  }
  promise(now, from, prepare);
}

// Promises to refuse all epochs before prepare.epoch. Redis is then told to block writes and stop
// replicating. Once Redis has obeyed, answer_pending() sends Redis's final offset to `coordinator`.
void Consensus::promise(Instant now, std::string_view coordinator, const Prepare& prepare) {
  if (prepare.epoch > state.promised) {
    state.promised = prepare.epoch;
    state.promised_to = coordinator;
    if (defective(Defect::kPromiseNotSaved)) saved_ = state;
    end_lead(now, "promised epoch " + std::to_string(prepare.epoch));
    if (ballot_ && ballot_->epoch < prepare.epoch) ballot_.reset();
    held_until_ = {};
    search_ = {};
    pending_.reset();
    if (!is_self(coordinator)) quiet_until_ = now + times.ballot;
  }
  // A new cluster has acknowledged no writes yet, so in its first ballot Redis counts as intact().
  if (prepare.bootstrap && ready_redis()) state.intact_run_id = redis.run_id;
  if (prepare.forced) state.forgetful = false;
  if (!pending_) pending_ = Pending{prepare, std::string(coordinator), now};
  if (prepare.round > pending_->prepare.round)
    quiet_until_ = later_of(quiet_until_, now + times.ballot);
  pending_->prepare.round = std::max(pending_->prepare.round, prepare.round);
  if (pending_->answer) send_answer();
}

void Consensus::send_answer() {
  Promise answer = *pending_->answer;
  answer.round = pending_->prepare.round;
  // Very long node names may leave no room for `round` in the datagram.
  if (!fits(answer)) answer.round = 0;
  send(pending_->coordinator, std::move(answer));
}

void Consensus::answer_pending(Instant now) {
  if (!pending_ || pending_->shown) return;
  const bool stands = redis.done == OrderKind::kFence &&
                      redis.done_epoch == pending_->prepare.epoch &&
                      (!redis.link_up || redis.spared);
  const bool shown = !settings.has_redis || (ready_redis() && stands);
  const bool may_show = settings.has_redis && (ready_redis() || !redis_seen_);
  if (pending_->answer) {
    // The first answer lacked Redis's final offset. Answer again once that offset is known, because
    // the ballot may still be open. Do not answer again if Redis has restarted in between: the
    // first answer may already have won the election for the old Redis process.
    if (!shown || (pending_->answer->alive && redis.run_id != pending_->run_id)) return;
  } else if (may_show && !shown && now < pending_->since + times.fence_wait) {
    return;
  }
  pending_->shown = shown;
  pending_->answer = stated(shown);
  pending_->run_id = redis.run_id;
  if (is_self(pending_->coordinator)) return on_promise(now, settings.node, *pending_->answer);
  send_answer();
}

Promise Consensus::stated(bool shown) const {
  Promise promise = promise_about(state, redis, shown);
  promise.epoch = pending_->prepare.epoch;
  promise.has_redis = settings.has_redis;
  promise.diverged_at = diverged_at_;
  promise.priority_zero = redis.priority_zero;
  promise.counted_to = news.counted_to;
  promise.copy_format = copy_format(redis.release);
  promise.trouble = redis.trouble.substr(0, kReasonBytesMax);
  promise.reluctant = is_reluctant() || leaving || impaired;
  promise.restored = holds_backup();
  if (holds_untaken(state, redis) && !redis.empty && !pending_->prepare.forced)
    promise.trouble = "it holds the file of a restore that has not completed";
  if (is_restoring() && !promise.restored) promise.trouble = "it is loading a backup";
  promise.leader_at = leader_at_;
  if (!in_group() && promise.alive) promise.provenance = redis.provenance();
  if (state.electorate.newer_than(pending_->prepare.electorate)) {
    promise.electorate = state.electorate;
    promise.committed = state.members.committed;
  }
  promise.boot = boot_;
  promise.writes = {state.members.quorum_epoch, stale_below_, recent_bytes_};
  promise.stale = stale_record_;
  promise.only_quorum = knows_only_quorum(state.accepted);
  if (!fits(promise)) promise.trouble = promise.trouble.substr(0, kReasonBesideElectorateBytesMax);
  if (!fits(promise)) promise.stale = {};
  if (!fits(promise)) promise.only_quorum = false;
  if (!fits(promise)) promise.writes = {}, promise.disk = {};
  if (!fits(promise)) promise.boot = 0;
  if (!fits(promise)) promise.behind.clear();
  if (!fits(promise)) promise.committed.clear();
  if (!fits(promise)) {
    promise.diverged_at = {};
    promise.priority_zero = false;
    promise.checkpoints_from = kNoLimit;
  }
  return promise;
}

}  // namespace azimuth
