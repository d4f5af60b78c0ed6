// Connects Consensus with the policies (policies.h), and carries out operators' commands.
//
// A hand-over is a planned switchover from the primary to another member, the successor. The
// primary region is the region that an operator has chosen for the primary and the voters.
#include "health/leadership/leadership.h"

#include <algorithm>
#include <utility>

#include "conf/limits.h"

namespace azimuth {
namespace {

// A switchover gives up on a lagging successor that has applied no write for this long.
constexpr Duration kSuccessorStands = seconds(3);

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
    // A Grant is a member's answer to a lease renewal. A distant member's Grant is already old when
    // it arrives, and its next Grants are more easily lost. So the longer the round trip is, the
    // longer a Grant stays `valid`.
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

bool has_bad_name(const Wish& wish) {
  const bool may_be_empty =
      wish.kind == Wish::Kind::kSwitchOver || wish.kind == Wish::Kind::kResetRegion;
  return wish.node.size() > kNameBytesMax || (wish.node.empty() && !may_be_empty);
}

using policy::not_yet, policy::Objection, policy::refusal;

WishResult result_of(const Wish& wish, const Objection& said) {
  return {wish.id, said.standing == WishStanding::kDone, said.why, said.standing};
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
    event("taken_out", policy::taken_out(core_, pods_).text(), LogLevel::kWarn);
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
  successors_.observe(now);
  if (catch_up_) return catch_up_progress(now);
  const std::optional<policy::Move> move = mover_.wanted_move(now, wished_.has_value());
  if (!move) return;
  if (!move->event.name.empty()) event(move->event.name, move->event.text, move->event.level);
  if (move->cause == policy::Move::Cause::kCutOff) return stand_aside(now, move->event.text);
  // An ordinary hand-over is cancelled if a client's request runs for too long, but an urgent one
  // goes on. A hand-over into a new primary region is urgent: if it were cancelled, the region move
  // would stay half done, with voters in both regions.
  const bool urgent = move->cause == policy::Move::Cause::kUnreached ||
                      policy::is_outside(core_, core_.settings.node);
  Transfer plan{.to = move->to, .urgent = urgent, .cause = move->event.text};
  if (plan.cause.empty()) plan.cause = core_.settings.node + " was outside the primary region";
  if (const std::string obstacle = begin_hand_over(now, plan, move->need); !obstacle.empty())
    event("hand_over_failed", "to " + move->to + ": " + obstacle);
}

void Leadership::membership_progress(Instant now) {
  if (!core_.leads_undisturbed(now) || catch_up_) {
    wished_.reset();  // drop the operator's command; the node that asked will resend it
    return withdraw_change();
  }
  if (members_progress(now)) return;
  readmit(now);
  keep_out_returned(now);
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

void Leadership::on_refused(Instant now, std::vector<std::string> nodes) {
  set_refused(std::move(nodes));
  settle(now);
}

void Leadership::set_preference(Instant now, Preference preference) {
  if (preference.names != core_.settings.prefer.names) mover_.placement.release();
  set_prefer(std::move(preference));
  settle(now);
}

void Leadership::on_copy_wanted(Instant now, std::string_view node, std::uint64_t dataset_bytes) {
  // `node` wants a full resync. Let `tree_` look for a replica near `node` to send the data
  // instead, unless there is no data to copy.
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
                    core_.state.electorate.has(node), known.facts.impaired});
  }
  return told;
}

std::vector<std::pair<std::string, std::string>> Leadership::sources() const {
  std::vector<std::pair<std::string, std::string>> told;
  if (!core_.lead) return told;
  for (const auto& [node, known] : core_.peers) {
    const bool replicates = known.facts.alive && known.grant && known.grant->in_sync;
    if (!replicates || core_.state.electorate.removes(node)) continue;
    const std::string& source = known.grant->source;
    told.emplace_back(node, source.empty() ? core_.settings.node : source);
  }
  return told;
}

// --- operators' commands -------------------------------------------------------------------------
// Handles operators' commands (Wish): policies.h checks them, and Consensus carries them out. A
// request to change members may arrive twice; the leader then repeats its stored answer.

void Leadership::ask(Instant now, const Wish& wish) {
  const bool is_answered_here = core_.lead || core_.view.leader.empty() || has_bad_name(wish) ||
                                wish.kind == Wish::Kind::kForce ||
                                (wish.kind == Wish::Kind::kSwitchOver && core_.in_split());
  Wish forwarded = wish;
  forwarded.is_member = wish.kind == Wish::Kind::kRemove && core_.remembers(wish.node);
  if (wish.gives_up_voters())
    on_loss_wish(now, wish);
  else if (is_answered_here)
    on_wish(now, core_.settings.node, wish);
  else
    send(core_.view.leader, forwarded);
  settle(now);
}

void Leadership::on_wish(Instant now, std::string_view from, const Wish& wish) {
  if (wish.kind == Wish::Kind::kRemove || wish.kind == Wish::Kind::kAdd || wish.is_about_region())
    return on_member_wish(now, from, wish);
  std::string obstacle;
  if (wish.kind == Wish::Kind::kForce)
    obstacle = begin_force(now, wish);
  else if (!core_.lead && !core_.is_self(from))
    obstacle = policy::not_the_primary(core_);  // a forwarded request is not forwarded again
  else if (wish.kind == Wish::Kind::kRestore)
    obstacle = make_way_for_restore(now, std::string(from));
  else
    obstacle = switch_by_hand(now, from, wish);
  answer_wish(from, {wish.id, obstacle.empty(), obstacle});
}

void Leadership::on_result(const WishResult& result) {
  if (result.standing == WishStanding::kTaken) {
    if (restorer_ && restorer_->on_answer(result)) return;
    event(result.accepted ? "wish_accepted" : "wish_refused", result.text);
  }
  add_result(result);
}

void Leadership::answer_wish(std::string_view by, WishResult result) {
  if (core_.is_self(by)) return add_result(std::move(result));
  send(by, std::move(result));
}

// --- commands that move the primary --------------------------------------------------------------

std::string Leadership::why_no_hand_over(Instant now) const {
  if (catch_up_) return "a switchover to " + catch_up_->plan.to + " is under way";
  return policy::why_no_hand_over(core_, now);
}

// Returns why the hand-over cannot begin, or "". An empty `plan.to` means the best successor.
std::string Leadership::begin_hand_over(Instant now, Transfer plan, Need need) {
  // An earlier switchover may still be waiting for its successor to catch up (`catch_up_`). The new
  // request replaces an automatic switchover. It replaces an operator's switchover only if this
  // node is shutting down, because a shutdown cannot wait.
  const bool is_operators = catch_up_ && hands_over_for_;
  if (is_operators && (plan.by_hand || !core_.leaving)) return why_no_hand_over(now);
  const auto [to, obstacle] = successors_.choose(now, plan.to, need);
  if (to.empty()) return obstacle;
  if (is_operators) abandon_catch_up(now, "the primary stops");
  catch_up_.reset();
  plan.named = !plan.to.empty();
  plan.to = to;
  hands_over_for_.reset();
  if (successors_.is_close(to)) {
    hold_writes_for(now, plan);
  } else {
    catch_up_ = CatchUp{std::move(plan), need, now, now + seconds(1)};
    event("successor_catches_up", "writes are slowed until " + to + " has caught up");
  }
  return {};
}

void Leadership::hold_writes_for(Instant now, const Transfer& plan) {
  transfer(now, plan);
  const std::string older = policy::why_too_old(policy::too_old_for(core_, plan.to), plan.to);
  event("hand_over",
        "from " + core_.settings.node + " to " + plan.to + (older.empty() ? "" : "; " + older));
}

void Leadership::catch_up_progress(Instant now) {
  if (core_.is_pledged()) return abandon_catch_up(now, "`azimuth leave` has begun");
  if (catch_up_->need == Need::kWell && !core_.impaired)
    return abandon_catch_up(now, core_.settings.node + " is no longer impaired");
  Transfer& plan = catch_up_->plan;
  const auto [to, obstacle] = successors_.choose(now, plan.named ? plan.to : "", catch_up_->need);
  if (to.empty()) return abandon_catch_up(now, obstacle);
  plan.to = to;
  if (successors_.is_close(to))
    return hold_writes_for(now, std::exchange(catch_up_, std::nullopt)->plan);
  const Duration taken = now - catch_up_->since;
  if (std::min(taken, successors_.stands_still_for(now, to)) >= kSuccessorStands ||
      taken >= milliseconds(kSuccessorCatchUpMsMax))
    return abandon_catch_up(now, to + " did not catch up in time");
  if (!hands_over_for_ || now < catch_up_->tell_at) return;
  catch_up_->tell_at = now + seconds(1);
  answer_wish(hands_over_for_->by, {hands_over_for_->wish.id, true, {}, WishStanding::kNotYet});
}

void Leadership::abandon_catch_up(Instant now, const std::string& reason) {
  const std::string failure = "to " + catch_up_->plan.to + ": " + reason;
  mover_.placement.prolong_pause(now - catch_up_->since);
  catch_up_.reset();
  event("hand_over_failed", failure);
  on_hand_over_failed(failure);
}

std::string Leadership::switch_by_hand(Instant now, std::string_view from, const Wish& wish) {
  const bool under_way = core_.hand_over || catch_up_;
  if (under_way && hands_over_for_ && hands_over_for_->by == from && hands_over_for_->wish == wish)
    return {};
  if (core_.is_self(wish.node) && core_.leading(now) && core_.lead->ready && !core_.hand_over) {
    if (catch_up_) abandon_catch_up(now, "an operator keeps the primary at " + wish.node);
    mover_.placement.pin();
    return {};
  }
  if (core_.known_of(wish.node).facts.impaired && !core_.impaired) {
    return wish.node +
           " is impaired, and would hand over again at once; to move there all the same, set its "
           "cluster.avoid_impaired to false";
  }
  // `by_hand` marks an operator's switchover, after which the new primary ignores cluster.prefer.
  Transfer plan{.to = wish.node, .by_hand = wish.by_hand, .cause = "an operator asked for it"};
  if (!wish.by_hand)
    plan.cause = core_.settings.node + (core_.leaving ? " was stopped" : " was to load a backup");
  std::string obstacle = begin_hand_over(now, std::move(plan));
  if (obstacle.empty()) hands_over_for_ = Wished{wish, std::string(from)};
  return obstacle;
}

// Hands over to `node`. That node has loaded a backup, so it does not need to catch up.
std::string Leadership::make_way_for_restore(Instant now, const std::string& node) {
  if (core_.hand_over && core_.hand_over->restores && core_.hand_over->to == node) return {};
  if (catch_up_) return why_no_hand_over(now);
  if (std::string obstacle = policy::why_not_make_way(core_, now, node); !obstacle.empty())
    return obstacle;
  transfer(now, {.to = node, .named = true, .restores = true, .cause = "a restore"});
  hands_over_for_.reset();
  event("hand_over", "from " + core_.settings.node + " to " + node + ", which has loaded a backup");
  return {};
}

void Leadership::on_hand_over_failed(const std::string& failure) {
  wished_ = std::exchange(hands_over_for_, std::nullopt);
  if (!wished_) return;
  if (wished_->wish.kind == Wish::Kind::kRemove)
    return answer_wished(refusal("the switchover failed, " + failure));
  answer_wish(wished_->by, result_of(wished_->wish, refusal(failure.substr(0, kReasonBytesMax))));
  wished_.reset();
}

std::string Leadership::begin_force(Instant now, const Wish& wish) {
  if (std::string obstacle = policy::why_no_force(core_, pods_, wish.node); !obstacle.empty())
    return obstacle;
  if (!core_.in_group()) {
    const std::string coordinator = policy::founding_coordinator(core_);
    if (core_.is_self(coordinator)) {
      forced_founder_ = wish.node;
      forced_until_ = now + core_.times.patience;
    } else {
      send(coordinator, wish);
    }
  }
  const Duration wait = force(now, wish.node);
  if (wait.ms <= 0) return {};
  // A node that has agreed to `azimuth leave` treats the leader's lease as endless. So do not tell
  // the operator to wait for that lease to expire.
  if (core_.is_pledged()) return policy::why_pledged(core_.state.leader);
  return "a lease may still live for " + std::to_string(wait.ms) + " ms: try again then";
}

// --- commands that change the members ------------------------------------------------------------

void Leadership::on_member_wish(Instant now, std::string_view from, const Wish& wish) {
  const auto answer = [&](const Objection& said) { answer_wish(from, result_of(wish, said)); };
  if (core_.is_self(from) && has_bad_name(wish))
    return answer(
        refusal(wish.is_about_region() ? "no region has such a name" : "no node has such a name"));
  for (const auto& [by, past] : answered_)
    if (by == from && past.id == wish.id) return answer_wish(from, past);
  if (wished_ && wished_->by == from && wished_->wish.id == wish.id) return;
  if (!core_.lead) return answer(not_yet(policy::not_the_primary(core_)));
  if (core_.in_split()) return answer(refusal(std::string(policy::kNotInSplit)));
  if (wish.kind == Wish::Kind::kAwaitMove && core_.leading(now) && core_.lead->ready) {
    const Objection left = policy::move_standing(core_, successors_, now, wish.node);
    return answer({left.standing, left.why.substr(0, kReasonBytesMax)});
  }
  if (std::string busy = why_no_hand_over(now); !busy.empty())
    return answer(not_yet(std::move(busy)));
  if (wished_) return answer(not_yet("the members are being changed: " + wished_->wish.node));
  if (!core_.committed())
    return answer(not_yet("a majority does not know of the last change of voters yet"));
  const Objection flaw = policy::objection_to(core_, successors_, pods_, now, wish);
  if (flaw.standing == WishStanding::kNotYet) return answer(flaw);
  wished_ = Wished{wish, std::string(from)};
  if (!flaw.why.empty()) return answer_wished(flaw);
  withdraw_change();
  if (wish.kind != Wish::Kind::kRemove || !core_.is_self(wish.node)) return;
  // A primary cannot remove itself. It hands over, and the request is resent to the new primary.
  const Transfer plan{.cause = wish.node + " was to be removed"};
  if (const std::string obstacle = begin_hand_over(now, plan, Need::kMustGo); !obstacle.empty()) {
    return answer_wished(refusal(
        core_.settings.node + " is the primary, and no other can take over from it: " + obstacle));
  }
  hands_over_for_ = std::exchange(wished_, std::nullopt);
}

bool Leadership::members_progress(Instant now) {
  if (!wished_) return false;
  if (!wished_->written) {
    if (!core_.may_propose()) return true;
    Objection flaw = policy::objection_to(core_, successors_, pods_, now, wished_->wish);
    if (flaw.why.empty() && core_.change && now >= core_.change->since + core_.times.patience) {
      flaw = refusal("without " + wished_->wish.node +
                     " too few Redises have what was written up to now: try again when all "
                     "members are in sync");
    }
    if (!flaw.why.empty()) {
      withdraw_change();
      if (flaw.standing != WishStanding::kNotYet) answer_wished(flaw);
      wished_.reset();
      return false;
    }
    if (!core_.change) propose(now, policy::electorate_by(core_, wished_->wish));
    wished_->written = complete_change(now);
    if (!wished_->written) return true;
    const bool adds = wished_->wish.kind == Wish::Kind::kAdd;
    record_removals(now, *core_.lead->before, adds ? wished_->wish.node : std::string());
  }
  const bool early =
      defective(Defect::kRemovalAnsweredEarly) || defective(Defect::kTwoVotersAtOnce);
  if (core_.committed() || early) answer_wished({WishStanding::kDone});
  return true;
}

void Leadership::keep_out_returned(Instant now) {
  if (core_.change || !core_.may_propose()) return;
  // A new leader may have missed a `member add`, and listing the node would undo that for good. So
  // wait until the followers have sent their records twice.
  if (now < core_.lead->since + core_.times.lease + core_.times.grace) return;
  std::optional<Electorate> next = policy::with_returned_node(core_);
  if (!next) return;
  propose(now, std::move(*next));
  if (complete_change(now)) record_removals(now, *core_.lead->before, {});
}

void Leadership::answer_wished(const Objection& said) {
  const Wished done = *std::exchange(wished_, std::nullopt);
  const std::string& text = said.why;
  WishResult result = result_of(done.wish, {said.standing, text.substr(0, kReasonBytesMax)});
  if (done.wish.is_about_region()) {
    if (result.accepted) event("primary_region", done.wish.node.empty() ? "none" : done.wish.node);
  } else if (result.accepted) {
    event(done.wish.kind == Wish::Kind::kAdd ? "member_added" : "member_removed", done.wish.node);
  } else if (std::ranges::none_of(answered_,
                                  [&](auto& past) { return past.second.text == text; })) {
    event("member_change_refused", done.wish.node + ": " + text);
  }
  if (answered_.size() >= kWishesMax) answered_.pop_front();
  answered_.emplace_back(done.by, result);
  answer_wish(done.by, std::move(result));
}

// Handles an operator's command to declare voters lost. The caller resubmits the command until it
// gets a final answer. Nothing changes unless the operator has confirmed it and all checks pass.
void Leadership::on_loss_wish(Instant now, const Wish& wish) {
  const auto answer = [&](const Objection& said) { add_result(result_of(wish, said)); };
  if (loss_wish_ == wish.id) {
    if (core_.view.leader_ready && era_of(core_.view.epoch) == core_.era())
      return answer({WishStanding::kDone});
    if (now < loss_granted_at_ + core_.times.patience) return;
    return answer(refusal("the voters are now " + listed(core_.state.electorate.voters) +
                          ", and have no primary yet: " + core_.view.why.text()));
  }
  policy::NodeSet lost;
  Objection flaw = policy::find_lost(core_, pods_, wish.node, lost);
  if (!flaw.why.empty()) return answer(flaw);
  survey_.on_asked(now, probe_all(now));
  Electorate next;
  std::string outlook;
  flaw = survey_.objection_to_loss(now, lost);
  if (flaw.why.empty()) flaw = survey_.choose_survivors(now, next, outlook);
  if (!flaw.why.empty()) return answer(flaw);
  if (wish.kind != Wish::Kind::kLoseConfirmed)
    return answer(refusal(std::string(kNotConfirmed) + outlook));
  event("voters_lost", listed({lost.begin(), lost.end()}) + ". " + outlook);
  loss_wish_ = wish.id;
  loss_granted_at_ = now;
  const Electorate before = core_.state.electorate;
  enter_era(now, next);
  record_removals(now, before, {});
}

}  // namespace azimuth
