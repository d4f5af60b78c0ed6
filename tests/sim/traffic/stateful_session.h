// A simulated client whose connection has state in Redis. It logs in with right and wrong
// passwords, selects databases, watches and tracks keys, subscribes, blocks, scans and runs
// scripts. It uses the keys and channels of catalog.h, on purpose including those that its ACL user
// may not access.
#pragma once

#include <bitset>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/traffic/application.h"
#include "tests/sim/traffic/stateful_judge.h"

namespace azimuth::sim {

// What a session does. kAll mixes all activities, and each other value repeats a single one.
enum class Habit : std::uint8_t {
  kAll,
  kWrites,
  kListens,
  kPops,
  kReadsStream,
  kTransacts,
  kTracks,
  kScans
};

class StatefulSession final : public Application {
 public:
  StatefulSession(Simulation& simulation, Traffic& traffic, Promises promises,
                  Habit habit = Habit::kAll)
      : Application(simulation, traffic, promises), habit_(habit) {}

 private:
  using Batch = std::vector<Request>;

  Batch greet(Request first) override;
  void act() override;
  Time think_max() const override { return habit_ == Habit::kWrites ? ms(20) : traffic_.think_max; }
  void on_request(const Request& request, bool alone) override {
    judge_->on_request(request, alone);
  }
  bool take_push(const resp::Value& frame) override;
  bool fits(const Request& request, const resp::Value& reply) override {
    return judge_->on_reply(request, reply);
  }
  bool goes_on(const Request& request, const resp::Value& reply) override;

  Batch next_batch();
  void add_habit(Batch& batch);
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
  Request read_stream(std::size_t slot);
  Request add_entry(std::size_t slot);
  Request scan();
  Request ping();
  void take_scanned(const resp::Value& reply);
  std::int64_t any_timeout_ms();
  WriteId new_write();
  std::size_t any_slot();
  bool sharded() const { return promises_.order_by_key; }

  const Habit habit_;
  Random& random_ = simulation_.random;
  std::optional<StatefulJudge> judge_;  // checks the replies of the current connection
  Batch unsent_;  // the remainder of a batch that was split inside a transaction
  // The SCAN cursor. It is kept when the session reconnects, even to another node.
  std::string cursor_ = "0";
  std::bitset<kScannedKeys> scanned_;
  std::uint64_t cursor_epoch_ = 0;  // the epoch in which `cursor_` was issued
  std::size_t last_slot_ = 0;
  bool has_heard_ = false;  // whether a message has arrived since the last listen()
};

// Adds the stateful sessions to `sessions`, and decides at random whether this run's servers refuse
// some SELECTs.
void start_stateful_sessions(Simulation& simulation, Traffic& traffic, bool sharded,
                             std::deque<StatefulSession>& sessions);

}  // namespace azimuth::sim
