// I6's second sentence, for one connection: if a write may have run, no write that the client had
// already sent behind it runs later.
//
// A write was already sent if it had arrived at azimuth's machine when azimuth wrote -UNCERTAIN. It
// has run later if it has run and gets no -UNCERTAIN itself. Over shards, writes of different
// keys have no order, so none is behind another. PUBLISH keeps its place among all of them.
#pragma once

#include <deque>
#include <vector>

#include "tests/sim/traffic/reply_judge.h"

namespace azimuth::sim {

class LossJudge {
 public:
  // `machine`: of the azimuth that the connection leads to.
  LossJudge(Simulation& simulation, std::size_t machine, const Promises& promises)
      : simulation_(simulation), machine_(machine), by_key_(promises.order_by_key) {}

  // Azimuth writes so many bytes to the client, of whose own bytes `arrived` have reached it.
  void on_written(std::size_t bytes, std::uint64_t arrived);
  // `end`: how many bytes azimuth had written with this reply.
  void on_reply(const Request& request, const resp::Value& reply, std::uint64_t end);

 private:
  struct Written {
    std::uint64_t end = 0, arrived = 0;
  };
  struct Loss {
    Step step;
    std::uint64_t arrived = 0;  // when its error was written
  };

  void check(const Step& step);

  Simulation& simulation_;
  const std::size_t machine_;
  const bool by_key_;
  std::uint64_t written_bytes_ = 0;
  std::deque<Written> written_;
  std::vector<Loss> losses_;  // behind which the next request was already sent
};

}  // namespace azimuth::sim
