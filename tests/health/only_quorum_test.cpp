// Tests the voters' half of the proof that an epoch had only `quorum` writes
// (health/history/quorum_only.md).
#include <string>
#include <variant>

#include "health/operations/direct_clients.h"
#include "tests/catch.h"
#include "tests/health/leadership_world.h"

namespace azimuth::only_quorum_test {
namespace {

// a1 leads b2 and c3.
struct Cluster : test::World {
  void begin(bool expects = true) {
    for (const char* id : {"a1", "b2", "c3"}) add(id).settings.expects_only_quorum = expects;
    for (const char* id : {"a1", "b2", "c3"}) start(id);
    REQUIRE(run_until_settled());
    REQUIRE(leader() == "a1");
    REQUIRE(write("x"));
    run(2000);
  }
  void write_async() { node("a1").machine->on_async_write({now()}, epoch()); }
  bool has_told() { return machine("a1").core().has_told_async(); }
  bool next_election_vouches() {
    const std::uint64_t before = epoch();
    REQUIRE(run_until([&] { return epoch() > before && !leader().empty(); }, 60'000));
    const auto& lead = machine(leader()).core().lead;
    return lead && lead->only_quorum;
  }
  bool vouches_after_crash() { return kill("a1"), kill_redis("a1"), next_election_vouches(); }
};

bool may_write(const std::string& fields) {
  const std::string line = "id=1 addr=10.0.0.8:100 flags=N " + fields + " user=default\n";
  return read_direct_clients(line, {"127.0.0.1:100"}, false).may_write;
}

}  // namespace

TEST_CASE_METHOD(Cluster, "voters vouch only for an epoch that began with the record") {
  const bool expects = GENERATE(false, true);
  begin(expects);
  CHECK(vouches_after_crash() == expects);
}

TEST_CASE_METHOD(Cluster, "a voter that restarts vouches once it has heard the leader again") {
  begin();
  kill("b2"), start("b2");
  run(2000);
  CHECK(vouches_after_crash());
}

TEST_CASE_METHOD(Cluster, "a leader whose Redis dies vouches with one other voter") {
  begin();
  isolate("c3");
  run(3000);
  kill_redis("a1");
  CHECK(next_election_vouches());
}

TEST_CASE_METHOD(Cluster, "one voter that has heard of an async write ends the proof") {
  begin();
  cut("a1", "c3");
  write_async();
  CHECK_FALSE(has_told());
  REQUIRE(run_until([&] { return has_told(); }, 10));
  SECTION("while it runs") { CHECK_FALSE(vouches_after_crash()); }
  SECTION("after its restart, even if an old Renew arrives late") {
    kill("a1"), kill("b2"), start("b2");
    Renew late;
    late.epoch = epoch();
    late.only_quorum = true;
    inject("b2", "a1", late);
    CHECK_FALSE(next_election_vouches());
  }
  SECTION("after the leader has restarted too") {
    kill("b2"), kill("a1"), kill_redis("a1");
    start_redis("a1"), start("a1"), start("b2");
    heal();
    CHECK_FALSE(next_election_vouches());
  }
}

TEST_CASE_METHOD(Cluster, "a leader that is cut off has told nobody of its async write") {
  begin();
  isolate("a1");
  write_async();
  CHECK_FALSE(run_until([&] { return has_told(); }, 500));
}

TEST_CASE_METHOD(Cluster, "an epoch that goes on after its leader's restart has no proof") {
  begin();
  const std::uint64_t before = epoch();
  kill("a1"), start("a1");
  run(2000);
  REQUIRE(epoch() == before);
  CHECK_FALSE(vouches_after_crash());
}

TEST_CASE_METHOD(Cluster, "an async write also counts in the next epoch of the same Redis") {
  const bool has_async = GENERATE(false, true);
  begin();
  if (has_async) write_async();
  const std::uint64_t before = epoch();
  cut("b2", "c3"), isolate("a1");
  run(5000);
  heal();
  REQUIRE(run_until_settled());
  REQUIRE((leader() == "a1" && epoch() > before));
  run(2000);
  CHECK(vouches_after_crash() == !has_async);
}

TEST_CASE_METHOD(Cluster, "a voter of an older release does not vouch") {
  begin();
  rewrite = [](GroupMessage& message) {
    if (auto* const promise = std::get_if<Promise>(&message)) promise->only_quorum = false;
  };
  CHECK_FALSE(vouches_after_crash());
}

TEST_CASE("a direct client may write unless it only watches") {
  for (const char* fields : {"age=9 cmd=info", "age=9 cmd=config|get", "age=9 cmd=replconf",
                             "age=0 cmd=auth", "age=9 name=sentinel-1a-cmd cmd=publish"})
    CHECK_FALSE(may_write(fields));
  for (const char* fields : {"age=0 cmd=set", "age=9 cmd=get", "age=9 cmd=ping", "age=9 cmd=NULL",
                             "age=9 cmd=client|setinfo", "age=0"})
    CHECK(may_write(fields));
}

}  // namespace azimuth::only_quorum_test
