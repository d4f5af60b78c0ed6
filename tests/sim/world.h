// A simulation of azimuth's own cluster: nodes, operators, checkers; and what one part asks of
// another.
//
// Invariant: nothing here draws from anywhere but `random`, so that a seed replays. Owned by the
// run.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tests/sim/aof_judge.h"
#include "tests/sim/checker.h"
#include "tests/sim/fresh_judge.h"
#include "tests/sim/members.h"
#include "tests/sim/merges.h"
#include "tests/sim/network.h"
#include "tests/sim/node.h"
#include "tests/sim/operators.h"
#include "tests/sim/order_judge.h"
#include "tests/sim/outcome_judge.h"
#include "tests/sim/plan.h"
#include "tests/sim/primary_link.h"
#include "tests/sim/procedures.h"
#include "tests/sim/redis_server.h"
#include "tests/sim/redis_starter.h"
#include "tests/sim/scheduler.h"
#include "tests/sim/simulation.h"
#include "tests/sim/traffic/chaser.h"
#include "tests/sim/traffic/session.h"
#include "tests/sim/traffic/stateful_session.h"
#include "tests/sim/traffic/writers.h"
#include "tests/sim/user_checker.h"
#include "tests/sim/values_judge.h"
#include "tests/sim/values_operator.h"

namespace azimuth::sim {

class World final : public Simulation {
 public:
  World(const Plan& plan, bool verbose);

  Checker checker;
  const Plan& plan;
  AofJudge aofs{*this};
  FreshJudge fresh_reads{*this};
  Members members{*this};
  Merges merges{*this};
  Operators operators{*this};
  OrderJudge order{*this};
  OutcomeJudge outcomes{*this};
  Procedures procedures{*this};
  UserChecker user_checker{*this};
  ValuesJudge values{*this};
  ValuesOperator values_operator{*this};
  Writers writers{*this};
  StartCounts starts;
  Traffic traffic;
  std::deque<Session> sessions;
  std::deque<StatefulSession> stateful_sessions;
  // While no packet is lost and no node stalls: since when.
  std::optional<Time> calm_since;

  std::size_t size() const { return nodes_.size(); }
  // A further machine, which has only a Redis if the plan has a source.
  std::size_t source() const { return plan.machines.size(); }
  Node& node(std::size_t index) { return *nodes_[index]; }
  const Node& node(std::size_t index) const { return *nodes_[index]; }
  RedisStarter& starter(std::size_t index) { return starters_[index]; }
  bool member(std::size_t index) const { return nodes_[index]->setup().member; }

  // Gives each node a Chaser, which reads after this `share` (0 to 1) of the `quorum` writes. If
  // values change, every other one inherits its durability.
  void start_chasers(double share);

  void refuse_checkpoints(RefusedCheckpoints which);
  bool has_refused_all_checkpoints() const { return has_refused_all_checkpoints_; }

  // A whole machine: its Redis, if it has one, and its azimuth.
  void start(std::size_t index);
  // The node that leads a majority with a live lease; the machine, or none.
  std::optional<std::size_t> leader() const;
  // One ready leader, known to all, followed by all members.
  bool whole() const;
  // The same, whatever is not running.
  bool running_are_whole() const { return why_not_whole(false).empty(); }
  // What is missing, for people.
  std::string why_not_whole(bool all_run = true) const;

  std::size_t index_of(std::string_view id) const;

  std::shared_ptr<Wire> dial_primary(std::size_t machine, Address primary) override;
  // That replica's connection for its stream breaks.
  void cut_stream(std::size_t near);
  // That replica applies nothing of its present stream for so long.
  void delay_stream(std::size_t near, Time how_long);
  void on_redis_gone(std::size_t machine) override;
  void on_full_sync(std::size_t machine, const Snapshot& incoming) override;
  void on_fence_lifted(std::size_t machine) override;
  void on_turn(std::size_t machine);
  void on_users_changed(std::size_t machine, const UserTable& before) override;
  void on_log(std::size_t machine, std::string_view line) override;
  // `before`: what the write found.
  void on_executed(std::size_t machine, WriteId id, std::uint64_t epoch,
                   const Values& before) override;
  void on_client_write(std::size_t machine, WriteId id, std::uint64_t before) override {
    order.on_client_write(machine, id, before);
  }
  void on_acked(std::size_t machine, WriteId id, bool quorum) override;
  void on_shown(std::size_t machine, WriteId id) override { checker.on_shown(machine, id); }
  void on_quorum_read(std::size_t machine, const Request& request, std::size_t key,
                      WriteId value) override {
    fresh_reads.on_read(machine, request, key, value);
  }
  void on_inherited_ack(std::size_t machine, WriteId id, Time asked) override {
    on_acked(ledger.machine_of(id), id, values.on_ack(machine, asked));
  }
  void on_inherited_read(std::size_t machine, const Request& request, std::size_t key,
                         WriteId value) override {
    if (values.owes_fresh_read(machine, request.asked)) on_quorum_read(machine, request, key, value);
  }
  void on_failed(std::size_t machine, Time asked, std::string_view how) override {
    values.on_failed(machine, asked, how);
  }

  std::string name_of(std::size_t machine) const override;
  WriteId new_write() override { return checker.new_write(); }
  std::uint64_t epoch_at(std::size_t machine) const override {
    return machine == source() ? 0 : node(machine).view().epoch;
  }
  std::uint64_t writable_epoch(std::size_t machine) const override;
  std::optional<std::size_t> open_primary() const override;
  bool shares_users() const override { return true; }
  bool lacks_key_of(std::size_t machine, std::string_view token) const override {
    return node(machine).lacks_key_of(token);
  }
  bool has_sides() const override { return plan.has_sides(); }
  bool has_rival_primaries() const override;
  std::optional<Time> follows_within(std::size_t machine, Time asked) const override;
  void fail(std::size_t machine, std::string_view kind, std::string_view what) override;
  // What each node knows and holds, into the trace.
  void trace_state();
  std::uint64_t full_syncs_over_data() const { return full_syncs_over_data_; }

 private:
  std::deque<RedisStarter> starters_;
  std::deque<Chaser> chasers_;
  double chased_share_ = 0;
  std::map<std::size_t, std::weak_ptr<PrimaryLink>> streams_;  // by replica
  std::vector<std::unique_ptr<Node>> nodes_;
  std::uint64_t full_syncs_over_data_ = 0;
  bool has_refused_all_checkpoints_ = false;
};

}  // namespace azimuth::sim
