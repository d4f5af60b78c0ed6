// A chaser is a simulated client with a `quorum` connection to one node. It reads a key at the very
// moment at which another client's write of that key is acknowledged. A stale read is most likely
// then, and sessions that read at random would rarely meet that moment.
#pragma once

#include <vector>

#include "tests/sim/traffic/application.h"

namespace azimuth::sim {

class Chaser final : public Application {
 public:
  // Without `asks_for_quorum`, the connection inherits its durability.
  Chaser(Simulation& simulation, Traffic& traffic, std::size_t machine, bool asks_for_quorum)
      : Application(simulation, traffic, {.quorum = asks_for_quorum, .machine = machine}) {}

  // Reads the key of that write, unless the client is disconnected or already awaits some replies.
  void chase(WriteId id);

 private:
  std::vector<Request> greet(Request first) override;
  void act() override {}
  void on_request(const Request&, bool) override {}
  bool fits(const Request& request, const resp::Value& reply) override;
  bool goes_on(const Request& request, const resp::Value& reply) override {
    return !reply.is_error() || request.kind != Request::Kind::kSetting;
  }
};

}  // namespace azimuth::sim
