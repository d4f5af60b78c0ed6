#include "tests/sim/subscriber_scenarios.h"

#include <algorithm>
#include <functional>
#include <ranges>
#include <string>

#include "tests/sim/habit_scenarios.h"
#include "tests/sim/modes/front_world.h"
#include "tests/sim/scripted_client.h"
#include "tests/sim/traffic/catalog.h"
#include "tests/sim/traffic/redis_session.h"

namespace azimuth::sim {
namespace {

std::string results_channel() { return std::string(kItemNames[kFirstChannel]); }

// Publishes a message directly at the Redis on `machine`. Returns its payload as RESP.
std::string publish_at(Simulation& simulation, std::size_t machine) {
  const ScriptedWrite message(simulation);
  simulation.ledger.on_run(message.id, {});
  simulation.items.publish(machine, kFirstChannel, message.id);
  return resp::bulk(value_of(message.id));
}

// --- subscribe, then read ------------------------------------------------------------------------

// A waiter subscribes on one connection, and reads the result's key on another. A worker at another
// node stores the result, and then publishes it. The waiter must get the value or the message.
class Waiters {
 public:
  struct Setting {
    std::size_t waiter = 0, worker = 0;  // their machines
    std::vector<std::size_t> primaries;
    std::function<void(Time)> delay_replicas;
  };

  Waiters(Simulation& simulation, Setting setting)
      : simulation_(simulation),
        setting_(std::move(setting)),
        reader_(simulation, setting_.waiter),
        worker_(simulation, setting_.worker) {}

  // With `stays_local`, a node that reads at a replica must also do so behind a SUBSCRIBE.
  void play(bool stays_local) {
    std::uint64_t local_reads = 0;
    for (int round = 0; round < 4 && simulation_.going(); ++round) {
      wait(&Waiters::replica_lags);
      // Connections that are sessions by themselves are ordered only by the confirmation.
      if (!simulation_.shares_floors) continue;
      wait(&Waiters::subscribe_is_slow);
      local_reads += wait(&Waiters::result_follows_read);
    }
    if (stays_local && uses_replica_ && simulation_.shares_floors && local_reads == 0)
      simulation_.fail(setting_.waiter, "I4", "no read behind a SUBSCRIBE stays at its replica");
  }

 private:
  // Sends SUBSCRIBE and the read, and finishes the work. Returns the read's reply.
  using Order = std::string (Waiters::*)(ScriptedClient& subscriber, const ScriptedWrite& result);

  // Returns how many reads a replica has answered meanwhile.
  std::uint64_t wait(Order order) {
    const std::uint64_t at_first = simulation_.history.replica_reads();
    for (int i = 0; i < 6; ++i) {  // reads begin to go to a replica
      reader_.ask({ScriptedWrite::get()});
      simulation_.pass(ms(60));
    }
    const std::uint64_t before = simulation_.history.replica_reads();
    uses_replica_ = before > at_first;
    ScriptedClient subscriber(simulation_, setting_.waiter);
    const ScriptedWrite result(simulation_);
    message_ = value_of(ScriptedWrite(simulation_).id);
    const std::string reply = (this->*order)(subscriber, result);
    if (!result.is_shown_in(reply) && !subscriber.hears(resp::bulk(message_)))
      simulation_.fail(setting_.waiter, "I4", "a waiter gets neither the value nor the message");
    return simulation_.history.replica_reads() - before;
  }

  std::string replica_lags(ScriptedClient& subscriber, const ScriptedWrite& result) {
    setting_.delay_replicas(ms(100));
    finish(result);
    subscribe(subscriber);
    expect_staged(simulation_, subscriber.hears("subscribe"), "the subscription is confirmed");
    return reader_.ask({ScriptedWrite::get()});
  }

  std::string subscribe_is_slow(ScriptedClient& subscriber, const ScriptedWrite& result) {
    for (const std::size_t each : setting_.primaries)
      simulation_.network.cut(setting_.waiter, each, true);
    subscribe(subscriber);
    reader_.send({ScriptedWrite::get()});
    simulation_.pass(simulation_.random.between(0, ms(5)));
    finish(result);
    simulation_.network.heal();
    return reader_.receive();
  }

  std::string result_follows_read(ScriptedClient& subscriber, const ScriptedWrite& result) {
    subscribe(subscriber);
    std::string reply = reader_.ask({ScriptedWrite::get()});
    finish(result);
    return reply;
  }

  static void subscribe(ScriptedClient& subscriber) {
    subscriber.send({{"SUBSCRIBE", results_channel()}});
    subscriber.await_read();
  }

  void finish(const ScriptedWrite& result) {
    expect_staged(simulation_, worker_.ask({result.set()}) == "+OK\r\n", "the result is stored");
    worker_.ask({{"PUBLISH", results_channel(), message_}});
  }

  Simulation& simulation_;
  const Setting setting_;
  ScriptedClient reader_, worker_;
  std::string message_;
  bool uses_replica_ = false;
};

void waiters_in_a_cluster(Stage& stage) {
  World& world = stage.world;
  world.tcp.whole_bytes = 512;
  const auto cast = stage.cast();
  if (!cast) return;
  stage.set_writing(false);
  world.traffic.hushed = true;
  const auto delay_replicas = [&](Time how_long) {
    for (const std::size_t each : cast->others) world.delay_stream(each, how_long);
  };
  for (const std::size_t waiter : {cast->others.front(), cast->others.back()})
    Waiters(world, {waiter, cast->leader, {cast->leader}, delay_replicas}).play(true);
  world.traffic.hushed = false;
  stage.set_writing(true);
}

void waiters_in_front(FrontWorld& world) {
  world.tcp.whole_bytes = 512;
  world.start_proxy(1);
  world.pass(seconds_of(1));
  const auto primaries =
      world.shards | std::views::transform(&ReplicaSet::primary) | std::ranges::to<std::vector>();
  const auto delay_replicas = [&](Time how_long) {
    for (ReplicaSet& shard : world.shards) {
      for (const std::size_t each : shard.machines())
        shard.delay_stream(each, world.scheduler.now() + how_long);
    }
  };
  // Over shards, the reads behind a confirmation go to the primaries.
  Waiters(world, {0, 1, primaries, delay_replicas}).play(world.mode != Mode::kShards);
}

// --- a primary that is replaced and goes on ------------------------------------------------------

// Azimuth cannot reach the new primary, and the former one goes on serving. No client of that
// server can know of the messages that it misses meanwhile. But once azimuth has found the new
// primary, the subscriber must be disconnected, and not go on there as if it had missed nothing.
void subscriber_stays_at_deposed_primary(FrontWorld& world) {
  world.tcp.whole_bytes = 512;
  world.pass(seconds_of(1));
  ScriptedClient subscriber(world, 0);
  subscriber.ask({{"AZIMUTH", "ERRORS", "off"}, {"SUBSCRIBE", results_channel()}});
  const std::size_t former = world.shards[0].primary(), next = world.shards[0].any_replica();
  world.network.cut(0, next, true);
  world.fail_over(0, next);
  publish_at(world, next);
  expect_staged(world, subscriber.hears(publish_at(world, former)),
                "the former primary still serves it");
  world.pass(world.random.between(0, seconds_of(3)));
  world.network.heal();
  if (!world.wait_for(seconds_of(5), [&] { return subscriber.is_disconnected(); }))
    world.fail(0, "I16", "a subscriber stays connected, and has missed the new primary's message");
}

// The primary is demoted and keeps its connections. It lacks the new primary's message, but passes
// on a later one before azimuth has polled it. Both subscribers must be disconnected, although one
// of them unsubscribes at once.
void subscribers_stay_at_demoted_primary(FrontWorld& world) {
  world.tcp.whole_bytes = 512;
  world.network.weather = {.delay = us(50), .jitter = us(20)};
  world.pass(seconds_of(1));
  ScriptedClient stays(world, 0, ScriptedClient::Greeting::kNone);
  ScriptedClient leaves(world, 0, ScriptedClient::Greeting::kNone);
  for (ScriptedClient* each : {&stays, &leaves}) each->ask({{"SUBSCRIBE", results_channel()}});
  ReplicaSet& servers = world.shards[0];
  const std::size_t former = servers.primary(), next = servers.any_replica();
  servers.delay_stream(former, world.scheduler.now() + seconds_of(10));
  world.fail_over(0, next);
  servers.rejoin(former);
  publish_at(world, next);
  const std::string later = publish_at(world, former);
  leaves.send({{"UNSUBSCRIBE", results_channel()}});
  expect_staged(world, stays.hears(later), "the demoted server's message arrives");
  for (ScriptedClient* each : {&stays, &leaves}) {
    const auto is_gone = [&] {
      each->receive(0);
      return each->is_disconnected();
    };
    if (!world.wait_for(seconds_of(5), is_gone))
      world.fail(0, "I16", "a client stays connected, and has missed the new primary's message");
  }
}

// --- a server that dies during UNSUBSCRIBE -------------------------------------------------------

// A message is still on its way when the client unsubscribes, and is then lost with its server. The
// client must be disconnected, because a confirmation would say that it has all earlier messages.
void shard_dies_in_unsubscribe(FrontWorld& world) {
  world.tcp.whole_bytes = 512;
  world.pass(seconds_of(1));
  ScriptedClient subscriber(world, 0, ScriptedClient::Greeting::kNone);
  subscriber.ask({{"SUBSCRIBE", results_channel()}});
  const auto listens = [](const RedisSession* each) { return each->listens_to(kFirstChannel); };
  const auto feed = std::ranges::find_if(world.items.sessions, listens);
  if (feed == world.items.sessions.end())
    return expect_staged(world, false, "a server has the subscription");
  const std::size_t home = (*feed)->machine();
  world.network.cut(home, 0, true);
  const std::string message = publish_at(world, home);
  world.pass(ms(10));
  subscriber.send({{"UNSUBSCRIBE", results_channel()}});
  world.pass(ms(10));
  expect_staged(world, !subscriber.is_disconnected(), "the subscriber waits for its confirmation");
  world.tcp.cut_before_reply(0, {home, kRedisPort});
  world.server(home).kill();
  world.network.heal();
  expect_staged(world, !subscriber.hears(message), "the message is lost");
  if (subscriber.hears("unsubscribe", 0) || !subscriber.is_disconnected())
    world.fail(0, "I16", "a client that unsubscribes is not told that it has missed a message");
}

// --- a login among pushes ------------------------------------------------------------------------

// A wrong password reaches Redis in the same turn as a write that invalidates the client's key.
// Redis does not answer a failed login behind other output.
void login_fails_behind_a_push(FrontWorld& world) {
  world.tcp.whole_bytes = 512;
  world.pass(seconds_of(1));
  const std::string key(kItemNames[0]);
  ScriptedClient writer(world, 0);
  const ScriptedClient::Command logins[] = {{"AUTH", "ann", "wrong"},
                                            {"HELLO", "3", "AUTH", "ann", "wrong"}};
  for (const ScriptedClient::Command& login : logins) {
    ScriptedClient tracker(world, 0);
    tracker.ask({{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON"}, {"GET", key}});
    world.server(world.shards[0].primary()).pause(world.scheduler.now() + ms(40));
    writer.send({{"SET", key, value_of(ScriptedWrite(world).id)}});
    world.pass(ms(15));
    tracker.send({login});
    writer.receive();
    expect_staged(world, tracker.hears("invalidate"), "the key is invalidated");
    if (!tracker.hears("-WRONGPASS")) world.fail(0, "I7", "a failed login is never answered");
  }
}

}  // namespace

std::vector<Scenario> subscriber_scenarios() {
  return {
      {"waiters_in_a_cluster", 4, three_and_a_sidecar, waiters_in_a_cluster},
      in_front("waiters_at_one_redis", Mode::kSingle, waiters_in_front),
      in_front("waiters_in_follow_mode", Mode::kFollowing, waiters_in_front),
      in_front("waiters_over_shards", Mode::kShards, waiters_in_front),
      in_front("subscriber_stays_at_deposed_primary", Mode::kFollowing,
               subscriber_stays_at_deposed_primary),
      in_front("subscribers_stay_at_demoted_primary", Mode::kFollowing,
               subscribers_stay_at_demoted_primary),
      in_front("shard_dies_in_unsubscribe", Mode::kShards, shard_dies_in_unsubscribe),
      in_front("login_fails_behind_a_push", Mode::kSingle, login_fails_behind_a_push),
  };
}

}  // namespace azimuth::sim
