// Redis Cluster's part of its servers: who has which slot, as each of them has heard; redirects;
// and a slot that moves key by key. Only the slots of the simulator's keys ever move.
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
  // What a command or a transaction wants.
  struct Access {
    std::vector<std::size_t> keys;
    bool asking = false;
    bool at_replica = false;  // it only reads, behind READONLY
  };

  // The machines of each shard, its primary first. The shards get equal ranges of slots.
  Sharding(Simulation& simulation, std::vector<std::vector<std::size_t>> shards);

  // --- what the server on `machine` answers
  // The error's text; empty: the server runs it.
  std::string redirect(std::size_t machine, const Access& access) const;
  // The text of a MOVED or an ASK for the slot of `key`.
  static std::string redirect_to(const std::string& verb, std::size_t key, std::size_t machine);
  std::string nodes(std::size_t machine) const;  // the text
  std::string slots(std::size_t machine) const;  // RESP

  // --- changes. Those who take part know at once, the other servers within a moment.
  std::size_t shard_of(std::size_t key) const { return truth_.owners[key % kKeySlots]; }
  // Of the slot that has `key`.
  void begin_move(std::size_t key, std::size_t to_shard);
  void move_key(std::size_t key);
  void end_move();
  void set_failed(std::optional<std::size_t> machine);
  void set_primary(std::size_t shard, std::size_t machine);

 private:
  struct View {
    std::uint64_t version = 0;
    std::array<std::size_t, kKeySlots> owners{};  // shards
    std::vector<std::size_t> primaries;           // machines, by shard
    std::vector<std::uint64_t> epochs;            // by shard
    std::optional<std::size_t> failed;            // a machine
  };
  struct Range {
    unsigned first = 0, last = 0;
    std::size_t shard = 0;
  };
  struct Move {
    std::size_t slot = 0;          // a key's, below kKeySlots
    std::size_t from = 0, to = 0;  // shards
  };

  std::size_t first_owner(unsigned slot) const;
  std::vector<Range> ranges(const View& view) const;
  FakeRedis& primary_of(std::size_t shard) const;
  void raise_epoch(std::size_t shard);
  void spread(const std::vector<std::size_t>& at_once);

  Simulation& simulation_;
  const std::vector<std::vector<std::size_t>> shards_;
  View truth_;
  std::map<std::size_t, View> views_;  // by machine
  std::optional<Move> move_;
};

}  // namespace azimuth::sim
