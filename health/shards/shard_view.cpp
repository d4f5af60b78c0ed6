#include "health/shards/shard_view.h"

#include <algorithm>
#include <map>
#include <utility>

#include "conf/letters.h"
#include "conf/quoted.h"
#include "health/base/announced_address.h"
#include "health/base/numbers.h"
#include "router/slots.h"
#include "session/info_fields.h"
#include "session/own_command.h"
#include "session/reply_framer.h"

namespace azimuth {
namespace {

constexpr std::size_t kShardNodesMax = 4096;
constexpr std::size_t kShardNameBytesMax = 64;

// --- CLUSTER SLOTS -----------------------------------------------------------------------------

struct SlotsServer {
  // An empty host stands for the host to which CLUSTER SLOTS was sent. "?" means that the server
  // has no host name configured.
  std::string_view host;
  std::int64_t port = 0;
  std::string_view zone;
};
using SlotsServers = std::map<std::string_view, SlotsServer>;  // keyed by node id

// Calls `take(index, bytes)` for each element of the array in `reply`.
template <typename Take>
void each_child(std::string_view reply, const Take& take) {
  ReplyReader reader(reply);
  ReplyElement array;
  if (!reader.next(array)) return;
  for (std::uint64_t i = 0; i < array.children; ++i) {
    const std::string_view child = reader.rest();
    if (!reader.skip()) return;
    take(i, child.substr(0, child.size() - reader.rest().size()));
  }
}

void read_slots_server(std::string_view bytes, SlotsServers& servers) {
  ReplyReader reader(bytes);
  ReplyElement array, host, port, id, key, value;
  if (!reader.next(array) || !reader.next(host) || !reader.next(port) || !reader.next(id)) return;
  SlotsServer& server = servers[id.text] = {host.text, port.integer, {}};
  if (!reader.next(array)) return;
  while (reader.next(key) && reader.next(value)) {
    if (key.text == "availability-zone") server.zone = value.text;
  }
}

SlotsServers read_slots_servers(std::string_view reply) {
  SlotsServers servers;
  each_child(reply, [&](std::uint64_t, std::string_view range) {
    each_child(range, [&](std::uint64_t index, std::string_view server) {
      if (index >= 2) read_slots_server(server, servers);
    });
  });
  return servers;
}

// --- CLUSTER NODES -----------------------------------------------------------------------------

bool read_slots(std::string_view text, NodesLine& line) {
  std::vector<SlotRange>& ranges = line.node.slots;
  while (!text.empty()) {
    std::string_view last = take_until(text, ' ');
    // A migrating slot is written as [slot->-id], and an importing one as [slot-<-id]. Neither
    // entry changes who owns the slot.
    if (last.starts_with('[')) {
      take_until(last, '-');
      if (take_until(last, '-') == "<") {
        line.imports = true;
      } else {
        line.migrates_to.push_back(take_until(last, ']'));
      }
      continue;
    }
    const std::string_view first = take_until(last, '-');
    SlotRange& range = ranges.emplace_back();
    if (!read_number(first, range.first) || !read_number(last.empty() ? first : last, range.last) ||
        range.first > range.last || range.last >= kSlotCount) {
      return false;
    }
  }
  std::ranges::sort(ranges, {}, &SlotRange::first);
  return true;
}

// Sets each node's endpoint. A node that CLUSTER SLOTS omits gets the same kind of host (name, IP
// address or none) as the listed nodes.
void give_endpoints(std::vector<NodesLine>& lines, const SlotsServers& listed,
                    const Endpoint& asked) {
  bool by_name = false, by_nothing = false;
  for (const NodesLine& line : lines) {
    const auto found = listed.find(line.node.id);
    if (found == listed.end() || found->second.host == line.node.ip) continue;
    (found->second.host.empty() ? by_nothing : by_name) = true;
  }
  for (NodesLine& line : lines) {
    std::string_view host = line.node.ip;
    std::string port(line.port);
    if (const auto found = listed.find(line.node.id); found != listed.end()) {
      const SlotsServer& server = found->second;
      if (server.host != "?") host = server.host;
      port = std::to_string(server.port);
      line.node.zone = server.zone.substr(0, kShardNameBytesMax);
    } else if (by_nothing) {
      host = {};
    } else if (by_name && !line.host_name.empty()) {
      host = line.host_name;
    }
    if (host.empty()) host = asked.host;
    line.node.endpoint = announced_address(host, port).value_or(Endpoint{});
  }
}

// Returns each slot's owner, or null for an unassigned slot. Returns an empty vector if a slot has
// two owners.
std::vector<const ShardView::Node*> slot_owners(const ShardView& view) {
  std::vector<const ShardView::Node*> owners(kSlotCount);
  for (const ShardView::Node& node : view.nodes) {
    for (const SlotRange range : node.slots) {
      for (std::size_t slot = range.first; slot <= range.last; ++slot) {
        if (owners[slot] != nullptr) return {};
        owners[slot] = &node;
      }
    }
  }
  return owners;
}

Error view_fault(std::string why) {
  return make_error(ErrorCode::kInvalid, Fault::kPeer, std::move(why));
}

Result<ShardView> view_of(std::vector<NodesLine> lines) {
  ShardView view;
  std::size_t owners = 0, reached = 0;
  // The reply does not give the server's time, but the latest ping or pong is close to it.
  std::int64_t now_ms = 0;
  for (const NodesLine& line : lines) now_ms = std::max(now_ms, line.heard_ms);
  for (NodesLine& line : lines) {
    if (line.myself) view.teller = line.node.id;
    if (line.node.failed)
      view.failed_for[line.node.id] = milliseconds(line.heard_ms > 0 ? now_ms - line.heard_ms : 0);
    if (!line.node.slots.empty()) ++owners;
    if (!line.node.slots.empty() && !line.node.suspected && !line.node.failed) ++reached;
    view.nodes.push_back(std::move(line.node));
  }
  view.isolated = 2 * reached <= owners;
  std::ranges::sort(view.nodes, {}, &ShardView::Node::id);
  const auto twice = std::ranges::adjacent_find(view.nodes, {}, &ShardView::Node::id);
  if (twice != view.nodes.end()) return view_fault("it lists one server twice");
  if (owners == 0) {
    return view_fault("it knows of no slots: the cluster is not created yet, or it has not joined");
  }
  if (slot_owners(view).empty()) return view_fault("it gives one slot to two servers");
  return view;
}

}  // namespace

// A line has this format: `id ip:port@bus-port[,host-name] flags primary ping pong epoch link
// slots...`
std::optional<NodesLine> read_nodes_line(std::string_view text) {
  if (text.ends_with('\r')) text.remove_suffix(1);
  NodesLine line;
  ShardView::Node& node = line.node;
  node.id = azimuth::printable(take_until(text, ' '), kShardNameBytesMax);
  std::string_view names = take_until(text, ' ');
  std::string_view ports = take_until(names, ',');
  const std::string_view address = take_until(ports, '@');
  const std::size_t colon = address.rfind(':');
  if (colon == std::string_view::npos) return std::nullopt;
  node.ip = address.substr(0, colon);
  line.port = address.substr(colon + 1);
  line.host_name = take_until(names, ',');
  for (std::string_view flags = take_until(text, ' '); !flags.empty();) {
    const std::string_view flag = take_until(flags, ',');
    if (flag == "myself") line.myself = true;
    if (flag == "master") node.primary = true;
    if (flag == "fail" || flag == "noaddr") node.failed = true;
    if (flag == "fail?") node.suspected = true;
    if (flag == "nofailover") node.electable = false;
    if (flag == "handshake") line.joining = true;
  }
  const std::string_view primary = take_until(text, ' ');
  std::int64_t ping_ms = 0, pong_ms = 0;
  read_number(take_until(text, ' '), ping_ms);
  read_number(take_until(text, ' '), pong_ms);
  line.heard_ms = std::max(ping_ms, pong_ms);
  const std::string_view epoch = take_until(text, ' ');
  if (take_until(text, ' ').empty()) return std::nullopt;
  if (!node.primary) {
    node.replicates = primary;
  } else if (!read_number(epoch, node.epoch) || !read_slots(text, line)) {
    return std::nullopt;
  }
  return line;
}

const ShardView::Node* ShardView::find(std::string_view id) const {
  const auto found = std::ranges::lower_bound(nodes, id, {}, &Node::id);
  return found != nodes.end() && found->id == id ? &*found : nullptr;
}

std::vector<std::string> shard_questions() {
  return {own_request({"CLUSTER", "NODES"}), own_request({"CLUSTER", "SLOTS"}),
          own_request({"INFO", "server"})};
}

Result<ShardView> read_shard_view(std::span<const std::string> replies, const Endpoint& asked) {
  AZIMUTH_CHECK(replies.size() == 3);
  ReplyElement nodes, slots;
  if (!ReplyReader(replies[0]).next(nodes) || !ReplyReader(replies[1]).next(slots)) {
    return view_fault("it does not answer as Redis does");
  }
  if (nodes.is_error() || slots.is_error()) {
    return view_fault(printable((nodes.is_error() ? nodes : slots).text, kQuotedInErrorBytesMax));
  }
  std::vector<NodesLine> lines;
  for (std::string_view text = nodes.text; !text.empty();) {
    const std::string_view raw = take_until(text, '\n');
    if (raw.empty()) continue;
    std::optional<NodesLine> line = read_nodes_line(raw);
    if (!line) return view_fault("its CLUSTER NODES has a malformed line: " + quoted_in_error(raw));
    if (lines.size() == kShardNodesMax) {
      return view_fault("it lists more than " + std::to_string(kShardNodesMax) + " servers");
    }
    if (!line->joining) lines.push_back(std::move(*line));
  }
  give_endpoints(lines, read_slots_servers(replies[1]), asked);
  Result<ShardView> view = view_of(std::move(lines));
  const std::string_view zone = info_value(replies[2], "availability_zone");
  if (view.ok()) view->teller_zone = zone.substr(0, kShardNameBytesMax);
  return view;
}

bool is_same_cluster(const ShardView& view, const ShardView& known) {
  return std::ranges::any_of(view.nodes, [&](const ShardView::Node& node) {
    return !node.slots.empty() && known.find(node.id) != nullptr;
  });
}

bool has_split_off(const ShardView& view, const ShardView& known) {
  std::size_t owners = 0;
  std::vector<const ShardView::Node*> ousted;
  for (const ShardView::Node& node : known.nodes) {
    if (node.slots.empty()) continue;
    ++owners;
    if (view.find(node.id) == nullptr) ousted.push_back(&node);
  }
  if (ousted.empty()) return false;
  const auto claims = slot_owners(view);
  // Do not count a missing primary whose slots are unassigned, or have passed to its own replica.
  // The latter is an ordinary failover, followed by CLUSTER FORGET.
  std::erase_if(ousted, [&](const ShardView::Node* owner) {
    const ShardView::Node* const heir = claims[owner->slots.front().first];
    if (heir == nullptr) return true;
    const ShardView::Node* const before = known.find(heir->id);
    return before != nullptr && before->replicates == owner->id;
  });
  // One missing primary is not enough, since a new server may have replaced it between two polls.
  return ousted.size() > std::max<std::size_t>(owners / 2, 1);
}

ViewAge compare_views(const ShardView& view, const ShardView& known) {
  ViewAge age;
  if (view.nodes == known.nodes) return age;
  const auto claims = slot_owners(view), owners = slot_owners(known);
  for (std::size_t slot = 0; slot < kSlotCount; ++slot) {
    const ShardView::Node* const claim = claims[slot];
    const ShardView::Node* const owner = owners[slot];
    if (slot != 0 && claim == claims[slot - 1] && owner == owners[slot - 1]) continue;
    if (claim == nullptr) {
      if (owner != nullptr) age.older = true;
    } else if (owner == nullptr || claim->epoch > owner->epoch) {
      age.newer = true;
    } else if (claim->epoch < owner->epoch || claim->id != owner->id) {
      age.older = true;
    }
  }
  return age;
}

}  // namespace azimuth
