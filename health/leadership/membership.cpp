// The first ballot of all, and the voters that come, go, or have lost their memory.
#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "conf/pod_name.h"
#include "health/leadership/leadership_machine.h"

namespace azimuth {
namespace {

// A voter whose copy does not get there is given up for now, so that others get their turn.
constexpr std::int64_t kChangeLeases = 10;

}  // namespace

// A pod goes by names and not by a count: new pods that have met only each other found nothing.
std::string Leadership::Machine::wait_for_pods() const {
  const std::string& set = settings.stateful_set;
  const bool by_force = pods.founders == 0 && last_now < bootstrap_forced_until;
  const std::uint32_t founders = by_force ? settings.bootstrap_expect : pods.founders;
  if (founders == 0 && pods.replicas != 0) return "waiting to hear from the other nodes";
  if (founders == 0) {
    return "waiting for Kubernetes to say how many replicas " + set + " has; if this cluster is " +
           "new, AZIMUTH ELECT FORCE " + pod_name(set, 0) + " founds it";
  }
  std::vector<std::string> missing;
  for (std::uint32_t i = 0; i < founders && missing.size() < kVotersMax; ++i) {
    if (!alive(pod_name(set, i))) missing.push_back(pod_name(set, i));
  }
  // Pods that were scaled away before they could be removed still hold their majority.
  for (const auto& [node, known] : peers) {
    if (last_now < bootstrap_forced_until || !known.facts.has_state) continue;
    return node + " is in a cluster and has gone: bring it back. AZIMUTH ELECT FORCE " +
           pod_name(set, 0) + " founds a new one without its data";
  }
  if (missing.empty()) return {};
  return "waiting for " + listed(missing) + ": a new cluster needs all " +
         std::to_string(founders) + " pods of " + set;
}

void Leadership::on_pods(Instant now, PodCount count) {
  if (std::exchange(machine_->pods, count) != count) machine_->settle(now);
}

// Why this node does not hold the first ballot; empty when it should, among `voters`.
std::string Leadership::Machine::bootstrap_obstacle(std::vector<std::string>* voters) const {
  std::vector<std::string> members, witnesses, unready;
  std::size_t count = 0;
  const auto consider = [&](const std::string& node, bool member, bool wants_vote, bool ready) {
    if (member) ++count;
    if (member && !ready) unready.push_back(node);
    if (wants_vote) (member ? members : witnesses).push_back(node);
  };
  consider(settings.node, settings.has_redis, settings.wants_vote, ready_redis());
  for (const auto& [node, known] : peers) {
    const PeerFacts& facts = known.facts;
    if (!facts.alive || (!facts.member && !facts.wants_vote)) continue;
    if (facts.has_state)
      return "this node is new to the cluster (" + node +
             " is in it) and waits to hear from the primary";
    if (settings.bootstrap_expect == 0) continue;
    const std::optional<std::uint32_t> ordinal = pod_ordinal(settings.stateful_set, node);
    if (ordinal && pods.founders != 0 && *ordinal >= pods.founders) continue;
    // Readers and the pods of a further StatefulSet may be there early, only to join.
    const bool apart = !facts.wants_vote || !settings.stateful_set.empty();
    if (apart && !ordinal && facts.member && facts.bootstrap_expect == 0) continue;
    if (!ordinal && facts.member && facts.bootstrap_expect != settings.bootstrap_expect) {
      return "bootstrap_expect is " + std::to_string(settings.bootstrap_expect) + " here and " +
             std::to_string(facts.bootstrap_expect) + " on " + node +
             ": make them equal, the number of members";
    }
    consider(node, facts.member, facts.wants_vote, facts.redis_ready);
  }
  if (settings.bootstrap_expect == 0) {
    return "waiting to hear from a member of the cluster; to found a new one, set bootstrap_expect "
           "to the number of members on each";
  }
  if (!settings.stateful_set.empty()) {
    if (std::string text = wait_for_pods(); !text.empty()) return text;
  } else if (count < settings.bootstrap_expect) {
    const std::size_t more = settings.bootstrap_expect - count;
    std::string text = "waiting for " + std::to_string(more) + " more member" +
                       (more == 1 ? "" : "s") + " (bootstrap_expect is " +
                       std::to_string(settings.bootstrap_expect);
    if (!witnesses.empty()) {
      text += ", and counts members alone; " + listed(witnesses) +
              (witnesses.size() == 1 ? " is a witness" : " are witnesses");
    }
    return text + ")";
  }
  if (!unready.empty()) return "waiting for the Redis of " + listed(unready);
  std::sort(members.begin(), members.end());
  if (members.empty()) return "no member wants a vote";
  if (members.front() != settings.node) return "waiting for " + members.front() + " to elect";
  members.insert(members.end(), witnesses.begin(), witnesses.end());
  if (members.size() > kVotersMax) members.resize(kVotersMax);
  std::sort(members.begin(), members.end());
  *voters = std::move(members);
  return {};
}

void Leadership::Machine::bootstrap_progress(Instant now) {
  if (in_group() || ballot) return;
  std::vector<std::string> voters;
  const std::string obstacle = bootstrap_obstacle(&voters);
  if (!obstacle.empty()) {
    why = obstacle;
    return;
  }
  if (now < next_bootstrap || now < quiet_until || !reach.all_tried) return;
  Ballot asked;
  asked.bootstrap = true;
  if (now < bootstrap_forced_until) asked.forced = bootstrap_forced;
  asked.electorate.version = 1;
  asked.electorate.voters = std::move(voters);
  start_ballot(now, std::move(asked));
}

// A majority of the voters knows the electorate as it is.
bool Leadership::Machine::committed() const {
  const auto knows = std::count_if(
      state.electorate.voters.begin(), state.electorate.voters.end(), [&](const auto& voter) {
        const auto found = peers.find(voter);
        if (is_self(voter)) return true;
        return found != peers.end() && found->second.grant && found->second.grant->granted &&
               found->second.grant->electorate_epoch == state.electorate.epoch &&
               found->second.grant->electorate_version == state.electorate.version;
      });
  return static_cast<std::size_t>(knows) >= state.electorate.majority();
}

// One voter more, or one less.
std::optional<Leadership::Machine::Change> Leadership::Machine::wanted_change(Instant now) const {
  const auto change_by = [&](const std::string& node) {
    Change wanted;
    wanted.node = node;
    wanted.since = now;
    wanted.next = state.electorate;
    wanted.next.epoch = lead->epoch;
    ++wanted.next.version;
    auto& voters = wanted.next.voters;
    if (state.electorate.has(node))
      std::erase(voters, node);
    else
      voters.insert(std::upper_bound(voters.begin(), voters.end(), node), node);
    return wanted;
  };
  const bool full = state.electorate.voters.size() >= kVotersMax;
  std::string again;  // was given up before
  if (is_to_vote(settings.node) && !state.electorate.has(settings.node) && !removed() && !full)
    return change_by(settings.node);  // an operator's choice
  for (const auto& [node, known] : peers) {
    const bool voter = state.electorate.has(node);
    const PeerFacts& facts = known.facts;
    if (is_to_vote(node) == voter || state.electorate.removes(node)) continue;
    if (voter && is_outside(node) ? keeps_vote_for_now(node) : !facts.alive) continue;
    if (voter) {
      // From when it is begun on its copy counts no more: so it must be possible.
      const Change wanted = change_by(node);
      if (!objection_to_voters(now, wanted.next, node).why.empty()) continue;
    } else {
      // `heard` is when it was asked: from another region that is a long round trip ago.
      const Duration lately =
          facts.region == settings.region ? times.renew + times.renew : times.lease;
      const bool heard = known.grant && known.grant->granted && now - known.heard < lately;
      const bool fit =
          !facts.member || (known.grant && known.grant->in_sync && known.grant->intact);
      if (!heard || !fit || full) continue;
    }
    if (!lead->given_up.contains(node)) return change_by(node);
    if (again.empty()) again = node;
  }
  return again.empty() ? std::nullopt : std::optional(change_by(again));
}

// Before an electorate is changed, `quorum` writes are held by as many copies as the next one needs
// (view.quorum_copies says so at once); what was acknowledged earlier must have reached as many.
// Who acknowledges, here or at another node, goes by the view that was in force when Redis's answer
// was read (proxy/base/quorum_count.h): so it is enough that Redis was asked for its offset after
// that.
void Leadership::Machine::membership_progress(Instant now) {
  if (!lead || !leading(now) || !lead->ready || hand_over || in_split()) {
    change.reset();
    wished.reset();  // who wishes it asks again
    return;
  }
  if (members_progress(now)) return;
  readmit(now);
  if (!lead) return;
  if (!committed() && !defective(Defect::kTwoVotersAtOnce)) return;
  if (!change && now >= lead->next_change) change = wanted_change(now);
  if (!change) return;
  const bool late = now >= change->since + Duration{times.ballot.ms * kChangeLeases};
  if (late) {
    lead->next_change = now + times.patience;
    if (!lead->given_up.insert(change->node).second) lead->given_up = {change->node};
  }
  if (late || !(alive(change->node) || is_outside(change->node))) return change.reset();
  if (copies_are_there(now)) write_change(now);
}

bool Leadership::Machine::copies_are_there(Instant now) {
  if (!change->copied_at) {
    if (!change->told_at || redis.asked.at <= *change->told_at) return false;
    change->copied_at = redis.offset;
    change->counted_from = now;
  }
  std::size_t copies = change->next.has(settings.node) ? 1 : 0;
  std::size_t live = copies;
  bool fit = true;
  for (const auto& [node, known] : peers) {
    // An earlier word may be a dead node's last.
    const bool answers = known.grant && known.grant->granted && known.heard > change->counted_from;
    const bool copied = answers && known.grant->has_redis && known.grant->in_sync &&
                        known.grant->offset >= *change->copied_at;
    if (answers && change->next.has(node)) ++live;
    if (copied && change->next.has(node)) ++copies;
    // A new voter has what the others have, or it would make a majority that lacks it.
    if (node == change->node && known.facts.member && change->next.has(node)) fit = copied;
  }
  return fit && copies >= copies_for(change->next) && live >= change->next.majority();
}

void Leadership::Machine::write_change(Instant now) {
  if (change->next.voters != state.electorate.voters) event("voters", listed(change->next.voters));
  lead->before = std::exchange(state.electorate, change->next);
  dirty = true;
  change.reset();
  lead->next_round = now;
}

// A voter, or one that is to become one (again).
bool Leadership::Machine::has_forgotten(std::string_view node, const Peer& known) const {
  if (!known.grant || !known.grant->forgetful) return false;
  return state.electorate.has(node) ||
         (known.facts.alive && is_to_vote(node) && !state.electorate.removes(node));
}

// A forgetful voter may have promised what nobody but the coordinator of that ballot knows. A
// majority without it promises a later epoch, once such ballots are over: then it may vote again.
void Leadership::Machine::readmit(Instant now) {
  Duration longest = times.lease;  // any voter may have held such a ballot
  for (const auto& [node, known] : peers)
    if (known.grant) longest = std::max(longest, {known.grant->lease_ms});
  const Duration readmission = LeaseTimes(longest).readmission;
  std::vector<Peer*> due;
  for (auto& [node, known] : peers) {
    if (!has_forgotten(node, known)) continue;
    if (known.readmitted == known.forgetful_boot) continue;
    if (now - known.heard > times.lease || now < known.forgetful_since + readmission) continue;
    due.push_back(&known);
  }
  if (due.empty()) return;
  // Was this epoch's ballot begun late enough? It excluded those who had forgotten.
  if (std::all_of(due.begin(), due.end(), [&](const Peer* known) {
        return lead->balloted >= known->forgetful_since + readmission;
      })) {
    for (Peer* known : due) known->readmitted = known->forgetful_boot;
    lead->next_round = now;
    return;
  }
  if (now >= may_re_elect_at()) re_elect(now, "a voter has lost its state, and is admitted anew");
}

}  // namespace azimuth
