#include "tests/restarts/procedures.h"

#include <algorithm>
#include <optional>

#include "tests/catch.h"

namespace azimuth::restarts {
namespace {

// The primary's machine, or only its Redis, goes down. The old primary comes back with all its data
// once another member leads, or after kDownMs at the latest. The time limit is needed because the
// election may be unable to finish without the old primary.
class Failover final : public Procedure {
 public:
  enum class Loss : std::uint8_t { kMachine, kRedis };
  explicit Failover(Loss loss) : loss_(loss) {}

  bool advance(World& world) override {
    constexpr std::int64_t kDownMs = 4000;
    test::Node& primary = world.node(kPrimary);
    if (!down_since_) {
      down_since_ = world.now();
      primary.redis.alive = false;
      if (loss_ == Loss::kMachine) world.kill(kPrimary);
      return false;
    }
    if (primary.redis.alive) return true;
    if (world.settled() || world.now() >= *down_since_ + kDownMs) {
      world.start_redis_from_snapshot(kPrimary, primary.redis);
      if (!primary.machine) world.start(kPrimary);
    }
    return false;
  }

 private:
  Loss loss_;
  std::optional<std::int64_t> down_since_;
};

// An operator gives a command to the primary, and repeats it each second until it has had effect.
class Command : public Procedure {
 public:
  bool advance(World& world) override {
    constexpr std::int64_t kRepeatMs = 1000;
    if (has_had_effect(world)) return true;
    const std::string leader = world.leader();
    if (!leader.empty() && world.now() >= next_at_) {
      next_at_ = world.now() + kRepeatMs;
      give(world, leader);
    }
    return false;
  }

 private:
  virtual void give(World& world, const std::string& leader) = 0;
  virtual bool has_had_effect(const World& world) const = 0;

  std::int64_t next_at_ = 0;
};

class Switchover final : public Command {
  void give(World& world, const std::string& leader) override {
    (void)world.switch_over(leader, kReplica);
  }
  bool has_had_effect(const World& world) const override { return world.leader() == kReplica; }
};

class VoterJoins final : public Command {
  static constexpr const char* kNewcomer = "n9";

  void give(World& world, const std::string& /*leader*/) override {
    if (world.nodes().contains(kNewcomer)) return;
    world.add(kNewcomer);
    world.start(kNewcomer);
  }
  bool has_had_effect(const World& world) const override {
    return std::ranges::all_of(world.nodes(), [](const auto& entry) {
      return entry.second.disk && entry.second.disk->electorate.has(kNewcomer);
    });
  }
  void check_result(World& world, bool /*disturbed*/) const override {
    REQUIRE(has_had_effect(world));
  }
};

// The operator removes kReplica from the cluster, and switches its machine off once all other
// voters have saved the removal.
class VoterIsRemoved final : public Command {
 public:
  bool advance(World& world) override {
    if (!Command::advance(world)) return false;
    world.kill(kReplica);
    world.kill_redis(kReplica);
    return true;
  }

 private:
  void give(World& world, const std::string& leader) override {
    world.change_members(leader, Wish::Kind::kRemove, kReplica, ++wishes_);
  }
  bool has_had_effect(const World& world) const override {
    return std::ranges::all_of(world.nodes(), [](const auto& entry) {
      const auto& [id, node] = entry;
      return id == kReplica || (node.disk && node.disk->electorate.removes(kReplica));
    });
  }
  void check_result(World& world, bool /*disturbed*/) const override {
    REQUIRE(has_had_effect(world));
  }

  std::uint64_t wishes_ = 0;
};

// Makes one attempt to restore a backup at kReplica. If a restart interrupts the restore, the
// cluster must end up with either the backup or all of the old data.
class Restore final : public Procedure {
 public:
  bool advance(World& world) override {
    using Stage = RestoreProgress::Stage;
    test::Node& node = world.node(kReplica);
    const Instant now{world.now()};
    if (!world.backup) {
      world.backup = Words{"restored"};
      REQUIRE(node.machine->begin_restore(now).ok());
    }
    const Stage stage = node.machine->restore_progress(now).stage;
    if (stage == Stage::kFenced) {
      node.redis.words = *world.backup;
      node.redis.replid = "backup";
      node.redis.replid2.clear();
      node.machine->commit_restore(now, node.redis.replid);
    }
    if (stage != Stage::kDone && stage != Stage::kFailed) return false;
    succeeded_ = stage == Stage::kDone;
    node.machine->end_restore(now);
    return true;
  }
  bool has_writers() const override { return false; }
  void check_result(World& world, bool disturbed) const override {
    REQUIRE((succeeded_ || disturbed));
    if (succeeded_) REQUIRE(world.node(world.leader()).redis.words == *world.backup);
  }

 private:
  bool succeeded_ = false;
};

template <class Kind, auto... kArguments>
std::unique_ptr<Procedure> make() {
  return std::make_unique<Kind>(kArguments...);
}

}  // namespace

const std::vector<NamedProcedure>& procedures() {
  static const std::vector<NamedProcedure> kAll = {
      {"machine_fails", make<Failover, Failover::Loss::kMachine>, kPrimary},
      {"redis_fails", make<Failover, Failover::Loss::kRedis>, kPrimary},
      {"switchover", make<Switchover>, ""},
      {"voter_joins", make<VoterJoins>, ""},
      {"voter_is_removed", make<VoterIsRemoved>, kReplica},
      {"restore", make<Restore>, kReplica},
  };
  return kAll;
}

}  // namespace azimuth::restarts
