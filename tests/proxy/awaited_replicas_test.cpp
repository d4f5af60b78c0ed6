// Tests which replicas of a shard a `quorum` write waits for.
#include "proxy/shards/awaited_replicas.h"

#include <memory>
#include <string>

#include "proxy/shards/copies.h"
#include "proxy/shards/servers.h"
#include "tests/catch.h"

namespace azimuth::shards::awaited_replicas_test {
namespace {

std::string replica_info(int idle_seconds, uint64_t offset = 1) {
  return "$0\r\nrole:slave\r\nmaster_link_status:up\r\nmaster_last_io_seconds_ago:" +
         std::to_string(idle_seconds) + "\r\nslave_repl_offset:" + std::to_string(offset) +
         "\r\nmaster_replid:a\r\n";
}

std::string primary_info(int second_lag) {
  return "$0\r\nrole:master\r\nslave0:ip=::1,port=1,state=online,offset=9,lag=0\r\n"
         "slave1:ip=::1,port=2,state=online,offset=5,lag=" +
         std::to_string(second_lag) +
         "\r\nslave2:ip=::1,port=3,state=wait_bgsave,offset=0,lag=50\r\nmaster_repl_offset:9\r\n";
}

std::shared_ptr<ShardMap> map_with(bool replica_online, bool from_minority = false) {
  auto map = std::make_shared<ShardMap>();
  Shard& shard = map->shards.emplace_back();
  shard.primary.id = "primary";
  shard.replicas.emplace_back().id = "replica";
  shard.replicas[0].online = replica_online;
  shard.slots = {{0, 16383}};
  map->from_minority = from_minority;
  return map;
}

}  // namespace

TEST_CASE("A primary's online replica is silent once it has missed two acknowledgements") {
  CHECK_FALSE(lists_silent_replica(primary_info(2)));
  CHECK(lists_silent_replica(primary_info(3)));
  CHECK(PrimaryOffset::of(primary_info(3), 1, 2).value_or(PrimaryOffset()).lists_silent);
  CHECK_FALSE(lists_silent_replica("-NOPERM\r\n"));
}

TEST_CASE("A replica that has returned is unfed until it hears its primary") {
  CHECK(is_unfed(replica_info(6), true, 500));
  CHECK(is_unfed(replica_info(30), true, 24'000));
  CHECK_FALSE(is_unfed(replica_info(0), true, 500));
  // The primary hears the replica again, but not the other way round.
  CHECK(is_unfed(replica_info(14), false, 500));
  // The replica has restarted, and its primary still lists the old link.
  CHECK(is_unfed("$0\r\nrole:slave\r\nmaster_link_status:down\r\n", true, 500));
}

TEST_CASE("A replica without a mark is awaited however long its link is silent") {
  CHECK_FALSE(is_unfed(replica_info(50), true, 3'600'000));
  // It has returned, heard its primary, and fallen silent again.
  CHECK_FALSE(is_unfed(replica_info(6), true, 5'500));
  // Its primary is only idle.
  CHECK_FALSE(is_unfed(replica_info(10), false, 0));
  // This node has just started, and the replica has never had a mark.
  CHECK_FALSE(Proof().take(replica_info(50), {10, 11, "a", 100, 2, true}, 12, 5, 0));
  CHECK_FALSE(is_unfed("", true, 0));
  CHECK_FALSE(is_unfed("-BUSY\r\n", true, 0));
}

TEST_CASE("I3: a write waits for every replica that is fed, and for one at least") {
  CHECK_FALSE(has_enough_copies({.connected = 2, .unmarked = 2, .having = 1}));
  CHECK(has_enough_copies({.connected = 2, .unmarked = 2, .having = 2}));
  CHECK(has_enough_copies({.connected = 2, .unmarked = 1, .having = 1}));
  CHECK(has_enough_copies({.connected = 1, .unmarked = 2, .having = 1}));
  CHECK(has_enough_copies({.connected = 2, .unmarked = 2, .having = 1, .unfed = 1}));
  CHECK_FALSE(has_enough_copies({.connected = 2, .unmarked = 3, .having = 1, .unfed = 1}));
  CHECK_FALSE(has_enough_copies({.connected = 2, .unmarked = 2, .unfed = 2}));
  CHECK_FALSE(has_enough_copies({}));
}

TEST_CASE("A replica counts as unfed only for writes that ran before it was asked") {
  const PrimaryOffset first{10, 11, "a", 100, 2, true}, second{20, 21, "a", 200, 2, true};
  Proof proof;
  proof.on_ask(first);
  CHECK(proof.take(replica_info(9), second, 22, 5, 1));
  CHECK(proof.unfed_ns() == first.asked_ns);
  CHECK(proof.is_due(second, 22));

  proof.on_ask(second);
  CHECK(proof.take(replica_info(9), second, 23, 5, 1));
  CHECK(proof.unfed_ns() == second.asked_ns);
  CHECK(proof.proved_ns() == 0);
  CHECK_FALSE(proof.is_due(second, 1000));

  CHECK_FALSE(proof.take(replica_info(0, 50), second, 24, 5, 1));
  CHECK(proof.unfed_ns() == 0);
}

TEST_CASE("A replica is back when it loses its mark, or when this node is no longer cut off") {
  Servers servers;
  const auto back_after = [&](std::shared_ptr<ShardMap> map, uint64_t now_ms) {
    servers.set_map(std::move(map), now_ms);
    return servers.all().at("replica").back_ms;
  };
  CHECK(back_after(map_with(true), 10) == 0);
  CHECK(back_after(map_with(true), 20) == 0);
  CHECK(back_after(map_with(false), 30) == 0);
  CHECK(back_after(map_with(true), 40) == 40);
  CHECK(back_after(map_with(true, true), 50) == 40);
  CHECK(back_after(map_with(true), 60) == 60);
}

}  // namespace azimuth::shards::awaited_replicas_test
