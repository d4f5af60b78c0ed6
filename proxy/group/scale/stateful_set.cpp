#include "proxy/group/scale/stateful_set.h"

#include <algorithm>
#include <utility>

#include "conf/pod_name.h"
#include "proxy/base/log.h"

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

void StatefulSet::on_round(Instant now, Leadership& leadership) {
  if (closed_) return;
  if (scaling_.take_question(now)) question_.ask(now);
  if (std::optional<ScaleAnswer> answer = question_.poll(now)) {
    if (std::exchange(logged_replicas_, answer->replicas) != answer->replicas &&
        answer->trouble.empty()) {
      log_info("replicas", {{"count", answer->replicas}});
    }
    scaling_.on_answer(std::move(*answer));
  }
  leadership.on_pods(now, scaling_.count(now));
  scaling_.on_view(now, leadership.view());
  log_findings(now);
  if (go_on_) check_stop(now);
}

void StatefulSet::log_findings(Instant now) {
  Findings findings = scaling_.findings(now);
  for (const Finding& each : findings) {
    if (std::ranges::find(logged_, each.advice, &Finding::advice) != logged_.end()) continue;
    log_warning(each.name, {{"reason", each.text}, {"advice", each.advice}});
  }
  logged_ = std::move(findings);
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

}  // namespace azimuth
