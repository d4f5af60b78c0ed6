#include "tests/sim/defect_scenarios.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <string>

#include "tests/sim/habit_scenarios.h"
#include "tests/sim/modes/front_world.h"
#include "tests/sim/scripted_client.h"
#include "tests/sim/traffic/catalog.h"
#include "tests/sim/traffic/memory_watch.h"
#include "tests/sim/traffic/redis_session.h"
#include "tests/sim/tree_scenarios.h"
#include "tests/sim/user_scenarios.h"

namespace azimuth::sim {
namespace {

// Waits until azimuth knows its servers. From then on, short requests travel in one piece.
void warm_up(FrontWorld& world) {
  world.tcp.whole_bytes = 512;
  world.pass(seconds_of(1));
}

// Waits for a whole cluster, and silences all clients but the scripted ones.
void play_alone(Stage& stage, const std::function<void(const Stage::Cast&)>& script) {
  stage.world.tcp.whole_bytes = 512;
  const auto cast = stage.cast();
  if (!cast) return;
  stage.set_writing(false);
  stage.world.traffic.hushed = true;
  stage.pass(ms(300));
  script(*cast);
  stage.world.traffic.hushed = false;
  stage.set_writing(true);
}

// --- replies that are lost -----------------------------------------------------------------------

// Sends the requests of a client on `machine`. They reach `server`, and then the connections to
// that server break before any reply has arrived.
void send_and_lose_replies(Simulation& simulation, ScriptedClient& client, std::size_t machine,
                           Address server, const std::vector<ScriptedClient::Command>& requests) {
  simulation.network.cut(server.machine, machine, true);
  client.send(requests);
  simulation.pass(ms(50));
  simulation.tcp.cut_before_reply(machine, server);
  simulation.network.heal();
}

// A write has run when its connection breaks. It must not be sent again, and its client must be
// told that it may have run.
void lose_reply_to_write(Simulation& simulation, std::size_t machine, Address server) {
  ScriptedClient client(simulation, machine);
  client.ask({ScriptedWrite(simulation).set()});
  simulation.pass(ms(50));
  const ScriptedWrite write(simulation);
  send_and_lose_replies(simulation, client, machine, server, {write.set()});
  expect_staged(simulation, simulation.ledger.has_run(write.id), "the write runs");
  expect_replies(simulation, client, "-UNCERTAIN");
}

void reply_to_write_is_lost(FrontWorld& world) {
  warm_up(world);
  const std::size_t shard = world.sharding ? world.sharding->shard_of(0) : 0;
  lose_reply_to_write(world, 0, {world.shards[shard].primary(), kRedisPort});
}

void link_breaks_behind_write(Stage& stage) {
  play_alone(stage, [&](const Stage::Cast& cast) {
    lose_reply_to_write(stage.world, cast.others.back(), {cast.leader, kPeerPort});
  });
}

// A login waits in azimuth for the first write's reply, and so holds up the second write. That one
// must not run after the first has got -UNCERTAIN.
void write_waits_behind_lost_one(FrontWorld& world) {
  warm_up(world);
  ScriptedClient client(world, 0);
  client.ask({ScriptedWrite(world).set()});
  const ScriptedWrite first(world), second(world);
  send_and_lose_replies(world, client, 0, {world.shards[0].primary(), kRedisPort},
                        {first.set(), {"AUTH", "default", "any"}, second.set()});
  expect_staged(world, !world.ledger.has_run(second.id), "the second write waits");
  expect_staged(world, client.receive().starts_with("-UNCERTAIN"), "the first write is uncertain");
  if (world.ledger.has_run(second.id)) world.fail(0, "I6", "a write runs behind an uncertain one");
}

// The first write's -UNCERTAIN leaves at once, whereas the second one's waits behind the repeated
// ECHO. A write that the client sends in between must not run.
void write_comes_between_two_errors(FrontWorld& world) {
  warm_up(world);
  ScriptedClient client(world, 0);
  client.ask({ScriptedWrite(world).set()});
  const Address server{world.shards[0].primary(), kRedisPort};
  const ScriptedWrite first(world), second(world), third(world);
  send_and_lose_replies(world, client, 0, server, {first.set(), {"ECHO", "between"}, second.set()});
  expect_staged(world, client.hears("-UNCERTAIN"), "the first write is uncertain");
  world.network.cut(server.machine, 0, true);
  client.send({third.set()});
  expect_staged(world, !client.hears("between", ms(50)), "the ECHO waits");
  world.network.heal();
  client.receive();
  if (world.ledger.has_run(third.id)) world.fail(0, "I6", "a write runs behind an uncertain one");
  expect_staged(world, client.ask({ScriptedWrite(world).set()}) == "+OK\r\n", "later writes run");
}

// Azimuth asks about a right by queueing the command in a transaction that it discards. The
// simulated Redis fails the run if the repeated question runs that command.
void question_about_right_is_lost(FrontWorld& world) {
  warm_up(world);
  const ScriptedClient::Command reset = {"AZIMUTH", "SLOWLOG", "RESET"};
  ScriptedClient client(world, 0);
  client.ask({reset});
  world.pass(ms(50));
  const std::uint64_t cuts = world.tcp.cuts;
  send_and_lose_replies(world, client, 0, {world.shards[0].primary(), kRedisPort}, {reset});
  expect_replies(world, client, "+OK");
  expect_staged(world, world.tcp.cuts > cuts, "the question's connection breaks");
}

// Returns a write whose value has over 100 kB.
ScriptedWrite very_large_write(Simulation& simulation) {
  ScriptedWrite write(simulation, kLargeKey);
  while (value_of(write.id).size() <= 100'000) write = ScriptedWrite(simulation, kLargeKey);
  return write;
}

// The client has the beginning of a reply when the rest is lost, so it must be disconnected.
void reply_breaks_off(FrontWorld& world) {
  warm_up(world);
  const std::size_t primary = world.shards[0].primary();
  ScriptedClient client(world, 0);
  client.ask({very_large_write(world).set()});
  ScriptedClient::Command mget(20, std::string(kKeyNames[kLargeKey]));
  mget[0] = "MGET";
  const auto line = world.network.sicken({.inside = {primary}, .bytes_per_second = 1'000'000});
  client.send({mget});
  expect_staged(world, client.hears("$"), "the reply begins");
  world.tcp.cut_before_reply(0, {primary, kRedisPort});
  world.network.cure(line);
  client.receive(seconds_of(2));
  if (!client.is_disconnected()) world.fail(0, "I7", "a client stays with half of a reply");
}

// --- a client's state and limits -----------------------------------------------------------------

// A client asks for over 100 MB, and reads nothing.
void client_reads_nothing(FrontWorld& world) {
  warm_up(world);
  world.network.weather = {.delay = us(20), .jitter = us(20)};
  ScriptedClient client(world, 0);
  client.ask({very_large_write(world).set()});
  watch_memory(world, 0, world.scheduler.now() + seconds_of(5));
  client.send(std::vector(1000, ScriptedWrite::get(kLargeKey)));
  world.pass(seconds_of(5));
}

// Azimuth sends a SELECT on a shared connection that is in the wanted database already. If Redis
// refuses it once, it must be repeated there, and not on a connection in database 0. The
// simulated Redis fails the run if a bystander's request then runs in the other database.
void select_is_refused(FrontWorld& world) {
  warm_up(world);
  std::deque<ScriptedClient> bystanders;  // enough to have one on each worker
  while (bystanders.size() < 8) bystanders.emplace_back(world, 0).ask({ScriptedWrite::get()});
  ScriptedClient client(world, 0);
  client.ask({{"SELECT", "1"}, {"SELECT", "0"}});
  world.pass(seconds_of(2));
  world.server(world.shards[0].primary()).pause(world.scheduler.now() + ms(20));
  world.refused_selects = 1;
  world.scheduler.after(ms(20) + us(50), [&world] { world.refused_selects = 0; });
  client.send({{"SELECT", "1"}});
  expect_replies(world, client, "+OK");
  for (ScriptedClient& each : bystanders) each.ask({ScriptedWrite::get()});
}

// A client that changes its user outside database 0 gets a connection of its own, which is given
// the client's name just before the password. Redis does not answer a failed login behind another
// reply, so azimuth must send the two separately. There are several clients, because the network
// sometimes separates the two by itself.
void login_fails_behind_a_name(FrontWorld& world) {
  warm_up(world);
  for (int i = 0; i < 12 && world.going(); ++i) {
    ScriptedClient client(world, 0);
    client.ask({{"SELECT", "1"}, {"CLIENT", "SETNAME", "client" + std::to_string(i)}});
    client.send({{"AUTH", "ann", "wrong"}});
    expect_replies(world, client, "-WRONGPASS");
  }
}

// --- replies that azimuth must count, over shards ------------------------------------------------

void transactions_follow_each_other(FrontWorld& world) {
  warm_up(world);
  ScriptedClient client(world, 0);
  for (int round = 0; round < 3; ++round) {
    client.send(ScriptedTransaction(world).commands());
    expect_replies(world, client, kCommitted);
  }
}

void read_follows_moved_key(FrontWorld& world) {
  warm_up(world);
  ScriptedClient client(world, 0);
  const ScriptedWrite write(world);
  world.sharding->begin_move(0, (world.sharding->shard_of(0) + 1) % world.shards.size());
  world.sharding->move_key(0);
  client.ask({write.set()});
  if (const std::string reply = client.ask({ScriptedWrite::get()}); !write.is_shown_in(reply))
    world.fail(0, "I7", "a read that is redirected by -ASK gets " + reply);
}

// --- reads beside replicas that lag --------------------------------------------------------------

// Lets the client read until a replica answers it. Over shards, the key must exist for that.
void read_at_replica(Simulation& simulation, ScriptedClient& client) {
  const auto is_at_replica = [&] {
    const std::uint64_t before = simulation.history.replica_reads();
    client.ask({ScriptedWrite::get()});
    return simulation.history.replica_reads() > before;
  };
  expect_staged(simulation, simulation.wait_for(seconds_of(10), is_at_replica),
                "a replica answers a read");
}

void expect_to_read(Simulation& simulation, ScriptedClient& client, const ScriptedWrite& write) {
  if (!write.is_shown_in(client.ask({ScriptedWrite::get()})))
    simulation.fail(0, "I4", "a read misses write " + std::to_string(write.id));
}

// Gives the client this scope, whichever default the seed has drawn.
void set_scope(Simulation& simulation, ScriptedClient& client, const char* scope) {
  client.send({{"AZIMUTH", "SESSION", scope}});
  expect_replies(simulation, client, "+OK");
}

// Makes a write that no replica gets within 200 ms.
ScriptedWrite write_ahead_of_replicas(FrontWorld& world, ScriptedClient& writer) {
  for (ReplicaSet& shard : world.shards) {
    for (const std::size_t each : shard.machines())
      shard.delay_stream(each, world.scheduler.now() + ms(200));
  }
  const ScriptedWrite write(world);
  writer.send({write.set()});
  expect_replies(world, writer, "+OK");
  return write;
}

// A connection reads its own write at once, and again when azimuth knows the write's position.
// Azimuth asks for that position right behind the write. The thin line keeps the two replies apart
// if they travel in separate packets, which takes many rounds.
void writer_reads_beside_laggards(FrontWorld& world) {
  warm_up(world);
  ScriptedClient client(world, 0);
  set_scope(world, client, "connection");
  client.ask({ScriptedWrite(world).set()});
  for (int round = 0; round < 100 && world.going(); ++round) {
    read_at_replica(world, client);
    const auto line =
        world.network.sicken({.inside = {world.shards[0].primary()}, .bytes_per_second = 10'000});
    const ScriptedWrite write = write_ahead_of_replicas(world, client);
    for (int read = 0; read < 3; ++read) {
      expect_to_read(world, client, write);
      world.pass(ms(10));
    }
    world.network.cure(line);
  }
}

// By default, a connection reads what another connection to its node has written.
void neighbour_reads_beside_laggards(FrontWorld& world) {
  warm_up(world);
  ScriptedClient writer(world, 0), reader(world, 0);
  for (ScriptedClient* each : {&writer, &reader}) set_scope(world, *each, "node-reads");
  read_at_replica(world, reader);
  const ScriptedWrite write = write_ahead_of_replicas(world, writer);
  world.pass(ms(20));
  expect_to_read(world, reader, write);
}

// A token carries a write to another node.
void token_is_read_beside_laggards(FrontWorld& world) {
  world.start_proxy(1);
  warm_up(world);
  ScriptedClient writer(world, 0), reader(world, 1);
  set_scope(world, reader, "connection");
  read_at_replica(world, reader);
  const ScriptedWrite write = write_ahead_of_replicas(world, writer);
  const std::string reply = writer.ask({{"AZIMUTH", "TOKEN"}});
  std::string_view rest = reply;
  resp::Value token;
  expect_staged(world, resp::parse(rest, token) == resp::Parsed::kWhole, "there is a token");
  reader.send({{"AZIMUTH", "TOKEN", std::string(token.text)}});
  expect_replies(world, reader, "+OK");
  expect_to_read(world, reader, write);
}

// A followed primary dies with a write that no replica has. Its writer must be told.
void followed_primary_loses_write(FrontWorld& world) {
  warm_up(world);
  ScriptedClient client(world, 0);
  write_ahead_of_replicas(world, client);
  world.pass(ms(20));
  const std::size_t old = world.shards[0].primary();
  world.server(old).kill();
  world.fail_over(0, world.shards[0].any_replica());
  world.pass(seconds_of(3));
  const std::string reply = client.ask({ScriptedWrite::get()});
  if (reply.find("lost in a failover") == std::string::npos)
    world.fail(0, "I4", "a client is not told that its write is lost, and reads " + reply);
}

// A client at a replica's node reads another node's write at the primary, because it has sent
// WATCH. Its next read must not go back to the replica, which lacks that write.
void read_at_primary_comes_first(Stage& stage) {
  play_alone(stage, [&](const Stage::Cast& cast) {
    World& world = stage.world;
    const std::size_t replica = cast.others[0];
    ScriptedClient writer(world, cast.leader), reader(world, replica);
    set_scope(world, reader, "connection");
    for (int round = 0; round < 4 && world.going(); ++round) {
      read_at_replica(world, reader);
      world.delay_stream(replica, ms(300));
      const ScriptedWrite write(world);
      writer.ask({write.set()});
      const std::string first =
          reader.ask({{"WATCH", std::string(kItemNames[0])}, ScriptedWrite::get(), {"UNWATCH"}});
      expect_staged(world, write.is_shown_in(first), "the primary answers the first read");
      expect_to_read(world, reader, write);
    }
  });
}

// The primary's node announces its offset, so a read at another node shows a write after 20 ms and
// a round trip, although the replica there lacks it.
void stranger_reads_beside_laggard(Stage& stage) {
  play_alone(stage, [&](const Stage::Cast& cast) {
    World& world = stage.world;
    ScriptedClient writer(world, cast.leader), reader(world, cast.others[0]);
    read_at_replica(world, reader);
    world.delay_stream(cast.others[0], ms(300));
    const ScriptedWrite write(world);
    writer.ask({write.set()});
    stage.pass(ms(40));
    expect_to_read(world, reader, write);
  });
}

// The primary dies with a write that it has announced. A client whose read then waits for that
// write has never seen it, and must be told of no loss.
void bystander_awaits_lost_write(Stage& stage) {
  play_alone(stage, [&](const Stage::Cast& cast) {
    World& world = stage.world;
    ScriptedClient writer(world, cast.leader), reader(world, cast.others[0]);
    read_at_replica(world, reader);
    for (const std::size_t each : cast.others) world.delay_stream(each, seconds_of(5));
    writer.ask({ScriptedWrite(world).set()});
    stage.pass(ms(40));
    stage.faults.crash_machine(cast.leader, seconds_of(4), false);
    for (const std::size_t each : cast.others) world.cut_stream(each);
    reader.send({ScriptedWrite::get()});
    stage.other_leads(cast.leader);
    std::string replies = reader.receive();
    replies += reader.ask({ScriptedWrite::get()});
    if (replies.find("lost in a failover") != std::string::npos)
      world.fail(cast.others[0], "I4", "a bystander is told of a loss");
  });
}

void without_files(Plan& plan, Random& random) {
  three_and_a_sidecar(plan, random);
  for (MachinePlan& machine : plan.machines) machine.redis.persistence = Persistence::kNone;
}

// A replica's Redis restarts empty while its node's control thread is too busy to notice. The
// worker still knows the former process's offset, and must not believe it of the new one.
void replica_restarts_unnoticed(Stage& stage) {
  play_alone(stage, [&](const Stage::Cast& cast) {
    World& world = stage.world;
    const std::size_t replica = cast.others[0];
    ScriptedClient client(world, replica);
    const ScriptedWrite write(world);
    client.ask({write.set()});
    read_at_replica(world, client);
    world.node(replica).keep_control_busy(stage.now() + ms(600));
    stage.faults.kill_redis(replica, us(100));
    for (int read = 0; read < 50 && world.going(); ++read) {
      stage.pass(ms(10));
      expect_to_read(world, client, write);
    }
  });
}

// --- slow readers at replicas --------------------------------------------------------------------

// A client that asks a replica for many large values and then for key 0, and reads nothing until
// finish(). The simulated Redis runs a request only when most earlier replies have left.
class SlowReader {
 public:
  SlowReader(Simulation& simulation, std::size_t machine, ScriptedClient& writer)
      : simulation_(simulation),
        client_(simulation, machine, ScriptedClient::Greeting::kNone),
        large_(very_large_write(simulation)) {
    writer.ask({large_.set()});
    simulation.pass(ms(200));
    read_at_replica(simulation, client_);
    simulation.pass(ms(50));
  }

  void ask() {
    std::vector pipeline(kLargeReads, ScriptedWrite::get(kLargeKey));
    pipeline.push_back(ScriptedWrite::get());
    const std::uint64_t before = simulation_.history.replica_reads();
    client_.send(pipeline);
    simulation_.pass(ms(500));
    const std::uint64_t begun = simulation_.history.replica_reads() - before;
    expect_staged(simulation_, begun != 0 && begun < kLargeReads, "the reads stop at a replica");
  }

  // Fails the run unless all replies come in order, and the last one shows `expected`.
  void finish(const ScriptedWrite& expected) {
    std::string all;
    for (std::size_t i = 0; i < kLargeReads; ++i) all += resp::bulk(value_of(large_.id));
    const std::string replies = client_.receive(seconds_of(30));
    if (!replies.starts_with(all)) {
      simulation_.fail(0, "I7", "a slow reader does not get its replies");
    } else if (const std::string last = replies.substr(all.size()); !expected.is_shown_in(last)) {
      simulation_.fail(0, "I4", "a slow reader's last read shows " + last);
    }
  }

 private:
  static constexpr std::size_t kLargeReads = 60;

  Simulation& simulation_;
  ScriptedClient client_;
  const ScriptedWrite large_;
};

// The reader's replica is promoted, takes a write that no other server gets, and is replaced. It
// goes on serving. The last read must not show that write, of whose loss the reader is never told.
void slow_reader_meets_two_failovers(FrontWorld& world) {
  ReplicaSet& servers = world.shards[0];
  const std::size_t first = servers.primary(), replica = servers.machines()[1];
  world.server(servers.machines()[2]).kill();
  warm_up(world);
  ScriptedClient writer(world, 0);
  const ScriptedWrite kept(world);
  writer.ask({kept.set()});
  SlowReader reader(world, 0, writer);
  reader.ask();
  world.fail_over(0, replica);
  servers.rejoin(first);
  world.pass(seconds_of(2));
  write_ahead_of_replicas(world, writer);
  world.fail_over(0, first);
  world.pass(seconds_of(2));
  reader.finish(kept);
}

// The replica finishes the pipeline, because no primary could.
void slow_reader_outlasts_primary(FrontWorld& world) {
  warm_up(world);
  ScriptedClient writer(world, 0);
  const ScriptedWrite write(world);
  writer.ask({write.set()});
  SlowReader reader(world, 0, writer);
  // Azimuth reads the pipeline as one batch. A second gate would close without the primary.
  world.pause_proxy(0, world.scheduler.now() + ms(10));
  reader.ask();
  world.server(world.shards[0].primary()).kill();
  world.pass(seconds_of(3));
  reader.finish(write);
}

// The rest of each pipeline moves to the new primary, from a member's own replica and from the
// replica that a sidecar reads.
void slow_readers_meet_switchover(Stage& stage) {
  play_alone(stage, [&](const Stage::Cast&) {
    World& world = stage.world;
    for (const bool at_sidecar : {false, true}) {
      const auto cast = stage.cast();
      if (!cast) return;
      ScriptedClient writer(world, cast->leader);
      const ScriptedWrite write(world);
      writer.ask({write.set()});
      SlowReader reader(world, at_sidecar ? cast->others.back() : cast->others[0], writer);
      reader.ask();
      // The sidecar would read no replica if the first member, in its zone, became the primary.
      const std::size_t successor = cast->others[at_sidecar ? world.random.below(2) : 1];
      world.node(cast->leader).switch_over(world.name_of(successor));
      expect_staged(world, stage.other_leads(cast->leader), "the primary moves");
      stage.pass(ms(500));
      reader.finish(write);
    }
  });
}

// --- switchovers and elections -------------------------------------------------------------------

// The successor lacks an acknowledged write for longer than a switchover waits for it.
void successor_lags(Stage& stage) {
  play_alone(stage, [&](const Stage::Cast& cast) {
    World& world = stage.world;
    ScriptedClient writer(world, cast.leader);
    for (const std::size_t each : cast.others) world.delay_stream(each, seconds_of(3));
    const ScriptedWrite write(world);
    writer.ask({write.set()});
    const std::string refusal = world.node(cast.leader).switch_over(world.name_of(cast.others[0]));
    expect_staged(world, refusal.empty(), "the switchover begins");
    stage.pass(seconds_of(4));
    if (!write.is_shown_in(writer.ask({ScriptedWrite::get()})))
      world.fail(cast.leader, "loss", "a switchover loses an acknowledged write");
  });
}

// A sidecar's SUBSCRIBE reaches the successor when that is the primary and has published a message.
// The sidecar's subscriber must get the message, or be disconnected.
void successor_publishes_first(Stage& stage) {
  play_alone(stage, [&](const Stage::Cast& cast) {
    World& world = stage.world;
    const std::size_t sidecar = cast.others.back(), successor = cast.others[0];
    const std::string channel(kItemNames[kFirstChannel]);
    const std::string message = value_of(ScriptedWrite(world).id);
    ScriptedClient subscriber(world, sidecar, ScriptedClient::Greeting::kNone);
    ScriptedClient publisher(world, successor);
    subscriber.ask({{"SUBSCRIBE", channel}});
    // On a slow line, the cut can fall between the sidecar's handshake and its SUBSCRIBE.
    world.network.sicken({.inside = {successor}, .delay = ms(20)});
    const auto connections = [&] {
      return std::ranges::count(world.items.sessions, successor, &RedisSession::machine);
    };
    const auto before = connections();
    world.node(cast.leader).switch_over(world.name_of(successor));
    const auto has_connected = [&] { return connections() > before; };
    expect_staged(world, stage.wait_for(seconds_of(1), has_connected, ms(1)),
                  "the sidecar connects");
    stage.pass(ms(60));
    world.network.cut(sidecar, successor, true);
    expect_staged(world, stage.other_leads(cast.leader), "the primary moves");
    publisher.ask({{"PUBLISH", channel, message}});
    world.network.heal();
    if (!subscriber.hears(resp::bulk(message)) && !subscriber.is_disconnected())
      world.fail(sidecar, "I16", "a subscriber stays connected, and has missed a message");
  });
}

// One of the two voters that are left cannot save a promise, and so must not send one.
void one_disk_is_full_at_an_election(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  Disk& disk = stage.world.node(cast->others[1]).disk();
  disk.room = Disk::Room::kNone;
  stage.faults.crash_node(cast->leader, seconds_of(4));
  stage.pass(seconds_of(3));
  disk.room = Disk::Room::kEnough;
}

// --- users ---------------------------------------------------------------------------------------

// Sets a user through azimuth, and waits until all members have it. No Redis saves it.
config::Name share_user(Stage& stage) {
  config::Name user{config::Kind::kUser, "ann"};
  stage.world.operators.set(0, user);
  expect_alike(stage);
  return user;
}

// Azimuth must give the user back to a Redis that restarts, and then to all after all machines have
// crashed.
void user_outlives_restarts(Stage& stage) {
  const auto cast = stage.cast();
  if (!cast) return;
  share_user(stage);
  stage.faults.kill_redis(cast->others[0], ms(10));
  stage.pass(seconds_of(3));
  for (std::size_t machine = 0; machine < stage.world.size(); ++machine)
    stage.faults.crash_machine(machine, ms(100), false);
  stage.pass(seconds_of(1));
  stage.cast();
}

// An operator takes a user's rights away directly at each Redis. Azimuth must not give them back to
// a Redis that restarts.
void revoked_user_meets_restart(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  const config::Name user = share_user(stage);
  const ChangeId id = world.operators.change_directly(user, false, false);
  stage.pass(seconds_of(3));  // azimuth looks every two seconds
  world.user_checker.on_made_directly(user, id);
  stage.faults.kill_redis(cast->others[0], ms(10));
  stage.pass(seconds_of(3));
}

// --- replicas that copy from each other ----------------------------------------------------------

// The members of the other zone are a laggard and a voter, whose Redis restarts just after it has
// got `quorum` writes that the laggard lacks. The leader last heard of both before those writes. It
// must not let the voter copy from the laggard, which would erase them.
void laggard_offers_copy(Stage& stage) {
  World& world = stage.world;
  for (int round = 0; round < 6 && stage.going(); ++round) {
    if (const auto leader = world.leader(); leader && *leader != 0)
      world.node(*leader).switch_over(world.name_of(0));
    stage.pass(seconds_of(1));
    const auto cast = stage.cast();
    if (!cast) return;
    expect_staged(world, cast->leader == 0, "the member without a neighbour leads");
    stage.pass(world.random.between(0, ms(200)));
    stage.part(0, cast->others[0]);
    stage.pass(ms(40));
    stage.faults.kill_redis(cast->others[1], ms(10));
    stage.pass(ms(900));
    stage.part(0, cast->others[0], false);
  }
}

}  // namespace

std::vector<Scenario> defect_scenarios() {
  using enum Mode;
  return {
      in_front("reply_to_write_is_lost", kSingle, reply_to_write_is_lost),
      in_front("shards_reply_to_write_is_lost", kShards, reply_to_write_is_lost),
      {"link_breaks_behind_write", 4, three_and_a_sidecar, link_breaks_behind_write},
      in_front("write_waits_behind_lost_one", kSingle, write_waits_behind_lost_one),
      in_front("write_comes_between_two_errors", kSingle, write_comes_between_two_errors),
      in_front("question_about_right_is_lost", kSingle, question_about_right_is_lost),
      in_front("reply_breaks_off", kSingle, reply_breaks_off),
      in_front("client_reads_nothing", kSingle, client_reads_nothing),
      in_front("select_is_refused", kSingle, select_is_refused),
      in_front("login_fails_behind_a_name", kSingle, login_fails_behind_a_name),
      in_front("transactions_follow_each_other", kShards, transactions_follow_each_other),
      in_front("read_follows_moved_key", kShards, read_follows_moved_key),
      in_front("writer_reads_beside_laggards", kFollowing, writer_reads_beside_laggards),
      in_front("writer_reads_beside_shards_laggards", kShards, writer_reads_beside_laggards),
      in_front("neighbour_reads_beside_laggards", kFollowing, neighbour_reads_beside_laggards),
      in_front("token_is_read_beside_laggards", kFollowing, token_is_read_beside_laggards),
      in_front("followed_primary_loses_write", kFollowing, followed_primary_loses_write),
      {"read_at_primary_comes_first", 4, three_and_a_sidecar, read_at_primary_comes_first},
      {"stranger_reads_beside_laggard", 4, three_and_a_sidecar, stranger_reads_beside_laggard},
      {"bystander_awaits_lost_write", 4, three_and_a_sidecar, bystander_awaits_lost_write},
      in_front("slow_reader_meets_two_failovers", kFollowing, slow_reader_meets_two_failovers),
      in_front("slow_reader_outlasts_primary", kFollowing, slow_reader_outlasts_primary),
      {"slow_readers_meet_switchover", 4, three_and_a_sidecar, slow_readers_meet_switchover},
      {"successor_lags", 4, three_and_a_sidecar, successor_lags},
      {"successor_publishes_first", 4, three_and_a_sidecar, successor_publishes_first},
      {"one_disk_is_full_at_an_election", 4, three_and_a_sidecar, one_disk_is_full_at_an_election},
      {"user_outlives_restarts", 4, with_users, user_outlives_restarts},
      {"revoked_user_meets_restart", 4, with_users, revoked_user_meets_restart},
      {"laggard_offers_copy", 3, neighbours_with_aofs, laggard_offers_copy},
      {"replica_restarts_unnoticed", 4, without_files, replica_restarts_unnoticed},
  };
}

}  // namespace azimuth::sim
