// The functions of Group that start operations, such as a switchover, a takeover or a restore.
#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "conf/defects.h"
#include "conf/split_epoch.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/group/group.h"

namespace azimuth {
namespace {

struct WishRow {
  Wish::Kind wish;
  OperationKind kind;
  const char *asked, *refused;  // the names of the log events for a request and for its refusal
};

constexpr auto kWishEventNames = std::to_array<WishRow>({
    {Wish::Kind::kSwitchOver, OperationKind::kSwitchOver, "switchover", "switchover_refused"},
    {Wish::Kind::kForce, OperationKind::kForce, "elect_force", "elect_force_refused"},
    {Wish::Kind::kRemove, OperationKind::kMemberChange, "member_remove", "member_remove_refused"},
    {Wish::Kind::kAdd, OperationKind::kMemberChange, "member_add", "member_add_refused"},
    {Wish::Kind::kLose, OperationKind::kMemberChange, "region_lost", "region_lost_refused"},
    {Wish::Kind::kLoseConfirmed, OperationKind::kMemberChange, "region_lost",
     "region_lost_refused"},
    {Wish::Kind::kMove, OperationKind::kRegionMove, "region_move", "region_move_refused"},
    {Wish::Kind::kMoveToFewer, OperationKind::kRegionMove, "region_move", "region_move_refused"},
    {Wish::Kind::kResetRegion, OperationKind::kRegionMove, "region_reset", "region_reset_refused"},
});

const WishRow& row_of(Wish::Kind kind) {
  const auto* const row = std::ranges::find(kWishEventNames, kind, &WishRow::wish);
  AZIMUTH_CHECK(row != kWishEventNames.end());
  return *row;
}

}  // namespace

Operations::Answer logged_wish(const Wish& wish, Operations::Answer answer) {
  const WishRow& row = row_of(wish.kind);
  const char* const key = row.kind == OperationKind::kMemberChange ? "node" : "to";
  log_info(row.asked, {{key, wish.node}});
  return [&row, key, node = wish.node, answer = std::move(answer)](const OperationResult& result) {
    if (!result.done()) log_info(row.refused, {{key, node}, {"reason", result.text}});
    answer(result);
  };
}

std::string progress_text(const std::optional<OperationResult>& result) {
  if (!result) return "under way";
  return result->done() ? "done" : std::string(kWishRefused) + result->text;
}

std::string Group::conflict(OperationKind kind) const {
  const GroupView& view = leadership_.view();
  const GroupState& state = leadership_.state();
  return conflict_of(kind,
                     {.node = gossip_.self().id,
                      .takeover = topology_->source,
                      .switchover = !view.leader_ready || view.handing_over ||
                                    leadership_.awaits_successor() || state.promised != view.epoch,
                      .restore = redis_.started() && state.restoring,
                      .leave = is_pledged(),
                      .dissolved = after_leave()});
}

// --- operators' requests (wishes), which leadership carries out ----------------------------------

void Group::ask(Wish wish, const Operations::Answer& answer, std::optional<Duration> retry_for) {
  Operations::Answer logged = logged_wish(wish, answer);
  if (wish.kind == Wish::Kind::kSwitchOver && !after_leave()) {
    for (const config::Note& note : config_.notes()) {
      if (!note.is_limit()) log_warning("members_differ", {{"text", note.text}});
    }
    if (!wish.node.empty()) wish.node = member_at(wish.node);
  }
  pursue(std::move(wish), std::move(logged), retry_for);
}

void Group::step_down(Operations::Answer answer, std::optional<Duration> retry_for) {
  // Give the clients' running requests half of `retry_for` to finish. The next primary needs the
  // other half to catch up and be elected.
  if (retry_for) leadership_.set_work_deadline(clock_now() + Duration{retry_for->ms / 2});
  pursue({Wish::Kind::kSwitchOver, 0, {}, false}, std::move(answer), retry_for);
}

std::string Group::why_not_pursued(const Wish& wish) const {
  if (std::string why = conflict(row_of(wish.kind).kind); !why.empty()) return why;
  if (wish.gives_up_voters() && is_sidecar()) {
    return "this is a client node (sidecar): ask a member that has survived";
  }
  return {};
}

void Group::pursue(Wish wish, Operations::Answer answer, std::optional<Duration> retry_for) {
  if (const std::string why = why_not_pursued(wish); !why.empty()) {
    return answer(OperationResult::refused(why));
  }
  const OperationKind kind = row_of(wish.kind).kind;
  std::string* const last = kind <= OperationKind::kForce ? &last_switchover_ : &last_change_;
  *last = progress_text({});
  wish.id = random() | 1;
  // Voters are given up only once gossip suspects each of them, which is slow across regions.
  if (wish.gives_up_voters()) retry_for = seconds(11);
  operations_.add(
      clock_now(), kind, std::move(wish), [this](const Wish& due) { return send_wish(due); },
      [last, answer = std::move(answer)](const OperationResult& result) {
        *last = progress_text(result);
        answer(result);
      },
      retry_for);
  turns_.run();
}

// Passes the operator's request `wish` to leadership_. Returns why that is impossible, or an empty
// string. A sidecar (client node) does not run leadership_, so the sidecar forwards `wish` to the
// primary. If there is no primary, the sidecar forwards `wish` to any live voter.
std::string Group::send_wish(const Wish& wish) {
  if (!has_say()) return participation_.why_no_say().text();
  if (!is_sidecar()) {
    leadership_.ask(clock_now(), wish);
    return {};
  }
  std::string to = published_.leader;
  for (const NodeRecord* each : gossip_.nodes()) {
    if (to.empty() && each->wants_vote && each->status == NodeStatus::kAlive) to = each->id;
  }
  if (to.empty()) return "no node that votes answers";
  messenger_.send(to, wish);
  return {};
}

// Picks the target of a switchover. If `place` is a zone or region, returns the best member there.
// The current primary ranks first. Any other `place`, such as a node id, is returned unchanged.
std::string Group::member_at(const std::string& place) const {
  std::vector<const NodeRecord*> nodes = gossip_.nodes();
  nodes.push_back(&gossip_.self());
  std::erase_if(nodes, [](const NodeRecord* each) { return !each->member; });
  if (std::ranges::find(nodes, place, &NodeRecord::id) != nodes.end()) return place;
  std::erase_if(
      nodes, [&](const NodeRecord* each) { return each->zone != place && each->region != place; });
  const auto best = std::ranges::min_element(nodes, {}, [this](const NodeRecord* each) {
    return std::tuple(each->id != published_.leader, each->status != NodeStatus::kAlive,
                      !each->wants_vote, !each->readable, each->impairment.avoided,
                      leadership_.unreached_by(each->id).size(),
                      leadership_.preference().rank(each->id, each->zone, each->region), each->id);
  });
  return best == nodes.end() ? place : (*best)->id;
}

bool Group::has_successor() const {
  if (is_split_epoch(published_.epoch)) return false;
  const Electorate& electorate = leadership_.state().electorate;
  return std::ranges::any_of(gossip_.nodes(), [&](const NodeRecord* each) {
    return each->member && each->wants_vote && !electorate.removes(each->id) && each->lives();
  });
}

// --- takeover and restore ------------------------------------------------------------------------

void Group::take_over(const TakeoverTerms& terms, const Operations::Answer& answer) {
  log_info("takeover", {});
  const auto begin = [this, terms](const Wish& wish) {
    if (!has_say()) return participation_.why_no_say().text();
    topology_stale_ = true;
    return takeover_.take_over(clock_now(), terms,
                               [this, id = wish.id](const std::string& why_not) {
                                 operations_.on_reply(clock_now(), {id, why_not.empty(), why_not});
                               });
  };
  const auto logged = [answer](const OperationResult& result) {
    if (!result.done()) log_info("takeover_refused", {{"reason", result.text}});
    answer(result);
  };
  operations_.add(clock_now(), OperationKind::kTakeover, {{}, random() | 1, {}}, begin, logged);
  turns_.run();
}

void Group::reserve_for_restore(Operations::Answer answer) {
  const auto begin = [this](const Wish& wish) {
    const Outcome begun = begin_restore();
    if (begun.ok()) operations_.on_reply(clock_now(), {wish.id, true, {}});
    return begun.ok() ? std::string() : begun.error().message;
  };
  operations_.add(clock_now(), OperationKind::kRestore, {{}, random() | 1, {}}, begin,
                  std::move(answer));
  turns_.run();
}

Outcome Group::begin_restore() {
  if (!has_say()) return system_fault(participation_.why_no_say().text());
  if (std::string why = conflict(OperationKind::kRestore); !why.empty()) return system_fault(why);
  Outcome begun = leadership_.begin_restore(clock_now());
  turns_.run();
  return begun;
}

void Group::commit_restore(const std::string& replid) {
  leadership_.commit_restore(clock_now(), replid);
  turns_.run();
}

void Group::end_restore() {
  leadership_.end_restore(clock_now());
  turns_.run();
}

RestoreProgress Group::restore_progress() const {
  RestoreProgress progress = leadership_.restore_progress(clock_now());
  if (defective(Defect::kRestoreNotCounted) && progress.stage > RestoreProgress::Stage::kAsking &&
      progress.stage != RestoreProgress::Stage::kFailed && !leading())
    return {.stage = RestoreProgress::Stage::kDone, .durable = true};
  // The stage kFenced tells the caller to load the backup into Redis. GroupState::restoring must be
  // on disk before that load. So keep reporting kFencing while a save is still pending.
  if (progress.stage != RestoreProgress::Stage::kFenced) return progress;
  if (!has_say()) return {RestoreProgress::Stage::kFailed, participation_.why_no_say().text()};
  return barrier_.holds() ? RestoreProgress{RestoreProgress::Stage::kFencing} : progress;
}

}  // namespace azimuth
