// Runs SCAN over all primaries of a Redis Cluster.
//
// The "route" is the order in which SCAN visits the primaries, and a "stop" is one such visit.
#include "proxy/shards/scan.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "conf/letters.h"
#include "health/base/numbers.h"
#include "health/shards/shard_view.h"
#include "proxy/shards/commands.h"
#include "proxy/shards/shards.h"
#include "session/reply_framer.h"
#include "session/reply_writer.h"

namespace azimuth::shards {
namespace {

constexpr uint64_t kEpochsPerAge = 32;
constexpr uint64_t kAges = 8;
constexpr uint64_t kAgesWalkedMax = 2;
// Fields are encoded as varints: seven bits in each byte, and the eighth bit set if more follow.
constexpr uint64_t kDigitBase = 128;

uint64_t take_digit(uint64_t& number, uint64_t base) {
  return std::exchange(number, number / base) % base;
}

uint64_t take_number(uint64_t& number) {
  const uint64_t digit = take_digit(number, 2 * kDigitBase);
  return digit < kDigitBase ? digit : digit - kDigitBase + kDigitBase * take_number(number);
}

// Appends `digit` to `number` in the given base. Returns false if the number would overflow.
bool put_digit(uint64_t& number, uint64_t base, uint64_t digit) {
  if (number > UINT64_MAX / base) return false;
  number = number * base + digit;
  return true;
}

bool put_number(uint64_t& number, uint64_t value) {
  if (value < kDigitBase) return put_digit(number, 2 * kDigitBase, value);
  return put_number(number, value / kDigitBase) &&
         put_digit(number, 2 * kDigitBase, kDigitBase + value % kDigitBase);
}

// One server's state according to CLUSTER NODES. The server's own line takes precedence, but the
// epoch is the highest that any server reports.
struct Listed {
  uint64_t epoch = 0;
  std::optional<uint64_t> first_slot;
  bool has_told = false, primary = false, failed = false, imports = false;
};
using Listing = std::map<std::string, Listed>;

void add_listed(const NodesLine& line, Listing& listing) {
  const ShardView::Node& said = line.node;
  Listed& node = listing[said.id];
  const bool counts = line.myself || (!node.has_told && said.primary && said.epoch >= node.epoch);
  node.epoch = std::max(node.epoch, said.epoch);
  if (!counts) return;
  node.has_told = line.myself;
  node.primary = said.primary;
  node.failed = said.failed;
  if (line.myself) node.first_slot.reset();
  if (!said.slots.empty()) node.first_slot = said.slots.front().first;
  if (!line.myself) return;
  node.imports = node.imports || line.imports;
  for (const std::string_view id : line.migrates_to) listing[std::string(id)].imports = true;
}

// Returns the slot owners, sorted by epoch and id. Omits a replaced primary that others still list
// with its former slots.
std::vector<std::pair<uint64_t, std::string_view>> slot_owners(const Listing& listing) {
  // Maps an owner's lowest slot to the highest epoch among the servers that claim it.
  std::map<uint64_t, uint64_t> latest;
  for (const auto& [id, node] : listing) {
    if (node.first_slot) latest[*node.first_slot] = std::max(latest[*node.first_slot], node.epoch);
  }
  std::vector<std::pair<uint64_t, std::string_view>> owners;
  for (const auto& [id, node] : listing) {
    if (node.first_slot && (node.has_told || latest[*node.first_slot] == node.epoch)) {
      owners.emplace_back(node.epoch, id);
    }
  }
  std::sort(owners.begin(), owners.end());
  return owners;
}

}  // namespace

ScanCursor ScanCursor::decode(uint64_t number) {
  ScanCursor cursor;
  cursor.began = take_digit(number, kAges);
  const bool placed = take_digit(number, 2) != 0;
  cursor.stop.epoch = take_number(number) - 1;
  if (placed) cursor.stop.place = take_number(number);
  cursor.stop.imports = take_digit(cursor.stop.place, 2) != 0;
  cursor.own = number;
  return cursor;
}

std::optional<uint64_t> ScanCursor::encode() const {
  const uint64_t place = 2 * stop.place + (stop.imports ? 1 : 0);
  uint64_t number = own;
  const bool fits = (place == 0 || put_number(number, place)) &&
                    put_number(number, stop.epoch + 1) &&
                    put_digit(number, 2, place != 0 ? 1 : 0) && put_digit(number, kAges, began);
  return fits ? std::optional(number) : std::nullopt;
}

std::optional<ScanRoute> ScanRoute::read(std::string_view replies) {
  Listing listing;
  ReplyReader reader(replies);
  for (ReplyElement reply; reader.next(reply);) {
    while (!reply.text.empty()) {
      if (const auto line = read_nodes_line(take_until(reply.text, '\n')))
        add_listed(*line, listing);
    }
  }
  const auto owners = slot_owners(listing);
  if (owners.empty()) return std::nullopt;
  ScanRoute route;
  std::multiset<uint64_t> epochs;
  for (const auto& [epoch, id] : owners) epochs.insert(epoch);
  uint64_t place = 0;
  for (const auto& [epoch, id] : owners) {
    place = epochs.count(epoch) == 1 ? 0 : place + 1;
    route.stops_.emplace(ScanStop{epoch, false, place}, id);
  }
  place = 0;
  for (const auto& [id, node] : listing) {
    ++place;
    if (!node.imports || !node.primary || node.failed || id == owners.back().second) continue;
    route.stops_.emplace(ScanStop{owners.back().first, true, place}, id);
  }
  return route;
}

const std::string* ScanRoute::server(const ScanStop& stop) const {
  const auto found = stops_.find(stop);
  return found != stops_.end() ? &found->second : nullptr;
}

std::set<std::string> ScanRoute::servers() const {
  std::set<std::string> ids;
  for (const auto& [stop, id] : stops_) ids.insert(id);
  return ids;
}

std::optional<ScanStop> ScanRoute::after(const ScanStop& stop) const {
  // An epoch above the highest one means that the cursor is from another cluster.
  if (stop.epoch > highest()) return first();
  // If `stop` is gone, the other stops of its epoch may be renumbered, so visit them all again.
  const auto next = stops_.contains(stop) ? stops_.upper_bound(stop)
                                          : stops_.lower_bound({stop.epoch, stop.imports, 0});
  return next != stops_.end() ? std::optional(next->first) : std::nullopt;
}

uint64_t ScanRoute::age() const { return highest() / kEpochsPerAge % kAges; }

// The added 1 allows for a route that is slightly older than the one that the scan began with.
bool ScanRoute::has_outrun(uint64_t began) const {
  return (age() + kAges + 1 - began) % kAges > kAgesWalkedMax + 1;
}

// --- the command --------------------------------------------------------------------------------

namespace {

// A route is cached for this long, times the number of shards. A stale route may name dead servers.
// It misses no key, because the route is refreshed before a scan ends.
constexpr uint64_t kRouteKeptMsPerShard = 250;
constexpr std::string_view kNoKeys = "*0\r\n";
constexpr std::string_view kOutrunReply =
    "-ERR azimuth: slots have moved between too many shards since this SCAN began; begin again "
    "with cursor 0\r\n";
constexpr std::string_view kWideCursorReply =
    "-ERR azimuth: a shard's SCAN cursor is too large to be passed on in 64 bits\r\n";

constexpr std::string_view kUnknownShardReply =
    "-CLUSTERDOWN azimuth: a shard has only just joined; the command did not run\r\n";

// Asks all primaries for CLUSTER NODES, because the cached slot map may be a second old and does
// not show migrating slots. If there is no route, the client's command ends with an error, and
// `then` is not called.
void ask_for_route(ClientContext& context, const CommandRow& row,
                   const std::function<void(ScanRoute)>& then) {
  const std::string request = own_request({"CLUSTER", "NODES"});
  // A lost primary is not asked, but stays in the route because the other primaries list it.
  const std::vector<uint16_t> slots = context.shards.lost().living_slots();
  for (const uint16_t slot : slots) {
    Call& call = context.pipeline.make(row, slot, request);
    call.via = Via::kQuestions;
    call.keyless = true;
    call.last = slot == slots.back();
    call.join = join_all;
    call.then = [&context, then](const Call&, std::string_view replies) {
      if (replies.starts_with('-')) return context.pipeline.finish(replies);
      std::optional<ScanRoute> route = ScanRoute::read(replies);
      route ? then(std::move(*route)) : context.pipeline.finish(kOddPartReply);
    };
    context.pipeline.send(call);
  }
}

Call& call_at_primary(ClientContext& context, const CommandRow& row, Server& server,
                      std::string_view request) {
  Servers& servers = context.shards.servers();
  Call& call = context.pipeline.make(row, Call::kNoSlot, request);
  // Address the call by slot if possible, because a call that is pinned to one server would not
  // wait for a failover.
  for (const uint16_t slot : servers.first_slots()) {
    if (servers.owner(slot) == &server) call.slot = slot;
  }
  call.pinned = call.slot == Call::kNoSlot;
  call.server = &server;
  call.keyless = true;
  return call;
}

// The state of one SCAN command. The callbacks of its outstanding calls keep the object alive.
class Scan : public std::enable_shared_from_this<Scan> {
 public:
  Scan(const Command& command, uint64_t number)
      : context_(command.context),
        row_(command.row),
        args_(command.args.begin(), command.args.end()),
        begins_(number == 0),
        cursor_(ScanCursor::decode(number)) {}

  void run() {
    const Shards::KeptRoute& kept = context_.shards.scan_route();
    if (context_.worker.now_ms() < kept.until_ms) route_ = kept.route;
    const bool known = route_ && (begins_ || route_->server(cursor_.stop) != nullptr);
    known ? ask_server() : renew_route(&Scan::ask_server);
  }

 private:
  void renew_route(void (Scan::*then)()) {
    ask_for_route(context_, row_, [self = shared_from_this(), then](ScanRoute route) {
      self->keep_route(std::move(route));
      ((*self).*then)();
    });
  }

  void keep_route(ScanRoute route) {
    route_ = std::make_shared<const ScanRoute>(std::move(route));
    Shards& shards = context_.shards;
    const uint64_t kept_ms = kRouteKeptMsPerShard * shards.servers().first_slots().size();
    shards.scan_route() = {route_, shards.worker().now_ms() + kept_ms};
  }

  void ask_server() {
    if (begins_) cursor_ = {route_->age(), route_->first(), 0};
    if (route_->has_outrun(cursor_.began)) return context_.pipeline.finish(kOutrunReply);
    const std::string* const id = route_->server(cursor_.stop);
    if (id == nullptr) return leave_stop();
    Servers& servers = context_.shards.servers();
    const auto found = servers.all().find(*id);
    if (found == servers.all().end()) {  // The server has just joined.
      context_.shards.doubt_map();
      return answer();
    }
    Server* const server = &found->second;
    args_[1] = std::to_string(cursor_.own);
    Call& call = call_at_primary(context_, row_, *server, encode_request(views(args_)));
    call.then = [self = shared_from_this(), server](const Call& last, std::string_view reply) {
      if (last.server == server && !last.refused) return self->on_keys(reply);
      self->refusal_ = last.refused ? reply : std::string_view();
      self->renew_route(&Scan::on_server_missed);
    };
    context_.pipeline.send(call);
  }

  // Handles a SCAN that missed the stop's server, because that server was unavailable or the call
  // was redirected to another server.
  void on_server_missed() {
    if (route_->server(cursor_.stop) == nullptr) return leave_stop();
    refusal_.empty() ? answer() : context_.pipeline.finish(refusal_);
  }

  void on_keys(std::string_view reply) {
    if (reply.starts_with('-')) return context_.pipeline.finish(reply);
    ReplyReader reader(reply);
    ReplyElement pair, cursor;
    if (!reader.read(pair, cursor) || pair.children != 2 ||
        !read_number(cursor.text, cursor_.own)) {
      return context_.pipeline.finish(kOddPartReply);
    }
    keys_ = reader.rest();
    if (cursor_.own != 0) return answer();
    const std::optional<ScanStop> next = route_->after(cursor_.stop);
    next && !next->imports ? leave_stop() : renew_route(&Scan::leave_stop);
  }

  void leave_stop() {
    const std::optional<ScanStop> next = route_->after(cursor_.stop);
    if (!next) return answer_with(0);
    cursor_ = {cursor_.began, *next, 0};
    answer();
  }

  void answer() {
    const std::optional<uint64_t> number = cursor_.encode();
    number ? answer_with(*number) : context_.pipeline.finish(kWideCursorReply);
  }

  void answer_with(uint64_t number) {
    context_.pipeline.finish("*2\r\n" + bulk_reply(std::to_string(number)) + keys_);
  }

  ClientContext& context_;
  const CommandRow& row_;
  std::vector<std::string> args_;
  const bool begins_;
  ScanCursor cursor_;
  std::shared_ptr<const ScanRoute> route_;
  std::string keys_{kNoKeys};  // The keys found, as a complete RESP array.
  std::string refusal_;
};

}  // namespace

Step read_all_keys(const Command& command, Join join) {
  ClientContext& context = command.context;
  const auto read = [&context, &row = command.row, join,
                     request = std::string(command.request.bytes)](const ScanRoute& route) {
    auto& known = context.shards.servers().all();
    const std::set<std::string> ids = route.servers();
    if (!std::ranges::all_of(ids, [&](const std::string& id) { return known.contains(id); })) {
      context.shards.doubt_map();
      return context.pipeline.finish(kUnknownShardReply);
    }
    for (const std::string& id : ids) {
      Call& call = call_at_primary(context, row, known.at(id), request);
      call.last = id == *ids.rbegin();
      call.join = join;
      call.then = [&context](const Call&, std::string_view all) { context.pipeline.finish(all); };
      context.pipeline.send(call);
    }
  };
  ask_for_route(context, command.row, read);
  return Step::kDone;
}

Step scan(const Command& command) {
  uint64_t number = 0;
  if (!read_number(command.args[1], number)) {
    return refuse_command(command.context, "-ERR invalid cursor\r\n");
  }
  if (!alone_or_wait(command.context)) return Step::kWait;
  park(command.context.client, Wait::kAnswer);
  command.worker.record_command(&command.row, CommandRoute::kReads);
  std::make_shared<Scan>(command, number)->run();
  return Step::kDone;
}

}  // namespace azimuth::shards
