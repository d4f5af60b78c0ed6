#include "health/leadership/choice.h"
#include "health/operations/direct_clients.h"
#include "health/redis/local_redis.h"
#include "tests/catch.h"
#include "tests/health/ballot_answers.h"

namespace azimuth::provenance_test {

namespace {

Promise found(Provenance provenance, bool empty = false) {
  Promise promise;
  promise.has_redis = promise.alive = true;
  promise.empty = empty;
  promise.provenance = std::move(provenance);
  return promise;
}

Promise primary(const char* replid, std::uint64_t offset) {
  return found({replid, offset, {}, false, Provenance::Use::kWritten});
}

Promise replica(const char* replid, std::uint64_t offset, bool linked) {
  return found({replid, offset, "10.0.0.9:6379", linked, Provenance::Use::kNone});
}

Promise unused(const char* replid, Provenance::Use use = Provenance::Use::kNone) {
  return found({replid, 0, {}, false, use}, true);
}

Choice first_ballot(const Promise& a1, const Promise& b1, const Promise& c1) {
  const Electorate three{0, 1, {"a1", "b1", "c1"}};
  return test::decide({three, {{"a1", a1}, {"b1", b1}, {"c1", c1}}, {}, {}, {}, true});
}

}  // namespace

TEST_CASE("I13: a primary wins over its replicas, even if they were asked later") {
  CHECK(first_ballot(replica("r", 90, true), primary("r", 80), replica("r", 95, true)).winner ==
        "b1");
}

TEST_CASE("replicas whose primary is gone elect the one that has most") {
  CHECK(first_ballot(replica("r", 90, false), replica("r", 95, false), unused("u")).winner == "b1");
  CHECK(first_ballot(unused("u"), replica("r", 95, false), replica("r", 95, false)).winner == "b1");
}

TEST_CASE("no replica is promoted while its primary answers outside the cluster") {
  const Choice choice = first_ballot(replica("r", 90, true), replica("r", 95, true), unused("u"));
  CHECK(choice.winner.empty());
  CHECK(choice.why.text().find("replica of 10.0.0.9:6379") != std::string::npos);
}

TEST_CASE("I5: two primaries, or a replica of another one, are left to an operator") {
  CHECK(first_ballot(primary("r", 80), primary("r", 90), unused("u")).winner.empty());
  CHECK(first_ballot(primary("r", 80), replica("other", 5, false), unused("u")).winner.empty());
  CHECK(first_ballot(primary("r", 80), found({}), unused("u")).winner.empty());
}

TEST_CASE("of empty Redises, the one that an application may be using wins") {
  using Use = Provenance::Use;
  CHECK(first_ballot(unused("u"), unused("v", Use::kWritable), unused("w")).winner == "b1");
  CHECK(first_ballot(unused("u", Use::kWritable), unused("v"), unused("w", Use::kWritten)).winner ==
        "c1");
}

TEST_CASE("a promise carries where its Redis came from") {
  const GroupMessage sent = replica("r", 90, true);
  const Result<GroupMessage> received = decode_group_message(encode(sent));
  REQUIRE(received.ok());
  CHECK(*received == sent);
}

TEST_CASE("direct clients are those that are neither azimuth nor Redis's own primary") {
  const std::string list =
      "id=1 addr=127.0.0.1:100 laddr=127.0.0.1:6379 name= age=9 flags=N\n"
      "id=2 addr=127.0.0.1:101 laddr=127.0.0.1:6379 name= age=0 flags=N\n"
      "id=3 addr=127.0.0.1:102 laddr=127.0.0.1:6379 name= age=9 flags=N\n"
      "id=4 addr=127.0.0.1:103 laddr=127.0.0.1:6379 name= age=9 flags=M\n"
      "id=5 addr=[fd00::7]:100 laddr=[fd00::1]:6379 name=web age=0 flags=N\n"
      "id=6 addr=[fd00::7]:101 laddr=[fd00::1]:6379 name=web age=0 flags=P\n"
      "id=7 addr=10.0.0.8:100 laddr=10.0.0.1:6379 name=sentinel-1a2b3c4d-cmd age=9 flags=N\n"
      "id=8 addr=/run/redis.sock:0 laddr=/run/redis.sock:0 name= age=9 flags=U";
  const DirectClients all = read_direct_clients(list, {"127.0.0.1:100"}, false);
  CHECK(hosts_text(all.clients) == "/run/redis.sock (1), 127.0.0.1 (1) and [fd00::7] (2)");
  CHECK(hosts_text(all.sentinels) == "10.0.0.8 (1)");
  CHECK_FALSE(read_direct_clients(list, {}, true).clients.contains("/run/redis.sock"));
}

TEST_CASE("a connection that has just ended is no direct client") {
  const std::string list =
      "id=1 addr=127.0.0.1:101 laddr=127.0.0.1:6379 name= age=9 flags=A\n"
      "id=2 addr=127.0.0.1:102 laddr=127.0.0.1:6379 name= age=9 flags=c\n"
      "id=3 addr=?:0 laddr=127.0.0.1:6379 name= age=0 flags=N\n";
  CHECK(read_direct_clients(list, {"127.0.0.1:100"}, false) == DirectClients{});
}

}  // namespace azimuth::provenance_test
