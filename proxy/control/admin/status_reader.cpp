#include "proxy/control/admin/status_reader.h"

namespace azimuth {

NodeReport report_in(const Json& status) {
  NodeReport node;
  node.id = text_of(status, "node");
  node.role = text_of(status, "role");
  if (member(status, "primary").is_string()) node.primary = text_of(status, "primary");
  if (status.contains("why")) node.why = text_of(status, "why");
  node.not_ready_reason = text_of(status, "not_ready_reason");
  node.ready = is_true(status, "ready");
  node.ready_for_reads = is_true(status, "ready_for_reads");
  node.isolated = is_true(status, "isolated");
  node.draining = is_true(status, "draining");
  for (const Json& each : member(status, "findings")) {
    const bool warning = says(each, "level", Finding::Level::kWarning);
    node.findings.push_back({warning ? Finding::Level::kWarning : Finding::Level::kProblem,
                             text_of(each, "name"), text_of(each, "subject"), text_of(each, "text"),
                             text_of(each, "advice")});
  }
  for (const Json& each : member(status, "members")) {
    node.members.push_back(
        {text_of(each, "id"), "", "", "", is_true(each, "alive"), is_true(each, "ready"), {}});
  }
  if (const Json& redis = member(status, "redis"); redis.is_object()) {
    node.redis.emplace().status = text_of(redis, "status");
    node.redis->loading = is_true(redis, "loading");
  }
  if (status.contains("follow")) node.follow.emplace();
  if (status.contains("shards"))
    node.shards.emplace().slots.resize(member(member(status, "shards"), "list").size());
  const Json& cluster = member(status, "cluster");
  if (!cluster.is_object()) return node;
  node.cluster.emplace().voters = texts_of(cluster, "voters");
  for (const Json& each : member(cluster, "witnesses")) {
    node.cluster->witnesses.push_back({text_of(each, "id"), "", "", is_true(each, "alive")});
  }
  for (const std::string& each : texts_of(member(cluster, "config"), "differences")) {
    node.cluster->config.push_back({config::Note::Kind::kSettings, each});
  }
  return node;
}

}  // namespace azimuth
