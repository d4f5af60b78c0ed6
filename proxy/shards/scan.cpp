// SCAN over all shards, along the route of scan_route.h.
#include <memory>
#include <string>
#include <utility>

#include "health/base/numbers.h"
#include "proxy/shards/commands.h"
#include "proxy/shards/scan_route.h"
#include "proxy/shards/shards.h"
#include "session/reply_writer.h"

namespace azimuth::shards {
namespace {

// An old route misses no key, because a walk ends only by a new one. But it may name dead servers.
constexpr uint64_t kRouteKeptMsPerShard = 250;
constexpr std::string_view kNoKeys = "*0\r\n";
constexpr std::string_view kOutrunReply =
    "-ERR azimuth: slots have moved between too many shards since this SCAN began; begin again "
    "with cursor 0\r\n";
constexpr std::string_view kWideCursorReply =
    "-ERR azimuth: a shard's SCAN cursor is too large to be passed on in 64 bits\r\n";

// One SCAN command. Its calls keep it alive.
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
  // The map will not do: it may be a second old, and knows nothing of slots on their way.
  void renew_route(void (Scan::*then)()) {
    const std::string request = own_request({"CLUSTER", "NODES"});
    // The others list a lost primary, so the walk still stops there.
    const std::vector<uint16_t> slots = context_.shards.lost().living_slots();
    for (const uint16_t slot : slots) {
      Call& call = context_.pipeline.make(row_, slot, request);
      call.via = Via::kQuestions;
      call.keyless = true;
      call.last = slot == slots.back();
      call.join = join_all;
      call.then = [self = shared_from_this(), then](const Call&, std::string_view replies) {
        if (self->take_route(replies)) ((*self).*then)();
      };
      context_.pipeline.send(call);
    }
  }

  bool take_route(std::string_view replies) {
    const bool failed = replies.starts_with('-');
    std::optional<ScanRoute> route = failed ? std::nullopt : ScanRoute::read(replies);
    if (!route) {
      context_.pipeline.finish(failed ? replies : kOddPartReply);
      return false;
    }
    route_ = std::make_shared<const ScanRoute>(std::move(*route));
    Shards& shards = context_.shards;
    const uint64_t kept_ms = kRouteKeptMsPerShard * shards.servers().first_slots().size();
    shards.scan_route() = {route_, shards.worker().now_ms() + kept_ms};
    return true;
  }

  void ask_server() {
    if (begins_) cursor_ = {route_->age(), route_->first(), 0};
    if (route_->has_outrun(cursor_.began)) return context_.pipeline.finish(kOutrunReply);
    const std::string* const id = route_->server(cursor_.stop);
    if (id == nullptr) return leave_stop();
    Servers& servers = context_.shards.servers();
    const auto found = servers.all().find(*id);
    if (found == servers.all().end()) {  // it has just joined
      context_.shards.doubt_map();
      return answer();
    }
    Server* const server = &found->second;
    args_[1] = std::to_string(cursor_.own);
    Call& call = context_.pipeline.make(row_, Call::kNoSlot, encode_request(views(args_)));
    // A call for a slot waits for a failover, as a pinned one does not.
    for (const uint16_t slot : servers.first_slots()) {
      if (servers.owner(slot) == server) call.slot = slot;
    }
    call.pinned = call.slot == Call::kNoSlot;
    call.server = server;
    call.keyless = true;
    call.then = [self = shared_from_this(), server](const Call& last, std::string_view reply) {
      if (last.server == server && !last.refused) return self->on_keys(reply);
      self->refusal_ = last.refused ? reply : std::string_view();
      self->renew_route(&Scan::on_server_missed);
    };
    context_.pipeline.send(call);
  }

  // The server was away, or another one has answered for its slot.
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
  std::string keys_{kNoKeys};  // a whole array
  std::string refusal_;
};

}  // namespace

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
