#include "proxy/shards/servers.h"

#include <algorithm>

namespace azimuth::shards {

void Servers::set_map(std::shared_ptr<const ShardMap> map, uint64_t now_ms) {
  if (map == nullptr || map == map_) return;
  std::vector<Server*> listed_before;
  for (auto& [id, server] : servers_) {
    if (server.shard != nullptr) listed_before.push_back(&server);
    if (!server.online || map_->from_minority) server.back_ms = now_ms;
    server.shard = nullptr;
    server.replicas.clear();
    server.read_replica = nullptr;
  }
  map_ = std::move(map);
  for (const Shard& shard : map_->shards) {
    enter(shard.primary, shard, now_ms);
    for (const ShardServer& replica : shard.replicas) enter(replica, shard, now_ms);
    link_replicas(shard);
  }
  for (Server* const server : listed_before) {
    if (server->shard != nullptr) continue;
    server->has_slots = server->online = false;
    server->deposed_ms = now_ms;
  }
  const bool was_whole = whole_;
  assign_slots();
  if (was_whole && !whole_) gap_since_ms_ = now_ms;
}

void Servers::forget_gone(uint64_t now_ms, const std::function<bool(const Server&)>& in_use) {
  for (auto next = servers_.begin(); next != servers_.end();) {
    const auto each = next++;
    const Server& server = each->second;
    if (server.shard != nullptr || now_ms - server.deposed_ms < kGoneMs || in_use(server)) continue;
    forgotten_.push_back(servers_.extract(each));
  }
}

Server& Servers::add(const std::string& id) {
  Server fresh;
  fresh.index = servers_.size();
  if (forgotten_.empty()) return servers_.emplace(id, std::move(fresh)).first->second;
  forgotten_.back().key() = id;
  Server& server = servers_.insert(std::move(forgotten_.back())).position->second;
  forgotten_.pop_back();
  fresh.index = server.index;
  // Keep the write history of the forgotten server whose object is reused. An idle client may still
  // point to this object, and later send WAIT for a write that it made there.
  fresh.deposed_ms = server.deposed_ms;
  fresh.writes = std::move(server.writes);
  server = std::move(fresh);
  return server;
}

void Servers::enter(const ShardServer& listed, const Shard& shard, uint64_t now_ms) {
  const bool fresh = !servers_.contains(listed.id);
  Server& server = fresh ? add(listed.id) : servers_.at(listed.id);
  // A frozen primary that was replaced is still listed as a primary, but without slots.
  const bool has_slots = &listed == &shard.primary && !shard.slots.empty();
  if (!fresh && server.address != listed.address) {
    server.deposed_ms = server.moved_ms = now_ms;
  } else if ((server.has_slots && !has_slots) || (!fresh && server.online && !listed.online)) {
    server.deposed_ms = now_ms;
  }
  if (!fresh && has_slots && !server.has_slots) server.promotion.unseen = true;
  static_cast<ShardServer&>(server) = listed;
  server.shard = &shard;
  server.has_slots = has_slots;
}

void Servers::link_replicas(const Shard& shard) {
  Server& primary = servers_.at(shard.primary.id);
  std::vector<Server*> in_zone;
  for (const ShardServer& listed : shard.replicas) {
    if (!listed.online || listed.diverged) continue;
    primary.replicas.push_back(&servers_.at(listed.id));
    if (!zone_.empty() && listed.zone == zone_) in_zone.push_back(primary.replicas.back());
  }
  if (!in_zone.empty()) primary.read_replica = in_zone[salt_ % in_zone.size()];
}

void Servers::assign_slots() {
  std::fill(owners_.begin(), owners_.end(), nullptr);
  Server* any = nullptr;
  for (const Shard& shard : map_->shards) {
    any = &servers_.at(shard.primary.id);
    for (const SlotRange range : shard.slots) {
      std::fill(owners_.begin() + range.first, owners_.begin() + range.last + 1, any);
    }
  }
  whole_ = std::find(owners_.begin(), owners_.end(), nullptr) == owners_.end();
  for (Server*& each : owners_) each = each != nullptr ? each : any;
  moved_ = false;
  first_slots_.clear();
  ++version_;
}

const std::vector<uint16_t>& Servers::first_slots() {
  if (!first_slots_.empty()) return first_slots_;
  if (owners_[0] == nullptr) return first_slots_ = {0};
  std::vector<bool> seen(servers_.size() + forgotten_.size());
  for (size_t slot = 0; slot < kSlotCount; ++slot) {
    if (seen[owners_[slot]->index]) continue;
    seen[owners_[slot]->index] = true;
    first_slots_.push_back(static_cast<uint16_t>(slot));
  }
  return first_slots_;
}

Server* Servers::named_by(const Redirect& redirect, const Server& asked) {
  const bool hostless = redirect.host.empty();
  const Endpoint named =
      tcp_endpoint(hostless ? asked.endpoint.host : redirect.host, redirect.port);
  const std::string address = to_string(named);
  Server* found = nullptr;
  for (auto& [id, server] : servers_) {
    const bool matches = server.endpoint == named || server.address == address;
    // Prefer an online server, because a new server may have taken the address of a failed one.
    if (server.shard != nullptr && matches && (found == nullptr || server.online)) found = &server;
  }
  return found;
}

void Servers::move(uint16_t slot, Server& to) {
  Server* const from = owners_[slot];
  if (from == &to) return;
  // A move within a shard is a failover, which takes all slots along.
  if (from->shard == to.shard) std::replace(owners_.begin(), owners_.end(), from, &to);
  if (!to.has_slots) to.promotion.unseen = true;
  owners_[slot] = &to;
  moved_ = true;
  first_slots_.clear();
  ++version_;
}

void Servers::forget_moves() {
  if (moved_) assign_slots();
}

}  // namespace azimuth::shards
