#include "proxy/group/redis/bypass.h"

#include <utility>

#include "proxy/base/log.h"

namespace azimuth {

bool Bypass::set(const std::string& node, DirectClients found) {
  if (found_.sentinels.empty() && !found.sentinels.empty()) {
    log_warning("sentinels_watch",
                {{"text", warn_of_sentinels(node, hosts_text(found.sentinels))}});
  }
  return std::exchange(found_, std::move(found)) != found_;
}

void Bypass::on_repointed(Instant now, std::string text) {
  repointed_ = std::move(text);
  repointed_until_ = now + seconds(600);
}

void Bypass::describe(Instant now, const Gossip& gossip, ClusterReport& report) const {
  report.direct = found_;
  const auto warn = [&](const NodeRecord& node, const DirectClients& hosts) {
    if (node.direct_clients)
      report.bypass.push_back(warn_of_clients(node.id, hosts_text(hosts.clients)));
    if (node.sentinels)
      report.bypass.push_back(warn_of_sentinels(node.id, hosts_text(hosts.sentinels)));
  };
  warn(gossip.self(), found_);
  for (const NodeRecord* node : gossip.nodes()) {
    if (node->status == NodeStatus::kAlive) warn(*node, {});
  }
  if (now < repointed_until_) report.bypass.push_back(repointed_);
}

}  // namespace azimuth
