#include "tests/sim/client_scenarios.h"

#include <deque>
#include <map>
#include <memory>
#include <string>

#include "tests/sim/habit_scenarios.h"
#include "tests/sim/modes/front_world.h"
#include "tests/sim/scripted_client.h"
#include "tests/sim/traffic/catalog.h"
#include "tests/sim/traffic/keyspace.h"
#include "tests/sim/traffic/resp.h"

namespace azimuth::sim {
namespace {

// Waits for a leader that lacks `write`, then checks that `client`, which made the write, is told
// of the loss.
void expect_notice_of_loss(World& world, ScriptedClient& client, const ScriptedWrite& write) {
  const auto is_lost = [&] {
    return world.leader() && world.running_are_whole() &&
           !world.checker.holdings().keeps(*world.leader(), write.id);
  };
  expect_staged(world, world.wait_for(seconds_of(20), is_lost), "the write is lost");
  const std::string reply = client.ask({ScriptedWrite::get()});
  if (reply.find("lost in a failover") == std::string::npos)
    world.fail(0, "I4", "a client is not told that its write is lost, and reads " + reply);
}

// --- at a node that knows of no epoch yet --------------------------------------------------------

// Plans three voters and a reader (a member with a Redis but no vote). The scenarios connect a
// client to the reader while it is isolated. The reader needs its own Redis for that, because a
// node admits clients only while it can reach some Redis.
void three_and_a_near_reader(Plan& plan, Random& random) {
  three_and_a_sidecar(plan, random);
  plan.machines.back().node.member = true;
  plan.machines.back().node.zone = "apart";
  plan.machines.back().node.bootstrap_expect = 0;
}

// Returns a client of a node that has not heard of any election yet, and so knows of no epoch. To
// get that node, the non-voting member (the reader) is isolated and restarted with an empty disk.
// The function also stops the background writes, and delays replication to all replicas by 5 s.
std::unique_ptr<ScriptedClient> client_before_first_epoch(Stage& stage, const Stage::Cast& cast) {
  const std::size_t reader = cast.others.back();
  stage.set_writing(false);
  stage.isolate(reader);
  stage.faults.crash_machine(reader, ms(1), true);
  stage.pass(ms(300));
  auto client = std::make_unique<ScriptedClient>(stage.world, reader);
  for (const std::size_t each : cast.others) stage.world.delay_stream(each, seconds_of(5));
  return client;
}

// Gives the isolated non-voting member `reader` time to receive its client's requests, and only
// then reconnects that member to the cluster.
void reconnect_reader(Stage& stage, std::size_t reader) {
  stage.pass(ms(20));
  expect_staged(stage.world, stage.world.epoch_at(reader) == 0, "the reader knows of no epoch");
  stage.isolate(reader, false);
}

void strong_read_awaits_first_epoch(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  const auto client = client_before_first_epoch(stage, *cast);
  const ScriptedWrite write(world);
  ScriptedClient(world, cast->leader).ask({write.set()});
  client->send({{"AZIMUTH", "CONSISTENCY", "strong"}, ScriptedWrite::get()});
  reconnect_reader(stage, cast->others.back());
  const std::string replies = client->receive(ms(2500));
  const bool has_copy = world.checker.holdings().keeps(cast->others[0], write.id) ||
                        world.checker.holdings().keeps(cast->others[1], write.id);
  expect_staged(world, !has_copy && world.epoch_at(cast->others.back()) != 0,
                "the reader finds the primary while the replicas lag");
  if (write.is_shown_in(replies))
    world.fail(cast->leader, "I3", "a strong read shows a write that has no copy");
  stage.set_writing(true);
}

void transaction_awaits_first_epoch(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  const auto client = client_before_first_epoch(stage, *cast);
  const ScriptedWrite write(world);
  client->send({{"MULTI"}, write.set(), {"EXEC"}});
  reconnect_reader(stage, cast->others.back());
  expect_staged(world, client->receive().ends_with("*1\r\n+OK\r\n"), "the transaction runs");
  stage.pass(ms(20));
  stage.faults.crash_machine(cast->leader, seconds_of(6), false);
  for (const std::size_t each : cast->others) world.cut_stream(each);
  expect_notice_of_loss(world, *client, write);
  stage.set_writing(true);
}

// --- across a change of the primary --------------------------------------------------------------

void takeover_without_disks(Plan& plan, Random& random) {
  plan_procedures(plan, random, Procedure::kTakeover, Procedure::kSwitchover);
  for (MachinePlan& machine : plan.machines) machine.redis.persistence = Persistence::kNone;
}

// A client writes to the source, a standalone Redis whose data the cluster then takes over. The
// client stays idle until every member's Redis has restarted empty. Its next read must report that
// the write was lost.
void write_at_source_is_lost(Stage& stage) {
  World& world = stage.world;
  stage.pass(seconds_of(4));
  const ScriptedWrite write(world);
  ScriptedClient client(world, 0);
  expect_staged(world, client.ask({write.set()}) == "+OK\r\n", "the source takes the write");
  world.procedures.play(stage, [] {});
  if (!stage.cast()) return;
  for (std::size_t i = 0; i < world.size(); ++i) {
    if (world.member(i)) stage.faults.kill_redis(i, ms(100));
  }
  expect_notice_of_loss(world, client, write);
}

// A switchover moves an open transaction to the new primary. A WATCH that is pipelined after the
// EXEC must not make that EXEC fail.
void watch_follows_moved_transaction(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  const ScriptedClient::Command watch = {"WATCH", std::string(kItemNames[0])};
  const std::size_t successor = cast->others[0];
  ScriptedClient client(world, cast->leader);
  client.ask({{"MULTI"}});
  world.delay_stream(successor, ms(300));
  stage.pass(ms(100));
  world.node(cast->leader).switch_over(world.name_of(successor));
  stage.pass(ms(150));
  const ScriptedWrite write(world);
  client.send({write.set(), {"EXEC"}, watch});
  expect_staged(world, world.node(cast->leader).view().handing_over, "the switchover is under way");
  if (const std::string replies = client.receive(); !replies.ends_with("*1\r\n+OK\r\n+OK\r\n"))
    return world.fail(cast->leader, "I16", "a transaction without a WATCH gets " + replies);
  expect_staged(world, world.ledger.machine_of(write.id) == successor, "the successor runs it");
}

// A switchover comes between two pipelined transactions, of which only the first is watched. That
// WATCH ends with its EXEC at the old primary, so it must not make the second transaction fail.
void watch_ends_in_move(Stage& stage) {
  World& world = stage.world;
  world.tcp.whole_bytes = 512;
  const auto cast = stage.cast();
  if (!cast) return;
  const std::size_t successor = cast->others[0];
  const ScriptedWrite watched(world), unwatched(world);
  ScriptedClient client(world, cast->leader);
  client.ask({{"WATCH", std::string(kItemNames[0])}, {"MULTI"}});
  // The switchover waits for the first transaction, because Redis owes it a reply.
  stage.faults.pause_redis(cast->leader, ms(40));
  client.send({watched.set()});
  stage.pass(ms(5));
  world.node(cast->leader).switch_over(world.name_of(successor));
  stage.pass(ms(10));
  client.send({{"EXEC"}, {"MULTI"}, unwatched.set(), {"EXEC"}});
  const std::string committed = "+QUEUED\r\n*1\r\n+OK\r\n";
  if (const std::string replies = client.receive(); replies != committed + "+OK\r\n" + committed)
    return world.fail(cast->leader, "I16", "a watched and an unwatched transaction get " + replies);
  expect_staged(world,
                world.ledger.machine_of(watched.id) == cast->leader &&
                    world.ledger.machine_of(unwatched.id) == successor,
                "the primary moves between the transactions");
}

// A sidecar's download takes about six seconds. The primary moves meanwhile, and the reply arrives
// whole. The write that the client sends next runs at the successor.
void download_outlasts_move(Stage& stage) {
  World& world = stage.world;
  const auto cast = stage.cast();
  if (!cast) return;
  stage.set_writing(false);
  const std::size_t sidecar = world.size() - 1, successor = cast->others[0];
  const ScriptedWrite large(world, kLargeKey), later(world);
  ScriptedClient client(world, sidecar);
  client.ask({large.set()});
  ScriptedClient::Command mget(6'000'000 / value_of(large.id).size(),
                               std::string(kKeyNames[kLargeKey]));
  mget[0] = "MGET";
  const auto line = world.network.sicken({.inside = {sidecar}, .bytes_per_second = 1'000'000});
  client.send({{"MULTI"}, mget, {"EXEC"}});
  expect_staged(world, client.hears("$"), "the download begins");
  world.node(cast->leader).switch_over(world.name_of(successor));
  if (!world.wait_for(seconds_of(4), [&] { return world.leader() == successor; }))
    return world.fail(cast->leader, "I16", "a download prevents a switchover");
  client.send({later.set()});
  world.network.cure(line);
  if (!client.receive().ends_with("\r\n+OK\r\n") || world.ledger.machine_of(later.id) != successor)
    return world.fail(sidecar, "I16", "a download does not outlast a switchover");
  stage.set_writing(true);
}

// --- transactions on a shared connection ---------------------------------------------------------

// Returns twelve clients, so that several are served by the same worker thread. Each client has
// already run one transaction. Having seen EXEC succeed, azimuth may send their next transactions
// over a Redis connection that clients share.
std::deque<ScriptedClient> transacting_clients(FrontWorld& world) {
  world.tcp.whole_bytes = 4096;
  world.pass(seconds_of(1));
  std::deque<ScriptedClient> clients;
  while (clients.size() < 12) {
    clients.emplace_back(world, 0).ask({ScriptedWrite(world).set()});
    clients.back().send(ScriptedTransaction(world).commands());
    expect_replies(world, clients.back(), kCommitted);
  }
  return clients;
}

// Pauses the primary's Redis for 20 ms. Azimuth is paused for the first 3 ms, so that it reads the
// clients' next requests in one piece.
void pause_primary(FrontWorld& world) {
  world.pause_proxy(0, world.scheduler.now() + ms(3));
  world.server(world.shards[0].primary()).pause(world.scheduler.now() + ms(20));
}

// While Redis is paused, the first client sends `transaction` and every other client sends a write.
// Checks that the transaction gets `expected`, and each write +OK.
void expect_among_writes(FrontWorld& world, std::deque<ScriptedClient>& clients,
                         const ScriptedTransaction& transaction, std::string_view expected) {
  pause_primary(world);
  clients[0].send(transaction.commands());
  world.pass(ms(5));
  for (std::size_t i = 1; i < clients.size(); ++i) clients[i].send({ScriptedWrite(world).set()});
  for (std::size_t i = 0; i < clients.size(); ++i)
    expect_replies(world, clients[i], i == 0 ? expected : "+OK");
}

void transactions_share_a_connection(FrontWorld& world) {
  std::deque<ScriptedClient> clients = transacting_clients(world);
  const std::size_t connections = world.items.sessions.size();
  pause_primary(world);
  for (ScriptedClient& each : clients) each.send(ScriptedTransaction(world).commands());
  world.pass(ms(25));
  expect_staged(world, world.items.sessions.size() < connections + clients.size() / 2,
                "most transactions need no new connection");
  for (ScriptedClient& each : clients) expect_replies(world, each, kCommitted);
}

void shared_transaction_is_refused(FrontWorld& world) {
  using enum Obstacle;
  struct Case {
    // Maps a command's index in the transaction (0 is MULTI) to the reason for which Redis refuses
    // that command once.
    std::map<std::size_t, Obstacle> refusals;
    std::string_view replies;
  };
  const Case cases[] = {
      {{{1, kLoading}}, kCommitted},
      {{{2, kFenced}}, kCommitted},
      {{{3, kLoading}}, kCommitted},
      {{{3, kFenced}}, kCommitted},
      {{{1, kOutOfMemory}}, "+OK -OOM +QUEUED -EXECABORT"},
      {{{2, kKeysRevoked}}, "+OK +QUEUED -NOPERM -EXECABORT"},
      {{{3, kBusy}}, "+OK +QUEUED +QUEUED -EXECABORT"},
      {{{3, kExecRevoked}}, "+OK +QUEUED +QUEUED -EXECABORT"},
      {{{0, kMultiRevoked}}, "-NOPERM +OK +OK -ERR"},
      // MULTI is refused, so the second write runs by itself although EXEC answers -EXECABORT.
      {{{0, kMultiRevoked}, {1, kLoading}, {3, kExecRevoked}}, "-NOPERM -LOADING +OK -EXECABORT"},
  };
  for (Case each : cases) {
    std::deque<ScriptedClient> clients = transacting_clients(world);
    const ScriptedTransaction transaction(world);
    world.obstacles = [&](Obstacle obstacle, const ScriptedClient::Command& command) {
      const auto applies = [&](const auto& refusal) {
        return refusal.second == obstacle && transaction.commands()[refusal.first] == command;
      };
      return std::erase_if(each.refusals, applies) != 0;
    };
    expect_among_writes(world, clients, transaction, each.replies);
    expect_staged(world, each.refusals.empty(), "the transaction is refused");
    world.obstacles = nullptr;
  }
}

// Redis runs a writing and a read-only transaction, and the connections break before the replies
// arrive. Azimuth must retry the read-only transaction, and answer the writing one with -UNCERTAIN.
void shared_transaction_is_lost(FrontWorld& world) {
  std::deque<ScriptedClient> clients = transacting_clients(world);
  const std::size_t primary = world.shards[0].primary();
  const ScriptedClient::Command get_missing = {"GET", std::string(kKeyNames[1])};
  // This read makes azimuth open its Redis connection for reads before the network is cut.
  clients[1].ask({get_missing});
  world.network.cut(primary, 0, true);
  pause_primary(world);
  const ScriptedTransaction transaction(world);
  clients[0].send(transaction.commands());
  clients[1].send({{"MULTI"}, get_missing, {"EXEC"}});
  world.pass(ms(30));
  expect_staged(world, world.ledger.has_run(transaction.first.id), "the transaction runs");
  world.tcp.cut_before_reply(0, {primary, kRedisPort});
  world.network.heal();
  expect_replies(world, clients[0], "+OK +QUEUED +QUEUED -UNCERTAIN");
  expect_replies(world, clients[1], "+OK +QUEUED *1 $-1");
}

// Azimuth has seen EXEC succeed, but then Redis restarts with that command renamed. The next EXEC
// is an unknown command, which leaves its transaction open on a Redis connection that clients
// share. No other client's write may be queued in that transaction.
void exec_is_renamed(FrontWorld& world) {
  std::deque<ScriptedClient> clients = transacting_clients(world);
  const std::size_t primary = world.shards[0].primary();
  world.server(primary).kill();
  world.obstacles = [](Obstacle each, const auto&) { return each == Obstacle::kExecRenamed; };
  world.shards[0].rejoin(primary);
  world.watch_redis();
  world.pass(seconds_of(1));
  for (ScriptedClient& each : clients) each.ask({ScriptedWrite(world).set()});
  expect_among_writes(world, clients, ScriptedTransaction(world), "+OK +QUEUED +QUEUED -UNCERTAIN");
}

// --- before Redis has ever answered --------------------------------------------------------------

// Azimuth cannot know yet whether Redis requires a login. So it must not refuse a request as too
// large for a client that has not logged in. The request runs if Redis answers in time. Otherwise
// its client is disconnected without an error, as in any outage.
void large_request_before_redis(FrontWorld& world) {
  for (const bool in_time : {false, true}) {
    world.kill_proxy(0);
    const Time silence = in_time ? ms(500) : seconds_of(15);
    world.server(world.shards[0].primary()).pause(world.scheduler.now() + silence);
    world.start_proxy(0);
    world.pass(ms(100));
    ScriptedClient client(world, 0, ScriptedClient::Greeting::kNone);
    client.send({ScriptedWrite(world, kLargeKey).set()});
    const std::string reply = client.receive(silence + seconds_of(1));
    if (in_time ? reply != "+OK\r\n" : !reply.empty() || !client.is_disconnected())
      return world.fail(0, "I7", "a large request gets " + (reply.empty() ? "no reply" : reply));
  }
}

// --- over shards ---------------------------------------------------------------------------------

// A pipelined read and a later write of the same key are redirected to another shard, which runs
// both. The replies are lost. Azimuth must not retry the read, because the read would then show the
// later write.
void read_is_lost_while_slot_moves(FrontWorld& world) {
  world.tcp.whole_bytes = 512;
  world.pass(seconds_of(1));
  ScriptedClient client(world, 0);
  const std::size_t shard = (world.sharding->shard_of(0) + 1) % world.shards.size();
  const std::size_t target = world.shards[shard].primary();
  world.sharding->begin_move(0, shard);
  world.sharding->move_key(0);
  // Make azimuth connect to the target shard now. The handshake could not complete later, when the
  // target's replies are blocked.
  client.ask({ScriptedWrite(world).set(), ScriptedWrite::get(), ScriptedWrite(world).set()});
  world.server(target).pause(world.scheduler.now() + ms(60));
  const ScriptedWrite write(world);
  client.send({ScriptedWrite(world).set(), ScriptedWrite::get(), write.set()});
  // Azimuth sends only the first command to the target shard, and waits for its reply before
  // sending the other two. First block the direction from azimuth to the target, so that the reply
  // arrives but the two commands wait in the network. Then block only the opposite direction, so
  // that the two commands run but their replies do not arrive.
  world.pass(ms(50));
  world.network.cut(0, target, true);
  world.pass(ms(50));
  world.network.heal();
  world.network.cut(target, 0, true);
  const auto has_run = [&] { return world.ledger.has_run(write.id); };
  expect_staged(world, world.wait_for(ms(500), has_run), "the target runs the write");
  world.tcp.cut_before_reply(0, {target, kRedisPort});
  world.network.heal();
  const std::string replies = client.receive();
  if (write.is_shown_in(replies)) world.fail(0, "I7", "a read shows a later write");
  expect_staged(world, replies.find("-UNCERTAIN") != std::string::npos, "the replies are lost");
}

// A client pipelines a transaction that reads keys A and B, and then a GET of B. Their slot is
// migrating, and only A has moved. The old shard redirects the transaction, but answers the GET.
// Then B changes and moves before the new shard runs the transaction. The client's GET must not
// show an older value of B than the transaction.
void read_passes_redirected_transaction(FrontWorld& world) {
  constexpr std::size_t kEarly = 0, kLate = kKeySlots;
  world.tcp.whole_bytes = 512;
  world.pass(seconds_of(1));
  ScriptedClient reader(world, 0), writer(world, 0);
  const ScriptedWrite older(world, kLate), newer(world, kLate);
  reader.ask({{"MULTI"}, ScriptedWrite(world, kEarly).set(), older.set(), {"EXEC"}});
  const std::size_t shard = (world.sharding->shard_of(kEarly) + 1) % world.shards.size();
  world.sharding->begin_move(kEarly, shard);
  world.sharding->move_key(kEarly);
  world.server(world.shards[shard].primary()).pause(world.scheduler.now() + ms(300));
  const ScriptedClient::Command get_late = ScriptedWrite::get(kLate);
  reader.send({{"MULTI"}, get_late, ScriptedWrite::get(kEarly), {"EXEC"}, get_late});
  world.pass(ms(100));
  writer.ask({newer.set()});
  world.sharding->move_key(kLate);
  const std::string replies = reader.receive();
  expect_staged(world, newer.is_shown_in(replies), "the transaction shows the newer value");
  if (!replies.ends_with(resp::bulk(value_of(newer.id))))
    world.fail(0, "I4", "a read does not show what the transaction in front of it has shown");
}

// Sends a script that writes in the slot of `key` and then returns `error`. Waits until it has run.
void run_failing_script(FrontWorld& world, ScriptedClient& client, std::size_t key,
                        const std::string& error) {
  const ScriptedWrite write(world);
  client.send({{"EVAL", std::string(kErrorScript.body), "1", std::string(kItemNames[key]),
                value_of(write.id), error}});
  const auto has_run = [&] { return world.ledger.has_run(write.id); };
  expect_staged(world, world.wait_for(ms(500), has_run), "the script runs");
}

// A script writes and then returns a made-up MOVED or ASK error. While that reply is in flight, the
// slot really moves, but not to the shard that the reply names. Azimuth must not follow the
// redirect, which would run the write twice. The client must get -UNCERTAIN.
void script_redirects_while_slot_moves(FrontWorld& world) {
  constexpr std::size_t kKey = 2;
  world.tcp.whole_bytes = 512;
  world.pass(seconds_of(1));
  ScriptedClient client(world, 0);
  for (const char* const verb : {"MOVED", "ASK"}) {
    const std::size_t shard = world.sharding->shard_of(kKey);
    const std::size_t named = world.shards[(shard + 1) % world.shards.size()].primary();
    run_failing_script(world, client, kKey, "ERR this opens the connection");
    client.receive();
    world.network.cut(world.shards[shard].primary(), 0, true);
    run_failing_script(world, client, kKey, Sharding::redirect_to(verb, kKey, named));
    world.sharding->begin_move(kKey, (shard + 2) % world.shards.size());
    world.sharding->end_move();
    world.pass(seconds_of(2));
    world.network.heal();
    expect_replies(world, client, "-UNCERTAIN");
  }
}

// A script returns a made-up -TRYAGAIN soon after a failover. Redis itself gives that error only
// while a slot migrates, never because of a failover. Azimuth must therefore treat the error as the
// script's result, and pass it to the client instead of running the script again.
void script_refuses_after_a_failover(FrontWorld& world) {
  world.pass(seconds_of(1));
  ScriptedClient client(world, 0);
  const std::size_t old = world.shards[1].primary();
  world.fail_over(1, world.shards[1].any_replica());
  world.shards[1].rejoin(old);
  world.pass(ms(1500));
  run_failing_script(world, client, 2, "TRYAGAIN Multiple keys request during rehashing of slot");
  expect_replies(world, client, "-TRYAGAIN");
}

// A server refuses a script because another shard's primary has failed, which azimuth knows. The
// cluster recovers while the refusal is in flight. Azimuth must send the script again, instead of
// taking the refusal for the script's result.
void script_is_refused_as_outage_ends(FrontWorld& world) {
  constexpr std::size_t kKey = 2;
  world.tcp.whole_bytes = 512;
  world.pass(seconds_of(1));
  ScriptedClient client(world, 0);
  run_failing_script(world, client, kKey, "ERR this opens the connection");
  client.receive();
  const std::size_t shard = world.sharding->shard_of(kKey);
  const std::size_t other = (shard + 1) % world.shards.size();
  world.server(world.shards[other].primary()).kill();
  world.sharding->set_failed(world.shards[other].primary());
  world.pass(seconds_of(2));
  world.network.cut(world.shards[shard].primary(), 0, true);
  const ScriptedWrite write(world);
  client.send({{"EVAL", std::string(kSetScript.body), "1", std::string(kItemNames[kKey]),
                value_of(write.id)}});
  world.pass(ms(50));
  world.fail_over(other, world.shards[other].any_replica());
  world.pass(ms(400));
  expect_staged(world, !world.ledger.has_run(write.id), "the script is refused");
  world.network.heal();
  expect_replies(world, client, ":1");
}

}  // namespace

std::vector<Scenario> client_scenarios() {
  return {
      {"strong_read_awaits_first_epoch", 4, three_and_a_near_reader,
       strong_read_awaits_first_epoch},
      {"transaction_awaits_first_epoch", 4, three_and_a_near_reader,
       transaction_awaits_first_epoch},
      {"write_at_source_is_lost", 6, takeover_without_disks, write_at_source_is_lost},
      {"watch_follows_moved_transaction", 4, three_and_a_sidecar, watch_follows_moved_transaction},
      {"watch_ends_in_move", 4, three_and_a_sidecar, watch_ends_in_move},
      {"download_outlasts_move", 4, three_and_a_sidecar, download_outlasts_move},
      in_front("transactions_share_a_connection", Mode::kSingle, transactions_share_a_connection),
      in_front("shared_transaction_is_refused", Mode::kFollowing, shared_transaction_is_refused),
      in_front("shared_transaction_is_lost", Mode::kSingle, shared_transaction_is_lost),
      in_front("exec_is_renamed", Mode::kSingle, exec_is_renamed),
      in_front("large_request_before_redis", Mode::kSingle, large_request_before_redis),
      in_front("read_is_lost_while_slot_moves", Mode::kShards, read_is_lost_while_slot_moves),
      in_front("read_passes_redirected_transaction", Mode::kShards,
               read_passes_redirected_transaction),
      in_front("script_redirects_while_slot_moves", Mode::kShards,
               script_redirects_while_slot_moves),
      in_front("script_refuses_after_a_failover", Mode::kShards, script_refuses_after_a_failover),
      in_front("script_is_refused_as_outage_ends", Mode::kShards, script_is_refused_as_outage_ends),
  };
}

}  // namespace azimuth::sim
