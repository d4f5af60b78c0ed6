#include "proxy/shards/push_clients.h"

#include <memory>
#include <utility>

#include "proxy/shards/shards.h"

namespace azimuth::shards {
namespace {

// Time for the former home server's last messages to spread, and for subscribers to be counted at
// the new one.
constexpr uint64_t kPublishPauseMs = 100;

}  // namespace

std::optional<Step> Audience::take(const Command& command) {
  Guest& guest = command.guest;
  if (Subscriber::serves(command.row)) {
    enter(guest);
    if (!guest.subscriber) guest.subscriber = std::make_unique<Subscriber>(guest);
    return guest.subscriber->take(command);
  }
  if (is(command.row, CommandId::kClientTracking) && !guest.tracker) {
    enter(guest);
    guest.tracker = std::make_unique<Tracker>(guest);
  }
  return guest.tracker ? guest.tracker->take(command) : std::nullopt;
}

std::optional<Step> Audience::catch_up(Guest& guest) {
  const bool settled = !guest.tracker || guest.tracker->settle();
  const bool delivered = guest.inbox->deliver();
  if (shards_.find(guest.client) == nullptr) return Step::kDone;  // it was disconnected
  if ((settled && delivered) || drained_or_wait(guest.client)) return std::nullopt;
  return Step::kWait;
}

bool Audience::may_publish_or_wait(Guest& guest) {
  if (shards_.worker().now_ms() >= publish_from_ms_) return true;
  if (!drained_or_wait(guest.client)) return false;
  guest.client.wait = Wait::kApplied;
  shards_.wake_at(publish_from_ms_, guest.client, [](Guest& waiting) { waiting.on_copies(); });
  return false;
}

Inbox& Audience::enter(Guest& guest) {
  if (guest.inbox) return *guest.inbox;
  guest.inbox = std::make_unique<Inbox>(guest);
  members_.insert(&guest);
  if (members_.size() == 1) follow_map();
  return *guest.inbox;
}

void Audience::leave(Guest& guest) {
  members_.erase(&guest);
  if (guest.subscriber) guest.subscriber->feeds().close();
}

void Audience::mark_due(const Guest& guest) { due_.push_back(guest.client.self); }

void Audience::deliver() {
  if (due_.empty()) return;
  for (const ClientRef ref : std::exchange(due_, {})) {
    const Client* const client = shards_.worker().client(ref);
    Guest* const guest = client != nullptr ? shards_.find(*client) : nullptr;
    if (guest != nullptr && guest->inbox && !guest->inbox->deliver()) due_.push_back(ref);
  }
}

Server* Audience::find_home() const {
  const Member* const home = shards_.worker().backend().topology().primary_member();
  Server* found = nullptr;
  for (auto& [id, server] : shards_.servers().all()) {
    if (home == nullptr || server.shard == nullptr || server.address != home->peer) continue;
    if (found == nullptr || server.online) found = &server;
  }
  return found;
}

void Audience::follow_map() {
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
  primaries_.clear();
  for (const uint16_t slot : servers.first_slots()) primaries_.insert(servers.owner(slot));
  primaries_.erase(nullptr);
  for (Guest* each : members_) {
    if (each->subscriber) each->subscriber->feeds().on_moved(former_home);
    if (each->tracker && slots_moved) each->tracker->on_slots_moved();
  }
}

void Audience::on_tick() {
  follow_map();
  for (Guest* each : members_) {
    if (each->client.inflight == 0) {  // it may have logged in again
      each->pipeline.follow_login();
      if (each->subscriber) each->subscriber->feeds().follow_login();
    }
    if (each->subscriber) each->subscriber->feeds().on_tick();
    if (each->tracker) each->tracker->on_tick();
  }
}

}  // namespace azimuth::shards
