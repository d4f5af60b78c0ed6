#include "tests/sim/traffic/item_store.h"

#include "tests/sim/traffic/redis_session.h"

namespace azimuth::sim {

void ItemStore::set(Key key, WriteId id) {
  history(key).push_back({id, scheduler_.now()});
  for (RedisSession* each : sessions) each->invalidate(key.second);
}

std::size_t ItemStore::push(Key key, WriteId id) {
  lists_[key].push_back(id);
  for (RedisSession* each : sessions) {
    if (each->blocked()) each->wake();
  }
  return lists_[key].size();
}

WriteId ItemStore::pop(Key key, WriteId by) {
  std::deque<WriteId>& list = lists_[key];
  if (list.empty()) return 0;
  popped_[by] = list.front();
  list.pop_front();
  return popped_[by];
}

std::size_t ItemStore::publish(std::size_t machine, std::size_t channel, WriteId id) {
  channels_[id] = channel;
  std::size_t receivers = 0;
  for (RedisSession* each : sessions)
    receivers += each->deliver(channel, id) && each->machine() == machine ? 1 : 0;
  return receivers;
}

std::optional<std::size_t> ItemStore::channel_of(WriteId id) const {
  const auto found = channels_.find(id);
  return found != channels_.end() ? std::optional(found->second) : std::nullopt;
}

}  // namespace azimuth::sim
