#include "session/replication_info.h"

#include <algorithm>
#include <charconv>

#include "conf/defects.h"
#include "conf/letters.h"
#include "session/reply_framer.h"
#include "session/words.h"

namespace azimuth {
namespace {

std::optional<std::uint64_t> parse_offset(std::string_view text) {
  const std::optional<std::int64_t> number = parse_integer(text);
  if (!number || *number < 0) return std::nullopt;
  return static_cast<std::uint64_t>(*number);
}

// Returns true for a line of INFO that describes a replica, such as
// "slave0:ip=127.0.0.1,port=0,state=online,offset=14,lag=0".
bool is_replica(std::string_view line) {
  return line.starts_with("slave") && line.size() > 5 && is_digit(line[5]);
}

// Returns true if the next replica in the list should be shown to the client. Each replica that is
// not filtered out decrements `counted.most`, so a negative value afterwards means that this limit
// has hidden a replica.
bool takes_replica(CountedReplicas& counted, bool at_offset_0) {
  return !(counted.filtered && at_offset_0) && --counted.most >= 0;
}

// Appends a line such as "name:12", with its number reduced by `less` and capped at `most`.
void append_less(std::string& out, std::string_view line, unsigned less, unsigned most) {
  const std::size_t from = line.find(':') + 1;
  unsigned count = 0;
  std::from_chars(line.data() + from, line.data() + line.size(), count);
  count = std::min(count - std::min(count, less), most);
  out.append(line.substr(0, from)).append(std::to_string(count)).append("\r\n");
}

}  // namespace

std::optional<std::uint64_t> written_offset(std::string_view info) noexcept {
  if (info_value(info, "role") != "master") return std::nullopt;
  return parse_offset(info_value(info, "master_repl_offset"));
}

std::optional<std::uint64_t> applied_offset(std::string_view info,
                                            std::string_view replid) noexcept {
  const bool follows = !replid.empty() && info_value(info, "master_link_status") == "up" &&
                       info_value(info, "master_replid") == replid;
  return follows ? parse_offset(info_value(info, "slave_repl_offset")) : std::nullopt;
}

// The offsets come from lines such as
// "slave0:ip=10.0.0.2,port=6379,state=online,offset=1234,lag=0".
std::vector<std::uint64_t> acknowledged_offsets(std::string_view info) {
  constexpr std::string_view kOnline = ",state=online,offset=";
  const bool has_written = written_offset(info) != 0U;
  std::vector<std::uint64_t> offsets;
  for (size_t at = info.find(kOnline); at != std::string_view::npos; at = info.find(kOnline)) {
    info.remove_prefix(at + kOnline.size());
    offsets.push_back(parse_offset(info.substr(0, info.find_first_of(",\r"))).value_or(0));
  }
  // Drop the replicas that have acknowledged nothing yet. Redis calls a replica online once the
  // snapshot is sent, although loading it may take minutes.
  if (has_written) std::erase(offsets, 0U);
  return offsets;
}

// --- ROLE ---------------------------------------------------------------------------------------

std::optional<std::uint64_t> primary_offset(std::string_view role) noexcept {
  if (!role.starts_with('*')) return written_offset(role);
  ReplyElement list, name, offset;
  if (!ReplyReader(role).read(list, name, offset) || name.text != "master" || offset.integer < 0) {
    return std::nullopt;
  }
  return static_cast<std::uint64_t>(offset.integer);
}

// After the primary's offset, ROLE lists each replica's host, port and acknowledged offset as
// strings.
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

// A replica's ROLE has "slave", the primary's host and port, the link's state and the applied
// offset.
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
  // This is a deliberate defect that only the simulator enables (conf/defects.h). It skips the
  // check, and trusts the offset that was known when the read was sent.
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

// --- the replicas that a client is shown --------------------------------------------------------

std::string info_of_counted(std::string_view text, CountedReplicas counted) {
  std::vector<std::string_view> lines;
  unsigned taps = 0, shown = 0;
  for (std::string_view rest = text; !rest.empty();) {
    const std::size_t end = rest.find('\n');
    const std::string_view line = rest.substr(0, end == rest.npos ? end : end + 1);
    rest.remove_prefix(line.size());
    const bool replica = is_replica(line), tap = replica && line.find(",port=0,") != line.npos;
    taps += tap;
    if (tap || (replica && !takes_replica(counted, line.find(",offset=0,") != line.npos))) continue;
    shown += replica;
    lines.push_back(line);
  }
  if (taps == 0 && !counted.filtered && counted.most >= 0) return std::string(text);
  std::string out;
  unsigned replicas = 0;
  for (const std::string_view line : lines) {
    if (line.starts_with("connected_slaves:") || line.starts_with("min_slaves_good_slaves:")) {
      append_less(out, line, taps, shown);
    } else if (!is_replica(line)) {
      out += line;
    } else {
      out.append("slave").append(std::to_string(replicas++)).append(line.substr(line.find(':')));
    }
  }
  return out;
}

std::string role_of_counted(const std::string& reply, CountedReplicas counted) {
  ReplyReader reader(reply);
  ReplyElement element;
  if (!reader.next(element) || element.type != '*' || element.children != 3) return reply;
  if (!reader.next(element) || element.text != "master" || !reader.next(element)) return reply;
  const std::size_t head = reply.size() - reader.rest().size();
  if (!reader.next(element) || element.type != '*') return reply;
  std::string replicas;
  std::size_t count = 0;
  for (std::uint64_t i = element.children; i != 0; --i) {
    const std::string_view from = reader.rest();
    ReplyElement port, offset;
    if (!reader.next(element) || element.children != 3) return reply;
    if (!reader.skip() || !reader.read(port, offset)) return reply;
    if (port.text == "0" || !takes_replica(counted, offset.text == "0")) continue;
    replicas += from.substr(0, from.size() - reader.rest().size());
    ++count;
  }
  return reply.substr(0, head) + "*" + std::to_string(count) + "\r\n" + replicas;
}

}  // namespace azimuth
