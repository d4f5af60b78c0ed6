#include "health/following/follower.h"

#include <array>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "session/request_framer.h"
#include "tests/catch.h"
#include "tests/health/effort.h"

namespace azimuth::follower_test {

namespace {

constexpr int kNobody = -1;
// The index of a server in another replication group. Neither the settings nor our Sentinels list
// it.
constexpr int kForeign = 3;

Endpoint server_at(int index) { return tcp_endpoint("10.0.0.1", 1000 + index); }
Endpoint sentinel_at(int index) { return tcp_endpoint("10.0.0.2", 1000 + index); }

std::string bulk_array(const std::vector<std::string>& words) {
  return encode_request(std::vector<std::string_view>(words.begin(), words.end()));
}

// Models three Redis servers with their replication, and three Sentinels. Each write advances the
// replication offset by one.
struct ModelGroup {
  struct Server {
    Contact contact = Contact::kAnswers;
    std::string run_id, replid, replid2, trouble = "away";
    size_t fork = 0, offset = 0, acknowledged = 1;
    int source = kNobody;
    bool has_replicated = false;
  };
  struct Sentinel {
    bool up = true;
    int names = 0, epoch = 0;
    std::string flags = "master";
  };

  static FollowSettings settings(bool watched) {
    FollowSettings follow;
    for (int i = 0; i < 3; ++i) {
      if (watched) follow.sentinels.push_back(sentinel_at(i));
      if (!watched) follow.nodes.push_back({server_at(i), ""});
    }
    return follow;
  }

  explicit ModelGroup(bool watched) : follower(settings(watched)) {
    for (int i = 0; i <= kForeign; ++i) restart(i);
    write(0);
    gather_at(0);
  }

  int write(int at) {
    ++servers[at].offset;
    return histories[servers[at].replid].emplace_back(++serial);
  }
  void restart(int at) {
    servers[at] = {};
    servers[at].run_id = servers[at].replid = std::to_string(++serial);
  }
  void promote(int at) {
    Server& server = servers[at];
    server.replid2 = std::exchange(server.replid, std::to_string(++serial));
    histories[server.replid] = histories[server.replid2];
    histories[server.replid].resize(server.offset);
    server.fork = server.offset;
    server.source = kNobody;
  }
  void restart_from_snapshot(int at) {
    promote(at);
    servers[at].run_id = std::to_string(++serial);
    servers[at].has_replicated = false;
  }
  void replicate(int at, int source) {
    const Server before = std::exchange(servers[at], servers[source]);
    servers[at].run_id = before.run_id;
    servers[at].contact = before.contact;
    servers[at].source = source;
    servers[at].has_replicated = true;
  }
  void gather_at(int primary) {
    for (const int other : {1, 2}) replicate((primary + other) % 3, primary);
  }
  bool linked(const Server& server) const {
    return server.source != kNobody && servers[server.source].replid == server.replid &&
           servers[server.source].contact == Contact::kAnswers;
  }

  void poll_server(int at) {
    const Server& server = servers[at];
    if (server.contact != Contact::kAnswers) {
      return follower.on_trouble(server_at(at), server.contact, server.trouble);
    }
    std::string info = "$1\r\n";
    const auto line = [&](const char* key, const std::string& value) {
      info += key + value + "\r\n";
    };
    line("role:", server.source == kNobody ? "master" : "slave");
    line("run_id:", server.run_id);
    line("total_net_repl_input_bytes:", server.has_replicated ? "1" : "0");
    line("master_link_status:", linked(server) ? "up" : "down");
    line("master_port:", std::to_string(server_at(server.source).port));
    line("master_replid:", server.replid);
    line("master_replid2:", server.replid2);
    line("second_repl_offset:", std::to_string(server.fork + 1));
    line("master_repl_offset:", std::to_string(server.offset));
    line("slave_repl_offset:", std::to_string(server.offset));
    for (const Server& each : servers) {
      if (each.source == at && linked(each))
        line("slave0:", "port=1,state=online,offset=" + std::to_string(each.acknowledged));
    }
    follower.on_info(server_at(at), {to_string(server_at(at)), info}, now);
  }
  void poll_sentinel(int at) {
    const Sentinel& sentinel = sentinels[at];
    if (!sentinel.up)
      return follower.sentinels().on_trouble(sentinel_at(at), Contact::kDown, "away");
    const auto port = [](int index) { return std::to_string(server_at(index).port); };
    const auto replica = [&](int n) {
      return bulk_array({"ip", "10.0.0.1", "port", port((sentinel.names + n) % 3)});
    };
    const std::vector<std::string> replies = {
        bulk_array({"ip", "10.0.0.1", "port", port(sentinel.names), "flags", sentinel.flags,
                    "config-epoch", std::to_string(sentinel.epoch)}),
        bulk_array({"10.0.0.1", port(sentinel.names)}),
        sentinel.names == kForeign ? "*0\r\n" : "*2\r\n" + replica(1) + replica(2), "*0\r\n",
        "-NOPERM\r\n"};
    follower.sentinels().on_replies(sentinel_at(at), to_string(sentinel_at(at)), replies, now);
  }

  int primary() const {
    return follower.primary() != nullptr ? follower.primary()->address.port - 1000 : kNobody;
  }
  // Advances the clock by `after`, and polls all Sentinels and servers. Returns the index of the
  // server that azimuth then treats as the primary, or kNobody.
  int look(Duration after = milliseconds(20)) {
    now = now + after;
    // Two rounds are needed, because in the first one azimuth may only learn which servers exist.
    for (int round = 0; round < 2; ++round) {
      for (int i = 0; i < 3; ++i) poll_sentinel(i);
      for (int i = 0; i <= kForeign; ++i) poll_server(i);
      follower.decide(now);
    }
    return primary();
  }

  std::array<Server, 4> servers;
  std::array<Sentinel, 3> sentinels;
  std::map<std::string, std::vector<int>> histories;
  int serial = 0;
  Instant now{100'000};
  Follower follower;
};

}  // namespace

TEST_CASE("follower: with Sentinels") {
  ModelGroup group(true);
  REQUIRE(group.look() == 0);

  SECTION("a failover is held for, and followed before it is announced") {
    group.sentinels[2].flags = "master,failover_in_progress";
    CHECK(group.look() == 0);
    CHECK(group.follower.topology().holding);
    group.promote(1);
    CHECK(group.look() == 1);
    CHECK(!group.follower.topology().holding);
    CHECK(group.follower.topology().starts.back() == Position{2, 1});

    SECTION("the old primary restarts from a snapshot") {
      group.promote(0);
      group.servers[0].run_id = "another";
      CHECK(group.look() == 1);
    }
    SECTION("it is never confirmed") {
      group.sentinels[2].flags = "master";
      CHECK(group.look() == 1);
      CHECK(group.look(Follower::kPatience) == 0);
    }
    SECTION("another replica is named") {
      group.promote(2);
      CHECK(group.look() == 1);
      group.sentinels[0] = {true, 2, 1};
      CHECK(group.look() == 2);
    }
  }
  SECTION("the hold ends if nothing happens") {
    group.sentinels[2].flags = "master,failover_in_progress";
    group.look();
    CHECK(group.look(Follower::kFailoverHold) == 0);
    CHECK(!group.follower.topology().holding);
  }
  SECTION("a replica that is promoted by hand is not followed") {
    group.promote(1);
    CHECK(group.look() == 0);
    group.sentinels[0].flags = "master,s_down";
    CHECK(group.look(Follower::kPatience) == 0);
  }
  SECTION("without Sentinels the primary stays, until one is promoted by hand") {
    for (auto& each : group.sentinels) each.up = false;
    CHECK(group.look(seconds(60)) == 0);
    group.promote(1);
    CHECK(group.look() == 1);
    // Azimuth returns to a replaced primary only if a Sentinel names it.
    group.servers[1].contact = Contact::kDown;
    CHECK(group.look() == kNobody);
    group.sentinels[0].up = true;
    CHECK(group.look() == 0);
  }
  SECTION("most of the listed Sentinels lead to a group that was rebuilt elsewhere") {
    group.sentinels[0] = group.sentinels[1] = {true, kForeign};
    CHECK(group.look() == kForeign);
  }
  SECTION("a successor that cannot be reached ends the writes") {
    group.servers[1].contact = Contact::kSilent;
    group.sentinels[1] = {true, 1, 1};
    CHECK(group.look() == kNobody);
  }
  SECTION("another group's Sentinel has no say, even alone") {
    group.sentinels[0] = {true, kForeign, 99};
    CHECK(group.look() == 0);
    group.sentinels[1].up = group.sentinels[2].up = false;
    CHECK(group.look(seconds(60)) == 0);
  }
}

TEST_CASE("follower: with a list of nodes") {
  ModelGroup group(false);
  REQUIRE(group.look() == 0);

  SECTION("the later of two primaries wins, and the earlier does not return by itself") {
    group.promote(1);
    CHECK(group.look() == 1);
    group.servers[1].contact = group.servers[2].contact = Contact::kDown;
    CHECK(group.look() == kNobody);
    CHECK(group.look(Follower::kPatience) == 0);
  }
  SECTION("a replaced primary keeps a replica") {
    group.promote(1);
    REQUIRE(group.look() == 1);

    SECTION("it is the last resort when its successor is down") {
      group.servers[1].contact = Contact::kDown;
      CHECK(group.look() == kNobody);
      const bool returns = GENERATE(false, true);
      if (returns) group.servers[1].contact = Contact::kAnswers;
      CHECK(group.look(Follower::kPatience) == (returns ? 1 : 0));
    }
    SECTION("it does not return when its successor frees the backlog") {
      group.servers[1].replid = "renamed";
      group.servers[1].replid2.clear();
      CHECK(group.look() == 1);
      CHECK(group.look(seconds(60)) == 1);
    }
    SECTION("it returns at once when its successor replicates it") {
      group.replicate(1, 0);
      CHECK(group.look() == 0);
    }
  }
  SECTION("a replaced primary restarts, and gets its other replica back") {
    group.servers[0].contact = Contact::kDown;
    group.promote(1);
    REQUIRE(group.look() == 1);
    const bool from_snapshot = GENERATE(false, true);
    from_snapshot ? group.restart_from_snapshot(0) : group.restart(0);
    group.servers[0].contact = Contact::kAnswers;
    group.replicate(2, 0);
    CHECK(group.look(seconds(60)) == 1);

    SECTION("its successor is slow") {
      group.servers[1].contact = Contact::kSilent;
      CHECK(group.look(seconds(60)) == 1);
    }
    SECTION("its successor restarts, too") {
      group.restart(1);
      CHECK(group.look() == kNobody);
      CHECK(group.look(seconds(60)) == kNobody);
      group.replicate(2, 1);
      CHECK(group.look() == 1);
    }
    SECTION("azimuth restarts, too") {
      group.follower = Follower(ModelGroup::settings(false));
      CHECK((group.look() == 1 || !from_snapshot));
      group.replicate(2, 1);
      CHECK(group.look() == 1);
    }
  }
  SECTION("a replica that has acknowledged nothing counts only by its own word") {
    group.servers[2].acknowledged = 0;
    group.servers[2].contact = Contact::kSilent;
    group.look();
    CHECK(group.follower.safe() == Position{1, 1});
    group.servers[1].acknowledged = 0;
    group.look();
    CHECK(group.follower.safe() == Position{1, 1});
    group.servers[1].contact = Contact::kSilent;
    group.look();
    CHECK(group.follower.safe() == Position{});
  }
  SECTION("a replica's replica that lags holds back no write that the primary sees acknowledged") {
    group.replicate(2, 1);
    group.write(0);
    group.replicate(1, 0);
    group.servers[1].acknowledged = 2;
    group.look();
    CHECK(group.follower.safe() == Position{1, 2});
  }
  SECTION("a primary that refuses the poll is given up, unless a script is the cause") {
    const bool busy = GENERATE(false, true);
    group.servers[0].trouble = busy ? "BUSY Redis is busy" : "WRONGPASS invalid";
    for (int round = 0; round < 2; ++round) {
      group.servers[0].contact = Contact::kRefuses;
      CHECK(group.look() == 0);
      CHECK(group.look(Follower::kPatience) == (busy ? 0 : kNobody));
      group.servers[0].contact = Contact::kAnswers;
      CHECK(group.look() == 0);
    }
    CHECK(group.follower.topology().epoch == 1);
  }
  SECTION("a new primary is neither the present one, nor a replaced one, nor a replica") {
    group.promote(1);
    REQUIRE(group.look() == 1);
    const auto is_new = [&](const std::string& role, const std::string& line) {
      return group.follower.shows_new_primary("$1\r\nrole:" + role + "\r\n" + line + "\r\n");
    };
    CHECK(is_new("master", "master_replid:new"));
    CHECK(is_new("master", "run_id:new"));
    CHECK(!is_new("slave", "master_replid:new"));
    CHECK(!is_new("master", "run_id:" + group.servers[1].run_id));
    for (const int at : {0, 1})
      CHECK(!is_new("master", "master_replid:" + group.servers[at].replid));
  }
  SECTION("silence deposes nobody, and an outage is no new epoch") {
    group.servers[0].contact = Contact::kSilent;
    CHECK(group.look(seconds(60)) == 0);
    group.servers[0].contact = Contact::kDown;
    CHECK(group.look() == kNobody);
    group.servers[0].contact = Contact::kAnswers;
    CHECK(group.look() == 0);
    CHECK(group.follower.topology().epoch == 1);
  }
  SECTION("a primary that comes back empty waits for its replicas") {
    group.restart(0);
    CHECK(group.look() == kNobody);
    group.replicate(1, 0);
    CHECK(group.look() == 0);
  }
  SECTION("a primary that restarts from its snapshot goes on") {
    group.restart_from_snapshot(0);
    CHECK(group.look() == 0);
  }
  SECTION("a replica that restarts from its snapshot was not promoted") {
    group.restart_from_snapshot(1);
    CHECK(group.look(seconds(60)) == 0);

    SECTION("it leads when the others follow it") {
      group.replicate(2, 1);
      CHECK(group.look() == 1);
    }
    SECTION("it does not get ahead of a promotion") {
      group.servers[0].contact = Contact::kDown;
      CHECK(group.look() == kNobody);
      group.promote(2);
      CHECK(group.look() == 2);
    }
    SECTION("it can be promoted between two looks") {
      group.replicate(1, 0);
      group.promote(1);
      CHECK(group.look() == 1);
    }
  }
  SECTION("a restart promotes only if the primary has long been silent") {
    const int silent_s = GENERATE(2, 11);
    group.servers[0].contact = Contact::kSilent;
    CHECK(group.look(seconds(silent_s)) == 0);
    group.restart_from_snapshot(1);
    CHECK(group.look() == (silent_s > 10 ? 1 : 0));
  }
  SECTION("CONFIG RESETSTAT hides no promotion") {
    group.promote(1);
    group.servers[1].has_replicated = false;
    CHECK(group.look() == 1);
  }
  SECTION("two failovers between two looks") {
    group.servers[0].contact = GENERATE(Contact::kAnswers, Contact::kSilent);
    group.promote(1);
    group.replicate(2, 1);
    group.promote(2);
    group.replicate(1, 2);
    CHECK(group.look() == 2);
  }
  SECTION("a write is safe when all replicas have it") {
    group.write(0);
    group.replicate(1, 0);
    group.look();
    CHECK(group.follower.safe() == Position{1, 1});
    group.servers[2].contact = Contact::kSilent;
    group.look();
    CHECK(group.follower.safe().offset < 2);
    group.servers[2].contact = Contact::kAnswers;
    group.replicate(2, 0);
    group.look();
    CHECK(group.follower.safe() == Position{1, 2});
  }
}

TEST_CASE("follower: servers that hide their histories change roles without a pause") {
  ModelGroup group(false);
  for (auto& each : group.servers) each.replid.clear();
  REQUIRE(group.look() == 0);
  group.servers[1].source = kNobody;
  CHECK(group.look() == 0);
  group.gather_at(1);
  CHECK(group.look() == 1);
}

TEST_CASE("follower: it starts in the middle of a failover") {
  ModelGroup group(GENERATE(false, true));
  group.sentinels[0].flags = "master,failover_in_progress";
  group.promote(2);
  CHECK(group.look() == 2);
}

TEST_CASE("follower: I4, no loss goes unnoticed, and a group at rest is found") {
  size_t kept = 0, lost = 0;
  for (unsigned seed = 1; seed <= cases(300); ++seed) {
    CAPTURE(seed);
    std::mt19937 random(seed);
    const auto below = [&](unsigned count) { return static_cast<int>(random() % count); };
    ModelGroup group(seed % 2 == 0);
    std::map<int, Position> floors;  // the position of each write
    std::uint64_t epoch = 0;
    for (int step = 0; step < 200; ++step) {
      const int at = below(3), other = (at + 1 + below(2)) % 3, event = below(20);
      const bool leads = group.servers[at].source == kNobody;
      if (event == 0) group.restart(at);
      if (event == 1) group.servers[at].contact = static_cast<Contact>(2 + below(3));
      if (event == 2 || event == 3) group.servers[at].contact = Contact::kAnswers;
      if (event == 4 && !leads) group.promote(at);
      if (event == 5) group.sentinels[other] = {below(4) != 0, at, step};
      if (event == 6) group.sentinels[at].flags = "master,failover_in_progress";
      if (event == 7 && leads) group.write(at);
      if (event == 8) group.restart_from_snapshot(at);
      if (event > 15 && leads) group.replicate(other, at);
      group.now = group.now + milliseconds(below(1000));
      group.poll_sentinel(below(3));
      group.poll_server(below(3));
      group.follower.decide(group.now);

      const Topology topology = group.follower.topology();
      const std::vector<int>& history = group.histories[topology.lineage.replid()];
      REQUIRE(topology.epoch >= epoch);
      const bool moved = std::exchange(epoch, topology.epoch) != topology.epoch;
      for (auto [write, floor] : floors) {
        const bool survives = carry(floor, topology.starts) == FloorFate::kKept;
        (survives ? kept : lost) += moved ? 1 : 0;
        const bool there = floor.offset - 1 < history.size() && history[floor.offset - 1] == write;
        if (survives && !there) FAIL("write " << write << " is gone at step " << step);
      }
      if (topology.vacant()) continue;
      const ModelGroup::Server& server = group.servers[group.primary()];
      if (server.source != kNobody || server.replid != topology.lineage.replid()) continue;
      const int write = group.write(group.primary());
      floors[write] = {epoch, server.offset};
    }
    const int last = below(3);
    for (auto& each : group.servers) each.contact = Contact::kAnswers;
    if (group.servers[last].source != kNobody) group.promote(last);
    group.gather_at(last);
    group.sentinels.fill({true, last, 1000});
    REQUIRE(group.look() == last);
  }
  CHECK(kept > 100);
  CHECK(lost > 100);
}

TEST_CASE("follower: damaged replies of a Sentinel yield an error or a TCP address") {
  const std::string entry =
      bulk_array({"ip", "::1", "port", "6379", "config-epoch", "7", "runid", "r"});
  const std::vector<std::string> sound = {entry, bulk_array({"::1", "6379"}), "*1\r\n" + entry,
                                          "-NOPERM\r\n", "$2\r\nid\r\n"};
  REQUIRE(read_sentinel_report(sound, {})->config_epoch == 7);
  CHECK(
      !read_sentinel_report(std::vector{entry, bulk_array({"unix", "/run/redis.sock"})}, {}).ok());
  std::mt19937 random(1);
  for (unsigned i = 0; i < cases(5000); ++i) {
    std::vector<std::string> replies = sound;
    std::string& victim = replies[random() % replies.size()];
    victim[random() % victim.size()] = "*$-09\r\n:"[random() % 8];
    if (i % 3 == 0) victim.resize(random() % victim.size());
    const Result<SentinelReport> word = read_sentinel_report(replies, {});
    REQUIRE(
        (word.ok() ? word->primary.address.port != 0 : word.error().code == ErrorCode::kInvalid));
  }
}

TEST_CASE("a server that names no role is the primary only if it is the only one") {
  FollowSettings follow;
  follow.nodes.push_back({server_at(0), ""});
  const auto hear = [](Follower& follower, std::string_view reply, bool thorough = true) {
    for (const FollowedServer& each : follower.servers()) {
      follower.on_info(each.address, {"10.0.0.1:1", reply, thorough}, {});
    }
    follower.decide({});
    return follower.topology().why;
  };
  for (const char* reply : {"$9\r\nrun_id:a\r\n", "-ERR unknown command 'INFO'\r\n"}) {
    Follower lone(follow);
    CHECK(hear(lone, reply).empty());
    CHECK(lone.primary() != nullptr);
    Follower several(ModelGroup::settings(false));
    CHECK(hear(several, reply).find("list only the address") != std::string::npos);
  }
  for (const char* reply :
       {"-NOPERM no\r\n", "-ERR max number of clients reached\r\n", "-ERR upstream unavailable\r\n",
        "$21\r\nredis_mode:sentinel\r\n\r\n"}) {
    Follower lone(follow);
    CHECK(!hear(lone, reply).empty());
  }
  // This server answers a full INFO, but refuses `INFO replication`. Worker threads use only the
  // latter to check the replication id, so the topology must not be `provable`.
  Follower lone(follow);
  const std::string whole = "$1\r\nrole:master\r\nmaster_replid:1\r\nrun_id:";
  hear(lone, whole + "a\r\n");
  hear(lone, "-ERR syntax error\r\n", false);
  hear(lone, whole + "a\r\n");
  CHECK(lone.primary() != nullptr);
  CHECK(!lone.topology().provable);
  hear(lone, "$1\r\nrole:master\r\nmaster_replid:2\r\nrun_id:b\r\n");
  CHECK(lone.topology().provable);
  CHECK(!hear(lone, "$1\r\nrole:slave\r\nrun_id:b\r\n").empty());
}

}  // namespace azimuth::follower_test
