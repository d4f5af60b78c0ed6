#include "health/leadership/leadership.h"

#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "conf/text.h"
#include "health/leadership/leadership_machine.h"

namespace azimuth {

LeaseTimes::LeaseTimes(Duration length)
    : lease(length),
      grant{length.ms * 11 / 10},
      renew{std::max<std::int64_t>(length.ms / 5, 1)},
      again{std::max<std::int64_t>(length.ms * 6 / 100, 1)},
      ballot(std::max(length, kTimesFloor)),
      grace{length.ms * 4 / 10},
      hearing{ballot.ms * 8 / 10},
      fence_wait{ballot.ms * 3 / 10},
      promotion{ballot.ms * 2},
      rank_step{std::max<std::int64_t>(length.ms / 25, 1)},
      readmission{ballot.ms * 13 / 10},
      patience{ballot.ms * 5},
      split{length.ms * 2},
      claims{length.ms * 6 / 10} {}

Leadership::Machine::Machine(LeadershipSettings given, std::optional<GroupState> saved,
                             std::uint64_t this_boot, Instant now)
    : settings(std::move(given)),
      times(settings.lease),
      boot(this_boot),
      started(now),
      resting_until(now),
      awaits_since(now),
      state(saved.value_or(GroupState{})),
      highest(state.promised),
      last_now(now),
      in_sync_at(now) {
  // One that would be a group of its own first listens whether there is one already.
  if (settings.bootstrap_expect == 1) next_bootstrap = now + times.ballot;
  state.cluster = settings.cluster;
  state.node = settings.node;
  // A crash may have come between the saves of the two files.
  std::erase_if(state.members.committed,
                [&](const VersionRange& range) { return range.last > state.electorate.version; });
  // To lead is to have granted no lease to anybody else: such an epoch may go on.
  if (in_group() && state.leader != settings.node && !defective(Defect::kNoWaitAfterBoot))
    resting_until = now + LeaseTimes(std::max(times.lease, {state.members.lease_ms})).grant;
  if (in_group() && state.leader == settings.node && state.accepted == state.promised &&
      settings.has_redis && !state.forgetful && !removed() && !state.intact_run_id.empty())
    start_leading(now, state.accepted, state.intact_run_id, true);
  settle(now);
}

const Fork* Leadership::Machine::fork_of(std::uint64_t epoch) const {
  const auto found = std::find_if(state.forks.begin(), state.forks.end(),
                                  [&](const Fork& fork) { return fork.epoch == epoch; });
  return found == state.forks.end() ? nullptr : &*found;
}

// None for a stranger: only gossip and the electorate make peers.
Leadership::Machine::Peer* Leadership::Machine::peer(std::string_view node) {
  const auto found = peers.find(node);
  if (found != peers.end()) return &found->second;
  return state.electorate.has(node) ? &peers[std::string(node)] : nullptr;
}

bool Leadership::Machine::alive(std::string_view node) const {
  const auto found = peers.find(node);
  return is_self(node) || (found != peers.end() && found->second.facts.alive);
}

bool Leadership::Machine::hears_majority() const {
  const auto lives = [&](const std::string& voter) { return alive(voter); };
  return std::cmp_greater_equal(std::ranges::count_if(state.electorate.voters, lives),
                                state.electorate.majority());
}

// Epochs say nothing between two groups: whichever went over to the other would lose its data (I5).
// So neither takes anything from the other, until an operator has decided.
bool Leadership::Machine::is_foreign(std::string_view from, std::uint32_t founding) {
  if (founding == 0 || state.founding == 0 || founding == state.founding) {
    if (const auto found = foreign.find(from); found != foreign.end()) foreign.erase(found);
    return false;
  }
  if (foreign.emplace(from).second)
    event("other_group", other_group({std::string(from)}), LogLevel::kWarn);
  return true;
}

std::string Leadership::Machine::other_group(const std::vector<std::string>& nodes) const {
  return listed(nodes) + (nodes.size() == 1 ? " is" : " are") + " of another cluster named " +
         settings.cluster + ", founded apart from the one of " + settings.node +
         ": keep one of them, stop all nodes of the other, and start those with an empty data_dir "
         "and an empty Redis";
}

std::vector<std::string> Leadership::Machine::other_voters(const Electorate& electorate) const {
  std::vector<std::string> others = electorate.voters;
  std::erase(others, settings.node);
  return others;
}

std::vector<std::string> Leadership::Machine::others_asked() const {
  std::vector<std::string> others = other_voters(ballot->electorate);
  const std::string& forced = ballot->forced;
  if (!forced.empty() && !is_self(forced) && !ballot->electorate.has(forced))
    others.push_back(forced);
  return others;
}

void Leadership::Machine::send(std::string_view to, GroupMessage message) {
  sends.push_back({std::string(to), std::move(message)});
}

void Leadership::Machine::event(std::string name, std::string text, LogLevel level) {
  events.push_back({std::move(name), std::move(text), level});
}

Duration Leadership::Machine::jitter(Duration most) {
  random = random * 6364136223846793005U + 1442695040888963407U;
  return {most.ms <= 0 ? 0
                       : static_cast<std::int64_t>((random >> 33U) %
                                                   static_cast<std::uint64_t>(most.ms + 1))};
}

// Whatever came in, everything that may follow from it follows now.
void Leadership::Machine::settle(Instant now) {
  last_now = now;
  if (is_pledged()) held.until = now + times.grant;
  watch_intactness();
  note_rejoined();
  tell_sync();
  answer_pending(now);
  era_progress(now);
  split_progress(now);
  lead_progress(now);
  reach_progress(now);
  region_progress(now);
  placing_progress(now);
  hand_over_progress(now);
  restore_progress(now);
  membership_progress(now);
  memory_progress(now);
  ballot_progress(now);
  search_progress(now);
  bootstrap_progress(now);
  answer_pending(now);  // one's own, if a ballot has just begun
  ballot_progress(now);
  order = wanted_order(now);
  const bool may_spare = order.kind == OrderKind::kFence || order.kind == OrderKind::kLead;
  order.spare = settings.has_redis && may_spare && spares_redis();
  if (stays_out != told_stays_out && !stays_out.empty())
    event("stays_out", stays_out, LogLevel::kWarn);
  told_stays_out = stays_out;
  std::vector<std::string> older;
  if (lead) older = leading(now) && lead->ready ? too_old_for(settings.node) : too_old;
  if (older != too_old && !older.empty())
    event("too_old", why_too_old(older, settings.node), LogLevel::kWarn);
  too_old = std::move(older);
  GroupView seen = present_view(now);
  if (seen == view) return;
  if (seen.removed != view.removed)
    event(seen.removed ? "taken_out" : "taken_in", seen.removed ? taken_out() : settings.node);
  view = std::move(seen);
  view_changed = true;
}

RedisOrder Leadership::Machine::wanted_order(Instant now) {
  using Stage = HandOver::Stage;
  if (!settings.has_redis) return {};
  stays_out.clear();
  if (removed()) return {OrderKind::kFence, std::max(state.promised, state.accepted), {}, {}};
  if (is_restoring() && !(lead && !restore->replid.empty()))
    return {OrderKind::kFence, std::max(state.promised, state.accepted), {}, {}};
  if (lead) {
    if (hand_over && hand_over->stage == Stage::kStanding)
      return {OrderKind::kStand, lead->epoch, {}, {}};
    if (hand_over && hand_over->stage == Stage::kDemoting)
      return {OrderKind::kFollow, highest + 1, hand_over->to, redis.replid};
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

std::vector<std::string> Leadership::Machine::witnesses_of(const Electorate& electorate) const {
  std::vector<std::string> witnesses = electorate.voters;
  std::erase_if(witnesses, [&](const std::string& voter) {
    if (is_self(voter)) return settings.has_redis;
    const auto found = peers.find(voter);
    return !std::ranges::binary_search(state.members.witnesses, voter) &&
           (found == peers.end() || found->second.facts.member);
  });
  return witnesses;
}

std::size_t Leadership::Machine::members_of(const Electorate& electorate) const {
  return electorate.voters.size() - witnesses_of(electorate).size();
}

// The primary's own copy included.
std::size_t Leadership::Machine::copies_for(const Electorate& electorate) const {
  return azimuth::copies_for(electorate, members_of(electorate));
}

// Those that a later election may go by: the same one twice, but while the voters change.
std::pair<const Electorate&, const Electorate&> Leadership::Machine::electorates() const {
  if (change) return {state.electorate, change->next};
  if (lead && lead->before && !committed()) return {*lead->before, state.electorate};
  return {state.electorate, state.electorate};
}

// Of one that leads by force and does not vote, its own copy is none of theirs.
std::size_t Leadership::Machine::copies_beside(const Electorate& electorate) const {
  return copies_for(electorate) + (lead && !electorate.has(settings.node));
}

std::size_t Leadership::Machine::quorum_copies() const {
  const auto& [before, next] = electorates();
  return std::max(copies_beside(before), copies_beside(next));
}

// The voters of both: who comes counts from when a majority knows of it, and who goes no more from
// when that is begun, since what it had acknowledged by then others must have, too, before the
// change is made (copies_are_there). But where one copy is enough who comes counts at once: what is
// given up again needs no acknowledgement then.
std::vector<std::string> Leadership::Machine::counted() const {
  const auto& [before, next] = electorates();
  std::vector<std::string> nodes = next.voters;
  if (copies_beside(before) > 1)
    std::erase_if(nodes, [&, &old = before](const std::string& node) { return !old.has(node); });
  return nodes;
}

bool Leadership::Machine::all_in_sync() const {
  const std::vector<std::string> others = other_voters(state.electorate);
  return std::all_of(others.begin(), others.end(), [&](const std::string& voter) {
    const auto found = peers.find(voter);
    if (found == peers.end() || !found->second.grant) return false;
    return found->second.grant->in_sync || !found->second.grant->has_redis;
  });
}

GroupView Leadership::Machine::present_view(Instant now) const {
  GroupView seen;
  seen.epoch = state.accepted;
  seen.electorate = state.electorate;
  if (lead) {
    seen.leading = leading(now);
    seen.lease_until = lead->lease_until;
    if (seen.leading) seen.leader = settings.node;
    seen.leader_ready = seen.leading && lead->ready;
    seen.handing_over = hand_over.has_value();
    if (hand_over && !hand_over->restores) seen.successor = hand_over->to;
  } else if (follows(now)) {
    seen.leader = state.leader;
    seen.leader_ready = news.ready && fork_of(state.accepted) != nullptr;
  }
  if (!lead && news.epoch == state.accepted) seen.source = news.source;
  if (!lead && defective(Defect::kOwnSource)) seen.source = neighbour();
  if (const Fork* fork = fork_of(state.accepted)) seen.replid = fork->replid;

  seen.quorum_copies = quorum_copies();
  if (lead) seen.counted = counted();
  std::erase_if(seen.counted, [&](const std::string& node) { return is_behind(node); });
  // A split needs a second copy and counts nobody's, so it acknowledges no `quorum` write (I3).
  if (in_split() && !defective(Defect::kQuorumInSplit)) {
    seen.quorum_copies = std::max<std::size_t>(seen.quorum_copies, 2);
    seen.counted.clear();
  }
  // The leader knows better what is being changed.
  if (!lead && news.epoch == state.accepted)
    seen.quorum_copies = std::max(seen.quorum_copies, news.quorum_copies);
  seen.isolated = votes() && !hears_majority();
  seen.removed = removed();
  if (seen.leader.empty())
    seen.why = force_last(reason(now));
  else if (!stays_out.empty())
    seen.why = stays_out;
  else if (lead && !lead->forced_while.empty() && !all_in_sync())
    seen.why = settings.node + " was elected by force; before that: " + lead->forced_while;
  else if (!too_old.empty())
    seen.why = why_too_old(too_old, settings.node);
  std::vector<std::string> strangers;  // that this node counts on
  for (const std::string& node : foreign)
    if (state.electorate.has(node)) strangers.push_back(node);
  if (!strangers.empty()) seen.why += (seen.why.empty() ? "" : "; ") + other_group(strangers);
  if (now < put_back.until) seen.why += (seen.why.empty() ? "" : "; ") + put_back_in_words();
  if (seen.removed) seen.why += (seen.why.empty() ? "" : "; ") + taken_out();
  if (!redis.trouble.empty() && seen.why.find(redis.trouble) == std::string::npos)
    seen.why += (seen.why.empty() ? "" : "; ") + settings.node + ": " + redis.trouble;
  return seen;
}

std::string Leadership::Machine::reason(Instant now) const {
  if (!in_group()) return why.empty() ? "waiting to hear from the other nodes" : why;
  std::vector<std::string> missing;
  for (const std::string& voter : state.electorate.voters)
    if (!alive(voter)) missing.push_back(voter);
  if (state.electorate.voters.size() - missing.size() < state.electorate.majority()) {
    return "no majority of the voters " + listed(state.electorate.voters) + ": no word from " +
           listed(missing) +
           "; if they are lost for good, start empty ones under their names, and then AZIMUTH "
           "ELECT FORCE <node> with the data, or go on without them by `azimuth region lost " +
           joined(missing, " ") + "`";
  }
  std::vector<std::string> forgetful;
  for (const auto& [node, known] : peers) {
    const bool forgot = !known.facts.has_state || known.forgetful;
    if (state.electorate.has(node) && known.facts.alive && forgot) forgetful.push_back(node);
  }
  if (state.electorate.voters.size() - missing.size() - forgetful.size() <
      state.electorate.majority()) {
    return listed(forgetful) +
           " lost the election history, and the others are no majority of the voters " +
           listed(state.electorate.voters) + "; AZIMUTH ELECT FORCE <node> goes on" +
           std::string(kForceCosts);
  }
  if (state.forgetful)
    return "this node has lost its state, and votes again when a leader has admitted it";
  if (!why.empty()) return why;
  if (now < resting_until)
    return "just started: a lease that this node may have granted before runs out first";
  return missing.empty() ? "an election is under way"
                         : "an election is under way; no word from " + listed(missing);
}

std::string Leadership::Machine::force_last(const std::string& text) const {
  if (text.find(kForceCommand) == std::string::npos) return text;
  std::vector<std::string> loading;
  if (redis.is_reading_data()) loading.push_back(settings.node);
  bool is_voter_silent = false;
  for (const std::string& voter : state.electorate.voters) is_voter_silent |= !alive(voter);
  for (const auto& [node, known] : peers) {
    const bool counts = known.facts.alive && !state.electorate.removes(node);
    if (counts && known.facts.redis_loading) loading.push_back(node);
  }
  std::ranges::sort(loading);
  if (hears_other_key && is_voter_silent) {
    return without_force(text) +
           "; datagrams arrive with another cluster key: give all nodes the same cluster.key_file";
  }
  if (loading.empty()) return text;
  return without_force(text) + "; wait until the Redis of " + listed(loading) +
         " has loaded its data";
}

void Leadership::on_other_key(Instant now, bool heard) {
  if (std::exchange(machine_->hears_other_key, heard) != heard) machine_->settle(now);
}

// What is not later than the last settle() was dealt with there.
Instant Leadership::Machine::wakeup() const {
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
    if (lead->refused_since != kNever)
      at(later_of(lead->refused_since + times.fence_wait, may_re_elect_at()));
    if (followed > lead->epoch) at(may_re_elect_at());
    if (change || wished) at(last_now + times.renew);
    if (hand_over) at(last_now + milliseconds(5));
  }
  at(news.valid_until);
  at(next_era_news);
  at(put_back.until);
  if (side.claims_since != kNever && !lead) at(side.next_claim);
  if (pending && !pending->answer) at(pending->since + times.fence_wait);
  if (ballot) {
    at(ballot->next_send);
    for (const auto& [node, when] : ballot->ask_at) at(when);
    at(ballot->winner.empty() ? ballot->since + times.ballot : ballot->announced + times.ballot);
    if (ballot->winner.empty()) {
      at(ballot->since + times.grace);
      at(ballot->since + times.hearing);
    }
  } else if (!lead && votes()) {
    const Instant free = later_of(later_of(held.until, quiet_until), resting_until);
    at(later_of(earlier_of(search.next, search.ballot_at), free));
  }
  if (!in_group()) at(later_of(next_bootstrap, last_now + times.renew));
  return due;
}

Leadership::Leadership(LeadershipSettings settings, std::optional<GroupState> saved,
                       std::uint64_t boot, Instant now)
    : machine_(std::make_unique<Machine>(std::move(settings), std::move(saved), boot, now)) {}
Leadership::~Leadership() = default;

void Leadership::on_tick(Instant now, std::uint64_t random) {
  machine_->random ^= random;
  machine_->settle(now);
}

void Leadership::on_message(Instant now, std::string_view from, const GroupMessage& message,
                            std::uint64_t random) {
  Machine& m = *machine_;
  m.random ^= random;
  if (m.is_self(from) || !m.meets_era(now, from, message)) return;
  struct {
    Machine& m;
    Instant now;
    std::string_view from;
    void operator()(const Renew& got) {
      if (!is_split_epoch(got.epoch)) m.on_renew(now, from, got);
    }
    void operator()(const SplitRenew& got) {
      if (is_split_epoch(got.renew.epoch)) m.on_split_renew(now, from, got.renew);
    }
    void operator()(const Claim& got) { m.on_claim(now, from, got); }
    void operator()(const Unreached& got) { m.on_unreached(now, from, got); }
    void operator()(const AskOffset&) {}
    void operator()(const HasOffset&) {}
    void operator()(const Grant& got) { m.on_grant(now, from, got); }
    void operator()(const Refuse& got) { m.on_refuse(now, from, got); }
    void operator()(const Probe& got) { m.on_probe(now, from, got); }
    void operator()(const ProbeReply& got) { m.on_probe_reply(now, from, got); }
    void operator()(const Prepare& got) { m.on_prepare(now, from, got); }
    void operator()(const Promise& got) { m.on_promise(now, from, got); }
    void operator()(const Reject& got) { m.on_reject(now, from, got); }
    void operator()(const Elected& got) { m.on_elected(now, from, got); }
    void operator()(const BallotOver& got) { m.on_ballot_over(now, from, got); }
    void operator()(const Wish& got) { m.on_wish(now, from, got); }
    void operator()(const WishResult& got) {
      const bool is_first = got.standing == WishStanding::kTaken;
      if (is_first && m.restore && got.id == m.restore->wish) return m.restore->on_answer(got);
      if (is_first) m.event(got.accepted ? "wish_accepted" : "wish_refused", got.text);
      m.results.push_back(got);
    }
    // Copies are counted beside this machine (safe_offset.h).
    void operator()(const TellApplied&) {}
    void operator()(const HasApplied&) {}
    void operator()(const NewEra&) {}  // meets_era() has taken it
  } take{m, now, from};
  std::visit(take, message);
  m.settle(now);
}

void Leadership::on_peer(Instant now, std::string_view node, const PeerFacts& facts) {
  Machine& m = *machine_;
  if (m.is_self(node)) return;
  // What has gone, and never had a say, need not be remembered.
  if (!facts.alive && !facts.member && !m.state.electorate.has(node)) {
    if (const auto found = m.peers.find(node); found != m.peers.end()) m.peers.erase(found);
  } else {
    PeerFacts& known = m.peers[std::string(node)].facts;
    // Nor need one that failed for want of this voter.
    const bool back = facts.alive && (!known.alive || known.boot != facts.boot);
    if (back && m.state.electorate.has(node)) {
      m.search.next = earlier_of(m.search.next, now + m.times.renew);
      m.absent_since.reset();  // its Redis may need as long as any other's
      m.awaits_since = now;
    }
    known = facts;
    m.see(facts.epoch);
  }
  m.settle(now);
}

bool Leadership::knows(std::string_view node) const {
  return machine_->peers.find(node) != machine_->peers.end();
}

void Leadership::on_redis(Instant now, const LocalRedis& facts) {
  Machine& m = *machine_;
  const bool back = facts.alive && !facts.loading && !m.ready_redis();
  m.redis = facts;
  m.redis_seen |= facts.alive;
  // A ballot that failed for want of this Redis need not wait for its turn.
  if (back) m.search.next = earlier_of(m.search.next, now);
  m.settle(now);
}

void Leadership::on_drained(Instant now) {
  machine_->on_drained(now);
  machine_->settle(now);
}

void Leadership::on_followed(Instant now, std::uint64_t epoch) {
  const bool asks_for_era = epoch == era_end(epoch);
  if (epoch <= machine_->followed || (machine_->is_beyond_era(epoch) && !asks_for_era)) return;
  // Two sides that one sidecar hears would outbid each other for ever.
  if (machine_->in_split() && is_split_epoch(epoch)) return machine_->see(epoch);
  machine_->followed = epoch;
  if (!asks_for_era) machine_->see(epoch);
  machine_->settle(now);
}

void Leadership::set_pledge(std::uint64_t epoch) { machine_->pledged_epoch = epoch; }

void Leadership::on_leaving(Instant now) {
  machine_->leaving = true;
  machine_->settle(now);
}

void Leadership::on_rest(Instant now) {
  Machine& m = *machine_;
  const bool whole = m.ready_redis() && m.redis.run_id == m.state.intact_run_id && !m.redis.spared;
  m.end_lead(now, "the node leaves");
  if (whole && m.is_self(m.state.leader) && m.state.rested != m.state.accepted) {
    m.state.rested = m.state.accepted;
    m.dirty = true;
  }
}

void Leadership::ask(Instant now, const Wish& wish) {
  Machine& m = *machine_;
  if (wish.kind != Wish::Kind::kSwitchOver && wish.kind != Wish::Kind::kForce)
    return change_members(now, wish.kind, wish.node, wish.id);
  if (wish.kind == Wish::Kind::kForce || !m.passes_on(wish)) m.on_wish(now, m.settings.node, wish);
  m.settle(now);
}

Outcome Leadership::switch_over(Instant now, std::string_view to) {
  const Wish wish{Wish::Kind::kSwitchOver, ++machine_->next_wish, std::string(to)};
  Outcome outcome = machine_->passes_on(wish) ? Done{} : machine_->switch_by_hand(now, to);
  machine_->settle(now);
  return outcome;
}

Outcome Leadership::force(Instant now, std::string_view node) {
  const Wish wish{Wish::Kind::kForce, ++machine_->next_wish, std::string(node)};
  Outcome outcome = machine_->begin_force(now, wish);
  machine_->settle(now);
  return outcome;
}

void Leadership::change_members(Instant now, Wish::Kind kind, std::string_view node,
                                std::uint64_t id) {
  Machine& m = *machine_;
  const Wish wish{kind, id, std::string(node)};
  const std::string what = wish.is_about_region() ? "region" : "node";
  if (wish.gives_up_voters())
    m.on_loss_wish(now, wish);
  else if ((node.empty() && kind != Wish::Kind::kResetRegion) || node.size() > kNameBytesMax)
    m.results.push_back({id, false, "no " + what + " has such a name", WishStanding::kRefused});
  else if (m.lead)
    m.on_member_wish(now, m.settings.node, wish);
  else if (m.view.leader.empty())
    m.results.push_back({id, false, "there is no primary: " + m.view.why, WishStanding::kNotYet});
  else
    m.send(m.view.leader, wish);
  m.settle(now);
}

Instant Leadership::next_wakeup() const { return machine_->wakeup(); }

LeadershipOutbox Leadership::take_outbox() {
  Machine& m = *machine_;
  LeadershipOutbox out;
  if (std::exchange(m.dirty, false)) out.save = m.state;
  out.sends = std::exchange(m.sends, {});
  out.order = m.order;
  out.view_changed = std::exchange(m.view_changed, false);
  if (m.change && !m.change->told_at) m.change->told_at = m.last_now;
  out.events = std::exchange(m.events, {});
  out.results = std::exchange(m.results, {});
  return out;
}

std::vector<ReplicaProgress> Leadership::replicas() const {
  std::vector<ReplicaProgress> told;
  const Machine& m = *machine_;
  if (!m.lead) return told;
  for (const auto& [node, known] : m.peers) {
    if (!known.grant || !known.grant->has_redis || m.state.electorate.removes(node)) continue;
    const Grant& grant = *known.grant;
    told.push_back({node, grant.in_sync, grant.intact, grant.offset, known.heard,
                    m.state.electorate.has(node)});
  }
  return told;
}

void Leadership::ask_again(Instant now, std::string_view node) {
  Machine& m = *machine_;
  if (m.leading(now) && m.peers.contains(node)) m.send_renew(now, std::string(node));
}

void Leadership::on_source(Instant now, std::uint64_t epoch, std::string_view source) {
  machine_->carried = {epoch, std::string(source)};
  machine_->settle(now);
}

void Leadership::set_tunnel_tree(Instant now, bool wanted) {
  machine_->settings.tunnel_tree = wanted;
  machine_->settle(now);
}

void Leadership::on_copy_wanted(Instant now, std::string_view node, std::uint64_t dataset_bytes) {
  // (A copy of nothing, as when a group begins, is not worth waiting for a nearer source.)
  if (machine_->lead && !machine_->redis.empty) {
    machine_->lead->tree.on_copy_wanted(now, node, dataset_bytes);
  }
  machine_->settle(now);
}

std::set<std::string> Leadership::too_old() const {
  return {machine_->too_old.begin(), machine_->too_old.end()};
}

std::set<std::string> Leadership::copied_elsewhere() const {
  return machine_->lead ? machine_->lead->tree.copied_elsewhere() : std::set<std::string>();
}

std::vector<std::pair<std::string, std::string>> Leadership::sources() const {
  std::vector<std::pair<std::string, std::string>> told;
  const Machine& m = *machine_;
  if (!m.lead) return told;
  for (const auto& [node, known] : m.peers) {
    if (!known.grant || !known.grant->in_sync || m.state.electorate.removes(node)) continue;
    const std::string& source = known.grant->source;
    told.emplace_back(node, source.empty() ? m.settings.node : source);
  }
  return told;
}

std::uint64_t Leadership::source_changes() const { return machine_->source_changes; }
const GroupView& Leadership::view() const { return machine_->view; }
const GroupState& Leadership::state() const { return machine_->state; }

}  // namespace azimuth
