// Simulates Redis Cluster for the servers: each server's view of slot ownership, redirects, and the
// migration of a slot key by key. Only the slots of the simulator's keys ever move.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/traffic/keyspace.h"

namespace azimuth::sim {

class Simulation;

class Sharding {
 public:
  // The keys and flags that decide whether a command or a transaction is redirected.
  struct Access {
    std::vector<std::size_t> keys;
    bool asking = false;
    bool at_replica = false;  // true for a read on a connection that has sent READONLY
  };

  // `shards` lists the machines of each shard, with the primary first. The shards get equal ranges
  // of slots.
  Sharding(Simulation& simulation, std::vector<std::vector<std::size_t>> shards);

  // --- replies of the server on `machine`
  // Returns the text of an error such as MOVED, or an empty string if the server runs the command.
  std::string redirect(std::size_t machine, const Access& access) const;
  // Returns the text of the error that redirects the slot of `key` to `machine`. `verb` is "MOVED"
  // or "ASK".
  static std::string redirect_to(const std::string& verb, std::size_t key, std::size_t machine);
  std::string nodes(std::size_t machine) const;  // Returns the text of CLUSTER NODES.
  std::string slots(std::size_t machine) const;  // Returns the CLUSTER SLOTS reply as RESP.

  // --- changes, which the servers involved see at once and the others within 300 ms
  std::size_t shard_of(std::size_t key) const { return truth_.owners[key % kKeySlots]; }
  // Begins to migrate the slot that contains `key`.
  void begin_move(std::size_t key, std::size_t to_shard);
  void move_key(std::size_t key);
  void end_move();
  void set_failed(std::optional<std::size_t> machine);
  void set_primary(std::size_t shard, std::size_t machine);

 private:
  struct View {
    std::uint64_t version = 0;
    std::array<std::size_t, kKeySlots> owners{};  // the shard that owns each slot
    std::vector<std::size_t> primaries;           // the primary's machine for each shard
    std::vector<std::uint64_t> epochs;            // the config epoch of each shard
    std::optional<std::size_t> failed;            // the machine that is flagged as failed
  };
  struct Range {
    unsigned first = 0, last = 0;
    std::size_t shard = 0;
  };
  struct Move {
    std::size_t slot = 0;          // an index below kKeySlots, not a real hash slot
    std::size_t from = 0, to = 0;  // the source and target shards
  };

  std::size_t first_owner(unsigned slot) const;
  std::vector<Range> ranges(const View& view) const;
  FakeRedis& primary_of(std::size_t shard) const;
  void raise_epoch(std::size_t shard);
  void spread(const std::vector<std::size_t>& at_once);

  Simulation& simulation_;
  const std::vector<std::vector<std::size_t>> shards_;
  View truth_;
  std::map<std::size_t, View> views_;  // each machine's view, which may lag behind `truth_`
  std::optional<Move> move_;
};

}  // namespace azimuth::sim
