// Tests the parts of proxy/shards (Redis Cluster mode) that need no socket. They combine the
// replies of several shards ("joins"), split commands such as BLPOP by key ("searches"), encode
// SCAN's cursor, map slots to servers, and check that a replica has caught up ("proofs").
#include <array>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "proxy/shards/copies.h"
#include "proxy/shards/feeds.h"
#include "proxy/shards/joins.h"
#include "proxy/shards/scan.h"
#include "proxy/shards/servers.h"
#include "proxy/shards/waiter.h"
#include "session/reply_writer.h"
#include "session/request_framer.h"
#include "tests/catch.h"

namespace azimuth::shards::shard_rules_test {
namespace {

using Texts = std::vector<std::string_view>;

std::string joined(Join join, const Texts& parts) {
  std::string out;
  join(parts, out);
  return out;
}

Result<Search> search_of(const Texts& args) {
  const CommandRow& row = *find_command(args[0]);
  Texts keys;
  find_keys(row, args, keys);
  return Search::parse(row, args, keys);
}

ShardServer server_at(uint16_t port) {
  ShardServer server;
  server.id = std::to_string(port);
  server.endpoint = tcp_endpoint("redis.test", port);
  server.address = "127.0.0.1:" + server.id;
  return server;
}

std::shared_ptr<ShardMap> two_shards() {
  auto map = std::make_shared<ShardMap>();
  map->shards.push_back({server_at(1), {server_at(3)}, {{0, 99}}});
  map->shards.push_back({server_at(2), {}, {{100, 16383}}});
  return map;
}

TEST_CASE("joins keep the order of the parts") {
  CHECK(joined(join_values, {"*1\r\n$1\r\na\r\n", "*1\r\n_\r\n"}) == "*2\r\n$1\r\na\r\n_\r\n");
  CHECK(joined(join_lists, {"*1\r\n:1\r\n", "*-1\r\n", "*2\r\n:2\r\n:3\r\n"}) ==
        "*3\r\n:1\r\n:2\r\n:3\r\n");
  CHECK(joined(join_lists, {"%1\r\n:1\r\n:2\r\n", "%1\r\n:3\r\n:4\r\n"}) ==
        "%2\r\n:1\r\n:2\r\n:3\r\n:4\r\n");
  CHECK(joined(join_lists, {"_\r\n", "_\r\n"}) == "_\r\n");
  CHECK(joined(join_all_true, {"*2\r\n:0\r\n:1\r\n", "*2\r\n:1\r\n:1\r\n"}) ==
        "*2\r\n:0\r\n:1\r\n");
}

TEST_CASE("a part of the wrong shape fails the command") {
  CHECK(joined(join_values, {"*1\r\n:1\r\n", "*2\r\n:1\r\n:2\r\n"}) == kOddPartReply);
  CHECK(joined(join_all_true, {"*1\r\n:1\r\n", "*0\r\n"}) == kOddPartReply);
  CHECK(joined(join_sum, {":1\r\n", "+OK\r\n"}) == kOddPartReply);
  CHECK(joined(join_lists, {"*0\r\n", ":1\r\n"}) == kOddPartReply);
}

TEST_CASE("a split write claims to have failed only if no part may have run") {
  CHECK(joined(join_writes, {":1\r\n", ":1\r\n"}) == ":2\r\n");
  CHECK(joined(join_writes, {"-OOM\r\n", "-OOM\r\n"}) == "-OOM\r\n");
  CHECK(joined(join_writes, {"+OK\r\n", "-OOM\r\n"}).starts_with("-UNCERTAIN "));
  CHECK(joined(join_writes, {"-OOM\r\n", "-UNCERTAIN x\r\n"}) == "-UNCERTAIN x\r\n");
}

TEST_CASE("subscribers of shard channels are summed by name") {
  const std::string_view one = "*2\r\n$1\r\na\r\n:1\r\n";
  CHECK(joined(join_named_sums, {one, one}) == "*2\r\n$1\r\na\r\n:2\r\n");
  CHECK(joined(join_named_sums, {one, "*0\r\n"}) == kOddPartReply);
  CHECK(joined(join_named_sums, {one, "-NOPERM\r\n"}) == "-NOPERM\r\n");
}

TEST_CASE("a pattern needs all shards if it may match a keyspace event") {
  for (const char* each :
       {"*", "*:expired", "__key*__:*", "[_]_k*", "\\__k*", "__keyspace@0__:a"}) {
    CHECK(may_match_events(each));
  }
  for (const char* each : {"news.*", "__redis__:*", "__keys:*"}) CHECK(!may_match_events(each));
}

TEST_CASE("a search is restated for one key, without blocking") {
  const auto pop = search_of({"BZPOPMIN", "a", "b", "0.0001"});
  CHECK(pop->timeout_ms == 1U);
  CHECK(pop->request(1) == encode_request(Texts{"zpopmin", "b"}));
  CHECK(pop->result(1, "*2\r\n$1\r\nm\r\n,1\r\n") == "*3\r\n$1\r\nb\r\n$1\r\nm\r\n,1\r\n");
  CHECK_FALSE(pop->result(1, "*0\r\n").has_value());
  CHECK(search_of({"BLMPOP", "0", "2", "a", "b", "LEFT", "COUNT", "3"})->request(0) ==
        encode_request(Texts{"lmpop", "1", "a", "LEFT", "COUNT", "3"}));
  CHECK_FALSE(search_of({"LMPOP", "2", "a", "b", "LEFT"})->timeout_ms.has_value());

  const auto read =
      search_of({"XREADGROUP", "GROUP", "block", "c", "BLOCK", "5", "STREAMS", "a", "b", ">", "0"});
  CHECK(read->timeout_ms == 5U);
  CHECK(read->request(1) ==
        encode_request(Texts{"xreadgroup", "GROUP", "block", "c", "STREAMS", "b", "0"}));
  for (const std::string_view bad : {"-1", "nan", "inf", "1x", ""}) {
    CHECK_FALSE(search_of({"BLPOP", "a", "b", bad}).ok());
  }
}

// Builds a ScanRoute from several servers' replies to CLUSTER NODES. Each element of `views` is one
// reply, and each of its lines is given as {id, flags, epoch, slots}.
ScanRoute route_of(const std::vector<std::vector<std::array<std::string, 4>>>& views) {
  std::string replies;
  for (const auto& view : views) {
    std::string text;
    for (const auto& [id, flags, epoch, slots] : view) {
      text.append(id).append(" :1@2 ").append(flags).append(" - 0 0 ").append(epoch);
      text.append(" connected ").append(slots).append("\n");
    }
    append_bulk(replies, text);
  }
  const std::optional<ScanRoute> route = ScanRoute::read(replies);
  REQUIRE(route);
  return *route;
}

std::string walk(const ScanRoute& route, std::optional<ScanStop> stop) {
  std::string ids;
  for (; stop; stop = route.after(*stop)) ids += *route.server(*stop);
  return ids;
}

TEST_CASE("SCAN walks by ascending epoch, and then the primaries that import") {
  const ScanRoute route =
      route_of({{{"a", "myself,master", "7", "0-9 [3->-b] [4->-new]"},
                 {"new", "master", "0", ""},
                 {"dead", "master,fail", "1", "20-29"},
                 {"heir", "master", "5", "20-29"},
                 {"b", "master", "1", "10-19"}},
                {{"b", "myself,master", "2", "10-19 [11->-a]"}, {"copy", "slave", "9", ""}}});
  CHECK(walk(route, route.first()) == "bheirabnew");
  CHECK(walk(route, route.after({3, false, 0})) == "heirabnew");
  CHECK(route.after({8, false, 0}) == route.first());
  CHECK(!ScanRoute::read("$3\r\nodd\r\n"));
}

TEST_CASE("SCAN skips none of the primaries that share an epoch, also when one leaves it") {
  const ScanRoute tied = route_of({{{"a", "master", "1", "0"}, {"b", "master", "1", "1"}}});
  const ScanRoute later = route_of({{{"a", "master", "2", "0"}, {"b", "master", "1", "1"}}});
  CHECK(walk(tied, tied.first()) == "ab");
  CHECK(walk(later, later.after(tied.first())) == "ba");
}

TEST_CASE("a SCAN that more than 64 epochs have outrun is given up") {
  const auto at = [](int epoch) {
    return route_of({{{"a", "master", std::to_string(epoch), "0"}}});
  };
  for (const int began : {1, 31, 32, 255, 256, 1000}) {
    CHECK(!at(began - 1).has_outrun(at(began).age()));
    CHECK(!at(began + 64).has_outrun(at(began).age()));
    CHECK(at(began + 96).has_outrun(at(began).age()));
  }
}

TEST_CASE("SCAN's cursor is never 0, fits JavaScript's numbers, and does not overflow") {
  constexpr uint64_t kLargest = (uint64_t{1} << 33) - 1;
  CHECK(ScanCursor().encode() != uint64_t{0});
  CHECK(ScanCursor{7, {16'382, false, 0}, kLargest}.encode() < uint64_t{1} << 53);
  CHECK(!ScanCursor{0, {1, false, 0}, uint64_t{1} << 52}.encode());
  for (const ScanStop stop : {ScanStop(), {127, false, 3}, {5'000'000, true, 999}}) {
    const ScanCursor back = ScanCursor::decode(ScanCursor{5, stop, 1234}.encode().value_or(0));
    CHECK((back.began == 5 && back.stop == stop && back.own == 1234));
  }
}

TEST_CASE("a server that takes over a subscriber supplies what is missing, and repeats nothing") {
  Overlap overlap;
  overlap.on_copy({}, "before the matching", false);
  for (const char* frame : {"1", "tick", "tick"}) overlap.on_copy({}, frame, true);
  for (const char* frame : {"1", "tick"}) overlap.on_passed(frame);
  CHECK(!overlap.source_leads());
  overlap.on_passed("2");
  CHECK(overlap.source_leads());
  const std::deque<Overlap::Copy> copies = overlap.take_copies();
  CHECK((copies.size() == 1 && copies[0].frame == "tick"));
  CHECK(!overlap.repeats("tick"));
  CHECK(overlap.repeats("2"));
  CHECK(!overlap.repeats("2"));
}

TEST_CASE("a redirect is followed only to a server of the map") {
  Servers servers;
  servers.set_map(two_shards(), 1);
  const Server& asked = *servers.owner(0);
  for (const char* reply :
       {"-MOVED 5 redis.test:2\r\n", "-MOVED 5 127.0.0.1:2\r\n", "-ASK 5 :2\r\n"}) {
    CHECK(servers.named_by(redirect_of(reply), asked) == servers.owner(100));
  }
  CHECK(servers.named_by(redirect_of("-MOVED 5 other.test:2\r\n"), asked) == nullptr);
}

TEST_CASE("a move to another shard takes one slot, and a move to a replica takes all") {
  Servers servers;
  servers.set_map(two_shards(), 1);
  servers.move(5, servers.all().at("2"));
  CHECK(servers.first_slots() == std::vector<uint16_t>{0, 5});
  servers.move(6, servers.all().at("3"));
  CHECK(servers.owner(99)->id == "3");
  servers.forget_moves();
  CHECK(servers.owner(5)->id == "1");
}

TEST_CASE("a primary that has lost all its slots is deposed, though it is still listed as one") {
  Servers servers;
  servers.set_map(two_shards(), 1);
  const auto map = two_shards();
  map->shards = {{server_at(3), {}, {{0, 99}}}, map->shards[1], {server_at(1), {}, {}}};
  servers.set_map(map, 7);
  CHECK(servers.all().at("1").deposed_ms == 7);
  CHECK(servers.all().at("2").deposed_ms == 0);
}

TEST_CASE("servers that have long been gone are forgotten, and their places reused") {
  Servers servers;
  for (uint16_t round = 1; round < 20; ++round) {
    const auto map = two_shards();
    map->shards[1].primary = server_at(static_cast<uint16_t>(100 + round));
    servers.set_map(map, round * Servers::kGoneMs);
    servers.forget_gone(round * Servers::kGoneMs,
                        [](const Server& each) { return each.id == "101"; });
    CHECK(servers.owner(100)->id == map->shards[1].primary.id);
    CHECK(servers.owner(100)->index < 6);
    CHECK(servers.first_slots().size() == 2);
  }
  CHECK(servers.all().size() == 5);
  CHECK(servers.all().contains("101"));
}

TEST_CASE("a change need not run at a server that has become a replica") {
  CHECK(joined(join_replicated, {"-READONLY no\r\n", "+OK\r\n"}) == "+OK\r\n");
  CHECK(joined(join_replicated, {"-READONLY no\r\n", "-ERR Library not found\r\n"}) ==
        "-ERR Library not found\r\n");
  CHECK(joined(join_replicated, {"-OOM no\r\n", "+OK\r\n"}).starts_with("-UNCERTAIN"));
}

std::string replica_info(uint64_t offset, const std::string& replid = "a") {
  return "$0\r\nmaster_link_status:up\r\nmaster_replid:" + replid +
         "\r\nslave_repl_offset:" + std::to_string(offset) + "\r\n";
}

TEST_CASE("I4: a replica is proved up to the last mark that it has reached in the same history") {
  constexpr uint64_t kPatienceNs = 5;
  const PrimaryOffset first{10, 11, "a", 100}, second{20, 21, "a", 200}, third{30, 31, "a", 300};
  Proof proof;
  CHECK_FALSE(proof.take(replica_info(999, "b"), first, 12, kPatienceNs));
  CHECK_FALSE(proof.take(replica_info(99), first, 13, kPatienceNs));
  CHECK(proof.proved_ns() == 0);

  CHECK(proof.take(replica_info(150), second, 22, kPatienceNs));
  CHECK(proof.proved_ns() == first.asked_ns);
  CHECK_FALSE(proof.prompt());
  CHECK(proof.is_due(second, 22));

  CHECK(proof.take(replica_info(300), third, 32, kPatienceNs));
  CHECK(proof.proved_ns() == third.asked_ns);
  CHECK(proof.prompt());
  CHECK_FALSE(proof.is_due(third, 1000));
}

TEST_CASE("I4: no reply that a missing key could give is believed of a replica") {
  for (const char* reply : {"$-1\r\n", "_\r\n", ":0\r\n", ":-2\r\n", "+none\r\n", "$0\r\n\r\n",
                            "%0\r\n", "*2\r\n$-1\r\n:0\r\n", "#f\r\n", "-MOVED 1 h:1\r\n"}) {
    CAPTURE(reply);
    CHECK_FALSE(shows_a_key(reply));
  }
  for (const char* reply :
       {"$1\r\n0\r\n", ":1\r\n", "+hash\r\n", ",0\r\n", "*2\r\n_\r\n$1\r\nv\r\n"}) {
    CAPTURE(reply);
    CHECK(shows_a_key(reply));
  }
}

}  // namespace
}  // namespace azimuth::shards::shard_rules_test
