// Stores the simulated Redis's items: the strings, lists, streams and channels that catalog.h
// names.
//
// All servers of a run share one store, as if replication were instant and lossless. These items
// therefore test only how azimuth handles requests. Replication is tested with separate keys
// (keyspace.h). As an exception, pub/sub messages do travel with the replication stream.
#pragma once

#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "tests/sim/traffic/catalog.h"

namespace azimuth::sim {

class RedisSession;
class Simulation;

class ItemStore {
 public:
  // A database number and an index into kItemNames.
  using Key = std::pair<std::size_t, std::size_t>;
  struct Version {
    WriteId write = 0;
    Time since = 0;
    // True for a message that was published while a network partition had left several primaries.
    bool one_sided = false;
    // True for a message that was published at a replica in follow mode. No other server gets it.
    bool at_replica = false;
    // True for a message that a subscriber has got from a replica in follow mode.
    bool heard_at_replica = false;
  };

  explicit ItemStore(Simulation& simulation) : simulation_(simulation) {}

  // Returns all values that a string has had, oldest first. The first entry stands for the missing
  // key.
  const std::vector<Version>& versions(Key key) { return history(key); }
  WriteId get(Key key) { return history(key).back().write; }
  void set(Key key, WriteId id);
  // Appends the value of write `id` to the list, and returns the list's new length.
  std::size_t push(Key key, WriteId id);
  // Removes and returns the first element, or returns 0 if the list is empty. `by` is the id of the
  // BLPOP.
  WriteId pop(Key key, WriteId by);
  WriteId popped_by(WriteId id) { return popped_[id]; }
  // Appends an entry to the stream, and returns its position N, counted from 1. The entry's Redis
  // id is N-0.
  std::size_t add(Key key, WriteId id);
  const std::vector<Version>& entries(Key key) { return streams_[key]; }
  // Publishes at the Redis on `machine`, which must be running. Returns the number of subscribers
  // at that Redis.
  std::size_t publish(std::size_t machine, std::size_t channel, WriteId id);
  // Returns all messages that were published on the channel, oldest first.
  const std::vector<Version>& messages(std::size_t channel) { return messages_[channel]; }
  // Returns the channel of the message `id`, or nullopt if that write was not a PUBLISH.
  std::optional<std::size_t> channel_of(WriteId id) const;

  // --- these affect only the connections of the server on `machine`
  void deliver(std::size_t machine, WriteId message);
  void unblock(std::size_t machine);

  // The client connections of all servers. The store notifies them of changes, to wake blocked
  // commands and to deliver messages and invalidations.
  std::vector<RedisSession*> sessions;

 private:
  std::vector<Version>& history(Key key) { return strings_.try_emplace(key, 1).first->second; }
  void wake_blocked();

  Simulation& simulation_;
  std::map<Key, std::vector<Version>> strings_;
  std::map<Key, std::deque<WriteId>> lists_;
  std::map<Key, std::vector<Version>> streams_;
  std::map<std::size_t, std::vector<Version>> messages_;
  std::map<WriteId, WriteId> popped_;
  std::map<WriteId, std::size_t> channels_;
};

}  // namespace azimuth::sim
