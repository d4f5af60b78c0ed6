#include "proxy/control/admin/status_reader.h"

#include <algorithm>

namespace azimuth {
namespace {

// Parses a list of reasons from /status. Each reason keeps the text that the node wrote. The text
// is not rebuilt from the reason's code, because a newer node may use codes unknown to this
// release.
Reasons reasons_in(const Json& list) {
  Reasons reasons;
  for (const Json& each : list) {
    const std::string said = text_of(each, "advice");
    const std::string advice = said == "-" ? "" : "; " + said;
    reasons.add({.code = reason_named(text_of(each, "code")).value_or(WhyCode::kOther),
                 .nodes = texts_of(each, "nodes"),
                 .written = Why::Written{text_of(each, "text"), advice, advice}});
  }
  return reasons;
}

// A level that this release does not know counts as a problem.
Finding finding_in(const Json& object) {
  Finding found{Finding::Level::kProblem, text_of(object, "name"), text_of(object, "subject"),
                text_of(object, "text"), text_of(object, "advice")};
  if (found.advice == "-") found.advice.clear();  // a passed check has none
  for (const Finding::Level each : {Finding::Level::kOk, Finding::Level::kWarning}) {
    if (says(object, "level", each)) found.level = each;
  }
  return found;
}

}  // namespace

StepsByMember steps_in(const Json& status) {
  StepsByMember steps;
  for (const auto& each : member(member(status, "cluster"), "steps").items()) {
    const auto figure = [&each](const char* key) {
      return static_cast<uint64_t>(std::clamp(number_of(each.value(), key), 0.0, 1e18));
    };
    if (const auto stage = from_name<StepStage>(kStepStageNames, text_of(each.value(), "stage"))) {
      steps[without_controls(each.key())] = {*stage, figure("percent"), figure("seconds_left"),
                                             figure("stalled_s")};
    }
  }
  return steps;
}

NodeReport report_in(const Json& status) {
  NodeReport node;
  node.id = text_of(status, "node");
  node.role =
      from_name<NodeRole>(kNodeRoleNames, text_of(status, "role")).value_or(NodeRole::kUnknown);
  if (member(status, "primary").is_string()) node.primary = text_of(status, "primary");
  node.starting = is_true(status, "starting");
  node.ready = is_true(status, "ready");
  node.ready_for_reads = is_true(status, "ready_for_reads");
  node.isolated = is_true(status, "isolated");
  node.draining = is_true(status, "draining");
  for (const Json& each : member(status, "findings")) node.findings.push_back(finding_in(each));
  node.not_ready_reason = reasons_in(member(status, "not_ready_reasons"));
  node.why = reasons_in(member(status, "reasons"));
  for (const Json& each : member(status, "members")) {
    node.members.push_back(
        {text_of(each, "id"), "", "", {}, is_true(each, "alive"), is_true(each, "ready"), {}});
  }
  if (const Json& redis = member(status, "redis"); redis.is_object()) {
    node.redis.emplace();
    for (const RedisStatus each : {RedisStatus::kDown, RedisStatus::kStuck, RedisStatus::kUp}) {
      if (says(redis, "status", each)) node.redis->status = each;
    }
    node.redis->loading = is_true(redis, "loading");
  }
  if (status.contains("follow")) node.follow.emplace();
  if (status.contains("shards"))
    node.shards.emplace().slots.resize(member(member(status, "shards"), "list").size());
  if (const Json& placement = member(member(status, "shards"), "placement"); placement.is_object())
    node.shards->placement.finding = finding_in(member(placement, "finding"));
  const Json& cluster = member(status, "cluster");
  if (!cluster.is_object()) return node;
  node.cluster.emplace().voters = texts_of(cluster, "voters");
  node.cluster->steps = steps_in(status);
  if (const Json& outlook = member(cluster, "power_cut"); outlook.is_object())
    node.cluster->power_cut = finding_in(outlook);
  for (const Json& each : member(cluster, "witnesses")) {
    node.cluster->witnesses.push_back({text_of(each, "id"), "", "", is_true(each, "alive")});
  }
  for (const std::string& each : texts_of(member(cluster, "config"), "differences")) {
    node.cluster->config.push_back({config::Note::Kind::kSettings, each});
  }
  return node;
}

}  // namespace azimuth
