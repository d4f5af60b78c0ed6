// The loss of a leader is confirmed by a majority before anybody's promise is asked for; then one
// coordinator at a time holds a ballot.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "health/leadership/leadership_machine.h"

namespace azimuth {
namespace {

// Ballots that fail in a row wait longer and longer, up to a lease; after a few the group is said
// to be vacant.
constexpr unsigned kBackoffSteps = 10;
constexpr unsigned kVacantAfter = 5;
// Against rivals, before it waits as if it had none.
constexpr unsigned kAttempts = 3;
// With the disks of a majority, epochs and versions of the electorate may have been forgotten. An
// election by force goes this far beyond them.
constexpr std::uint64_t kForcedStep = 100;
// How long an absent member without a vote may hold up an election.
constexpr Duration kAwaitNonVoters = seconds(60);

}  // namespace

bool Leadership::Machine::may_search(Instant now) const {
  return votes() && !lead && !ballot &&
         now >= later_of(later_of(held.until, quiet_until), resting_until);
}

// Asks the others whether they too have lost the leader. It changes nothing, so that one node that
// hears badly does not unseat anybody.
void Leadership::Machine::search_progress(Instant now) {
  if (!may_search(now)) {
    // What the others said is of another moment by the time it matters.
    search.free_at.clear();
    search.ballot_at = kNever;
    return;
  }
  if (now >= search.ballot_at) {
    Ballot asked;
    for (const auto& [voter, when] : search.free_at)
      if (when <= now) asked.expected.insert(voter);
    return start_ballot(now, std::move(asked));
  }
  if (now < search.next) return;
  search.next = now + times.renew;
  const std::vector<std::string> others = other_voters(state.electorate);
  if (others.empty()) return start_ballot(now, {});
  const std::uint64_t released = is_self(state.leader) ? state.accepted : 0;
  for (const std::string& voter : others) send(voter, Probe{state.accepted, released});
}

void Leadership::Machine::on_probe_reply(Instant now, std::string_view from,
                                         const ProbeReply& reply) {
  const bool other_group = is_foreign(from, reply.founding);
  if (!other_group) see(std::max(reply.promised, reply.accepted));
  if (Peer* const known = peer(from)) known->forgetful = reply.forgetful;
  if (!other_group && now <= survey.asked + times.lease && peers.contains(from))
    survey.answers.insert_or_assign(std::string(from), Surveyed{reply, now});
  if (ballot && reply.epoch == ballot->epoch && !ballot->has_vote(from)) {
    // (Where another group is says nothing here.)
    const Holding holding{reply.position, reply.unplaced, reply.restarted, reply.at_least};
    ballot->others.insert_or_assign(std::string(from), other_group ? Holding{} : holding);
    return;
  }
  if (other_group) return;
  if (!may_search(now) || reply.epoch != state.accepted || !state.electorate.has(from)) return;
  search.free_at.insert_or_assign(
      std::string(from), now + Duration{static_cast<std::int64_t>(std::min<std::uint64_t>(
                                   reply.busy_ms, static_cast<std::uint64_t>(times.grant.ms)))});
  const std::size_t needed = state.electorate.majority() - 1;
  if (search.free_at.size() < needed || search.ballot_at != kNever) return;
  std::vector<Instant> free;
  for (const auto& [voter, when] : search.free_at) free.push_back(when);
  std::sort(free.begin(), free.end());
  const Instant majority = needed == 0 ? now : free[needed - 1];
  if (majority > now) {
    // They will be free then, if nobody renews: ask again at that moment.
    search.next = earlier_of(search.next, majority);
    return;
  }
  const auto rank = std::count_if(search.free_at.begin(), search.free_at.end(), [&](auto& entry) {
    return entry.second <= now && entry.first < settings.node;
  });
  search.ballot_at = now + Duration{times.rank_step.ms * rank} + jitter({times.rank_step.ms / 4});
}

// `asked` says what kind of ballot. A leader gives up its lease by holding one.
void Leadership::Machine::start_ballot(Instant now, Ballot asked) {
  const bool primary_is_silent =
      !asked.bootstrap && !state.leader.empty() && !is_self(state.leader);
  const std::string cause = !asked.forced.empty() ? ", by force: " + asked.forced
                            : primary_is_silent
                                ? ", as " + state.leader + " has not renewed its lease"
                                : "";
  end_lead(now, "holds a ballot");
  search = {};
  ballot = std::move(asked);
  highest += ballot->forced.empty() ? 1 : kForcedStep;
  if (is_split_epoch(highest)) ++highest;
  ballot->epoch = highest;
  ballot->since = ballot->next_send = now;
  if (!ballot->bootstrap) {
    ballot->electorate = state.electorate;
    ballot->released = is_self(state.leader) ? state.accepted : 0;
  }
  event("ballot", "for epoch " + std::to_string(ballot->epoch) + cause);
  Prepare own;
  own.epoch = ballot->epoch;
  own.electorate = ballot->electorate;
  own.forced = !ballot->forced.empty();
  promise(now, settings.node, own);
  send_prepares(now);
}

void Leadership::Machine::send_prepares(Instant now) {
  Prepare prepare;
  prepare.epoch = ballot->epoch;
  prepare.released = ballot->released;
  prepare.forced = !ballot->forced.empty();
  prepare.bootstrap = ballot->bootstrap;
  prepare.electorate = ballot->electorate;
  prepare.founding = state.founding;
  const bool all = now >= ballot->next_send;
  if (all) ballot->next_send = now + times.again;
  for (const std::string& voter : others_asked()) {
    const auto promised = ballot->promises.find(voter);
    // What a Redis shows late is told once, and may be lost.
    const bool told_all = promised != ballot->promises.end() && !may_show_more(promised->second);
    if (told_all || ballot->refusers.count(voter) != 0) continue;
    const auto later = ballot->ask_at.find(voter);
    if (later == ballot->ask_at.end() ? !all : now < later->second) continue;
    if (later != ballot->ask_at.end()) ballot->ask_at.erase(later);
    send(voter, prepare);
  }
  if (!all) return;
  for (const std::string& node : others_to_hear(now))
    send(node, Probe{ballot->epoch, ballot->released});
}

// Members without a vote, or without their state: what they hold matters where the voters have lost
// theirs, and nothing but what they say of it. (Of the first ballot it is known that no history is
// the group's.)
std::vector<std::string> Leadership::Machine::others_to_hear(Instant now) const {
  if (ballot->bootstrap || !ballot->forced.empty()) return {};
  std::set<std::string> members;
  if (now < awaits_since + kAwaitNonVoters && !defective(Defect::kReadersForgotten))
    members.insert(state.members.with_redis.begin(), state.members.with_redis.end());
  for (const auto& [node, known] : peers)
    if (known.facts.alive && known.facts.member) members.insert(node);
  std::erase_if(members, [&](const std::string& node) {
    return ballot->has_vote(node) || ballot->electorate.removes(node) ||
           ballot->others.contains(node);
  });
  return {members.begin(), members.end()};
}

void Leadership::Machine::ballot_progress(Instant now) {
  if (!ballot) return;
  if (!ballot->winner.empty()) {
    // The winner's first Renew ends the ballot; without one it is taken for dead.
    if (now >= ballot->announced + times.ballot)
      return fail_ballot(now, ballot->winner + " was elected and has not taken over");
    if (now < ballot->next_send) return;
    ballot->next_send = now + times.again;
    send(ballot->winner, result_of_ballot());
    return;
  }
  const Electorate& electorate = ballot->electorate;
  if (electorate.removes(ballot->forced))
    return fail_ballot(now, ballot->forced + " was taken out of the cluster");
  std::vector<std::string> unheard = others_to_hear(now);
  const bool any_unheard = !unheard.empty();
  // After an orderly stop a loss is unlikely, so only those that run are given the time to answer.
  const bool rested = std::ranges::any_of(ballot->promises, [&](const auto& entry) {
    return entry.second.rested && entry.second.known && entry.second.led >= state.accepted;
  });
  if (now >= awaits_since + (rested ? times.patience : kAwaitNonVoters)) unheard.clear();
  const Choice choice =
      choose({electorate, ballot->promises, state.forks, ballot->preferred, ballot->forced,
              ballot->bootstrap, ballot->others, witnesses_of(electorate), place_ranks(electorate),
              unreached_counts(electorate), std::move(unheard)});
  // Members without a vote have a say where the voters have lost what they held.
  const bool waits = !choice.whole && any_unheard;
  // So has the successor of a hand-over, whose promise may have to cross an ocean.
  const bool far = !ballot->preferred.empty() && region_of(ballot->preferred) != settings.region &&
                   !ballot->promises.contains(ballot->preferred);
  const Duration wait = far ? times.ballot - times.again : waits ? times.hearing : times.grace;
  const Instant latest = ballot->since + wait;
  if (!choice.winner.empty()) {
    if (ballot->restores && !ballot->promises.at(choice.winner).restored)
      return fail_ballot(now, choice.winner + " no longer holds the backup");
    if (rival_may_know(choice.whole)) return try_again_or_yield(now);
    if ((all_heard() && !waits) || now >= latest) return announce(now, choice.winner);
  } else if (hopeless()) {
    return try_again_or_yield(now);
  }
  const bool one_more = !ballot->forced.empty() && !electorate.has(ballot->forced);
  const bool complete = ballot->promises.size() == electorate.voters.size() + one_more;
  const bool more = waits || std::any_of(ballot->promises.begin(), ballot->promises.end(),
                                         [&](auto& one) { return may_show_more(one.second); });
  const bool over =
      complete && choice.winner.empty() && (!more || now >= ballot->since + times.hearing);
  if (over || now >= ballot->since + times.ballot) {
    if (gives_up_absent(now, choice)) {
      why = choice.why;
      ballot->forced = choice.without_absent;
      event("elect_force", "given in advance: " + why);
      return announce(now, choice.without_absent);
    }
    // Who has promised a rival is not away and may hold most, so this ballot gives no new advice.
    const bool has_advice = why.find(kForceCommand) != std::string::npos;
    if (has_rival()) return fail_ballot(now, has_advice ? why : without_force(choice.why));
    return fail_ballot(now, choice.why);
  }
  send_prepares(now);
}

// An operator's word, given in advance (`force_after`), for what this very ballot has found.
// Whoever lives is still to say what it has.
bool Leadership::Machine::gives_up_absent(Instant now, const Choice& choice) {
  if (choice.without_absent.empty()) {
    absent_since.reset();
    return false;
  }
  if (!absent_since) absent_since = now;
  return settings.force_after.ms > 0 && now >= *absent_since + settings.force_after &&
         !has_rival() && all_heard();
}

// A Redis under load may take longer to show where it ended than its node waits to promise. (One
// that has restarted never will; nobody can tell from here.)
bool Leadership::Machine::may_show_more(const Promise& promise) const {
  return !ballot->bootstrap && ballot->forced.empty() && promise.alive && !promise.intact;
}

// Those who live may know of more than a majority does.
bool Leadership::Machine::all_heard() const {
  const auto& voters = ballot->electorate.voters;
  return std::all_of(voters.begin(), voters.end(), [&](const std::string& voter) {
    return ballot->promises.count(voter) != 0 || ballot->refusers.count(voter) != 0 ||
           !alive(voter);
  });
}

// Somebody has refused, and those who are known to be there make no majority.
bool Leadership::Machine::hopeless() const {
  if (ballot->refusers.empty()) return false;
  const auto& voters = ballot->electorate.voters;
  const auto possible = std::count_if(voters.begin(), voters.end(), [&](const std::string& voter) {
    if (ballot->refusers.count(voter) != 0) return false;
    if (is_self(voter) || ballot->promises.count(voter) != 0) return true;
    return ballot->expected.empty() ? alive(voter) : ballot->expected.count(voter) != 0;
  });
  return static_cast<std::size_t>(possible) < ballot->electorate.majority();
}

// Whether this coordinator goes in front of all who hold, or have promised, another ballot. (Others
// refuse for another reason, and are no rivals.)
bool Leadership::Machine::is_first() const {
  return std::all_of(ballot->refusers.begin(), ballot->refusers.end(), [&](const auto& refuser) {
    return refuser.second.empty() || refuser.second > settings.node;
  });
}

bool Leadership::Machine::has_rival() const {
  return std::any_of(ballot->refusers.begin(), ballot->refusers.end(),
                     [](const auto& refuser) { return !refuser.second.empty(); });
}

// There is a majority without those who have promised a rival; but one of them may have what nobody
// else has, and says so when it is asked in a later epoch: once, where a majority is `whole` and it
// can only be what no quorum has. An operator's word waits for nobody.
bool Leadership::Machine::rival_may_know(bool whole) const {
  const bool there = std::any_of(
      ballot->refusers.begin(), ballot->refusers.end(),
      [&](const auto& refuser) { return !refuser.second.empty() && alive(refuser.first); });
  return there && ballot->forced.empty() && is_first() && ballot->attempt < (whole ? 1 : kAttempts);
}

// Two coordinators that began at one moment refuse each other: the lower id goes on at once, with a
// later epoch, and the other leaves it the time.
void Leadership::Machine::try_again_or_yield(Instant now) {
  const bool first = !ballot->forced.empty() || (has_rival() && is_first());
  if (!first || ballot->attempt >= kAttempts) {
    if (!first) quiet_until = now + times.ballot;
    return fail_ballot(now, "another ballot is under way");
  }
  Ballot again;
  again.bootstrap = ballot->bootstrap;
  if (again.bootstrap) again.electorate = ballot->electorate;
  again.preferred = ballot->preferred;
  again.forced = ballot->forced;
  again.restores = ballot->restores;
  again.by_hand = ballot->by_hand;
  again.expected = ballot->expected;
  again.attempt = ballot->attempt + 1;
  start_ballot(now, std::move(again));
}

void Leadership::Machine::on_promise(Instant now, std::string_view from, const Promise& promise) {
  if (!ballot || promise.epoch != ballot->epoch || !ballot->winner.empty()) return;
  // Late answers are to a ballot that may have been taken for dead.
  if (now >= ballot->since + times.ballot) return;
  // Its disk was put back in time, so it knows neither the voters nor its own promises.
  if (contradicts(promise.electorate, promise.committed)) {
    if (!ballot->asks(from)) return;
    ballot->refusers.insert_or_assign(std::string(from), "");
    ballot->others.insert_or_assign(std::string(from), Holding{});  // its position says nothing
    return;
  }
  if (!ballot->bootstrap && adopt(promise.electorate)) {
    ballot->electorate = state.electorate;
    ballot->next_send = now;
    std::erase_if(ballot->promises, [&](const auto& one) { return !ballot->asks(one.first); });
  }
  if (!ballot->asks(from)) return;
  ballot->ask_at.erase(std::string(from));
  ballot->refusers.erase(std::string(from));
  ballot->promises.insert_or_assign(std::string(from), promise);
}

void Leadership::Machine::on_reject(Instant now, std::string_view from, const Reject& reject) {
  see(reject.promised);
  if (!ballot || reject.epoch != ballot->epoch || !ballot->winner.empty()) return;
  if (!ballot->asks(from)) return;
  switch (reject.reason) {
    case RejectReason::kPromised:
    case RejectReason::kForgetful:
    case RejectReason::kOtherGroup:
      ballot->refusers.insert_or_assign(
          std::string(from), reject.reason == RejectReason::kPromised ? reject.promised_to : "");
      break;
    case RejectReason::kLease:
    case RejectReason::kWaiting:
    case RejectReason::kNotReady:
      ballot->ask_at.insert_or_assign(
          std::string(from),
          now + Duration{static_cast<std::int64_t>(std::min<std::uint64_t>(
                    reject.wait_ms, static_cast<std::uint64_t>(times.ballot.ms)))});
      break;
  }
}

// The choice of an epoch is made once.
Elected Leadership::Machine::result_of_ballot() const {
  return {ballot->epoch,           ballot->winner,
          !ballot->forced.empty(), ballot->electorate,
          state.founding,          ballot->by_hand && ballot->winner == ballot->preferred};
}

void Leadership::Machine::announce(Instant now, const std::string& winner) {
  ballot->winner = winner;
  ballot->announced = now;
  ballot->next_send = now + times.again;
  if (ballot->bootstrap) ballot->electorate.epoch = ballot->epoch;
  const Elected elected = result_of_ballot();
  for (const std::string& voter : others_asked()) send(voter, elected);
  if (!is_self(winner)) return;
  adopt(elected.electorate);
  const std::string run_id = pending ? pending->run_id : redis.run_id;
  const Instant balloted = ballot->since;
  ballot.reset();
  take_over(now, elected, run_id);
  lead->balloted = balloted;
  lead_progress(now);
}

void Leadership::Machine::take_over(Instant now, const Elected& elected, std::string run_id) {
  const std::string awaited = elected.forced ? why : "";
  if (elected.forced && state.electorate.epoch != elected.epoch) {
    state.electorate.version += kForcedStep;
    state.members.committed.clear();
  }
  start_leading(now, elected.epoch, std::move(run_id), false);
  lead->forced_while = awaited.substr(0, awaited.find(';'));
}

void Leadership::Machine::fail_ballot(Instant now, std::string reason) {
  event("ballot_failed", "epoch " + std::to_string(ballot->epoch) + ": " + force_last(reason));
  for (const std::string& voter : others_asked())
    send(voter, BallotOver{ballot->epoch, reason.substr(0, kReasonBytesMax)});
  why = std::move(reason);
  const bool bootstrap = ballot->bootstrap;
  ballot.reset();
  ballots_failed = std::min(ballots_failed + 1, kBackoffSteps);
  if (ballots_failed == kVacantAfter) event("vacant", force_last(why));
  const Duration step{times.lease.ms / 10};
  const Instant next = now + Duration{step.ms * ballots_failed} + jitter(step + step);
  search = {};
  search.next = next;
  if (bootstrap) next_bootstrap = next;
}

void Leadership::Machine::on_elected(Instant now, std::string_view from, const Elected& elected) {
  if (is_foreign(from, elected.founding)) return;
  see(elected.epoch);
  if (elected.epoch != state.promised || state.promised_to != from) return;
  if (elected.epoch == state.accepted) return;  // led, or followed, already
  if (!is_self(elected.winner)) {
    quiet_until = later_of(quiet_until, now + times.ballot);
    return;
  }
  adopt(elected.electorate);
  if (!in_group() || !settings.has_redis) return;
  const std::string run_id = pending && pending->answer ? pending->run_id : std::string();
  if (run_id.empty()) return;  // this process has shown nothing that it could have won with
  if (elected.by_hand) placement.pin();
  take_over(now, elected, run_id);
}

void Leadership::Machine::on_ballot_over(Instant now, std::string_view from,
                                         const BallotOver& over) {
  if (over.epoch != state.promised || state.promised_to != from || state.accepted == over.epoch)
    return;
  why = over.why;
  // The same coordinator tries again first, unless it has gone.
  quiet_until = earlier_of(quiet_until, now + times.renew + times.renew);
}

bool Leadership::Machine::adopt(const Electorate& electorate) {
  if (electorate.version == 0 || !electorate.newer_than(state.electorate)) return false;
  // Until it is in a group, a node goes by all that it hears, of whatever era.
  const std::uint64_t own = std::max(state.promised, electorate.epoch);
  if (!in_group() && era_of(highest) > era_of(own)) highest = own, followed = 0;
  const bool is_pod = !settings.stateful_set.empty();
  // A pod may have been removed before it had that setting.
  if (is_pod && removed() && !state.intact_run_id.empty()) state.adopted = true;
  state.electorate = electorate;
  // Its Redis may be put to another use meanwhile. A pod's volume only waits for that pod.
  if (removed() && !is_pod) state.adopted = false;
  dirty = true;
  return true;
}

}  // namespace azimuth
