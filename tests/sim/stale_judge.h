// Holds each election without some voter against the truth (health/leadership/absent_voters.md).
// Unless it is forced, its winner may not lack what an absent voter keeps, if the voters that
// promised knew it to be a `quorum` write, or over a minute of writes that the winner never got.
//
// Invariant: what a voter knows follows from when it has heard the leader, never from the records
// that it reports. Owned by the checker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "health/leadership/leadership_messages.h"
#include "tests/sim/fake_redis.h"

namespace azimuth::sim {

class World;

class StaleJudge {
 public:
  explicit StaleJudge(World& world) : world_(world) {}

  void on_message(std::size_t node, const GroupMessage& message);
  void on_acked(WriteId id, std::uint64_t epoch, bool quorum);
  void on_start(std::size_t node);
  // The node's data_dir is lost, or was replaced by an old copy.
  void on_forgot(std::size_t node) { voters_.erase(node); }
  // Call before the writes that the winner lacks count as lost.
  void on_ready(std::size_t winner, std::uint64_t epoch);

 private:
  // By epoch: when its leader sent the latest Renew that a voter has got.
  using Heard = std::map<std::uint64_t, Time>;
  struct Hearing {
    std::uint64_t epoch = 0;
    Time sent = 0, arrived = 0;
  };
  struct Voter {
    Heard in_memory, on_disk;
    std::deque<Hearing> unsaved;
  };
  struct Ballot {
    bool is_forced = false;
    std::map<std::size_t, Heard> promised;
    std::set<std::size_t> with_redis;  // those of them whose Redis answered
  };
  struct Acked {
    WriteId id = 0;
    std::uint64_t epoch = 0;
    Time at = 0;
    bool quorum = false;
  };

  void hear(std::size_t node, std::uint64_t epoch, Time sent);
  void note_promise(std::size_t node, std::uint64_t epoch, bool with_redis);
  bool is_known(const Acked& write, const Ballot& ballot, const Electorate& electorate) const;
  bool is_kept_by_absent(WriteId id, const Ballot& ballot, const Electorate& electorate) const;

  World& world_;
  std::map<std::pair<std::uint64_t, std::uint64_t>, Time> renewals_;  // by epoch and `asked_ms`
  std::map<std::size_t, Voter> voters_;
  std::map<std::uint64_t, Ballot> ballots_;  // by epoch
  std::vector<Acked> acked_;
};

}  // namespace azimuth::sim
