#include "health/leadership/leadership.h"

#include <algorithm>
#include <utility>

namespace azimuth {
namespace {

// Collects the input for TunnelTree, which decides which node each replica replicates from.
TreeSight tree_sight(const policy::Core& core, Instant now, bool members_change) {
  TreeSight sight;
  sight.zone = core.settings.zone;
  sight.region = core.settings.region;
  sight.wanted = core.settings.tunnel_tree;
  // Redis's WAIT counts only direct replicas, so the voters that a `quorum` write needs must
  // replicate directly from the primary. Subtract one for the primary's own copy.
  sight.direct_needed = core.quorum_copies() - 1;
  const std::vector<std::string> count = core.counted();
  sight.quiet = core.hand_over || core.change || members_change || !core.committed();
  for (const auto& [node, known] : core.peers) {
    if (!known.facts.member || core.state.electorate.removes(node)) continue;
    TreeNode& each = sight.nodes.emplace_back();
    each.id = node;
    each.zone = known.facts.zone;
    each.region = known.facts.region;
    each.votes = std::ranges::find(count, node) != count.end();
    each.alive = known.facts.alive;
    each.round_trip = known.round_trip.smoothed();
    // A distant member's Grant is already old when it arrives, and its next Grants are more easily
    // lost. So the longer the round trip is, the longer a Grant stays `valid`.
    const Duration valid =
        std::max(core.times.lease + each.round_trip, Duration{5 * each.round_trip.ms});
    if (!known.grant || now - known.heard >= valid) continue;
    const Grant& grant = *known.grant;
    each.heard = true;
    each.able = grant.knows_sources;
    each.in_sync = grant.in_sync;
    each.intact = grant.intact;
    each.leaving = grant.leaving;
    each.copying = grant.copying;
    each.waits = grant.waits;
    each.copies_broken = grant.copies_broken;
    each.offset = grant.offset;
    each.version = grant.source_version;
    each.source = grant.source;
  }
  return sight;
}

}  // namespace

void Leadership::settle(Instant now) {
  lease_progress(now);
  tree_progress(now);
  send_rounds(now);
  move_progress(now);
  hand_over_progress(now);
  finish_restore();
  if (restorer_)
    for (auto& [to, question] : restorer_->take_questions(now)) send(to, std::move(question));
  membership_progress(now);
  election_progress(now);
  for (const Event& each : advice_.take_warnings(now)) event(each.name, each.text, each.level);
  if (core_.removed() && !core_.view.removed)
    event("taken_out", policy::taken_out(core_, pods_), LogLevel::kWarn);
  if (!core_.removed() && core_.view.removed) event("taken_in", core_.settings.node);
  publish(now);
}

void Leadership::on_lead_begins(Instant now, bool by_hand) {
  const std::int64_t lease_ms = core_.times.lease.ms;
  tree_ = TunnelTree(now, {{3 * lease_ms}, {lease_ms / 2}, {10 * lease_ms}, {60 * lease_ms}});
  voter_changes_ = {};
  answered_.clear();
  if (by_hand) mover_.placement.pin();
}

void Leadership::tree_progress(Instant now) {
  if (!core_.leading(now) || !core_.lead->ready || core_.in_split()) return;
  const TreeSight sight = tree_sight(core_, now, wished_.has_value());
  for (const TreeChange& moved : tree_.update(now, sight)) {
    const auto name = [&](const std::string& node) {
      return node.empty() ? core_.settings.node : node;
    };
    event("tunnel_source",
          moved.node + " from " + name(moved.from) + " to " + name(moved.to) + ": " + moved.why);
    ++source_changes_;
    ask_again(now, moved.node);
  }
}

void Leadership::move_progress(Instant now) {
  successors_.note_offset(now);
  const std::optional<policy::Move> move = mover_.wanted_move(now, wished_.has_value());
  if (!move) return;
  if (!move->event.name.empty()) event(move->event.name, move->event.text, move->event.level);
  if (move->cause == policy::Move::Cause::kCutOff) return stand_aside(now, move->event.text);
  if (const std::string obstacle = begin_hand_over(now, {move->to}); !obstacle.empty())
    event("hand_over_failed", "to " + move->to + ": " + obstacle);
}

void Leadership::membership_progress(Instant now) {
  if (!core_.leads_undisturbed(now)) {
    wished_.reset();  // drop the operator's command; the node that asked will resend it
    return withdraw_change();
  }
  if (members_progress(now)) return;
  readmit(now);
  if (!core_.may_propose()) return;
  if (!core_.change) {
    if (auto next = voter_changes_.wanted(core_, now)) propose(now, std::move(*next));
  }
  if (core_.change && voter_changes_.gives_up(core_, now)) withdraw_change();
  complete_change(now);
}

// --- inputs --------------------------------------------------------------------------------------

Leadership::Leadership(LeadershipSettings given, std::optional<GroupState> saved,
                       std::uint64_t boot, Instant now)
    : Consensus(std::move(given), std::move(saved).value_or(GroupState{}), boot, now) {
  start(now);
  settle(now);
}

void Leadership::on_message(Instant now, std::string_view from, const GroupMessage& message,
                            std::uint64_t random) {
  if (!receive(now, from, message, random)) return;
  if (const auto* got = std::get_if<Wish>(&message)) on_wish(now, from, *got);
  if (const auto* got = std::get_if<WishResult>(&message)) on_result(*got);
  if (const auto* got = std::get_if<Unreached>(&message)) successors_.on_unreached(now, from, *got);
  if (const auto* got = std::get_if<ProbeReply>(&message); got && !core_.foreign.contains(from)) {
    survey_.on_reply(now, from, *got);
    if (restorer_) restorer_->on_reply(from, *got);
  }
  settle(now);
}

void Leadership::on_pods(Instant now, PodCount count) {
  if (std::exchange(pods_, count) != count) settle(now);
}

void Leadership::on_reach(Instant now, std::vector<std::string> unreached, bool all_tried) {
  set_ports_tried(all_tried);
  for (auto& [to, report] : successors_.on_reach(std::move(unreached))) send(to, std::move(report));
  settle(now);
}

void Leadership::on_other_key(Instant now, bool heard) {
  if (std::exchange(advice_.hears_other_key, heard) != heard) settle(now);
}

void Leadership::set_preference(Instant now, Preference preference) {
  if (preference.names != core_.settings.prefer.names) mover_.placement.release();
  set_prefer(std::move(preference));
  settle(now);
}

void Leadership::on_copy_wanted(Instant now, std::string_view node, std::uint64_t dataset_bytes) {
  // `node` wants a full copy. Look for a nearer source, unless there is no data to copy.
  if (core_.lead && !core_.redis.empty) tree_.on_copy_wanted(now, node, dataset_bytes);
  settle(now);
}

Outcome Leadership::begin_restore(Instant now) {
  if (std::string obstacle = policy::why_no_restore(core_, now); !obstacle.empty())
    return make_error(ErrorCode::kRefused, Fault::kClient, std::move(obstacle));
  reserve_for_restore();
  restorer_.emplace(core_, ++restores_);
  settle(now);
  return Done{};
}

void Leadership::commit_restore(Instant now, std::string_view replid) {
  if (!restorer_) return;
  note_backup(replid);
  restorer_->on_loaded(now);
  settle(now);
}

void Leadership::end_restore(Instant now) {
  drop_restore();
  restorer_.reset();
  settle(now);
}

// --- outputs -------------------------------------------------------------------------------------

RestoreProgress Leadership::restore_progress(Instant now) const {
  if (restorer_) return restorer_->progress(now);
  return {RestoreProgress::Stage::kFailed, "no restore is under way"};
}

bool Leadership::wants_vote() const {
  const std::string& self = core_.settings.node;
  return policy::is_to_vote(core_, self) ||
         (policy::is_outside(core_, self) && core_.state.electorate.has(self));
}

std::set<std::string> Leadership::copied_elsewhere() const {
  return core_.lead ? tree_.copied_elsewhere() : std::set<std::string>();
}

std::vector<ReplicaProgress> Leadership::replicas() const {
  std::vector<ReplicaProgress> told;
  if (!core_.lead) return told;
  for (const auto& [node, known] : core_.peers) {
    if (!known.grant || !known.grant->has_redis || core_.state.electorate.removes(node)) continue;
    const Grant& grant = *known.grant;
    told.push_back({node, grant.in_sync, grant.intact, grant.offset, known.heard,
                    core_.state.electorate.has(node)});
  }
  return told;
}

std::vector<std::pair<std::string, std::string>> Leadership::sources() const {
  std::vector<std::pair<std::string, std::string>> told;
  if (!core_.lead) return told;
  for (const auto& [node, known] : core_.peers) {
    if (!known.grant || !known.grant->in_sync || core_.state.electorate.removes(node)) continue;
    const std::string& source = known.grant->source;
    told.emplace_back(node, source.empty() ? core_.settings.node : source);
  }
  return told;
}

}  // namespace azimuth
