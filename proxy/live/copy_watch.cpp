#include "proxy/live/copy_watch.h"

#include <algorithm>
#include <format>

namespace azimuth::live {
namespace {

// Returns all replicas if none of them is in sync, and otherwise nothing.
std::vector<std::string> replicas_if_none_syncs(const NodeReport& node) {
  const bool takes_part = node.role != NodeRole::kSidecar && node.role != NodeRole::kRemoved &&
                          std::ranges::count(node.why, WhyCode::kLeaving, &Why::code) == 0;
  if (!node.cluster || !node.primary || !takes_part) return {};
  std::vector<std::string> replicas;
  for (const MemberStatus& each : node.members) {
    if (each.id == node.primary) continue;
    if (each.ready || (each.alive && each.aof_pending)) return {};
    replicas.push_back(each.id);
  }
  return replicas;
}

// Waiting in the queue is no progress, because a Redis that is too old waits there for ever. An
// older release reports no steps, so its copy has the benefit of the doubt.
bool copy_advances(const Vitals& replica) {
  const StepStage stage = replica.step.stage;
  if (stage == StepStage::kNone)
    return replica.activity == Activity::kTakingCopy || replica.activity == Activity::kLoadingData;
  return replica.step.moves() && stage != StepStage::kQueue && stage != StepStage::kSave;
}

}  // namespace

void CopyWatch::on_tick(Instant now, const NodeReport& node, const Collector& collector) {
  const auto advances = [&](const std::string& id) {
    const Vitals* const vitals =
        id == node.id ? &collector.own_vitals() : collector.vitals_of(now, id);
    return vitals != nullptr && copy_advances(*vitals);
  };
  const std::vector<std::string> replicas = replicas_if_none_syncs(node);
  if (replicas.empty() || std::ranges::any_of(replicas, advances)) {
    lacks_since_.reset();
  } else if (!lacks_since_) {
    lacks_since_ = now;
  }
}

std::optional<Finding> CopyWatch::finding(Instant now, const NodeReport& node) const {
  if (!lacks_since_ || now - *lacks_since_ < kNoCopyPatience) return std::nullopt;
  const std::vector<std::string> replicas = replicas_if_none_syncs(node);
  if (replicas.empty()) return std::nullopt;
  return problem_of(
      "no_copy", "members",
      std::format("only {} has the current data: no replica is in sync, and none is catching up",
                  *node.primary),
      std::format(
          "run `azimuth doctor` at {} to find the cause; until that is mended, keep {} running",
          listed(replicas), *node.primary));
}

}  // namespace azimuth::live
