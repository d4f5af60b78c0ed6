// Delivers push messages to the clients of a Redis Cluster.
//
// The "home server" is the primary that azimuth uses for logins and for commands without keys.
#include "proxy/shards/push_clients.h"

#include <memory>
#include <utility>

#include "proxy/shards/shards.h"

namespace azimuth::shards {
namespace {

// How long PUBLISH waits after the home server has changed. The pause lets the former home server's
// last messages spread through the cluster, and lets subscribers subscribe at the new home server.
constexpr uint64_t kPublishPauseMs = 100;

}  // namespace

std::optional<Step> PushClients::take(const Command& command) {
  ClientContext& context = command.context;
  if (Subscriber::serves(command.row)) {
    enter(context);
    if (!context.subscriber) context.subscriber = std::make_unique<Subscriber>(context);
    return context.subscriber->take(command);
  }
  if (is(command.row, CommandId::kClientTracking) && !context.tracker) {
    enter(context);
    context.tracker = std::make_unique<Tracker>(context);
  }
  return context.tracker ? context.tracker->take(command) : std::nullopt;
}

std::optional<Step> PushClients::catch_up(ClientContext& context) {
  const bool settled = !context.tracker || context.tracker->settle();
  const bool delivered = context.inbox->deliver();
  // deliver() may have disconnected the client.
  if (shards_.find(context.client) == nullptr) return Step::kDone;
  if ((settled && delivered) || drained_or_wait(context.client)) return std::nullopt;
  return Step::kWait;
}

bool PushClients::may_publish_or_wait(ClientContext& context) {
  if (shards_.worker().now_ms() >= publish_from_ms_) return true;
  if (!drained_or_wait(context.client)) return false;
  shards_.worker().parking().wake_at(publish_from_ms_, park(context.client, Wait::kPublish));
  return false;
}

Inbox& PushClients::enter(ClientContext& context) {
  if (context.inbox) return *context.inbox;
  context.inbox = std::make_unique<Inbox>(context);
  members_[context.client.id] = &context;
  if (members_.size() == 1) follow_map();
  return *context.inbox;
}

void PushClients::leave(ClientContext& context) {
  members_.erase(context.client.id);
  if (context.subscriber) context.subscriber->close();
}

void PushClients::mark_due(const ClientContext& context) { due_.push_back(context.client.self); }

void PushClients::deliver() {
  if (due_.empty()) return;
  for (const ClientRef ref : std::exchange(due_, {})) {
    ClientContext* const context = shards_.find(ref);
    if (context != nullptr && context->inbox && !context->inbox->deliver()) due_.push_back(ref);
  }
}

Server* PushClients::find_home() const {
  const Member* const home = shards_.worker().backend().topology().primary_member();
  Server* found = nullptr;
  for (auto& [id, server] : shards_.servers().all()) {
    if (home == nullptr || server.shard == nullptr || server.address != home->peer) continue;
    if (found == nullptr || server.online) found = &server;
  }
  return found;
}

void PushClients::follow_map() {
  Servers& servers = shards_.servers();
  Server* const former_home = std::exchange(home_, find_home());
  if (former_home != nullptr && home_ != former_home) {
    publish_from_ms_ = shards_.worker().now_ms() + kPublishPauseMs;
  }
  if (members_.empty()) return;
  const bool slots_moved = std::exchange(version_, servers.version()) != servers.version() &&
                           owners_ != servers.owners();
  if (!slots_moved && home_ == former_home) return;
  owners_ = servers.owners();
  const auto former_primaries = std::exchange(primaries_, {});
  for (const uint16_t slot : servers.first_slots()) primaries_.insert(servers.owner(slot));
  primaries_.erase(nullptr);
  for (const auto& [id, each] : members_) {
    if (each->subscriber)
      each->subscriber->feeds().on_moved(former_home, primaries_ != former_primaries);
    if (each->tracker && slots_moved) each->tracker->on_slots_moved();
  }
}

void PushClients::on_tick() {
  follow_map();
  for (const auto& [id, each] : members_) {
    if (!each->client.owed.any()) {  // The client may have changed its login.
      each->pipeline.connections().follow_login();
      if (each->subscriber) each->subscriber->feeds().follow_login();
    }
    if (each->subscriber) each->subscriber->feeds().on_tick();
    if (each->tracker) each->tracker->on_tick();
  }
}

// --- one client's inbox -------------------------------------------------------------------------

void Inbox::add(std::string_view frames) {
  if (disconnects_) return;  // Deliver no further message after one may have been missed.
  if (frames_.empty()) context_.shards.push_clients().mark_due(context_);
  follow_protocol();
  frames_ += frames;
}

// HELLO AUTH may change the protocol while frames wait. Those frames are encoded in the old
// protocol, so they must be written before HELLO's reply.
void Inbox::follow_protocol() {
  const uint8_t protocol = context_.client.session.protocol;
  if (std::exchange(protocol_, protocol) != protocol) overdue_ += std::exchange(frames_, {});
}

void Inbox::disconnect() {
  disconnects_ = true;
  context_.shards.push_clients().mark_due(context_);
}

bool Inbox::deliver() {
  Worker& worker = context_.worker;
  Client& client = context_.client;
  follow_protocol();
  if (!overdue_.empty() && !client.close_after_flush)
    worker.clients().reply(client, std::exchange(overdue_, {}));
  const bool home_replies = client.owed.upstream() != nullptr;
  if (!frames_.empty() && !home_replies && context_.pipeline.between_replies()) {
    const std::string frames = std::exchange(frames_, {});
    if (!client.close_after_flush) worker.clients().reply(client, frames);
  }
  if (frames_.size() > worker.settings().limits.client_output_bytes_max)
    worker.clients().cut(client, CutReason::kOutputLimit, frames_.size());
  if (std::exchange(disconnects_, false) && !client.closing) worker.backend().losses().end(client);
  return frames_.empty();
}

}  // namespace azimuth::shards
