// A simulated client that reads and writes the keys of keyspace.h. The client sometimes reads its
// replies late or never. It sometimes moves to another node, and uses AZIMUTH TOKEN so that its
// reads there show everything that it has written or read before.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tests/sim/traffic/application.h"

namespace azimuth::sim {

class Session final : public Application {
 public:
  Session(Simulation& simulation, Traffic& traffic, Promises promises, bool writes)
      : Application(simulation, traffic, promises), writes_(writes) {}

 private:
  std::vector<Request> greet(Request first) override;
  void act() override;
  void read_late(std::size_t replies, bool ever);
  void on_request(const Request& request, bool alone) override {
    judge_->on_request(request, alone);
  }
  bool fits(const Request& request, const resp::Value& reply) override {
    return judge_->on_reply(request, reply);
  }
  bool goes_on(const Request& request, const resp::Value& reply) override;

  const bool writes_;
  Workload workload_{simulation_, promises_.quorum ? 0.6 : 0.3};
  std::optional<ReplyJudge> judge_;  // checks the replies of the current connection
  std::optional<std::string> token_;
  unsigned token_uses_ = 0;
};

}  // namespace azimuth::sim
