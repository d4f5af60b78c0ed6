#include "health/shards/shard_history.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "health/base/lookup.h"

namespace azimuth {
namespace {

bool share_a_slot(const std::vector<SlotRange>& some, const std::vector<SlotRange>& others) {
  return std::ranges::any_of(some, [&](const SlotRange& range) {
    const auto other = std::ranges::lower_bound(others, range.first, {}, &SlotRange::last);
    return other != others.end() && other->first <= range.last;
  });
}

}  // namespace

void ShardHistory::on_poll(const std::string& id, const history::Poll& poll) {
  if (by_id_.contains(id)) by_id_.at(id)->observer.on_poll(id, poll);
}

void ShardHistory::on_failed_poll(const Endpoint& asked, Duration timeout, Instant now) {
  if (const std::string* const id = find_in(id_at_, to_string(asked)))
    by_id_.at(*id)->observer.on_failed_poll(*id, timeout, now);
}

void ShardHistory::decide(const std::shared_ptr<const ShardMap>& map, Instant now,
                          std::int64_t unix_ms, history::SeenRecords& records) {
  if (map && std::exchange(map_, map) != map) match_map(now, records);
  for (Watched& each : shards_) each.observer.decide(now, unix_ms, records);
}

std::vector<std::string> ShardHistory::wanted(Instant now) const {
  std::vector<std::string> ids;
  for (const Watched& each : shards_)
    std::ranges::move(each.observer.wanted(now), std::back_inserter(ids));
  return ids;
}

bool ShardHistory::awaits_a_primary() const {
  return std::ranges::any_of(shards_, &history::PrimaryObserver::awaits_primary,
                             &Watched::observer);
}

// Returns the entry that `shard` continues, or a new one.
ShardHistory::Watched& ShardHistory::watched_for(const Shard& shard) {
  const std::string& id = shard.primary.id;
  Watched* const known = by_id_.contains(id) ? by_id_.at(id) : nullptr;
  if (known == nullptr) return shards_.emplace_back();
  if (known->primary == id) return *known;
  const bool is_led = std::ranges::any_of(map_->shards, [&](const Shard& each) {
    return each.primary.id == known->primary && !each.slots.empty();
  });
  return !is_led && share_a_slot(shard.slots, known->slots) ? *known : shards_.emplace_back();
}

// While the news of a failover spreads, a map may list a shard's servers as failed or without
// slots, and its slots without a server. Those servers then stay with their observer.
void ShardHistory::match_map(Instant now, history::SeenRecords& records) {
  std::map<const Watched*, history::PrimaryObserver::Roster> rosters;
  std::map<std::string, Watched*> by_id;
  id_at_.clear();
  const auto add = [&](const ShardServer& server, Watched* to) {
    if (server.gone || (to == nullptr && !by_id_.contains(server.id))) return;
    if (to == nullptr) to = by_id_.at(server.id);
    rosters[to].servers.push_back({server.id, to_string(server.endpoint), server.diverged});
    by_id[server.id] = to;
    if (server.online || !id_at_.contains(to_string(server.endpoint)))
      id_at_[to_string(server.endpoint)] = server.id;
  };
  for (const Shard& shard : map_->shards) {
    Watched* const watched = shard.slots.empty() ? nullptr : &watched_for(shard);
    add(shard.primary, watched);
    for (const ShardServer& replica : shard.replicas) add(replica, watched);
    if (watched == nullptr) continue;
    watched->primary = rosters[watched].primary = shard.primary.id;
    watched->slots = shard.slots;
    rosters[watched].slots = slots_text(shard.slots);
  }
  for (const ShardServer& server : map_->replaced) add(server, nullptr);
  by_id_ = std::move(by_id);
  for (Watched& each : shards_) {
    rosters.contains(&each) ? each.observer.set_roster(rosters.at(&each), now)
                            : each.observer.end(records);
  }
  shards_.remove_if([&](const Watched& each) { return !rosters.contains(&each); });
}

}  // namespace azimuth
