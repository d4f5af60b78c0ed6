#include "proxy/group/scale/stateful_set.h"

#include <algorithm>
#include <utility>

#include "conf/limits.h"
#include "conf/pod_name.h"
#include "proxy/base/clock.h"
#include "proxy/base/log.h"
#include "proxy/group/group.h"

namespace azimuth {

std::unique_ptr<StatefulSet> StatefulSet::of(uv_loop_t* loop, const Settings& settings, Instant now,
                                             const std::function<void()>& on_news) {
  const ClusterSettings& cluster = *settings.cluster;
  if (cluster.stateful_set.empty() || !settings.redis) return nullptr;
  if (const auto ordinal = pod_ordinal(cluster.stateful_set, settings.node.id)) {
    return std::make_unique<StatefulSet>(loop, cluster, *ordinal, now, on_news);
  }
  log_warning("not_a_pod", {{"stateful_set", cluster.stateful_set},
                            {"effect", "cluster.stateful_set does nothing at this node"},
                            {"advice", "in a pod, set node.id to the pod's name"}});
  return nullptr;
}

StatefulSet::StatefulSet(uv_loop_t* loop, const ClusterSettings& cluster, std::uint32_t ordinal,
                         Instant now, std::function<void()> on_news)
    : scaling_(cluster.stateful_set, ordinal, cluster.bootstrap_expect, now),
      question_(loop, cluster, std::move(on_news)) {}

void StatefulSet::poll(Instant now) {
  if (closed_) return;
  if (scaling_.take_question(now)) question_.ask(now);
  if (std::optional<ScaleAnswer> answer = question_.poll(now)) {
    if (std::exchange(logged_replicas_, answer->replicas) != answer->replicas &&
        answer->trouble.empty()) {
      log_info("replicas", {{"count", answer->replicas}});
    }
    scaling_.on_answer(std::move(*answer));
  }
}

void StatefulSet::on_round(Instant now, Leadership& leadership) {
  if (closed_) return;
  leadership.on_pods(now, scaling_.count(now));
  scaling_.on_members(leadership.core());
  scaling_.on_view(now, leadership.view());
  Findings findings = scaling_.findings(now);
  for (const Finding& each : findings) {
    if (std::ranges::find(logged_, each.advice, &Finding::advice) != logged_.end()) continue;
    log_warning(each.name, {{"reason", each.text}, {"advice", each.advice}});
  }
  logged_ = std::move(findings);
  if (go_on_) check_stop(now);
}

bool StatefulSet::delay_stop(Instant now, std::function<void()> go_on) {
  go_on_ = nullptr;
  if (std::exchange(stopping_, true)) return false;
  scaling_.on_stop(now);
  go_on_ = std::move(go_on);
  return true;
}

void StatefulSet::check_stop(Instant now) {
  if (!scaling_.may_stop(now)) {
    if (!scaling_.awaits_removal() || std::exchange(delay_logged_, true)) return;
    return log_info("stop_delayed", {{"reason", "this pod votes until it has been removed"}});
  }
  if (delay_logged_ && scaling_.awaits_removal()) {
    log_warning("not_removed", {{"advice", "see azimuth status at a pod that stays"}});
  }
  std::exchange(go_on_, nullptr)();
}

void StatefulSet::resign() {
  close();
  if (go_on_) std::exchange(go_on_, nullptr)();
}

void StatefulSet::close() {
  closed_ = true;
  question_.close();
}

// --- Group as a StatefulSet's pod, and whether a PodDisruptionBudget may count the pod -----------

// A takeover from an external Redis requires all pods to gossip the same bootstrap_expect. So until
// the cluster exists, each pod sets bootstrap_expect to the StatefulSet's size (`founders`).
void Group::count_pods(Instant now) {
  if (!stateful_set_) return;
  stateful_set_->poll(now);
  const std::uint32_t founders = stateful_set_->machine().count(now).founders;
  if (founders == 0 || gossip_.self().has_state || founders == gossip_.self().bootstrap_expect) {
    return;
  }
  NodeRecord record = gossip_.self();
  record.bootstrap_expect = founders;
  gossip_.update_self(record);
}

void Group::scale(Instant now) {
  if (!stateful_set_) return;
  if (has_left() || participation_.stopping()) return stateful_set_->resign();
  stateful_set_->on_round(now, leadership_);
  Scaling& scaling = stateful_set_->machine();
  if (const auto due = scaling.wish(now); due && !operations_.has(OperationKind::kScaling)) {
    const auto send = [this, &scaling, due](const Wish& wish) {
      if (scaling.wish(clock_now()) == due) return send_wish(wish);
      operations_.cancel(wish.id);  // `scaling` no longer wants this change
      return std::string();
    };
    operations_.add(
        now, OperationKind::kScaling, {due->kind, random() | 1, due->node}, send,
        [&scaling](const OperationResult& end) { scaling.on_result(clock_now(), end); });
  }
}

bool Group::delay_stop(std::function<void()> go_on) {
  if (!stateful_set_ || has_left()) return false;
  if (!stateful_set_->delay_stop(clock_now(), std::move(go_on))) return false;
  prepare_to_stop();
  return true;
}

// Whether this is the StatefulSet's only pod. If so, it is normal that no seed address answers.
bool Group::is_only_pod() const {
  const std::size_t voters = published_.electorate.voters.size();
  return stateful_set_ && (voters == 0 ? gossip_.self().bootstrap_expect : voters) == 1;
}

// Returns why a PodDisruptionBudget must not count this pod as available, or an empty string.
// For example, a new pod has no vote yet. If that pod were counted, Kubernetes could evict a voter
// that the majority needs.
std::string Group::why_not_counted() const {
  const GroupState& state = barrier_.state();
  if (state.electorate.version == 0 || published_.leading || has_left()) return {};
  if (!config_.standing().caught_up) return "its Redis does not have the cluster's users yet";
  const bool awaits_vote = !is_voter() && state.electorate.voters.size() < kVotersMax;
  if (gossip_.self().wants_vote && (state.forgetful || awaits_vote)) return "it does not vote yet";
  return stateful_set_ ? stateful_set_->machine().why_budget_is_held() : "";
}

}  // namespace azimuth
