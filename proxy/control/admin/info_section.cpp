// The `# Azimuth` section of INFO.
#include <string_view>

#include "proxy/control/admin/figures.h"
#include "proxy/control/admin/status.h"

namespace azimuth {

std::string info_section(const NodeReport& node, WorkerMetricsView workers) {
  std::string text = "# Azimuth\r\n";
  const auto add = [&](std::string_view key, std::string_view value) {
    text.append("azimuth_").append(key).append(":");
    // A value ends where its line does, whatever a Redis or a file has put into it.
    for (const char c : value) text += c == '\r' || c == '\n' ? ' ' : c;
    text += "\r\n";
  };
  add("version", node.version);
  add("node", node.id);
  add("zone", node.zone);
  add("region", node.region);
  add("role", node.role);
  add("epoch", std::to_string(node.epoch));
  add("primary", node.primary.value_or(""));
  add("ready", std::to_string(node.ready));
  if (node.cluster) {
    add("cluster", node.cluster->name);
    add("isolated", std::to_string(node.isolated));
    add("why", node.why);
    for (size_t i = 0; i < node.members.size(); ++i) {
      const MemberStatus& each = node.members[i];
      add("member" + std::to_string(i),
          "id=" + each.id + ",zone=" + each.zone + ",region=" + each.region + ",role=" + each.role +
              ",alive=" + std::to_string(each.alive) + ",ready=" + std::to_string(each.ready) +
              ",epoch=" + std::to_string(each.position.epoch) + ",offset=" +
              std::to_string(each.position.offset) + ",lag=" + std::to_string(each.lag_bytes));
    }
  }
  add("workers", std::to_string(node.workers));
  add("uptime_in_seconds", std::to_string(node.uptime_s));
  if (node.redis) {
    add("redis_address", node.redis->address);
    add("redis_status", node.redis->status);
  }
  for (const WorkerFigure& figure : figures::kRows) {
    if (!figure.info.empty()) add(figure.info, std::to_string(figure.read(workers)));
  }
  return text;
}

}  // namespace azimuth
