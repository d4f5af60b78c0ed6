// The `# Azimuth` section of INFO.
#include <string_view>

#include "proxy/control/admin/figures.h"
#include "proxy/control/admin/status.h"

namespace azimuth {
namespace {

class Lines {
 public:
  void add(std::string_view key, std::string_view value) {
    text_.append("azimuth_").append(key).append(":");
    // A value ends where its line does, whatever a Redis or a file has put into it.
    for (const char c : value) text_ += c == '\r' || c == '\n' ? ' ' : c;
    text_ += "\r\n";
  }
  void add(std::string_view key, uint64_t value) { add(key, std::to_string(value)); }
  void add(std::string_view key, int64_t value) { add(key, std::to_string(value)); }
  std::string take() { return std::move(text_); }

 private:
  std::string text_ = "# Azimuth\r\n";
};

}  // namespace

std::string info_section(const NodeReport& node, WorkerMetricsView workers) {
  Lines lines;
  lines.add("version", node.version);
  lines.add("node", node.id);
  lines.add("zone", node.zone);
  lines.add("region", node.region);
  lines.add("role", node.role);
  lines.add("epoch", node.epoch);
  lines.add("primary", node.primary.value_or(""));
  lines.add("ready", uint64_t{node.ready});
  if (node.cluster) {
    lines.add("cluster", node.cluster->name);
    lines.add("isolated", uint64_t{node.isolated});
    lines.add("why", node.why);
    for (size_t i = 0; i < node.members.size(); ++i) {
      const MemberStatus& each = node.members[i];
      lines.add("member" + std::to_string(i),
                "id=" + each.id + ",zone=" + each.zone + ",region=" + each.region +
                    ",role=" + each.role + ",alive=" + std::to_string(each.alive) + ",ready=" +
                    std::to_string(each.ready) + ",epoch=" + std::to_string(each.position.epoch) +
                    ",offset=" + std::to_string(each.position.offset) +
                    ",lag=" + std::to_string(each.lag_bytes));
    }
  }
  lines.add("workers", uint64_t{node.workers});
  lines.add("uptime_in_seconds", node.uptime_s);
  if (node.redis) {
    lines.add("redis_address", node.redis->address);
    lines.add("redis_status", node.redis->status);
  }
  for (const WorkerFigure& figure : figures::kRows) {
    if (!figure.info.empty()) lines.add(figure.info, figure.read(workers));
  }
  return lines.take();
}

}  // namespace azimuth
