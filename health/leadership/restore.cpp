// The policy for restoring a backup: a replica loads the backup, and the primary steps down so that
// this replica is elected. RestoreProgress describes the steps.
#include <algorithm>
#include <utility>

#include "health/leadership/consensus/holding.h"
#include "health/leadership/policies.h"

namespace azimuth::policy {
namespace {

// How long to keep asking the primary to step down, in units of times.patience. That is longer than
// an election takes.
constexpr std::int64_t kRestoreAsks = 2;

}  // namespace

std::string why_no_restore(const Core& core, Instant now) {
  const std::string& node = core.settings.node;
  if (core.restore) return "a restore is under way at " + node;
  if (core.in_split()) return std::string(kNotInSplit);
  if (core.lead) return node + " is the primary";
  if (!core.follows(now)) return "there is no primary: " + core.view.why.text();
  if (!core.votes()) return node + " does not vote";
  if (!core.in_sync()) return node + " is not in sync with the primary";
  return core.redis.trouble.empty() ? "" : node + ": " + core.redis.trouble;
}

std::string why_not_make_way(const Core& core, Instant now, const std::string& node) {
  if (std::string busy = why_no_hand_over(core, now); !busy.empty()) return busy;
  if (core.change) return "the voters are being changed";
  const std::optional<Grant>& grant = core.known_of(node).grant;
  if (!grant || !core.state.electorate.has(node)) return node + " does not vote";
  if (grant->in_sync) return node + " follows the primary";
  // A voter that has lost its saved state may have forgotten a vote that it gave, so its vote is
  // unsafe. A restore uses a forced election, which would count that vote. So refuse the restore
  // while such a voter is alive.
  for (const auto& [voter, each] : core.peers) {
    if (each.facts.alive && core.has_forgotten(voter, each, is_to_vote(core, voter)))
      return voter + " has lost its state, and has not been admitted again";
  }
  return why_too_old(too_old_for(core, node), node);
}

void Restorer::on_loaded(Instant now) {
  next_ask_ = now;
  ask_until_ = now + Duration{core_.times.patience.ms * kRestoreAsks};
}

bool Restorer::on_answer(const WishResult& answer) {
  if (answer.id != wish_) return false;
  agreed_ = agreed_ || answer.accepted;
  refusal_ = answer.text;
  return true;
}

void Restorer::on_reply(std::string_view from, const ProbeReply& reply) {
  if (core_.has_redis(from)) positions_[std::string(from)] = holding_in(reply).at_least;
}

// Returns the requests to send now. Until this node is elected, it asks the primary to step down.
// If it is elected but then replaced as primary, it probes the members to see who has the backup.
Sends Restorer::take_questions(Instant now) {
  if (core_.lead || !core_.follows(now) || now < next_ask_) return {};
  Sends sends;
  if (!core_.is_restoring()) {
    for (const auto& [node, known] : core_.peers)
      if (known.facts.member) sends.push_back({node, Probe{core_.state.accepted, 0}});
  } else if (core_.holds_backup() && now < ask_until_) {
    sends.push_back({core_.state.leader, Wish{Wish::Kind::kRestore, wish_, core_.settings.node}});
  }
  if (!sends.empty()) next_ask_ = now + core_.times.renew;
  return sends;
}

RestoreProgress Restorer::progress(Instant now) const {
  if (!core_.is_restoring()) return spreading(now);
  using Stage = RestoreProgress::Stage;
  if (core_.restore->replid.empty()) {
    if (!core_.view.leader_ready)
      return {Stage::kFailed, "there is no primary: " + core_.view.why.text()};
    const bool fenced =
        core_.redis.done == OrderKind::kFence && core_.redis.done_epoch == core_.order.epoch;
    return {fenced ? Stage::kFenced : Stage::kFencing};
  }
  if (core_.lead) return {Stage::kAsking};
  if (core_.redis.run_id != run_id_ || !core_.redis.alive) {
    return {Stage::kFailed, "the Redis of " + core_.settings.node + " has stopped"};
  }
  // Wait beyond `ask_until_` before reporting a failure. The primary may have agreed just before
  // that deadline, and then still needs time to step down.
  const Duration grace = agreed_ ? core_.settings.hold + core_.times.patience : core_.times.lease;
  if (now < ask_until_ + grace) return {Stage::kAsking};
  if (!refusal_.empty()) return {Stage::kFailed, refusal_};
  if (agreed_) return {Stage::kFailed, "the primary did not step down in time"};
  if (!core_.view.leader_ready)
    return {Stage::kFailed, "there is no primary: " + core_.view.why.text()};
  return {Stage::kFailed, core_.view.leader + " does not answer; it may run an older azimuth"};
}

RestoreProgress Restorer::spreading(Instant now) const {
  using Stage = RestoreProgress::Stage;
  const GroupView& view = core_.view;
  if (view.leader_ready && core_.fork_of(core_.restore->epoch) == nullptr) {
    return {Stage::kFailed, view.leader + " was elected meanwhile, and may have the old data"};
  }
  RestoreProgress spread{Stage::kSpreading, {}, {core_.settings.node}};
  const bool leads = core_.leading(now);
  if (!leads && !view.leader_ready) return spread;
  if (!holds(now, core_.settings.node)) std::swap(spread.holders, spread.lacking);
  bool awaited = false;
  for (const auto& [node, known] : core_.peers) {
    if (!known.facts.member || core_.state.electorate.removes(node)) continue;
    const bool has = holds(now, node);
    (has ? spread.holders : spread.lacking).push_back(node);
    if (has || !known.facts.alive) continue;
    awaited = true;
    spread.copying |= leads ? known.grant && (known.grant->copying || known.grant->waits)
                            : known.facts.redis_loading;
  }
  std::ranges::sort(spread.holders);
  // Count copies as quorum_copies() does: the voters, and the leader even if it has no vote.
  const auto copies = std::ranges::count_if(spread.holders, [&](const std::string& node) {
    return core_.state.electorate.has(node) || (core_.lead && core_.is_self(node));
  });
  spread.durable = std::cmp_greater_equal(copies, core_.quorum_copies());
  if (!awaited && spread.durable) spread.stage = Stage::kDone;
  return spread;
}

// Whether `node` is known to hold the backup. After a restore, fork_of() finds only the epochs
// since that restore. So a node has the backup if its position is in one of those epochs.
bool Restorer::holds(Instant now, const std::string& node) const {
  if (node == core_.view.leader) return true;
  if (core_.is_self(node))
    return core_.ready_redis() &&
           core_.fork_of(core_.own_position().value_or(Position{}).epoch) != nullptr;
  if (!core_.alive(node)) return false;  // a dead node may have lost its data since it answered
  if (core_.leading(now)) {
    const std::optional<Grant>& grant = core_.peers.at(node).grant;
    return grant && grant->in_sync && grant->intact;
  }
  const auto told = positions_.find(node);
  return told != positions_.end() && core_.fork_of(told->second.epoch) != nullptr;
}

}  // namespace azimuth::policy
