// Checks a part of invariant I6 for one connection. Azimuth answers -UNCERTAIN if it cannot tell
// whether a write has run. The writes that the client had already pipelined behind that write must
// then not run.
// For example, a client sends writes A and B, and B reaches azimuth's machine before azimuth
// answers A with -UNCERTAIN. The check fails if B runs without getting -UNCERTAIN too. In a Redis
// Cluster, the rule applies only if A and B have the same key or one is a PUBLISH.
#pragma once

#include <deque>
#include <vector>

#include "tests/sim/traffic/reply_judge.h"

namespace azimuth::sim {

class LossJudge {
 public:
  // `machine` runs the azimuth that the client is connected to.
  LossJudge(Simulation& simulation, std::size_t machine, const Promises& promises)
      : simulation_(simulation), machine_(machine), by_key_(promises.order_by_key) {}

  // Call when azimuth writes `bytes` bytes to the client. `arrived` is how many of the client's
  // bytes have reached azimuth's machine so far.
  void on_written(std::size_t bytes, std::uint64_t arrived);
  // Call for each reply, in order. `end` is the byte offset at which the reply ends in azimuth's
  // output on this connection.
  void on_reply(const Request& request, const resp::Value& reply, std::uint64_t end);

 private:
  struct Written {
    std::uint64_t end = 0, arrived = 0;
  };
  struct Loss {
    Step step;
    // How many of the client's bytes had arrived when azimuth wrote this write's -UNCERTAIN.
    std::uint64_t arrived = 0;
  };

  void check(const Step& step);

  Simulation& simulation_;
  const std::size_t machine_;
  const bool by_key_;
  std::uint64_t written_bytes_ = 0;
  std::deque<Written> written_;
  // The earlier writes that got -UNCERTAIN at a time when the current request had already reached
  // azimuth's machine.
  std::vector<Loss> losses_;
};

}  // namespace azimuth::sim
