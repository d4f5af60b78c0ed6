#include "tests/sim/leaver.h"

#include "proxy/group/group.h"
#include "tests/sim/scenarios.h"

namespace azimuth::sim {

void Leaver::begin(std::size_t machine) {
  machine_ = machine;
  begun_ = true;
  attempts_left_ = 3;
  give_up_ = world_.scheduler.now() + seconds_of(30);
  ask(attempt_ = 1);
}

void Leaver::ask(std::uint64_t id) {
  if (!under_way() || id != attempt_) return;
  if (world_.scheduler.now() > give_up_) {
    all_refused_ = false;
    attempts_left_ = 0;
    return;
  }
  const auto take = [this, id](const std::optional<leave::Answer>& answer) {
    if (!answer || answer->kind == leave::Answer::Kind::kWait || id != attempt_) return;
    world_.trace(machine_, "leave: " + answer->text);
    const bool done = answer->kind == leave::Answer::Kind::kYes;
    all_refused_ = !done;
    attempts_left_ = done ? 0 : std::max(attempts_left_, 1U) - 1;
    world_.scheduler.after(seconds_of(1), [this, next = ++attempt_] { ask(next); });
  };
  Node& node = world_.node(machine_);
  if (!node.paused())
    node.tell(
        [=](Group& group) { group.ask_to_leave({leave::Question::Kind::kWish, {id}}, take); });
  world_.scheduler.after(ms(50), [this, id] { ask(id); });
}

void Leaver::on_state(const std::string& bytes) {
  const std::optional<leave::State> state = leave::decode_state(bytes);
  if (!state || state->stage < leave::Stage::kLeft) return;
  if (has_left() && primary_ != state->plan.primary)
    world_.fail(world_.index_of(primary_), "I2", "the cluster has ended with two primaries");
  primary_ = state->plan.primary;
  replicas_ = state->plan.replicas;
  world_.user_checker.give_up();
  if (redis_died_) world_.history.give_up();
}

void Leaver::on_redis_gone() {
  redis_died_ = begun_;
  if (has_left()) world_.history.give_up();
}

namespace {

std::optional<leave::State> saved_state(Node& node) {
  return leave::decode_state(node.disk().read("leave.state"));
}

}  // namespace

bool Leaver::awaits(std::size_t machine) const {
  if (world_.leader() || world_.node(machine).running()) return false;
  for (std::size_t i = 0; i < world_.size(); ++i) {
    const auto state = saved_state(world_.node(i));
    if (state && state->stage == leave::Stage::kPledged &&
        state->plan.primary == world_.name_of(machine))
      return true;
  }
  return false;
}

bool Leaver::judge(Stage& stage) {
  if (!begun_) return false;
  stage.pass(seconds_of(2));
  if (!has_left() || !stage.going()) return false;
  const std::size_t primary = world_.index_of(primary_);
  if (all_refused_)
    world_.fail(primary, "I13", "each `leave` was refused, and the cluster is gone");
  const auto is_done = [&] {
    return saved_state(world_.node(primary))->stage == leave::Stage::kDone;
  };
  const bool done = stage.wait_for(seconds_of(20), is_done);
  if (redis_died_ || world_.plan.has_pods || !stage.going()) return true;
  if (!done) world_.fail(primary, "liveness", "`leave` does not end");
  const std::uint64_t acked = world_.checker.acked();
  stage.pass(seconds_of(1));
  stage.set_writing(false);
  stage.pass(seconds_of(1));
  if (world_.checker.acked() == acked) world_.fail(primary, "liveness", "no write after `leave`");
  judge_redis(primary);
  for (const std::string& replica : replicas_) judge_redis(world_.index_of(replica));
  return true;
}

// Checks that the Redis on `machine` has the primary's data, and has got back the settings that it
// had before azimuth managed it (invariant I13).
void Leaver::judge_redis(std::size_t machine) {
  const FakeRedis& redis = *world_.server(machine).redis();
  const FakeRedis& primary = *world_.server(world_.index_of(primary_)).redis();
  if (redis.master() != (&redis == &primary) || redis.data().digest != primary.data().digest)
    return world_.fail(machine, "I13", "after `leave`, its Redis is no copy of the primary");
  const auto logs_in_as = [&](std::string_view user, std::string_view password) {
    return redis.config_is("masteruser", user) && redis.config_is("masterauth", password);
  };
  if (!logs_in_as(kOwnLogin.name, kOwnLogin.password) &&
      !(keyless_.contains(machine) && logs_in_as("", "")))
    return world_.fail(machine, "I13", "after `leave`, its Redis lacks the operator's login");
  if (!redis.config_is("min-replicas-to-write", "0") || !redis.config_is("replica-announce-ip", ""))
    world_.fail(machine, "I13", "after `leave`, its Redis has azimuth's settings");
}

}  // namespace azimuth::sim
