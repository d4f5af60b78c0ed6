#include "tests/sim/holdings.h"

#include "tests/sim/world.h"

namespace azimuth::sim {

void TrueHoldings::on_executed(WriteId id, Position end) {
  if (writes_.size() <= id) writes_.resize(id + 1);
  writes_[id].end = end;
}

void TrueHoldings::on_safe(WriteId id) {
  // The write may have no entry in `writes_` yet. If the cluster took its data over from a
  // standalone Redis, on_executed() was not called for the writes that ran at that Redis.
  if (writes_.size() <= id) writes_.resize(id + 1);
  std::size_t copies = 0;
  for (std::size_t machine = 0; machine < world_.size(); ++machine) {
    const RedisServer& server = world_.server(machine);
    if (server.has_held(id) && server.latest_checkpoint() >= writes_[id].end) ++copies;
  }
  writes_[id].had_checkpoint = copies > 1;
}

bool TrueHoldings::is_placed(std::size_t machine) const {
  const FakeRedis* const redis = world_.server(machine).redis();
  return redis != nullptr && (is_lineage(redis->replid()) || is_lineage(redis->former_replid()));
}

const DataSet* TrueHoldings::data_of(std::size_t machine) const {
  const RedisServer& server = world_.server(machine);
  if (server.redis() != nullptr) return &server.redis()->data();
  const RedisDisk& disk = server.disk();
  if (server.has_aof()) return disk.file() ? &disk.file()->data : nullptr;
  return disk.snapshot ? &disk.snapshot->data : nullptr;
}

bool TrueHoldings::keeps(std::size_t machine, WriteId id) const {
  const DataSet* const data = data_of(machine);
  return data != nullptr && data->holds(id);
}

bool TrueHoldings::shows(std::size_t machine, WriteId id) const {
  if (!keeps(machine, id)) return false;
  if (is_placed(machine) || data_of(machine)->checkpoint() >= writes_.at(id).end) return true;
  const RedisServer& server = world_.server(machine);
  return !server.has_aof() && server.redis() == nullptr &&
         is_lineage(server.disk().snapshot->replid);
}

bool TrueHoldings::hides(std::size_t machine, WriteId id) const {
  if (!keeps(machine, id) || shows(machine, id)) return false;
  const std::optional<AppendOnlyFile>& file = world_.server(machine).disk().file();
  const bool is_blank = data_of(machine)->present.none() && !(file && file->has_content());
  return writes_.at(id).had_checkpoint || is_blank;
}

}  // namespace azimuth::sim
