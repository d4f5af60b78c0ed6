#include "proxy/group/status/report.h"

#include <algorithm>

#include "session/info_fields.h"

namespace azimuth {
namespace {

void add_direction(WayReport& to, const WayTraffic& way) {
  for (size_t i = 0; i < kLinkKinds; ++i) {
    to.plain[i] += way.plain[i].get();
    to.wire[i] += way.wire[i].get();
  }
  to.zstd_seconds += static_cast<double>(way.zstd_ns.get()) / 1e9;
}

}  // namespace

std::string_view cause_name(const Impairment& impairment) {
  if (!impairment) return "none";
  switch (impairment.cause) {
    case Impairment::Cause::kLate:
      return "late";
    case Impairment::Cause::kLost:
      return "lost";
    case Impairment::Cause::kLargeLost:
      return "large_lost";
  }
  return "unknown";  // a later release may send other causes
}

void add_traffic(std::vector<PeerReport>& peers, const LinkTraffic& traffic) {
  for (const auto& entry : traffic.all()) {
    const PeerTraffic& each = *entry;
    auto to = std::ranges::find_if(peers, [&](const PeerReport& known) {
      return known.node == each.node && known.zone == each.zone;
    });
    if (to == peers.end()) to = peers.insert(to, {.node = each.node, .zone = each.zone});
    const int64_t packed = each.packed.get();
    to->packed_links += packed;
    if (packed > 0) to->level = std::max(to->level, each.level.get());
    to->starved_links += each.starved.get();
    to->skipped += each.skipped.get();
    to->passed += each.passed.get();
    add_direction(to->out, each.out);
    add_direction(to->in, each.in);
  }
}

void drop_departed(std::vector<PeerReport>& peers, const std::vector<PeerNode>& living) {
  std::erase_if(peers, [&](const PeerReport& peer) {
    return peer.node != kOtherPeers && std::ranges::count(living, peer.node, &PeerNode::id) == 0;
  });
}

std::optional<RedisUsage> read_usage(std::string_view info) {
  const InfoFields fields(info);
  RedisUsage usage{fields.number("used_memory"),
                   fields.number("maxmemory"),
                   fields.keys(),
                   fields.number("evicted_keys"),
                   fields.number("keyspace_hits"),
                   fields.number("keyspace_misses"),
                   fields.text("maxmemory_policy")};
  if (usage.memory_bytes == 0) return std::nullopt;
  return usage;
}

}  // namespace azimuth
