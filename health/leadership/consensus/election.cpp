// Elections. In each attempt (a ballot), one node (the coordinator) asks the voters to promise to
// ignore older epochs. A follower starts a ballot only after a majority has lost the leader too.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "health/base/received_text.h"
#include "health/leadership/consensus/consensus.h"

namespace azimuth {
namespace {

// The pause between ballots grows with each failure in a row, and reaches one lease after
// kBackoffSteps failures. After kVacantAfter failures, the log reports that there is no primary.
constexpr unsigned kBackoffSteps = 10;
constexpr unsigned kVacantAfter = 5;
// How many times a coordinator may retry at once when a rival coordinator blocks its ballot.
constexpr unsigned kAttempts = 3;
// A forced election skips this many epochs and electorate versions, so that no number is used
// twice. The voters may have lost their disks, and with them the highest numbers used so far.
constexpr std::uint64_t kForcedStep = 100;
constexpr Holding kHoldsNothing{.kind = Holding::Kind::kEmpty, .keyless = true};

// Converts a wait of `ms`, which another node has requested, to a Duration capped at `most`.
Duration told_wait(std::uint64_t ms, Duration most) {
  return {static_cast<std::int64_t>(std::min(ms, static_cast<std::uint64_t>(most.ms)))};
}

std::string without_in_words(const Choice& choice) {
  return choice.winner + " is elected without " + listed(choice.absent) +
         ", which may hold later async writes";
}

}  // namespace

bool Consensus::may_search(Instant now) const {
  return votes() && !lead && !ballot_ && now >= may_search_at();
}

// Sends Probes to ask whether the other voters have also lost the leader, and starts a ballot if a
// majority has. A Probe changes no state, so one badly connected node cannot depose the leader.
void Consensus::search_progress(Instant now) {
  if (!may_search(now)) {
    // Drop the Probe replies collected so far. They would be outdated when probing resumes.
    search_.free_at.clear();
    search_.ballot_at = kNever;
    return;
  }
  if (now >= search_.ballot_at) {
    BallotPlan asked;
    for (const auto& [voter, when] : search_.free_at)
      if (when <= now) asked.expected.insert(voter);
    return start_ballot(now, asked);
  }
  if (now < search_.next) return;
  search_.next = now + times.renew;
  const std::vector<std::string> others = other_voters();
  if (others.empty()) return start_ballot(now, {});
  const std::uint64_t released = is_self(state.leader) ? state.accepted : 0;
  for (const std::string& voter : others) send(voter, Probe{state.accepted, released});
}

void Consensus::on_probe_reply(Instant now, std::string_view from, const ProbeReply& reply) {
  const bool is_stranger = is_foreign(from, reply.founding);
  if (!is_stranger) see(std::max(reply.promised, reply.accepted));
  if (Peer* const known = peer(from)) known->forgetful = reply.forgetful;
  // A node of another cluster counts as holding no data, since its position means nothing here.
  const Holding holding =
      reported_.note(now, from, is_stranger ? kHoldsNothing : holding_in(reply));
  if (ballot_ && reply.epoch == ballot_->epoch && !ballot_->has_vote(from)) {
    ballot_->others.insert_or_assign(std::string(from), holding);
    return;
  }
  if (is_stranger) return;
  if (!may_search(now) || reply.epoch != state.accepted || !state.electorate.has(from)) return;
  search_.free_at[std::string(from)] = now + told_wait(reply.busy_ms, times.grant);
  const std::size_t needed = state.electorate.majority() - 1;
  if (search_.free_at.size() < needed || search_.ballot_at != kNever) return;
  std::vector<Instant> free;
  for (const auto& [voter, when] : search_.free_at) free.push_back(when);
  std::ranges::sort(free);
  const Instant majority = needed == 0 ? now : free[needed - 1];
  if (majority > now) {
    // Too many voters still honour the leader's lease. When the lease is due to expire, probe them
    // again rather than start a ballot, because the leader may renew the lease meanwhile.
    search_.next = earlier_of(search_.next, majority);
    return;
  }
  const auto rank = std::ranges::count_if(search_.free_at, [&](auto& entry) {
    return entry.second <= now && entry.first < settings.node;
  });
  search_.ballot_at = now + Duration{times.rank_step.ms * rank} + jitter({times.rank_step.ms / 4});
}

void Consensus::bootstrap_progress(Instant now) {
  if (in_group() || ballot_) return;
  BallotPlan asked{.bootstrap = true};
  asked.electorate.version = 1;
  if (Why obstacle = plan_first_ballot(asked.electorate.voters, asked.forced); !obstacle.empty())
    why = std::move(obstacle);
  else if (now >= next_bootstrap_ && now >= quiet_until_ && all_ports_tried_)
    start_ballot(now, asked);
}

Duration Consensus::force(Instant now, const std::string& node) {
  if (!in_group()) {
    next_bootstrap_ = now;  // create the cluster now; plan_first_ballot() makes `node` the winner
    return {};
  }
  if (const Duration wait = busy(now, settings.node, state.accepted); wait.ms > 0) return wait;
  start_ballot(now, {.forced = node});
  return {};
}

// Starts a ballot for a new epoch. If this node is the leader, it first gives up its lease.
void Consensus::start_ballot(Instant now, const BallotPlan& plan) {
  std::string cause;
  if (!plan.forced.empty())
    cause = ", by force: " + plan.forced;
  else if (!plan.bootstrap && !state.leader.empty() && !is_self(state.leader))
    cause = ", as " + state.leader + " has not renewed its lease";
  end_lead(now, "it calls an election");
  search_ = {};
  ballot_ = Ballot{plan};
  highest_ += ballot_->forced.empty() ? 1 : kForcedStep;
  if (is_split_epoch(highest_)) ++highest_;
  ballot_->epoch = highest_;
  ballot_->begun = ballot_->since = ballot_->next_send = now;
  if (!ballot_->bootstrap) {
    ballot_->electorate = state.electorate;
    ballot_->released = is_self(state.leader) ? state.accepted : 0;
  }
  event("ballot", "for epoch " + std::to_string(ballot_->epoch) + cause);
  promise(now, settings.node,
          {ballot_->epoch, 0, !ballot_->forced.empty(), false, ballot_->electorate});
  send_prepares(now);
}

std::vector<std::string> Consensus::others_asked() const {
  std::vector<std::string> others = ballot_->electorate.voters;
  if (ballot_->names_non_voter()) others.push_back(ballot_->named);
  std::erase(others, settings.node);
  return others;
}

void Consensus::send_prepares(Instant now) {
  const Prepare prepare{ballot_->epoch,     ballot_->released,   !ballot_->forced.empty(),
                        ballot_->bootstrap, ballot_->electorate, state.founding,
                        ballot_->round};
  const bool all = now >= ballot_->next_send;
  if (all) ballot_->next_send = now + times.again;
  for (const std::string& voter : others_asked()) {
    const auto promised = ballot_->promises.find(voter);
    // Keep asking a voter until it has reported its Redis's final position (`told_all`). A voter
    // sends that position as soon as it is known, but only once, and the datagram may be lost.
    const bool told_all = promised != ballot_->promises.end() && !may_show_more(promised->second);
    if (told_all || ballot_->refusers.count(voter) != 0) continue;
    const auto later = ballot_->ask_at.find(voter);
    if (later == ballot_->ask_at.end() ? !all : now < later->second) continue;
    if (later != ballot_->ask_at.end()) ballot_->ask_at.erase(later);
    send(voter, prepare);
  }
  if (!all) return;
  for (const std::string& node : others_to_hear(now))
    send(node, Probe{ballot_->epoch, ballot_->released});
}

// Returns the members that cannot vote in this ballot and have not yet reported their position.
// They may hold data that the voters have lost. The list is empty in a forced ballot, and in a new
// cluster's first ballot.
std::vector<std::string> Consensus::others_to_hear(Instant now) const {
  if (ballot_->bootstrap || !ballot_->forced.empty()) return {};
  std::set<std::string> members;
  if (now < awaits_since_ + kAwaitAbsent && !defective(Defect::kReadersForgotten))
    members.insert(state.members.with_redis.begin(), state.members.with_redis.end());
  for (const auto& [node, known] : peers)
    if (known.facts.alive && known.facts.member) members.insert(node);
  std::erase_if(members, [&](const std::string& node) {
    return ballot_->has_vote(node) || ballot_->electorate.removes(node) ||
           ballot_->others.contains(node);
  });
  return {members.begin(), members.end()};
}

Choice Consensus::choose_winner(Instant now, const std::vector<std::string>& awaited) const {
  const Electorate& electorate = ballot_->electorate;
  // The coordinator itself may have no vote, for example as a leader that was elected by force.
  const Holding own = holding_in(reply_to(now, settings.node, {}));
  Holdings reports = ballot_->others;
  for (const auto& [node, holding] : reported_.known_to(now, settings.node, own))
    if (!ballot_->has_vote(node) && !electorate.removes(node)) reports.try_emplace(node, holding);
  std::vector<Entrant> entrants = list_entrants(electorate, ballot_->promises, std::move(reports),
                                                witnesses_of(electorate), awaited);
  for (Entrant& one : entrants) {
    if (!one.votes) continue;
    one.unreached = unreached_by(one.node).size();
    one.place = rank_of(one.node);
    one.release = is_self(one.node) ? redis.release : known_of(one.node).facts.release;
  }
  return choose({electorate, std::move(entrants), state.forks, ballot_->preferred, ballot_->forced,
                 ballot_->bootstrap, accepted_stake(now),
                 has_asked_all(now) && absence_.may_skip_wait()});
}

// Returns the time at which a ballot that already has a winner stops waiting for further answers.
Instant Consensus::decides_at(bool awaits_non_voters) const {
  // A hand-over's successor (`preferred`) gets more time to promise if it is in another region, or
  // is still saving its promise.
  const std::string& preferred = ballot_->preferred;
  const bool awaited = !preferred.empty() && !ballot_->promises.contains(preferred);
  const bool far = awaited && region_of(preferred) != settings.region;
  const Duration wait = far                 ? times.ballot - times.again
                        : awaits_non_voters ? times.hearing
                                            : times.grace;
  if (last_saving_ <= ballot_->since) return ballot_->since + wait;
  // A slow save has delayed this ballot, so `wait` may have passed before the voters could answer.
  // Keep waiting until no new promise has arrived for `times.grace`.
  const Instant at = later_of(ballot_->since + wait, ballot_->last_promised + times.grace);
  return awaited ? later_of(at, ballot_->preferred_saves_until) : at;
}

void Consensus::ballot_progress(Instant now) {
  if (!ballot_) return;
  if (!ballot_->winner.empty()) {
    // The winner's first Renew ends the ballot. A winner that sends none is presumed dead.
    if (now >= ballot_->announced + times.ballot)
      return fail_ballot(now, {WhyCode::kWinnerSilent, {ballot_->winner}});
    if (now < ballot_->next_send) return;
    ballot_->next_send = now + times.again;
    return send(ballot_->winner, result_of_ballot());
  }
  const Electorate& electorate = ballot_->electorate;
  if (electorate.removes(ballot_->forced))
    return fail_ballot(now, {WhyCode::kWinnerRemoved, {ballot_->forced}});
  std::vector<std::string> unheard = others_to_hear(now);
  const bool any_unheard = !unheard.empty();
  // `rested` means that the last leader stopped cleanly. Data loss is then unlikely, so the ballot
  // gives up on the non-voters sooner.
  const bool rested = std::ranges::any_of(ballot_->promises, [&](const auto& entry) {
    return entry.second.rested && entry.second.known && entry.second.led >= state.accepted;
  });
  if (now >= awaits_since_ + (rested ? times.patience : kAwaitAbsent)) unheard.clear();
  const Choice choice = choose_winner(now, unheard);
  // A non-voter that holds the most data is asked for a promise, so that it can win. That member
  // may be far away, so restart the ballot's timeout with a new round.
  if (!choice.invited.empty() && choice.invited != ballot_->named) {
    ballot_->promises.erase(std::exchange(ballot_->named, choice.invited));
    if (is_self(choice.invited) && pending_ && pending_->answer)
      on_promise(now, settings.node, *pending_->answer);
    return next_round(now);
  }
  // Wait for the non-voters' reports if the winner may lack a `quorum` write (is not `whole`).
  const bool waits = !choice.whole && any_unheard;
  if (!choice.winner.empty()) {
    if (ballot_->restores && !ballot_->promises.at(choice.winner).restored)
      return fail_ballot(now, {WhyCode::kBackupLost, {choice.winner}});
    if (rival_may_know(choice.whole)) return try_again_or_yield(now);
    if ((all_heard() && !waits) || now >= decides_at(waits)) {
      if (!choice.absent.empty()) event("elect_without", without_in_words(choice), LogLevel::kWarn);
      ballot_->keeps_quorum = choice.keeps_quorum;
      return announce(now, choice.winner);
    }
  } else if (hopeless()) {
    return try_again_or_yield(now);
  }
  // If a slow disk has delayed this round, repeat the round on timeout instead of failing.
  if (last_saving_ > ballot_->since)
    return now >= ballot_->since + times.ballot ? next_round(now) : send_prepares(now);
  const bool complete =
      ballot_->promises.size() == electorate.voters.size() + ballot_->names_non_voter();
  const bool more = waits || std::ranges::any_of(ballot_->promises, [&](auto& one) {
                      return may_show_more(one.second);
                    });
  const bool over =
      complete && choice.winner.empty() && (!more || now >= ballot_->since + times.hearing);
  if (over || now >= ballot_->since + times.ballot) return end_without_winner(now, choice);
  send_prepares(now);
}

// Fails the ballot, unless cluster.force_after_ms has passed and every live voter has answered.
void Consensus::end_without_winner(Instant now, Choice choice) {
  // If a voter has promised a rival coordinator, this ballot does not know that voter's position.
  // `choice.why` could then advise the operator to force the election of the wrong node. So keep
  // the previous advice (in `why`), or give none.
  if (!lowest_rival().empty())
    return fail_ballot(now, why.advises_force() ? why : choice.why.advising(Remedy::kNone));
  // A refused node still runs, and may hold the most data. So no timer gives it up as absent.
  if (!refused.empty()) {
    absence_.reset();
    return fail_ballot(now, choice.why);
  }
  absence_.on_failed_ballot(now, choice.stake, !choice.without_absent.empty());
  if (absence_.forces(now) && all_heard()) {
    why = choice.why;
    ballot_->forced = choice.without_absent;
    event("elect_force", "given in advance: " + why.text());
    return announce(now, choice.without_absent);
  }
  if (choice.stake != Stake::kNothing && loading_members().empty()) {
    choice.why.details.resize(2);
    choice.why.details.push_back(choice.lack + absence_.outlook(now));
  }
  fail_ballot(now, choice.why);
}

// Whether every voter has had its chance to promise in this ballot. One that lives but still has
// not promised counts as absent, because its disk may be broken for good.
bool Consensus::has_asked_all(Instant now) const {
  const bool has_asked = all_heard() || now >= ballot_->since + times.hearing;
  return has_asked && lowest_rival().empty() && refused.empty();
}

// A member that loads its data is not absent, so no timer gives it up.
Stake Consensus::accepted_stake(Instant now) const {
  return has_asked_all(now) && loading_members().empty() ? absence_.accepted(now) : Stake::kNothing;
}

// Whether the sender of `promise` may send a second Promise that shows more data. A voter does so
// if its Redis was too busy to report a final position in time. The first Promise then says `alive`
// but not `intact`. A voter whose Redis has restarted sends the same flags, so the result is true
// for that voter too.
bool Consensus::may_show_more(const Promise& promise) const {
  return !ballot_->bootstrap && ballot_->forced.empty() && promise.alive && !promise.intact;
}

// Whether every live voter has answered. The coordinator waits for this even after it has a
// majority, because a slower voter may hold more data.
bool Consensus::all_heard() const {
  return std::ranges::all_of(ballot_->electorate.voters, [&](const std::string& voter) {
    return ballot_->promises.contains(voter) || ballot_->refusers.contains(voter) || !alive(voter);
  });
}

// Whether refusals have put a majority out of reach for this ballot.
bool Consensus::hopeless() const {
  if (ballot_->refusers.empty()) return false;
  const auto possible = std::ranges::count_if(ballot_->electorate.voters, [&](const auto& voter) {
    if (ballot_->refusers.count(voter) != 0) return false;
    if (is_self(voter) || ballot_->promises.count(voter) != 0) return true;
    return ballot_->expected.empty() ? alive(voter) : ballot_->expected.count(voter) != 0;
  });
  return static_cast<std::size_t>(possible) < ballot_->electorate.majority();
}

// The lowest id among the rival coordinators that voters have promised to; empty if there are none.
std::string Consensus::lowest_rival() const {
  std::string lowest;
  for (const auto& [voter, rival] : ballot_->refusers)
    if (!rival.empty() && (lowest.empty() || rival < lowest)) lowest = rival;
  return lowest;
}

// Whether to repeat the ballot although it has a winner. A live voter may have promised this epoch
// to a rival coordinator. That voter may hold more data than the winner, but can answer this node
// only in a later epoch. If the winner surely holds every `quorum` write (`whole`), the ballot is
// repeated at most once.
bool Consensus::rival_may_know(bool whole) const {
  const auto is_asked_again = [&](auto& one) { return !one.second.empty() && alive(one.first); };
  return std::ranges::any_of(ballot_->refusers, is_asked_again) && ballot_->forced.empty() &&
         lowest_rival() > settings.node && ballot_->attempt < (whole ? 1 : kAttempts);
}

// Two coordinators that begin at the same time refuse each other's ballots. To break the tie, the
// one with the lower id retries at once in a later epoch, and the other gives up and waits.
void Consensus::try_again_or_yield(Instant now) {
  const bool first = !ballot_->forced.empty() || lowest_rival() > settings.node;
  if (!first || ballot_->attempt >= kAttempts) {
    if (!first) quiet_until_ = now + times.ballot;
    return fail_ballot(now, {WhyCode::kOtherElection});
  }
  ++ballot_->attempt;
  start_ballot(now, *ballot_);
}

void Consensus::on_promise(Instant now, std::string_view from, const Promise& promise) {
  if (!ballot_ || promise.epoch != ballot_->epoch || !ballot_->winner.empty()) return;
  // Ignore a promise that arrives after the round's timeout. A voter may lose its disk and forget
  // its promise, and readmit() assumes that no ballot counts the promise after that timeout. This
  // node's own promise is exempt: it is given only once, and a restart would end the ballot too.
  const bool is_current = promise.round == ballot_->round && now < ballot_->since + times.ballot;
  if (!is_current && !is_self(from)) return;
  // The sender's data_dir is an old copy if its history of voters contradicts this node's. The
  // sender may then have forgotten later promises. So treat this promise as a refusal.
  if (contradicts(promise.electorate, promise.committed)) {
    if (!ballot_->asks(from)) return;
    ballot_->refusers.insert_or_assign(std::string(from), "");
    // Record the sender as holding no data, so that the ballot does not wait for its position.
    ballot_->others.insert_or_assign(std::string(from), kHoldsNothing);
    return;
  }
  if (!ballot_->bootstrap && adopt(promise.electorate)) {
    ballot_->electorate = state.electorate;
    ballot_->next_send = now;
    std::erase_if(ballot_->promises, [&](const auto& one) { return !ballot_->asks(one.first); });
  }
  if (!ballot_->asks(from)) return;
  ballot_->ask_at.erase(std::string(from));
  ballot_->refusers.erase(std::string(from));
  if (ballot_->promises.insert_or_assign(std::string(from), promise).second)
    ballot_->last_promised = now;
}

void Consensus::on_reject(Instant now, std::string_view from, const Reject& reject) {
  see(reject.promised);
  if (!ballot_ || reject.epoch != ballot_->epoch || !ballot_->winner.empty()) return;
  if (!ballot_->asks(from)) return;
  const std::string voter(from);
  if (reject.reason == RejectReason::kPromised)
    ballot_->refusers[voter] = reject.promised_to;
  else if (reject.reason == RejectReason::kForgetful || reject.reason == RejectReason::kOtherGroup)
    ballot_->refusers[voter] = "";
  else  // the other reasons are temporary
    ballot_->ask_at[voter] = now + told_wait(reject.wait_ms, times.ballot);
}

// The message that announces the winner. Resending it is safe: an epoch's winner never changes.
Elected Consensus::result_of_ballot() const {
  std::uint64_t accepted = 0;
  std::size_t remembering = 0;
  for (const auto& [voter, its] : ballot_->promises) {
    accepted = std::max(accepted, its.accepted);
    if (its.accepted != 0 && ballot_->electorate.has(voter)) ++remembering;
  }
  // Even a forced ballot that fails gives the vote back to nodes that have lost their state. They
  // may have followed any earlier epoch, and a majority that needs them is a result of that force.
  const bool after_force = accepted != 0 && ballot_->epoch >= accepted + kForcedStep;
  const bool needs_blank = remembering < ballot_->electorate.majority();
  const auto unaware = std::ranges::count_if(ballot_->promises, [&](const auto& one) {
    const auto& [voter, its] = one;
    return its.only_quorum && its.accepted == accepted && ballot_->electorate.has(voter);
  });
  const bool only_quorum = !after_force && ballot_->forced.empty() &&
                           std::cmp_greater_equal(unaware, ballot_->electorate.majority());
  return {.epoch = ballot_->epoch,
          .winner = ballot_->winner,
          .forced = !ballot_->forced.empty() || (after_force && needs_blank),
          .electorate = ballot_->electorate,
          .founding = state.founding,
          .by_hand = ballot_->by_hand && ballot_->winner == ballot_->preferred,
          .boot = ballot_->promises.at(ballot_->winner).boot,
          .lossless_from = winner_lacks_nothing() ? ballot_->lossless_from : 0,
          .last_accepted = after_force ? ballot_->epoch - 1 : accepted,
          .keeps_quorum = ballot_->keeps_quorum,
          .only_quorum = only_quorum};
}

void Consensus::announce(Instant now, const std::string& winner) {
  ballot_->winner = winner;
  ballot_->announced = now;
  ballot_->next_send = now + times.again;
  if (ballot_->bootstrap) ballot_->electorate.epoch = ballot_->epoch;
  const Elected elected = result_of_ballot();
  if (is_self(winner) && !still_holds(elected))
    return fail_ballot(now, {WhyCode::kWinnerRestarted, {winner}});
  for (const std::string& voter : others_asked()) send(voter, elected);
  if (!is_self(winner)) return;
  adopt(elected.electorate);
  const Instant balloted = ballot_->begun;
  ballot_.reset();
  become_leader(now, elected);
  lead->balloted = balloted;
  lead_progress(now);
  send_rounds(now);
}

// Whether this node, the winner, still has the data that it was elected for (I5). That is certain
// only if neither the node nor its Redis has restarted since the Promise that won. A restarted node
// answers the same ballot again, but the coordinator may have decided on the first answer. So
// `elected.boot` must be this process's boot id. If the coordinator has sent no boot id, the result
// is accepted only if this node had not promised the epoch before its restart.
bool Consensus::still_holds(const Elected& elected) const {
  const bool is_same_node =
      elected.boot != 0 ? elected.boot == boot_ : elected.epoch > promised_before_start_;
  return is_same_node && pending_ && pending_->answer && pending_->answer->alive &&
         pending_->run_id == redis.run_id;
}

void Consensus::become_leader(Instant now, const Elected& elected) {
  Why awaited = elected.forced ? why : Why{};
  if (elected.forced && state.electorate.epoch != elected.epoch) {
    state.electorate.version += kForcedStep;
    state.members.committed.clear();
  }
  // A blocked `async` pop stays in a Redis that leads on, and may run in the new epoch.
  const bool follows_async = async_use.heard && async_use.own_run_id == redis.run_id;
  async_use = {elected.epoch, follows_async || !settings.expects_only_quorum};
  start_leading(now, elected.epoch, redis.run_id, elected.by_hand);
  lead->forced_while = std::move(awaited);
  lead->lossless_from = elected.lossless_from;
  lead->last_accepted = elected.last_accepted;
  lead->keeps_quorum = elected.keeps_quorum;
  lead->only_quorum = elected.only_quorum;
  lead->forced = elected.forced;
  lead->invited = !elected.forced && !state.electorate.has(settings.node);
}

void Consensus::fail_ballot(Instant now, Why reason) {
  event("ballot_failed", "epoch " + std::to_string(ballot_->epoch) + ": " + worded(reason));
  const BallotOver over{ballot_->epoch, reason.text().substr(0, kReasonBytesMax),
                        encode_reasons(reason)};
  for (const std::string& voter : others_asked()) send(voter, over);
  why = std::move(reason);
  ballots_failed_ = std::min(ballots_failed_ + 1, kBackoffSteps);
  if (ballots_failed_ == kVacantAfter) event("vacant", worded(why), LogLevel::kWarn);
  const Duration step{times.lease.ms / 10};
  const Instant next = now + Duration{step.ms * ballots_failed_} + jitter(step + step);
  search_ = {.next = next};
  if (ballot_->bootstrap) next_bootstrap_ = next;
  ballot_.reset();
}

void Consensus::on_elected(Instant now, std::string_view from, const Elected& elected) {
  if (is_foreign(from, elected.founding)) return;
  see(elected.epoch);
  if (elected.epoch != state.promised || state.promised_to != from) return;
  if (elected.epoch == state.accepted) return;  // late message: this node already began the epoch
  if (!is_self(elected.winner)) {
    quiet_until_ = later_of(quiet_until_, now + times.ballot);
    return;
  }
  // Refuse to lead if this node or its Redis may have restarted since the promise. The
  // coordinator's ballot then times out, and the next ballot compares the members' data again.
  if (!still_holds(elected)) return;
  adopt(elected.electorate);
  if (in_group()) become_leader(now, elected);
}

void Consensus::on_ballot_over(Instant now, std::string_view from, const BallotOver& over) {
  if (over.epoch != state.promised || state.promised_to != from || state.accepted == over.epoch)
    return;
  const Reasons told = received_reasons(over.why_codes, over.why);
  why = told.empty() ? Why{} : *told.begin();
  // This node may coordinate the next ballot, so it too needs recent reports from the non-voters.
  for (const auto& [node, known] : peers) {
    if (known.facts.alive && known.facts.member && !state.electorate.has(node))
      send(node, Probe{state.accepted, 0});
  }
  // The sender's ballot failed. Let this node start its own ballot sooner, but leave the sender
  // time to retry first.
  quiet_until_ = earlier_of(quiet_until_, now + times.renew + times.renew);
}

bool Consensus::adopt(const Electorate& electorate) {
  if (electorate.version == 0 || !electorate.newer_than(state.electorate)) return false;
  // Before joining, this node may have heard of an epoch in a later era (a range of epochs) than
  // the cluster's. Forget that epoch, or this node's next ballot would jump to the later era.
  const std::uint64_t own = std::max(state.promised, electorate.epoch);
  if (!in_group() && era_of(highest_) > era_of(own)) highest_ = own, followed_ = 0;
  const bool is_pod = !settings.stateful_set.empty();
  // `adopted` allows the cluster to overwrite this node's Redis. The end of this function clears
  // the flag for a removed node, unless the node is a pod. A pod that was removed before
  // `stateful_set` was configured has thus lost the flag by mistake. Restore the flag if the pod's
  // Redis was once in the cluster, which `intact_run_id` shows.
  if (is_pod && removed() && !state.intact_run_id.empty()) state.adopted = true;
  state.electorate = electorate;
  // An operator may reuse a removed node's Redis, so forbid the cluster to overwrite it. A pod
  // stays `adopted`, because nothing else uses the pod's volume.
  if (removed() && !is_pod) state.adopted = false;
  return true;
}

}  // namespace azimuth
