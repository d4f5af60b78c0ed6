// An application whose connection has state in Redis. It logs in with right and wrong passwords,
// selects databases, watches, tracks, subscribes, blocks and runs scripts. It uses the items of
// catalog.h, whether its user may or not.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/traffic/application.h"
#include "tests/sim/traffic/stateful_judge.h"

namespace azimuth::sim {

class StatefulSession final : public Application {
 public:
  using Application::Application;

 private:
  using Batch = std::vector<Request>;

  Batch greet(Request first) override;
  void act() override;
  void on_request(const Request& request, bool alone) override {
    judge_->on_request(request, alone);
  }
  bool take_push(const resp::Value& frame) override;
  bool fits(const Request& request, const resp::Value& reply) override {
    return judge_->on_reply(request, reply);
  }
  bool goes_on(const Request& request, const resp::Value& reply) override;

  void listen(Batch& batch);
  void publish_directly(std::size_t channel);
  void add_any(Batch& batch);
  void add_last(Batch& batch);
  void add_transaction(Batch& batch, std::size_t slot);
  Request login();
  Request setting();
  Request command(std::size_t slot);
  Request script(std::size_t slot);
  Request write(std::string verb, std::size_t item);
  Request pop(std::size_t slot);
  Request ping();
  WriteId new_write();
  std::size_t any_slot();
  bool sharded() const { return promises_.order_by_key; }

  Random& random_ = simulation_.random;
  std::optional<StatefulJudge> judge_;  // of the present connection
  std::size_t last_slot_ = 0;
  bool has_heard_ = false;  // a message, since it last acted
};

// Also draws whether the servers of this run refuse SELECT.
void start_stateful_sessions(Simulation& simulation, Traffic& traffic, bool sharded,
                             std::deque<StatefulSession>& sessions);

}  // namespace azimuth::sim
