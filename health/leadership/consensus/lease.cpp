// The leader's lease. The leader requests it with a Renew, and each voter answers with a Grant.
// Each node measures the lease on its own clock.
#include <algorithm>
#include <functional>
#include <utility>

#include "health/leadership/consensus/consensus.h"

namespace azimuth {
namespace {

// The size limit of News::boots_left, a list of the leader's earlier boot ids. See take_source().
constexpr std::size_t kBootsLeftMost = 8;

}  // namespace

void Consensus::start_leading(Instant now, std::uint64_t epoch, std::string run_id, bool by_hand) {
  if (state.accepted != epoch || state.leader != settings.node) accept(epoch, settings.node);
  // An earlier leader may have left a change of voters unfinished. To overrule that change, give
  // the electorate this epoch and a new version. Each voter saves them before it grants the lease.
  if (state.electorate.epoch != epoch && !in_split()) {
    state.electorate.epoch = epoch;
    ++state.electorate.version;
  }
  pending_.reset();
  held_until_ = {};
  news = {};
  search_ = {};
  change.reset();
  why = {};
  lead = Lead{};
  lead->epoch = epoch;
  lead->since = lead->without_since = lead->round = lead->next_round = now;
  lead->pace = times;
  lead->run_id = std::move(run_id);
  async_use.own_run_id = lead->run_id;
  for (auto& [node, known] : peers) {
    known.grant.reset();
    known.granted = known.granted_until = known.heard = known.in_sync_at = kLongAgo;
    known.uncounted.reset();
    known.refuses = false;
    known.hastened = kLongAgo;
  }
  watch_quorum_use(now);
  on_lead_begins(now, by_hand);
  event("elected", settings.node + " in epoch " + std::to_string(epoch));
}

void Consensus::end_lead(Instant now, std::string_view reason) {
  if (!lead) return;
  event("stepped_down", "epoch " + std::to_string(lead->epoch) + ": " + std::string(reason));
  lead.reset();
  hand_over.reset();
  change.reset();
  search_ = {.next = now};
}

// Lets a restarted leader go on with its epoch, but only once it has seen that its Redis is the
// same process. A Renew before that could make members follow an epoch that has ended, and would
// hold up the election of another member. The exception is a busy Redis, which cannot be seen. The
// leader then holds the lease without being ready, and redis_lost() decides when Redis answers.
void Consensus::resume_lead(Instant now) {
  if (resume_by_ == kLongAgo) return;
  const bool is_last_leader = in_group() && is_self(state.leader) && !state.forgetful &&
                              state.accepted == state.promised && !removed() && !has_stopped_;
  const bool is_busy = redis.busy_at_start && fork_of(state.accepted) != nullptr;
  if (is_last_leader && !ready_redis() && !is_busy && now < resume_by_) return;
  resume_by_ = kLongAgo;
  if (!is_last_leader) return;
  if (is_busy) return start_leading(now, state.accepted, state.intact_run_id, false);
  if (!ready_redis()) return re_elect(now, "its Redis was not ready in time");
  if (redis.run_id != state.intact_run_id) return re_elect(now, "its Redis has restarted");
  start_leading(now, state.accepted, redis.run_id, false);
}

void Consensus::lead_progress(Instant now) {
  if (!lead) return;
  if (removed()) return end_lead(now, "it was removed from the cluster");
  if (const std::string lost = redis_lost(); !lost.empty()) return re_elect(now, lost);
  renew_lease(now);
  hold_or_lose(now);
  if (!leading(now) || (redis.busy_at_start && fork_of(lead->epoch))) return;
  if (!lead->claimed && ready_redis()) {
    if (fork_of(lead->epoch)) lead->promote_by = now + times.promotion;  // Redis may have been busy
    lead->claimed = true;
    lead->from = own_position();
    lead->history = history();
    inherit_stale_record();
  }
  if (hand_over) return;
  const bool done = redis.done == OrderKind::kLead && redis.done_epoch == lead->epoch;
  if (!lead->ready && lead->claimed && done) become_ready(now);
  if (!lead) return;
  // If Redis is not promoted in time, call a new election so that another member can try.
  // But keep waiting for a Redis that brings its own data into the cluster and still takes writes
  // (`spared`), because no other member has that data.
  const bool late = now >= lead->promote_by && (state.adopted || !redis.spared || redis.empty);
  if (!lead->ready && (late || !redis.trouble.empty())) {
    reluctant_until_ = now + times.patience;
    return re_elect(now, late ? "its Redis was not promoted in time" : redis.trouble);
  }
  if (now < may_re_elect_at()) return;
  if (now >= lead->refused_since + times.fence_wait)
    return re_elect(now, "a voter has voted in a later epoch");
  // `followed_` is the highest epoch that a client node has followed. Client nodes refuse lower
  // epochs, so a leader below `followed_` must start a higher one. If `followed_` is the last epoch
  // of an era (a range of epochs: era.h), the leader must begin a new era. A new era's voter list
  // overrides all others, so wait until a majority has saved the current list (committed()).
  const bool may_outrun = followed_ != era_end(followed_) || (committed() && !in_split());
  if (followed_ > lead->epoch && may_outrun && lead->ready) outrun_sidecars(now);
}

// Why the elected Redis cannot be the primary any more; empty if it can.
std::string Consensus::redis_lost() const {
  const bool has_led = lead->claimed || fork_of(lead->epoch) != nullptr;
  if (redis.busy && has_led) return "its Redis " + std::string(kBusyText);
  if (has_led && redis.busy_at_start) return {};
  if (!ready_redis()) return has_led ? "its Redis does not answer" : "";
  if (redis.run_id != lead->run_id) return "its Redis has restarted";
  const bool demoting = hand_over && hand_over->stage == Stage::kDemoting;
  if (!lead->ready || demoting) return {};
  if (!redis.master) return "somebody has made its Redis a replica";
  if (const Fork* fork = fork_of(lead->epoch); fork && fork->replid != redis.replid)
    return "its Redis has another replication id";
  return {};
}

// Extends the lease to the latest time at which a majority of the voters' grants are still valid.
void Consensus::renew_lease(Instant now) {
  std::vector<Instant> ends;
  for (const std::string& voter : state.electorate.voters) {
    // The leader of a minority side of a network split needs no grants.
    const bool is_sure = is_self(voter) || in_split();
    ends.push_back(is_sure ? now + times.lease : known_of(voter).granted_until);
  }
  if (defective(Defect::kRemovedVoterCounts)) {
    for (const auto& [node, known] : peers)
      if (state.electorate.removes(node)) ends.push_back(known.granted_until);
  }
  const std::size_t majority = state.electorate.majority();
  if (ends.size() < majority) return;
  std::ranges::sort(ends, std::greater<>());
  lead->lease_until = later_of(lead->lease_until, ends[majority - 1]);
  if (defective(Defect::kWriteAfterLease)) lead->lease_until = lead->lease_until + times.lease;
}

void Consensus::hold_or_lose(Instant now) {
  const bool leased = leading(now);
  if (leased != (lead->without_since == kNever)) {
    lead->without_since = leased ? kNever : now;
    lead->promote_by = leased ? now + times.promotion : kNever;
    lead->ready = false;
    if (!leased) {
      hand_over.reset();
      why = {WhyCode::kLeaseExpired, {settings.node}};
    }
    event(leased ? "lease_held" : "lease_lost", "epoch " + std::to_string(lead->epoch),
          leased ? LogLevel::kInfo : LogLevel::kWarn);
  }
  if (leased && !in_split() && state.founding == 0 && state.electorate.version == 1) {
    state.founding = std::max(1U, static_cast<std::uint32_t>(boot_ ^ (boot_ >> 32U)));
    lead->next_round = now;  // announce the cluster's new random id (`founding`) at once
  }
  if (leased) return;
  const auto willing = std::ranges::count_if(
      state.electorate.voters, [&](const std::string& voter) { return !known_of(voter).refuses; });
  if (std::cmp_less(willing, state.electorate.majority()))
    end_lead(now, "a majority has gone on to a later epoch");
  // Step down after too long without a lease. The voters may still be getting the Renews, with only
  // their answers lost. They would then keep granting the lease, and never elect another leader.
  else if (now >= gives_up_at())
    end_lead(now, "no majority of the voters has answered for long");
}

// Returns the time at which a leader without a lease steps down. A new leader waits longer, because
// the voters must save the epoch before their first grants.
Instant Consensus::gives_up_at() const {
  if (lead->without_since != lead->since) return lead->without_since + times.lease;
  return later_of(lead->since, last_saving_) + times.ballot;
}

void Consensus::become_ready(Instant now) {
  if (const Fork* fork = fork_of(lead->epoch)) {
    if (fork->replid != redis.replid)
      return re_elect(now, "its Redis has another replication id than before");
  } else {
    add_fork(lead->history, lead->from);
  }
  state.intact_run_id = redis.run_id;
  state.adopted = true;
  state.rested = 0;
  lead->ready = true;
  absence_.reset();
  reluctant_until_ = kLongAgo;
  lead->next_round = now;
  ballots_failed_ = 0;
  why = {};
  event("leads", settings.node + " in epoch " + std::to_string(lead->epoch) + " from offset " +
                     std::to_string(redis.offset));
}

void Consensus::send_rounds(Instant now) {
  if (!lead) return;
  if (now >= lead->next_round) {
    if (lead->ready) {
      lead->offsets.add(now, redis.offset, kStaleLag);
      note_leader_offset(redis.offset, writes_so_far(now).recent_bytes);
      note_stored_checkpoint(now);
    }
    lead->round = now;
    lead->next_round = now + lead->pace.renew;
    lead->next_again = now + lead->pace.again;
    std::set<std::string> receivers(state.electorate.voters.begin(), state.electorate.voters.end());
    for (const auto& [node, known] : peers)
      if (known.facts.alive && known.facts.takes_part()) receivers.insert(node);
    receivers.erase(settings.node);
    for (const std::string& node : receivers) send_renew(now, node);
  } else if (now >= lead->next_again) {
    // Resend the Renew to the voters that have not answered this round, until the lease is renewed.
    // During a change of voters, keep resending: the new majority may need the slower voters.
    lead->next_again = kNever;
    if (lead->lease_until >= lead->round + lead->pace.lease && !change) return;
    lead->next_again = now + lead->pace.again;
    std::vector<std::string> asked = other_voters();
    if (change && !state.electorate.has(change->node)) asked.push_back(change->node);
    for (const std::string& voter : asked) {
      const Peer* known = peer(voter);
      if (known && known->granted < lead->round) send_renew(now, voter);
    }
  }
}

void Consensus::ask_again(Instant now, std::string_view node) {
  if (leading(now) && peers.contains(node)) send_renew(now, node);
}

void Consensus::send_renew(Instant now, std::string_view node) {
  Renew renew;
  renew.epoch = lead->epoch;
  renew.boot = boot_;
  renew.asked_ms = static_cast<std::uint64_t>(now.ms);
  renew.offset = redis.offset;
  renew.ready = lead->ready;
  renew.quorum_copies = quorum_copies();
  renew.founding = state.founding;
  const SourceOrder source = source_of(node);
  renew.source_version = source.version;
  renew.source = source.source;
  Peer* const known = peer(node);
  if (known) ++known->unanswered;
  const Grant* last = known && known->grant ? &*known->grant : nullptr;
  if (known && !in_split()) renew.readmitted = known->readmitted;
  const bool has_electorate = last && last->electorate_epoch == state.electorate.epoch &&
                              last->electorate_version == state.electorate.version;
  if (!has_electorate && !in_split()) renew.electorate = state.electorate;
  // Send our fork table (where each epoch began) if it lists this epoch and the peer's differs.
  if (fork_of(lead->epoch) && (!last || last->forks_digest != digest(state.forks))) {
    renew.forks = state.forks;
    renew.restored = restore && !restore->replid.empty();
  }
  if (!in_split()) {
    renew.counted_to = counted_to(node);
    renew.lossless_from = lead->lossless_from;
    renew.committed = state.members.committed;
    renew.checkpoints_from = state.members.checkpoints_from;
    renew.writes = writes_so_far(now);
    renew.stale = stale_record_;
    renew.only_quorum = knows_only_quorum(lead->epoch);
  }
  cut_to_fit(renew);
  if (in_split()) return send(node, SplitRenew{std::move(renew)});
  send(node, std::move(renew));
}

void Consensus::on_renew(Instant now, std::string_view from, const Renew& renew) {
  if (is_foreign(from, renew.founding)) return;
  notice_put_back(now, from, renew.electorate);
  if (contradicts(renew.electorate, renew.committed)) {
    const bool is_new = now >= put_back.until;
    put_back = {std::string(from), now + times.patience};
    if (is_new) event("other_group", put_back_in_words(), LogLevel::kWarn);
    return;
  }
  see(renew.epoch);
  const bool rival = renew.epoch == state.accepted && state.leader != from;
  if (rival) {
    event("two_leaders",
          std::string(from) + " and " + state.leader + " both claim epoch " +
              std::to_string(renew.epoch),
          LogLevel::kError);
  }
  if (renew.epoch < state.promised || rival) return send(from, Refuse{renew.epoch, state.promised});
  const bool learned = learn(now, from, renew);
  news.leader_boot = renew.boot;
  news.asked_ms = renew.asked_ms;
  if (learned && in_sync() && ++news.since_sync == 2) news.whole_at = renew.offset;
  watch_intactness();
  send_grant(from, renew.epoch, learned);
}

bool ConsensusState::in_sync() const {
  return settings.has_redis && ready_redis() && redis.done == OrderKind::kFollow &&
         redis.done_epoch == state.accepted && news.epoch == state.accepted && !redis.diverged;
}

std::uint64_t Consensus::offset_to_keep() const {
  if (in_sync() || intact() || !state.electorate.has(settings.node)) return 0;
  // Writing a checkpoint advances the offset. So another replica has the checkpoint only if its
  // offset is greater than the one that the checkpoint records.
  const std::optional<Checkpoint> kept = checkpoint_of(state, redis);
  return kept ? kept->position.offset + 1 : 0;
}

void Consensus::send_grant(std::string_view leader, std::uint64_t epoch, bool learned) {
  Grant grant;
  grant.epoch = epoch;
  grant.leader_boot = news.leader_boot;
  grant.asked_ms = news.asked_ms;
  grant.boot = boot_;
  grant.has_redis = settings.has_redis;
  grant.lease_ms = static_cast<std::uint32_t>(times.lease.ms);
  if (learned) {
    grant.granted = !state.forgetful;
    grant.forgetful = state.forgetful;
    grant.in_sync = news.told_in_sync = is_copy();
    grant.intact = news.told_intact = intact();
    grant.leaving = news.told_leaving = leaving;
    grant.knows_sources = true;
    grant.copying = settings.has_redis && redis.alive && (redis.copying || in_sync() != is_copy());
    grant.waits = settings.has_redis && redis.alive && redis.waits;
    grant.copies_broken = redis.copies_broken;
    grant.copy_format = copy_format(redis.release);
    grant.prefer_digest = settings.prefer.digest();
    grant.reluctant = is_reluctant();
    grant.quorum_epoch = state.members.quorum_epoch;
    grant.priority_zero = redis.priority_zero;
    news.told_source = carried_source();
    grant.source_version = news.told_source.version;
    grant.source = news.told_source.source;
    news.told_offset_to_keep = offset_to_keep();
    grant.offset = std::max(redis.offset, news.told_offset_to_keep);
    grant.electorate_epoch = state.electorate.epoch;
    grant.electorate_version = state.electorate.version;
    grant.forks_digest = digest(state.forks);
  }
  send(leader, grant);
}

// Sends an extra Grant as soon as this follower's sync state changes. The extra Grant answers the
// same Renew as the previous Grant, so it does not extend the lease.
void Consensus::tell_sync() {
  if (lead || news.epoch == 0 || news.epoch != state.accepted || state.promised != state.accepted)
    return;
  if (news.told_in_sync == is_copy() && news.told_intact == intact() &&
      news.told_leaving == leaving && news.told_source == carried_source() &&
      news.told_offset_to_keep == offset_to_keep())
    return;
  send_grant(state.leader, state.accepted, true);
}

// Applies a Renew. Returns false if this node is in no cluster yet and the Renew lists no voters.
bool Consensus::learn(Instant now, std::string_view from, const Renew& renew) {
  if (!in_group()) {
    if (renew.electorate.version == 0) return false;
    // If the leader's electorate lists this node, the node was in the cluster before. If it
    // nevertheless remembers no promise, it must have lost its saved state.
    const bool was = renew.electorate.has(settings.node) || renew.electorate.removes(settings.node);
    state.forgetful = state.promised == 0 && was && !defective(Defect::kAmnesiacVotes);
    // `adopted` lets the cluster overwrite this voter's Redis. A Redis that may still take clients'
    // writes (`open`) needs care: it may have been empty in the cluster's first election, and have
    // gained data since. Such data must not be erased. So an `open` Redis is adopted only if that
    // election was forced, or if the Redis reported data in that election (`agreed`).
    const bool agreed =
        pending_ && pending_->answer && (!pending_->answer->empty || pending_->prepare.forced);
    const bool open = settings.has_redis && state.promised != 0 && (!redis_seen_ || redis.spared);
    state.adopted = renew.electorate.has(settings.node) && (agreed || !open);
  }
  if (renew.epoch > state.accepted) {
    end_lead(now, std::string(from) + " is the primary of epoch " + std::to_string(renew.epoch));
    if (ballot_ && ballot_->epoch <= renew.epoch) ballot_.reset();
    pending_.reset();
    search_ = {};
    if (renew.epoch > state.promised) {
      state.promised = renew.epoch;
      state.promised_to = from;
    }
    accept(renew.epoch, from);
    news = {};
    // The election is over, so shorten the wait before this node may start an election itself.
    quiet_until_ = earlier_of(quiet_until_, now + times.lease);
    ballots_failed_ = 0;
    absence_.reset();
    why = {};
    event("follows", std::string(from) + " in epoch " + std::to_string(renew.epoch));
  }
  adopt(renew.electorate);
  if (!renew.forks.empty() && renew.forks != state.forks) take_forks(renew.forks, renew.restored);
  std::vector<VersionRange>& committed = state.members.committed;
  // The leader sends the list of electorate versions that a majority has saved. Store that list
  // only if this node already has the newest electorate that the list names. Otherwise
  // contradicts() would reject that electorate when it arrives.
  if (!renew.committed.empty() && renew.committed.back().last <= state.electorate.version &&
      (committed.empty() || committed.back().last < renew.committed.back().last))
    committed = renew.committed;
  // Beyond the position `counted_to`, no `quorum` write relies on this Redis's acknowledgement.
  // Ignore the value in a delayed Renew, because the leader may have lifted that limit since.
  const bool is_newest = renew.boot != news.leader_boot || renew.asked_ms >= news.asked_ms;
  if (is_newest && now > in_sync_at_ + times.grace) news.counted_to = renew.counted_to;
  // Update the position from which checkpoints cover all `quorum` writes. The leader's value is
  // reliable only for the leader's own epoch, because this node may know of earlier writes without
  // checkpoints. So never lower `own` past the start of the leader's epoch.
  if (Position& own = state.members.checkpoints_from; is_newest && !in_split())
    own = std::max(std::min(own, {renew.epoch, 0}), renew.checkpoints_from);
  if (!in_split()) learn_writes(renew, is_newest);
  learn_async_use(now, renew);
  if (state.forgetful && renew.readmitted == boot_) {
    state.forgetful = false;
    event("readmitted", "votes again from epoch " + std::to_string(renew.epoch));
  }
  if (!state.forgetful && !in_split()) held_until_ = now + times.grant;
  if (state.founding == 0) state.founding = renew.founding;
  news.epoch = renew.epoch;
  news.valid_until = now + times.grant;
  news.ready = renew.ready;
  news.offset = renew.offset;
  news.lossless_from = renew.lossless_from;
  news.quorum_copies = renew.quorum_copies;
  take_source(now, renew);
  if (renew.ready && !in_split()) {
    leader_at_ = {renew.epoch, renew.offset};
    leader_heard_ = now;
    recent_bytes_ = renew.writes.recent_bytes;
  }
  return true;
}

// Applies the SourceOrder in a Renew, which tells this node where to replicate from. An order is
// ignored if a newer one has arrived first.
//
// When the leader restarts and its boot id changes from A to B, A goes into `boots_left`, and
// orders from A are ignored. But a late datagram from A can also look like a change from B to A,
// which puts B into the list by mistake. Entries in `boots_left` therefore expire.
void Consensus::take_source(Instant now, const Renew& renew) {
  if (renew.boot == news.source_boot) {
    if (renew.source_version <= news.ordered.version) return;
  } else {
    std::deque<News::BootLeft>& left = news.boots_left;
    std::erase_if(left, [&](const News::BootLeft& each) { return now >= each.until; });
    if (std::ranges::count(left, renew.boot, &News::BootLeft::boot) != 0) return;
    if (news.source_boot != 0) left.push_back({news.source_boot, now + times.patience});
    if (left.size() > kBootsLeftMost) left.pop_front();
    news.source_boot = renew.boot;
  }
  news.ordered.version = renew.source_version;
  // The leader has just started, and has not chosen replication sources yet.
  if (renew.source_version == 0) return;
  news.ordered.source = renew.source == settings.node ? std::string() : renew.source;
}

SourceOrder Consensus::carried_source() const {
  if (carried_.epoch != state.accepted) return {};
  const std::string source = carried_.node == state.leader ? std::string() : carried_.node;
  return source == news.ordered.source ? news.ordered : SourceOrder{0, source};
}

void Consensus::on_grant(Instant now, std::string_view from, const Grant& grant) {
  const Instant asked{static_cast<std::int64_t>(grant.asked_ms)};
  if (!lead || grant.epoch != lead->epoch || grant.leader_boot != boot_ || asked > now) return;
  Peer* known = peer(from);
  if (known) --known->unanswered;
  if (!known || known->heard > asked) return;  // a Grant for a later Renew has arrived first
  // The voter has a newer list of voters from this epoch. Only this leader can have made that list,
  // so this leader's data_dir must have been restored from an old copy. With the old list, the
  // leader would count the wrong voters' grants and copies. Call an election, in which the voter's
  // Promise brings the newer list back. That works only if the sender is on this node's list, since
  // other nodes are not asked for a Promise.
  if (grant.electorate_epoch == lead->epoch &&
      grant.electorate_version > state.electorate.version && state.electorate.has(from))
    return re_elect(now, "its data_dir is from before its last change of voters");
  if (known->heard < asked) known->round_trip.on_answer(asked, now);
  known->heard = asked;
  known->grant = grant;
  if (grant.in_sync) known->in_sync_at = now;
  if (grant.in_sync) remember(from, true);
  const bool tells = grant.lease_ms != 0 && !defective(Defect::kOwnLeaseCounted);
  const Duration length = tells ? std::min(times.lease, {grant.lease_ms}) : times.lease;
  if (length < lead->pace.lease) {
    lead->pace = LeaseTimes(length);
    lead->next_round = earlier_of(lead->next_round, lead->round + lead->pace.renew);
  }
  if (grant.granted) {
    known->granted = later_of(known->granted, defective(Defect::kLeaseFromReply) ? now : asked);
    known->granted_until = later_of(known->granted_until, known->granted + length);
    known->refuses = false;
  }
  if (grant.forgetful && grant.boot != known->forgetful_boot) {
    known->forgetful_boot = grant.boot;
    known->forgetful_since = now;
  }
  // After a sync, a replica needs two Renews to confirm that it has every acknowledged write (see
  // watch_intactness()). Send the next Renew early, to speed that up.
  if (grant.in_sync && !grant.intact && !in_split() && now >= known->hastened + times.again) {
    known->hastened = now;
    send_renew(now, from);
  }
  if (std::ranges::none_of(peers, [](const auto& entry) { return entry.second.refuses; }))
    lead->refused_since = kNever;
}

void Consensus::on_refuse(Instant now, std::string_view from, const Refuse& refuse) {
  see(refuse.promised);
  if (!lead || refuse.epoch != lead->epoch) return;
  // The sender has promised a later epoch, so it cannot follow this leader without a new election.
  // Record the refusal, even a non-voter's, so that lead_progress() holds that election.
  Peer* known = peer(from);
  if (!known || (!state.electorate.has(from) && !known->facts.takes_part())) return;
  known->refuses = true;
  if (lead->refused_since == kNever) lead->refused_since = now;
}

// The leader starts an election itself. That is faster than leaving it to another node, because the
// leader can give up its lease at once, while other nodes must wait for the lease to expire.
void Consensus::re_elect(Instant now, std::string_view reason) {
  last_re_election_ = now;
  event("re_election", std::string(reason));
  why = coded(WhyCode::kSteppedDown, std::string(reason), {settings.node});
  // A leader without a majority's lease may have been replaced already, so it only steps down.
  if (!leading(now) || in_split()) return end_lead(now, reason);
  resignation = {lead->epoch, settings.node + " stepped down: " + std::string(reason)};
  const bool willing = now >= reluctant_until_ && !redis.priority_zero && !impaired;
  start_ballot(now, {.preferred = willing ? settings.node : std::string()});
}

}  // namespace azimuth
