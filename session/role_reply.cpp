#include "session/role_reply.h"

#include <algorithm>

#include "conf/defects.h"
#include "session/replication_info.h"
#include "session/reply_framer.h"
#include "session/strict_integer.h"

namespace azimuth {

std::optional<std::uint64_t> primary_offset(std::string_view role) noexcept {
  if (!role.starts_with('*')) return written_offset(role);
  ReplyElement list, name, offset;
  if (!ReplyReader(role).read(list, name, offset) || name.text != "master" || offset.integer < 0) {
    return std::nullopt;
  }
  return static_cast<std::uint64_t>(offset.integer);
}

// Behind the offset: of each replica its host, its port and what it has acknowledged, as texts.
std::int64_t copies_at(std::string_view role, std::uint64_t offset) noexcept {
  if (!role.starts_with('*')) {
    return std::ranges::count_if(acknowledged_offsets(role),
                                 [=](std::uint64_t each) { return each >= offset; });
  }
  ReplyReader reader(role);
  ReplyElement list, name, written, replicas, host, port, reached;
  if (!reader.read(list, name, written, replicas)) return 0;
  std::int64_t copies = 0;
  while (reader.read(list, host, port, reached)) {
    const std::optional<std::int64_t> acknowledged = parse_integer(reached.text);
    copies +=
        acknowledged && *acknowledged >= 0 && static_cast<std::uint64_t>(*acknowledged) >= offset;
  }
  return copies;
}

// "slave", its primary's host and port, the state of the link, the offset that it has applied.
std::optional<ReplicaRole> replica_role(std::string_view role) noexcept {
  ReplyElement list, name, host, port, link, offset;
  if (!ReplyReader(role).read(list, name, host, port, link, offset)) return std::nullopt;
  if (!list.is_aggregate() || name.text != "slave") return std::nullopt;
  return ReplicaRole{port.integer, link.text == "connected", offset.integer};
}

void ReadGate::require(std::uint64_t at_least, bool any_will_do, bool detached_will_do) noexcept {
  offset = std::max(offset, at_least);
  if (!any_will_do) detached = detached_will_do && (any || detached);
  any = any && any_will_do;
}

GateVerdict judge(std::string_view role, const ReadGate& gate, std::uint16_t port) noexcept {
  // (What the tap has pushed was enough when the read was sent.)
  if (defective(Defect::kTapOfAnotherProcess)) return {true, gate.offset};
  const std::optional<ReplicaRole> found = replica_role(role);
  if (!found) return {};
  const bool follows = found->connected && found->port == port && found->offset >= 0 &&
                       static_cast<std::uint64_t>(found->offset) >= gate.offset;
  const bool detached = !found->connected && found->port == port;
  if (!follows) return {gate.any || (gate.detached && detached), std::nullopt};
  return {true, static_cast<std::uint64_t>(found->offset)};
}

GateVerdict judge(std::string_view info, const ReadGate& gate, std::string_view replid) noexcept {
  const std::optional<std::uint64_t> applied = applied_offset(info, replid);
  if (applied && *applied >= gate.offset) return {true, applied};
  return {gate.any && info_value(info, "role") == "slave", std::nullopt};
}

}  // namespace azimuth
