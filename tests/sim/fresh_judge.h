// Checks invariant I19: a default-level read on a `quorum` connection shows every `quorum` write
// that was acknowledged before the read was sent. The judge looks at values and at the true time,
// and at no lease or offset. README.md lists the reads and writes that it excuses.
//
// Owned by one simulation.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <vector>

#include "tests/sim/traffic/request.h"

namespace azimuth::sim {

class World;

class FreshJudge {
 public:
  explicit FreshJudge(World& world) : world_(world) {}

  // Call after each turn of that node's control thread.
  void on_turn(std::size_t machine);
  // A client has got the reply to this `quorum` write.
  void on_acked(WriteId id);
  // A client of `machine` has got `value` as the reply to its read of `key`.
  void on_read(std::size_t machine, const Request& request, std::size_t key, WriteId value);

  // Returns how many reads had to show a write, and did.
  std::uint64_t checked() const { return checked_; }

 private:
  struct Ack {
    Time at = 0;
    WriteId id = 0;
  };

  bool is_owed(const Ack& ack, std::size_t machine, const Request& request) const;

  World& world_;
  std::array<std::vector<Ack>, kKeys> acks_;  // by key, oldest first
  // By machine: until when its node took itself for a non-voter, or for far from the primary.
  std::map<std::size_t, Time> exempt_until_;
  std::uint64_t checked_ = 0;
};

}  // namespace azimuth::sim
