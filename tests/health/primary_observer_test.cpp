// The history of servers whose failover azimuth does not manage.
#include "health/history/primary_observer.h"

#include <format>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "health/shards/shard_history.h"
#include "tests/catch.h"

namespace azimuth::primary_observer_test {

using history::Back;
using history::Fate;
using history::Kind;
using history::PrimaryObserver;
using history::Record;

// A server's replication state. One hexadecimal digit stands for each id, and '0' for none.
struct Redis {
  int run = 0;
  Instant started = {};
  bool replica = true;
  char replid = 'a', replid2 = '0';
  std::uint64_t offset = 1000, fork = 0, backlog_first = 1, keys = 5;
  std::string more = {};  // further lines of INFO

  void shift(char id) {
    replid2 = std::exchange(replid, id);
    fork = offset;
  }
  void promote(char id) {
    replica = false;
    shift(id);
  }
  void follow(const Redis& primary) {
    replica = true;
    if (replid == primary.replid2 && offset <= primary.fork) {
      shift(primary.replid);
    } else {
      replid = primary.replid;
      replid2 = '0';
      backlog_first = primary.offset + 1;
    }
    offset = primary.offset;
  }
  void restart(Instant now) {
    run += 10;
    started = now;
  }
  std::string info(Instant now) const {
    return std::format(
        "# Server\r\nrun_id:{}\r\nuptime_in_seconds:{}\r\nrole:{}\r\n{}master_replid:{}\r\n"
        "master_replid2:{}\r\nmaster_repl_offset:{}\r\nsecond_repl_offset:{}\r\n"
        "repl_backlog_size:1000000\r\nrepl_backlog_first_byte_offset:{}\r\n"
        "repl_backlog_histlen:10\r\n{}# Keyspace\r\ndb0:keys={},expires=0\r\n",
        run, (now - started).ms / 1000, replica ? "slave" : "master",
        replica ? "master_link_status:up\r\n" : "", std::string(40, replid),
        std::string(40, replid2), offset, fork + 1, backlog_first, more, keys);
  }
};

// The primary p, with its replicas h and r.
struct Servers {
  Servers() { pass(12); }

  // Polls all servers once a second.
  void pass(int count = 1) {
    for (int i = 0; i < count; ++i) {
      now = now + seconds(1);
      for (const auto& [id, redis] : {std::pair("p", &p), {"h", &h}, {"r", &r}}) {
        silent.contains(id) ? observer.on_failed_poll(id, seconds(1), now)
                            : observer.on_poll(id, {redis->info(now), true, now, now});
      }
      observer.set_roster({{{"p", "p"}, {"h", "h", h_diverged}, {"r", "r"}}, chosen}, now);
      observer.decide(now, now.ms, records);
    }
  }
  void promote_h() {
    h.promote('b');
    r.follow(h);
    chosen = "h";
  }
  const std::vector<Record>& all() const { return records.report()->records; }
  // Returns the only record, once it has ended.
  Record ended() {
    pass(61);
    REQUIRE(all().size() == 1);
    REQUIRE(records.take_ended() == all());
    CHECK(observer.wanted(now + seconds(10)).empty());
    return all().front();
  }

  Redis p{.run = 1, .replica = false}, h{.run = 2}, r{.run = 3};
  Instant now{100'000};
  std::string chosen = "p";
  std::set<std::string> silent;
  bool h_diverged = false;
  PrimaryObserver observer;
  history::SeenRecords records{0};
};

TEST_CASE_METHOD(Servers,
                 "a former primary that continues as a replica proves that nothing is lost") {
  promote_h();
  pass();
  CHECK(all().at(0).fate == Fate::kPending);
  p.follow(h);
  const Record record = ended();
  CHECK(record.title == "failover from p to h");
  CHECK(record.fate == Fate::kNothingLost);
  CHECK(!record.pause_ms);
}

TEST_CASE_METHOD(Servers, "what only looks like a seen failover without a loss proves nothing") {
  SECTION("the former primary takes a full copy") {
    promote_h();
    p.offset += 100;
  }
  SECTION("it restarts from a snapshot with the replication id") {
    promote_h();
    p.restart(now + milliseconds(500));
  }
  SECTION("it takes a full copy of its own stream from a replica") {
    p.backlog_first = 1001;
    promote_h();
  }
  SECTION("two failovers come between two polls") {
    r.promote('c');
    h.follow(r);
    p.offset += 100;
    p.follow(r);
    promote_h();
  }
  SECTION("another replica has led in between") {
    r.promote('c');
    r.offset += 100;
    promote_h();
  }
  SECTION("another replica is away") {
    silent = {"r"};
    promote_h();
  }
  SECTION("the heir restarts from its snapshot as a replica") {
    h.restart(now + milliseconds(500));
    promote_h();
  }
  SECTION("the heir has failed to apply a write") {
    h_diverged = true;
    pass();
    h_diverged = false;
    promote_h();
  }
  p.follow(h);
  const Record record = ended();
  CHECK(record.fate == Fate::kUnknown);
  CHECK(record.outcome.starts_with("writes may be lost: "));
  CHECK(record.lacked_bytes == 0);
}

TEST_CASE_METHOD(Servers, "a full copy is not hidden by a further failover") {
  promote_h();
  pass();
  p.offset += 100;
  p.follow(h);
  r.promote('c');
  p.follow(r);
  h.follow(r);
  chosen = "r";
  pass();
  REQUIRE(all().size() == 2);
  CHECK(all()[0].fate == Fate::kUnknown);
  // The copy came after h was last seen to lead, so p may have led in between.
  CHECK(all()[1].fate == Fate::kPending);
}

TEST_CASE_METHOD(Servers, "a failover and back between two polls leaves a doubt") {
  h.promote('b');
  p.follow(h);
  p.promote('c');
  h.follow(p);
  const Record record = ended();
  CHECK(record.kind == Kind::kReelection);
  CHECK(record.fate == Fate::kUnknown);
}

TEST_CASE_METHOD(Servers, "a dead primary leaves a pause, and the bytes that its heir lacks") {
  p.offset = 1100;
  pass();
  silent = {"p"};
  pass(4);
  promote_h();
  const Record record = ended();
  CHECK(record.fate == Fate::kUnknown);
  CHECK(record.pause_ms == 5000);
  CHECK(record.lacked_bytes == 100);
  CHECK(record.back == Back{});
}

TEST_CASE_METHOD(Servers, "a node that has not watched a pause gives none") {
  SECTION("frozen") {
    now = now + seconds(30);
    silent = {"p"};
  }
  SECTION("cut off") { silent = {"p", "h", "r"}; }
  pass(5);
  promote_h();
  silent = {"p"};
  CHECK(!ended().pause_ms);
}

TEST_CASE_METHOD(Servers,
                 "silence, a new backlog and a replica's restart are no change of primary") {
  silent = {"p", "h", "r"};
  pass(20);
  silent = {};
  p.replid = 'f';
  h.restart(now);
  pass(20);
  CHECK(all().empty());
  CHECK(observer.wanted(now).empty());
}

TEST_CASE("a server that shows no replication id gets no record") {
  PrimaryObserver observer;
  history::SeenRecords records(0);
  Instant now;
  observer.set_roster({{{"p", "p"}}, "p"}, now);
  for (const char* info : {"#\r\nrun_id:1\r\n", "#\r\nrun_id:2\r\n", "-ERR unknown command\r\n"}) {
    now = now + seconds(1);
    observer.on_poll("p", {info, true, now, now});
    observer.decide(now, 0, records);
  }
  CHECK(records.report()->records.empty());
}

TEST_CASE_METHOD(Servers, "a restarted primary is called empty only if it has lost its keys") {
  p.restart(now + milliseconds(500));
  Back::To back = Back::To::kNone;
  std::uint64_t lacked = 0;
  SECTION("without a file, and written to before the poll") {
    p.replid = 'b';
    p.more = "rdb_last_load_keys_loaded:0\r\n";
    back = Back::To::kEmpty;
  }
  SECTION("from an older snapshot") {
    p.offset = 900;
    p.shift('b');
    lacked = 100;
  }
  SECTION("from a snapshot after a flush") {
    p.offset = 1100;
    p.shift('b');
    p.keys = 0;
  }
  SECTION("from an AOF") {
    p.replid = 'b';
    p.more = "aof_enabled:1\r\nrdb_last_load_keys_loaded:0\r\n";
  }
  const Record record = ended();
  CHECK(record.kind == Kind::kRestart);
  CHECK(record.fate == Fate::kUnknown);
  CHECK(record.back.to == back);
  CHECK(record.lacked_bytes == lacked);
  CHECK(record.pause_ms == 1000);
}

TEST_CASE_METHOD(Servers, "an address that leads to an older process has had a failover") {
  h.promote('b');
  p = h;
  const Record record = ended();
  CHECK(record.kind == Kind::kFailover);
  CHECK(!record.pause_ms);
}

TEST_CASE_METHOD(Servers, "a node that starts while the primary is down records the failover") {
  observer = PrimaryObserver();
  silent = {"p"};
  pass(3);
  promote_h();
  const Record record = ended();
  CHECK(record.title == "failover from p to h");
  CHECK(record.outcome == "writes may be lost");
  CHECK(!record.pause_ms);
}

TEST_CASE("the seen records are bounded, and a dropped one still ends") {
  history::SeenRecords records(0);
  const std::uint64_t first = records.add({});
  for (int i = 0; i < 200; ++i) records.add({.unix_ms = i});
  records.end(first, {});
  CHECK(records.report()->records.size() == history::SeenRecords::kRecordsMax);
  CHECK(records.report()->records.back().unix_ms == 199);
  CHECK(records.take_ended().size() == 1);
}

// Two shards: p with its replica h, and q.
struct Cluster {
  static ShardServer at(const std::string& id, std::uint16_t port) {
    return {id, tcp_endpoint("host", port), {}, {}};
  }

  Cluster() { show({{{at("p", 1), {at("h", 2)}, {{0, 99}}}, other}}); }
  void show(ShardMap next, int count = 12) {
    const auto map = std::make_shared<const ShardMap>(std::move(next));
    for (int i = 0; i < count; ++i) {
      now = now + seconds(1);
      shards.decide(map, now, now.ms, records);
      for (const auto& [id, redis] : {std::pair("p", &p), {"h", &h}, {"q", &q}})
        shards.on_poll(id, {redis->info(now), true, now, now});
    }
  }
  const std::vector<Record>& all() const { return records.report()->records; }

  Redis p{.run = 1, .replica = false}, h{.run = 2}, q{.run = 3, .replica = false, .replid = 'e'};
  const Shard other{at("q", 3), {}, {{100, 199}}};
  Instant now{100'000};
  ShardHistory shards;
  history::SeenRecords records{0};
};

TEST_CASE_METHOD(Cluster, "a shard keeps its observer while the news of a failover spreads") {
  CHECK(shards.wanted(now).empty());
  h.promote('b');
  show({{other, {at("h", 2), {}, {}}}, {at("p", 1)}}, 1);
  p.follow(h);
  show({{{at("h", 2), {at("p", 1)}, {{0, 99}}}, other}}, 2);
  CHECK(shards.wanted(now) == std::vector<std::string>{"h", "p"});
  REQUIRE(all().size() == 1);
  CHECK(all()[0].title == "failover from host:1 to host:2, slots 0-99");
  CHECK(all()[0].fate == Fate::kNothingLost);
}

TEST_CASE_METHOD(Cluster, "a new address, moved slots and a removed shard make no record") {
  show({{{at("p", 9), {at("h", 2)}, {{0, 99}}}, other}});
  show({{{at("q", 3), {}, {{0, 49}, {100, 199}}}, {at("p", 9), {at("h", 2)}, {{50, 99}}}}});
  p.follow(q);
  h.follow(q);
  show({{{at("q", 3), {at("p", 9), at("h", 2)}, {{0, 199}}}}});
  CHECK(all().empty());
}

TEST_CASE_METHOD(Cluster, "a shard's primary that returns replaced has not started empty") {
  h.promote('b');
  p.restart(now + milliseconds(500));
  p.replid = 'c';
  p.keys = 0;
  show({{{at("p", 1), {at("h", 2)}, {{0, 99}}}, other}}, 2);
  p.follow(h);
  show({{{at("h", 2), {at("p", 1)}, {{0, 99}}}, other}});
  REQUIRE(all().size() == 1);
  CHECK(all()[0].kind == Kind::kFailover);
  CHECK(all()[0].back == Back{});
}

}  // namespace azimuth::primary_observer_test
