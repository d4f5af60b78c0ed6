#include "tests/sim/traffic/item_store.h"

#include <algorithm>

#include "tests/sim/simulation.h"
#include "tests/sim/traffic/redis_session.h"

namespace azimuth::sim {

void ItemStore::set(Key key, WriteId id) {
  history(key).push_back({id, simulation_.scheduler.now()});
  for (RedisSession* each : sessions) each->invalidate(key.second);
}

std::size_t ItemStore::push(Key key, WriteId id) {
  lists_[key].push_back(id);
  wake_blocked();
  return lists_[key].size();
}

std::size_t ItemStore::add(Key key, WriteId id) {
  streams_[key].push_back({id, simulation_.scheduler.now()});
  wake_blocked();
  return streams_[key].size();
}

void ItemStore::wake_blocked() {
  for (RedisSession* each : sessions) {
    if (each->blocked()) each->wake();
  }
}

void ItemStore::unblock(std::size_t machine) {
  for (RedisSession* each : sessions) {
    if (each->machine() == machine) each->unblock();
  }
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
  messages_[channel].push_back({id, simulation_.scheduler.now(), simulation_.has_rival_primaries(),
                                simulation_.is_followed_replica(machine)});
  RedisServer& server = simulation_.server(machine);
  if (server.sharding == nullptr) {
    server.redis()->publish(id);
  } else {  // Redis Cluster broadcasts the message over its cluster bus.
    for (RedisSession* each : sessions) each->deliver(channel, id);
  }
  return static_cast<std::size_t>(std::ranges::count_if(sessions, [&](const RedisSession* each) {
    return each->machine() == machine && each->listens_to(channel);
  }));
}

void ItemStore::deliver(std::size_t machine, WriteId message) {
  for (RedisSession* each : sessions) {
    if (each->machine() != machine) continue;
    const std::size_t channel = channels_.at(message);
    if (each->listens_to(channel) && simulation_.is_followed_replica(machine))
      std::ranges::find(messages_[channel], message, &Version::write)->heard_at_replica = true;
    each->deliver(channel, message);
  }
}

std::optional<std::size_t> ItemStore::channel_of(WriteId id) const {
  const auto found = channels_.find(id);
  return found != channels_.end() ? std::optional(found->second) : std::nullopt;
}

}  // namespace azimuth::sim
