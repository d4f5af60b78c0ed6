// Handles the inputs of Consensus, and computes the RedisOrder, the GroupView and the next wake-up.
#include "health/leadership/consensus/consensus.h"

#include <utility>

namespace azimuth {

Consensus::Consensus(LeadershipSettings given, GroupState saved, std::uint64_t this_boot,
                     Instant now)
    : ConsensusState(std::move(given), std::move(saved), now), boot_(this_boot) {
  // A node that could create a cluster alone waits first, in case a cluster exists already.
  if (settings.bootstrap_expect == 1) next_bootstrap_ = now + times.ballot;
  state.cluster = settings.cluster;
  state.node = settings.node;
  // The node may have crashed after saving group.members but before saving group.state. Then
  // `committed` has versions that are newer than the saved voter list (electorate). Drop them.
  std::erase_if(state.members.committed,
                [&](const VersionRange& range) { return range.last > state.electorate.version; });
  saved_ = state;
  // Stay out of elections until any lease that this node granted before its restart has expired. A
  // node that was itself the leader has granted no lease, so it need not wait.
  if (in_group() && state.leader != settings.node && !defective(Defect::kNoWaitAfterBoot))
    resting_until = now + LeaseTimes(std::max(times.lease, {state.members.lease_ms})).grant;
  if (settings.has_redis && !state.intact_run_id.empty()) resume_by_ = now + times.promotion;
}

// --- what is known -------------------------------------------------------------------------------

const Fork* ConsensusState::fork_of(std::uint64_t epoch) const {
  const auto found = std::ranges::find(state.forks, epoch, &Fork::epoch);
  return found == state.forks.end() ? nullptr : &*found;
}

// Returns the entry for `node` in `peers`, or null. For a voter, a missing entry is created.
Consensus::Peer* Consensus::peer(std::string_view node) {
  const auto found = peers.find(node);
  if (found != peers.end()) return &found->second;
  return state.electorate.has(node) ? &peers[std::string(node)] : nullptr;
}

const ConsensusState::Peer& ConsensusState::known_of(std::string_view node) const {
  static const Peer kUnknown{};
  const auto found = peers.find(node);
  return found == peers.end() ? kUnknown : found->second;
}

bool ConsensusState::has_redis(std::string_view node) const {
  return is_self(node) ? settings.has_redis : peers.contains(node) && known_of(node).facts.member;
}

std::string_view ConsensusState::region_of(std::string_view node) const {
  return is_self(node) ? settings.region : known_of(node).facts.region;
}

std::vector<std::string> ConsensusState::silent_voters() const {
  std::vector<std::string> silent = state.electorate.voters;
  std::erase_if(silent, [&](const std::string& voter) { return alive(voter); });
  return silent;
}

bool ConsensusState::hears_majority() const {
  return state.electorate.voters.size() - silent_voters().size() >= state.electorate.majority();
}

std::vector<std::string> ConsensusState::loading_members() const {
  std::vector<std::string> loading;
  if (redis.is_reading_data()) loading.push_back(settings.node);
  for (const auto& [node, known] : peers) {
    if (known.facts.alive && known.facts.redis_loading && !state.electorate.removes(node))
      loading.push_back(node);
  }
  std::ranges::sort(loading);
  return loading;
}

// Two clusters with the same name must ignore each other. A node would lose its data if it followed
// the other cluster's leader (I5). This function also keeps the set `foreign` up to date.
bool Consensus::is_foreign(std::string_view from, std::uint32_t founding) {
  if (founding == 0 || state.founding == 0 || founding == state.founding) {
    if (const auto found = foreign.find(from); found != foreign.end()) foreign.erase(found);
    return false;
  }
  if (foreign.emplace(from).second)
    event("other_group", other_group({std::string(from)}), LogLevel::kWarn);
  return true;
}

std::string ConsensusState::other_group(const std::vector<std::string>& nodes) const {
  return listed(nodes) + (nodes.size() == 1 ? " is" : " are") + " of another cluster named " +
         settings.cluster + ", founded apart from the one of " + settings.node +
         ": keep one of them, stop all nodes of the other, and start those with an empty data_dir "
         "and an empty Redis";
}

// --- inputs --------------------------------------------------------------------------------------

void Consensus::on_tick(Instant now, std::uint64_t random) {
  random_ ^= random;
  settle(now);
}

bool Consensus::receive(Instant now, std::string_view from, const GroupMessage& message,
                        std::uint64_t random) {
  random_ ^= random;
  if (is_self(from) || !meets_era(now, from, message)) return false;
  if (const auto* got = std::get_if<Renew>(&message); got && !is_split_epoch(got->epoch))
    on_renew(now, from, *got);
  if (const auto* got = std::get_if<SplitRenew>(&message); got && is_split_epoch(got->renew.epoch))
    on_split_renew(now, from, got->renew);
  if (const auto* got = std::get_if<Claim>(&message)) on_claim(now, from, *got);
  if (const auto* got = std::get_if<Grant>(&message)) on_grant(now, from, *got);
  if (const auto* got = std::get_if<Refuse>(&message)) on_refuse(now, from, *got);
  if (const auto* got = std::get_if<Probe>(&message)) on_probe(now, from, *got);
  if (const auto* got = std::get_if<ProbeReply>(&message)) on_probe_reply(now, from, *got);
  if (const auto* got = std::get_if<Prepare>(&message)) on_prepare(now, from, *got);
  if (const auto* got = std::get_if<Promise>(&message)) on_promise(now, from, *got);
  if (const auto* got = std::get_if<Reject>(&message)) on_reject(now, from, *got);
  if (const auto* got = std::get_if<Elected>(&message)) on_elected(now, from, *got);
  if (const auto* got = std::get_if<BallotOver>(&message)) on_ballot_over(now, from, *got);
  if (const auto* got = std::get_if<Saving>(&message)) on_saving(now, from, *got);
  if (const auto* got = std::get_if<Removals>(&message)) on_removals(now, from, *got);
  return true;
}

void Consensus::on_peer(Instant now, std::string_view node, const PeerFacts& facts) {
  if (is_self(node)) return;
  returned.erase(std::string(node));
  if (is_forgotten(node)) {
    if (facts.alive) returned.emplace(node, facts);
  } else {
    note_peer(now, node, facts);
  }
  settle(now);
}

void Consensus::note_peer(Instant now, std::string_view node, const PeerFacts& facts) {
  // Forget a dead node only if it has neither a Redis nor a vote.
  if (!facts.alive && !facts.member && !state.electorate.has(node)) {
    if (const auto found = peers.find(node); found != peers.end()) peers.erase(found);
  } else {
    Peer& peer = peers[std::string(node)];
    PeerFacts& known = peer.facts;
    const bool back = facts.alive && (!known.alive || known.boot != facts.boot);
    if (back) peer.alive_since = now;
    if (back || facts.has_state != known.has_state) tell_removals_from(now);
    // When a voter returns, retry the election sooner. The last ballot may have failed for lack of
    // that voter.
    if (back && state.electorate.has(node)) {
      const bool is_needed = !hears_majority();
      search_.next = earlier_of(search_.next, is_needed ? now : now + times.renew);
      // The voter's Redis may still be loading, so restart the timeouts for absent members.
      absence_.on_return(node, is_needed);
      awaits_since_ = now;
    }
    known = facts;
    see(facts.epoch);
  }
}

void Consensus::on_redis(Instant now, const LocalRedis& facts) {
  const bool back = facts.alive && !facts.loading && !ready_redis();
  redis = facts;
  redis_seen_ |= facts.alive;
  // When Redis returns, retry the election at once: it may have failed because Redis was down.
  if (back) search_.next = earlier_of(search_.next, now);
  settle(now);
}

void Consensus::on_source(Instant now, std::uint64_t epoch, std::string_view source) {
  carried_ = {epoch, std::string(source)};
  settle(now);
}

void Consensus::set_tunnel_tree(Instant now, bool wanted) {
  settings.tunnel_tree = wanted;
  settle(now);
}

void Consensus::set_condition(Instant now, bool is_impaired, Duration save_takes) {
  if (impaired == is_impaired && slow_save == save_takes) return;
  impaired = is_impaired;
  slow_save = save_takes;
  settle(now);
}

void Consensus::on_leaving(Instant now) {
  leaving = true;
  settle(now);
}

void Consensus::on_followed(Instant now, std::uint64_t epoch) {
  const bool asks_for_era = epoch == era_end(epoch);
  if (epoch <= followed_ || (is_beyond_era(epoch) && !asks_for_era)) return;
  // During a network split, a client node may report the other side's epoch. Do not store that in
  // `followed_`, or the two sides would keep raising their epochs to overtake each other.
  const bool is_other_side = in_split() && is_split_epoch(epoch);
  if (is_other_side || !asks_for_era) see(epoch);
  if (is_other_side) return;
  followed_ = epoch;
  settle(now);
}

void Consensus::on_rest(Instant now) {
  const bool whole =
      ready_redis() && redis.run_id == state.intact_run_id && !redis.spared && !redis.aof_pending;
  // The leader is shutting down, so it acknowledges no `quorum` write beyond its last checkpoint.
  // Record that limit in `behind` for each other voter. If this node returns with that checkpoint
  // in its data, the next election need not wait for the other voters.
  if (is_self(state.leader) && !in_split() && redis.last_checkpoint.epoch == state.accepted) {
    for (const std::string& voter : other_voters()) {
      if (counted_to(voter) == Position{})
        state.members.behind.push_back({voter, redis.last_checkpoint});
    }
  }
  if (is_self(state.leader) && resignation.epoch != state.accepted)
    resignation = {.epoch = state.accepted, .cause = settings.node + " was stopped", .stops = true};
  end_lead(now, "the node leaves");
  has_stopped_ = true;
  watch_persistence(now);
  if (whole && is_self(state.leader)) state.rested = state.accepted;
}

// --- steps ---------------------------------------------------------------------------------------

void Consensus::lease_progress(Instant now) {
  last_now = now;
  if (is_pledged()) held_until_ = now + times.grant;
  sort_out_forgotten(now);
  saving_progress(now);
  watch_intactness();
  note_rejoined();
  tell_sync();
  answer_pending(now);
  era_progress(now);
  resume_lead(now);
  split_progress(now);
  lead_progress(now);
}

void Consensus::election_progress(Instant now) {
  memory_progress(now);
  tell_removals(now);
  ballot_progress(now);
  search_progress(now);
  bootstrap_progress(now);
  // Lease_progress() has called this already. Repeat the call, so that this node answers a ballot
  // that it has just begun.
  answer_pending(now);
  ballot_progress(now);
  order = wanted_order(now);
  const bool may_spare = order.kind == OrderKind::kFence || order.kind == OrderKind::kLead;
  order.spare = settings.has_redis && may_spare && spares_redis();
}

void Consensus::publish(Instant now) {
  GroupView seen = present_view(now);
  if (seen == view) return;
  view = std::move(seen);
  view_changed_ = true;
}

// --- outputs -------------------------------------------------------------------------------------

void Consensus::send(std::string_view to, GroupMessage message) {
  outbox_.sends.push_back({std::string(to), std::move(message)});
}

void Consensus::event(std::string name, std::string text, LogLevel level) {
  outbox_.events.push_back({std::move(name), std::move(text), level});
}

Duration Consensus::jitter(Duration most) {
  random_ = random_ * 6364136223846793005U + 1442695040888963407U;
  return {static_cast<std::int64_t>(random_ >> 33U) % (most.ms + 1)};
}

RedisOrder Consensus::wanted_order(Instant now) {
  if (!settings.has_redis) return {};
  stays_out = false;
  if (removed() || (is_restoring() && (!lead || restore->replid.empty())))
    return {OrderKind::kFence, std::max(state.promised, state.accepted), {}, {}};
  if (lead) {
    if (hand_over && hand_over->stage == Stage::kStanding)
      return {OrderKind::kStand, lead->epoch, {}, {}};
    if (hand_over && hand_over->stage == Stage::kDemoting)
      return {OrderKind::kFollow, highest_ + 1, hand_over->to, redis.replid};
    if ((leading(now) && lead->claimed) || defective(Defect::kFenceLiftedEarly))
      return {OrderKind::kLead, lead->epoch, {}, {}};
    return {OrderKind::kFence, lead->epoch, {}, {}};
  }
  if (state.promised > state.accepted || state.leader.empty())
    return {OrderKind::kFence, state.promised, {}, {}};
  const Fork* fork = fork_of(state.accepted);
  if (is_self(state.leader) || fork == nullptr || news.epoch != state.accepted || !may_adopt() ||
      (in_split() && !may_follow_split()))
    return {OrderKind::kFence, state.accepted, {}, {}};
  return {OrderKind::kFollow, state.accepted, state.leader, fork->replid};
}

GroupView Consensus::present_view(Instant now) const {
  GroupView seen;
  seen.epoch = state.accepted;
  seen.electorate = state.electorate;
  if (lead) {
    seen.leading = leading(now);
    seen.lease_until = lead->lease_until;
    if (seen.leading) seen.leader = settings.node;
    seen.leader_ready = seen.leading && lead->ready;
    seen.handing_over = hand_over.has_value();
    seen.awaits_work = hand_over && hand_over->awaits_work;
    seen.lossless_from = lead->lossless_from;
    seen.allows_quorum = lead->allows_quorum;
    if (hand_over && !hand_over->restores) seen.successor = hand_over->to;
  } else if (follows(now)) {
    seen.leader = state.leader;
    seen.leader_ready = news.ready && fork_of(state.accepted) != nullptr;
  }
  if (!lead && news.epoch == state.accepted) {
    seen.source = news.ordered.source;
    seen.lossless_from = news.lossless_from;
  }
  if (!lead && defective(Defect::kOwnSource)) seen.source = neighbour();
  if (const Fork* fork = fork_of(state.accepted)) seen.replid = fork->replid;

  seen.quorum_copies = quorum_copies();
  // The primary's own copy does not count while its writes fail to reach the AOF in spite of
  // `appendfsync always`. One more replica must then acknowledge each `quorum` write.
  if (lead && !redis.counts_as_copy()) ++seen.quorum_copies;
  if (lead) seen.counted = counted();
  std::erase_if(seen.counted, [&](const std::string& node) {
    const bool is_behind = counted_to(node) != Position{} || known_of(node).uncounted;
    return is_behind && !defective(Defect::kBehindStillCounted);
  });
  // During a network split, no `quorum` write may be acknowledged (I3). So make the quorum
  // unreachable: require at least two copies, but count no replica.
  if (in_split() && !defective(Defect::kQuorumInSplit)) {
    seen.quorum_copies = std::max<std::size_t>(seen.quorum_copies, 2);
    seen.counted.clear();
  }
  // While the voters are changing, the leader may require more copies than a follower computes.
  // The follower then uses the leader's number.
  if (!lead && news.epoch == state.accepted)
    seen.quorum_copies = std::max(seen.quorum_copies, news.quorum_copies);
  seen.isolated = votes() && !hears_majority();
  seen.removed = removed();
  seen.why = explain(now, seen);
  return seen;
}

std::string Consensus::neighbour() const {
  if (!in_sync()) return view.source;
  for (const auto& [node, known] : peers) {
    const bool near = known.facts.zone == settings.zone && node != state.leader;
    if (near && known.facts.alive && known.facts.member) return node;
  }
  return {};
}

// Returns the first deadline after `last_now`. Earlier deadlines have been handled already.
Instant Consensus::next_wakeup() const {
  Instant due = kNever;
  const auto at = [&](Instant when) {
    if (when > last_now) due = earlier_of(due, when);
  };
  if (lead) {
    due = later_of(lead->next_round, last_now);
    at(lead->next_again);
    at(lead->lease_until);
    at(lead->promote_by);
    at(gives_up_at());
    at(later_of(lead->refused_since + times.fence_wait, may_re_elect_at()));
    if (followed_ > lead->epoch) at(may_re_elect_at());
    if (change) at(last_now + times.renew);
    if (hand_over) at(last_now + milliseconds(5));
  }
  at(resume_by_);
  at(news.valid_until);
  at(next_era_news_);
  at(telling_.next);
  at(saving_.tell_at);
  at(put_back.until);
  if (side_.claims_since != kNever && !lead) at(side_.next_claim);
  if (pending_ && !pending_->answer) at(pending_->since + times.fence_wait);
  if (ballot_) {
    at(ballot_->next_send);
    for (const auto& [node, when] : ballot_->ask_at) at(when);
    at(ballot_->winner.empty() ? ballot_->since + times.ballot : ballot_->announced + times.ballot);
    if (ballot_->winner.empty()) {
      at(ballot_->since + times.grace);
      at(ballot_->since + times.hearing);
    }
  } else if (!lead && votes()) {
    at(later_of(earlier_of(search_.next, search_.ballot_at), may_search_at()));
  }
  if (!in_group()) at(later_of(next_bootstrap_, last_now + times.renew));
  return due;
}

// Aborts the process if a safety rule is broken. This runs before anything is saved or sent, so a
// wrong state reaches neither the disk nor other nodes.
void Consensus::check_invariants() const {
  const int roles = int{lead.has_value()} + int{ballot_.has_value()} + int{follows(last_now)};
  AZIMUTH_CHECK(roles <= 1);
  AZIMUTH_CHECK(lead || (!hand_over && !change));

  AZIMUTH_CHECK(state.promised >= saved_.promised && state.accepted >= saved_.accepted);
  AZIMUTH_CHECK(state.promised >= state.accepted);

  // This node may lead, run a ballot or answer a ballot only in the epoch that it has promised
  // last.
  AZIMUTH_CHECK(!lead || (lead->epoch == state.promised && is_self(state.leader)));
  AZIMUTH_CHECK(!ballot_ || (ballot_->epoch == state.promised && is_self(state.promised_to)));
  AZIMUTH_CHECK(!pending_ || pending_->prepare.epoch == state.promised);
}

LeadershipOutbox Consensus::take_outbox() {
  check_invariants();
  // Until this node is in a cluster, a change of `members` alone must not create a state file. So
  // treat `members` as saved.
  if (!in_group()) saved_.members = state.members;
  if (state != saved_) outbox_.save = saved_ = state;
  outbox_.order = order;
  outbox_.view_changed = std::exchange(view_changed_, false);
  if (change && !change->told_at) change->told_at = last_now;
  return std::exchange(outbox_, {});
}

}  // namespace azimuth
