// Group as a pod of a StatefulSet (stateful_set.h), and what a disruption budget may count.
#include <utility>

#include "conf/limits.h"
#include "proxy/base/clock.h"
#include "proxy/group/group.h"
#include "proxy/group/scale/stateful_set.h"

namespace azimuth {

void Group::scale(Instant now) {
  if (!stateful_set_) return;
  if (has_left() || participation_.stopping()) return stateful_set_->resign();
  stateful_set_->on_round(now, leadership_);
  Scaling& scaling = stateful_set_->machine();
  if (const auto due = scaling.wish(now); due && !operations_.has(OperationKind::kScaling)) {
    const auto send = [this, &scaling, due](const Wish& wish) {
      if (scaling.wish(clock_now()) == due) return send_wish(wish);
      operations_.cancel(wish.id);  // `replicas` or the primary has changed
      return std::string();
    };
    operations_.add(
        now, OperationKind::kScaling, {due->kind, random() | 1, due->node}, send,
        [&scaling](const OperationResult& end) { scaling.on_result(clock_now(), end); });
  }
  // Members that copy from a source compare this number before they take over.
  const std::uint32_t founders = scaling.count(now).founders;
  if (founders == 0 || gossip_.self().has_state || founders == gossip_.self().bootstrap_expect) {
    return;
  }
  NodeRecord record = gossip_.self();
  record.bootstrap_expect = founders;
  gossip_.update_self(record);
}

bool Group::delay_stop(std::function<void()> go_on) {
  if (!stateful_set_ || has_left()) return false;
  if (!stateful_set_->delay_stop(clock_now(), std::move(go_on))) return false;
  prepare_to_stop();
  return true;
}

// Such a pod has seeds with nobody behind them, and that is no fault.
bool Group::is_only_pod() const {
  const std::size_t voters = published_.electorate.voters.size();
  return stateful_set_ && (voters == 0 ? gossip_.self().bootstrap_expect : voters) == 1;
}

// A member that is in sync and does not vote yet cannot stand in for a voter that is stopped next.
std::string Group::why_not_counted() const {
  const GroupState& state = leadership_.state();
  if (state.electorate.version == 0 || published_.leading || has_left()) return {};
  if (!config_.standing().caught_up) return "its Redis does not have the cluster's users yet";
  const bool awaits_vote = !is_voter() && state.electorate.voters.size() < kVotersMax;
  if (gossip_.self().wants_vote && (state.forgetful || awaits_vote)) return "it does not vote yet";
  return stateful_set_ ? stateful_set_->machine().why_budget_is_held() : "";
}

}  // namespace azimuth
