#include "proxy/shards/lost_shards.h"

#include <algorithm>
#include <string_view>

#include "proxy/shards/shards.h"
#include "router/transient.h"

namespace azimuth::shards {
namespace {

constexpr uint64_t kLostPingEveryMs = 200;
// The time for the news of a failover to reach all servers.
constexpr uint64_t kGossipMs = 2000;

}  // namespace

bool LostShards::past_hold(const Server& server) const {
  const Worker& worker = shards_.worker();
  return server.lost_ms != 0 &&
         worker.now_ms() - server.lost_ms >= worker.settings().hold.timeout_ms;
}

bool LostShards::any_past_hold() const {
  return std::ranges::any_of(shards_.servers().all(),
                             [&](const auto& each) { return past_hold(each.second); });
}

bool LostShards::any_lately() const {
  return std::ranges::any_of(shards_.servers().all(), [&](const auto& each) {
    const Server& server = each.second;
    return (server.has_slots && (server.lost_ms != 0 || !server.online || server.unreachable())) ||
           (server.deposed_ms != 0 && shards_.worker().now_ms() - server.deposed_ms < kGossipMs);
  });
}

std::vector<uint16_t> LostShards::living_slots() const {
  Servers& servers = shards_.servers();
  std::vector<uint16_t> slots = servers.first_slots();
  std::erase_if(slots, [&](uint16_t slot) {
    const Server* const owner = servers.owner(slot);
    return owner != nullptr && owner->lost_ms != 0 && owner->unreachable();
  });
  return slots.empty() ? servers.first_slots() : slots;
}

void LostShards::on_tick() {
  const uint64_t now_ms = shards_.worker().now_ms();
  const bool due = now_ms - pinged_ms_ >= kLostPingEveryMs;
  if (due) pinged_ms_ = now_ms;
  for (auto& [id, server] : shards_.servers().all()) {
    if (!server.has_slots) {
      server.lost_ms = 0;
    } else if (server.lost_ms == 0 && (!server.online || server.unreachable())) {
      server.lost_ms = now_ms;
    }
    if (server.lost_ms != 0 && due) ping(server);
  }
}

void LostShards::ping(Server& server) {
  ShardConnection* const connection =
      shards_.connections().shared(Account::own(shards_.worker()), server, Via::kQuestions);
  if (connection == nullptr || connection->outstanding() != 0) return;
  const auto on_reply = [connection, &server](std::string_view reply) {
    // A refused login also shows that the server is back. It may accept the clients' logins even
    // though it refuses azimuth's own.
    if (reply.empty() && connection->refusal().empty()) return;
    server.retry_at_ms = 0;
    if (server.online && transient_of(reply, false) != Transient::kLoading) server.lost_ms = 0;
  };
  connection->say(own_request({"PING"}), on_reply);
}

}  // namespace azimuth::shards
