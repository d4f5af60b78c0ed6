#include "tests/sim/holdings.h"

#include "tests/sim/world.h"

namespace azimuth::sim {

void TrueHoldings::on_lineage(const std::string& replid, const FakeRedis* redis) {
  const auto [found, fresh] = lineages_.try_emplace(replid);
  if (fresh && redis != nullptr) found->second = {redis->data(), redis->offset()};
}

void TrueHoldings::on_executed(WriteId id, const FakeRedis& redis) {
  if (places_.size() <= id) places_.resize(id + 1);
  places_[id] = {redis.replid(), redis.offset()};
}

bool TrueHoldings::is_placed(std::size_t machine) const {
  const FakeRedis* const redis = world_.server(machine).redis();
  return redis != nullptr && (is_lineage(redis->replid()) || is_lineage(redis->former_replid()));
}

bool TrueHoldings::keeps(std::size_t machine, WriteId id) const {
  const RedisServer& server = world_.server(machine);
  if (server.redis() != nullptr) return server.redis()->data().holds(id);
  const RedisDisk& disk = server.disk();
  if (server.has_aof()) return disk.file() && disk.file()->data.holds(id);
  return disk.snapshot && disk.snapshot->data.holds(id);
}

bool TrueHoldings::is_known_to_keep(std::size_t machine, WriteId id) const {
  if (!keeps(machine, id)) return false;
  if (is_placed(machine)) return true;
  const RedisServer& server = world_.server(machine);
  const RedisDisk& disk = server.disk();
  if (!server.has_aof()) return server.redis() == nullptr && is_lineage(disk.snapshot->replid);
  const std::optional<AofMark>& mark = world_.node(machine).aof_mark();
  return disk.file() && mark && (disk.file()->has_content() || mark->empty) && covers(*mark, id);
}

bool TrueHoldings::covers(const AofMark& mark, WriteId id) const {
  const auto found = lineages_.find(mark.replid);
  if (found == lineages_.end() || id >= places_.size()) return false;
  const Lineage& lineage = found->second;
  const bool inherited = lineage.first.holds(id);
  if (inherited && mark.offset >= lineage.begin) return true;
  return (inherited || places_[id].replid == mark.replid) && places_[id].end <= mark.offset;
}

}  // namespace azimuth::sim
