// The pilot as stories, against a Redis that is only as real as its answers. The real one is driven
// in tests/proxy/redis_control_test.cpp.
#include "health/redis/redis_pilot.h"

#include <algorithm>
#include <deque>
#include <string>
#include <vector>

#include "health/redis/redis_pilot_settings.h"
#include "tests/catch.h"
#include "tests/health/pilot_fake_redis.h"

namespace azimuth::redis_pilot_test {

namespace {

struct Story {
  FakeRedis redis;
  RedisPilot pilot{"10.0.0.9", 7380, Instant{1000}};
  Instant now{1000};
  PilotOutbox out;
  Words commands;     // all but questions
  std::string first;  // of all that was sent on this connection
  std::vector<Event> events;
  bool connected = false;
  bool silent = false;  // Redis does not answer
  std::deque<Words> unanswered;
  int taps_closed = 0;
  std::optional<ResumePlan> stand_in;  // while it is open

  // Carries out what the pilot wants until it wants nothing more.
  void settle() {
    for (int i = 0; i < 100; ++i) {
      out = pilot.take_outbox();
      events.insert(events.end(), out.events.begin(), out.events.end());
      if (out.close) {
        connected = false;
        unanswered.clear();
      }
      taps_closed += out.close_tap ? 1 : 0;
      if (out.close_stand_in) stand_in.reset();
      if (out.open_stand_in) stand_in = out.open_stand_in;
      if (out.connect) {
        connected = true;
        first.clear();
        pilot.on_connected(now);
        continue;
      }
      for (const Words& words : out.commands) {
        if (words[0] == "REPLCONF" || words[0] == "REPLICAOF" ||
            words[1 % words.size()] == "KILL" || (words[0] == "CONFIG" && words[1] == "SET")) {
          commands.push_back(text_of(words));
        }
        if (first.empty()) first = text_of(words);
        unanswered.push_back(words);
      }
      if (unanswered.empty() || silent) return;
      while (!unanswered.empty() && connected) {
        const Words words = unanswered.front();
        unanswered.pop_front();
        const bool replyless = words[0] == "REPLCONF" && !redis.errors.contains("REPLCONF");
        if (!replyless) pilot.on_reply(now, redis.answer(words));
      }
    }
    FAIL("the pilot does not come to rest");
  }
  void pass(std::int64_t ms) {
    const Instant until = now + milliseconds(ms);
    while (pilot.next_wakeup() <= until) {
      now = later_of(now, pilot.next_wakeup());
      pilot.on_tick(now, 1);
      settle();
    }
    now = until;
  }
  void order(OrderKind kind, std::uint64_t epoch, const std::string& leader = {},
             const std::string& replid = {}) {
    pilot.set_order(now, {kind, epoch, leader, replid});
    settle();
  }
  void attach_tap() {
    redis.tap = true;
    if (!redis.backlog) redis.replid = "B";
    redis.backlog = true;
    pilot.on_tap(now, true, redis.replid);
    settle();
  }
  void lose(const char* reason = "reset") {
    connected = false;
    unanswered.clear();
    pilot.on_disconnected(now, reason, 1);
    settle();
  }
  void lead(std::uint64_t epoch) {
    pass(0);
    order(OrderKind::kLead, epoch);
    attach_tap();
    REQUIRE(done(OrderKind::kLead, epoch));
  }
  bool done(OrderKind kind, std::uint64_t epoch) const {
    return pilot.facts().done == kind && pilot.facts().done_epoch == epoch;
  }
  bool sent(const std::string& begin) const {
    return std::any_of(commands.begin(), commands.end(),
                       [&](const std::string& each) { return each.starts_with(begin); });
  }
  bool told(const std::string& name) const {
    return std::any_of(events.begin(), events.end(),
                       [&](const auto& event) { return event.name == name; });
  }
};

const std::string kFence = "CONFIG SET min-replicas-to-write 999999";
const std::string kLift = "CONFIG SET min-replicas-to-write 1";

}  // namespace

TEST_CASE("a beat brings the pilot's next round forward, but not the limit on Redis's silence") {
  Story s;
  s.lead(1);
  s.pass(5000);
  const Instant due = s.pilot.next_wakeup();
  s.pilot.on_beat(due - milliseconds(300));
  CHECK(s.pilot.next_wakeup() == due);
  s.pilot.on_beat(due - milliseconds(100));
  CHECK(s.pilot.next_wakeup() == due - milliseconds(100));
  s.silent = true;
  s.pass(500);
  REQUIRE_FALSE(s.unanswered.empty());
  const Instant limit = s.pilot.next_wakeup();
  s.pilot.on_beat(limit - milliseconds(1));
  CHECK(s.pilot.next_wakeup() == limit);
}

TEST_CASE("the fence comes first on each connection") {
  Story s;
  CHECK_FALSE(s.pilot.facts().fenced);
  s.pass(0);
  // (But for the very first, where it has yet to say which server it is.)
  CHECK(s.first == "INFO");
  CHECK(s.commands.front() == kFence);
  CHECK(s.pilot.facts().alive);
  CHECK(s.pilot.facts().fenced);
  CHECK(s.pilot.facts().empty);
  CHECK(s.done(OrderKind::kFence, 0));
  s.commands.clear();
  s.redis.config["min-replicas-to-write"] = "0";
  s.lose();
  CHECK_FALSE(s.pilot.facts().alive);
  CHECK_FALSE(s.pilot.facts().fenced);
  s.pass(50);
  CHECK(s.first == kFence);
  CHECK(s.pilot.facts().fenced);
}

TEST_CASE("a server that azimuth does not work with is named, and nothing is changed in it") {
  Story s;
  s.redis.version = "5.0.14";
  s.pass(3000);
  s.order(OrderKind::kLead, 1);
  s.pass(3000);
  s.lose();
  s.pass(3000);
  CHECK(s.pilot.facts().trouble.find("Redis 5.0.14 is too old") != std::string::npos);
  CHECK_FALSE(s.out.want_tap);
  CHECK(std::count_if(s.events.begin(), s.events.end(),
                      [](const auto& event) { return event.name == "redis_trouble"; }) == 1);
  // Until another one is there.
  CHECK(s.commands.empty());
  s.lose();
  s.redis.version = "6.2.14";
  s.redis.run_id = "run2";
  s.pass(3000);
  CHECK(s.pilot.facts().trouble.empty());
  CHECK(s.pilot.facts().fenced);
}

TEST_CASE("replica-priority 0 is noticed at a primary, and is no setting to give back") {
  Story s;
  s.redis.config["replica-priority"] = "100";
  s.lead(1);
  CHECK_FALSE(s.pilot.facts().priority_zero);
  s.redis.config["replica-priority"] = "0";
  s.pass(600);
  CHECK(s.pilot.facts().priority_zero);
  CHECK_FALSE(s.pilot.found().contains("replica-priority"));
}

TEST_CASE("I15: a diverged replica asks for a copy that it can load, after growing pauses") {
  Story s;
  int errors = 0;
  const auto fail_a_write = [&] {
    s.redis.extra_info = "unexpected_error_replies:" + std::to_string(++errors) + "\r\n";
    s.pass(600);
  };
  const auto take_a_copy = [&] {
    s.redis.link = "connected";
    s.redis.replid = "L";
    s.redis.second_offset = -1;
    s.pass(600);
    s.commands.clear();
  };
  s.redis.config["databases"] = "16";
  fail_a_write();  // from before it follows
  s.order(OrderKind::kFollow, 5, "b", "L");
  s.pilot.on_tunnel_port(s.now, {5, 4000});
  s.settle();
  take_a_copy();
  REQUIRE(s.done(OrderKind::kFollow, 5));
  CHECK_FALSE(s.pilot.facts().diverged);

  fail_a_write();
  for (const CopyNeeds needs :
       {CopyNeeds{}, CopyNeeds{17, 10, 0}, CopyNeeds{16, 11, 0}, CopyNeeds{16, 10, 1}}) {
    s.pilot.on_primary("L", 0, needs);
    s.pass(10'000);
    CHECK(s.pilot.facts().diverged);
    CHECK_FALSE(s.sent("REPLICAOF"));
  }

  s.pilot.on_primary("L", 0, {16, 10, 0});
  const Instant until = s.now + seconds(3600);
  int copies = 0;
  while (s.now < until) {
    fail_a_write();
    if (!s.sent("REPLICAOF NO ONE")) continue;
    CHECK(s.redis.master_port == "4000");
    CHECK_FALSE(s.redis.master);
    ++copies;
    take_a_copy();
    CHECK_FALSE(s.pilot.facts().diverged);
  }
  CHECK(copies >= 5);
  CHECK(copies <= 12);

  fail_a_write();
  s.lead(6);
  CHECK_FALSE(s.pilot.facts().diverged);
}

TEST_CASE("a fence that somebody else took down is put up again") {
  Story s;
  s.pass(0);
  s.redis.config["min-replicas-to-write"] = "0";
  s.pass(600);
  CHECK_FALSE(s.redis.writable());
  s.redis.config["min-replicas-max-lag"] = "0";
  s.pass(600);
  CHECK_FALSE(s.redis.writable());
}

TEST_CASE("I2: leading: the fence is lifted last, when the tap counts") {
  Story s;
  s.pass(0);
  CHECK_FALSE(s.out.want_tap);
  s.order(OrderKind::kLead, 3);
  s.pass(500);
  CHECK(s.out.want_tap);
  CHECK_FALSE(s.sent(kLift));
  CHECK_FALSE(s.redis.writable());
  s.attach_tap();
  CHECK(s.done(OrderKind::kLead, 3));
  CHECK(s.redis.writable());
  // The replid that the first replica has brought, and not the one before it.
  CHECK(s.pilot.facts().replid == "B");
  CHECK(s.redis.config["min-replicas-to-write"] == "1");
  CHECK(s.redis.config["min-replicas-max-lag"] == "1");

  // Once it leads, a tap that is lost for a moment does not end that.
  s.redis.tap = false;
  s.pilot.on_tap(s.now, false);
  s.settle();
  s.pass(200);
  CHECK(s.done(OrderKind::kLead, 3));
  CHECK(s.out.want_tap);

  s.order(OrderKind::kFence, 4);
  CHECK_FALSE(s.redis.writable());
  CHECK(s.done(OrderKind::kFence, 4));
  CHECK_FALSE(s.out.want_tap);
}

TEST_CASE("an order is done by what was measured after it, when the offset grows no more") {
  Story s;
  s.pass(0);
  REQUIRE(s.done(OrderKind::kFence, 0));
  s.silent = true;
  s.order(OrderKind::kFence, 4);
  CHECK_FALSE(s.done(OrderKind::kFence, 4));
  s.redis.offset = 70;
  s.silent = false;
  s.settle();
  CHECK(s.done(OrderKind::kFence, 4));
  CHECK(s.pilot.facts().offset == 70);

  s.redis.master = false;
  s.redis.link = "connected";
  s.order(OrderKind::kFence, 5);
  s.pass(300);
  CHECK_FALSE(s.done(OrderKind::kFence, 5));
  s.redis.offset = 90;
  s.redis.link = "connect";
  s.pass(20);
  CHECK(s.done(OrderKind::kFence, 5));
  CHECK(s.pilot.facts().offset == 90);
}

TEST_CASE("I2: the fence does not wait for a Redis that is silent") {
  Story s;
  s.lead(3);
  s.silent = true;
  s.pass(600);
  s.commands.clear();
  s.order(OrderKind::kFence, 3);
  CHECK(s.sent(kFence));
  CHECK_FALSE(s.done(OrderKind::kFence, 3));
  s.silent = false;
  s.settle();
  CHECK(s.done(OrderKind::kFence, 3));
}

TEST_CASE("a new epoch in place changes nothing in Redis") {
  Story s;
  s.lead(3);
  s.commands.clear();
  s.order(OrderKind::kLead, 4);
  CHECK(s.done(OrderKind::kLead, 4));
  CHECK(s.commands.empty());
}

TEST_CASE("following: by this epoch's tunnel port and no other") {
  Story s;
  s.pass(0);
  s.order(OrderKind::kFollow, 5, "a1", "L");
  CHECK(s.out.want_tunnel_epoch == 5);
  s.pass(100);
  CHECK_FALSE(s.sent("REPLICAOF"));
  s.pilot.on_tunnel_port(s.now, {4, 999});
  s.settle();
  CHECK_FALSE(s.sent("REPLICAOF"));
  s.pilot.on_tunnel_port(s.now, {5, 1234});
  s.settle();
  CHECK(s.sent("REPLICAOF 127.0.0.1 1234"));
  CHECK_FALSE(s.done(OrderKind::kFollow, 5));

  s.redis.link = "sync";
  s.redis.syncing = true;
  s.pass(50);
  CHECK(s.pilot.facts().loading);
  CHECK_FALSE(s.done(OrderKind::kFollow, 5));
  s.redis.link = "connected";
  s.redis.syncing = false;
  s.redis.offset = 70;
  s.pass(50);
  // Of another lineage than the epoch's: not what was ordered.
  CHECK(s.pilot.facts().link_up);
  CHECK_FALSE(s.done(OrderKind::kFollow, 5));
  s.redis.replid = "L";
  s.pass(150);
  CHECK(s.done(OrderKind::kFollow, 5));
  CHECK(s.pilot.facts().offset == 70);
  CHECK(s.out.want_tap);
  CHECK_FALSE(s.redis.writable());

  s.commands.clear();
  s.order(OrderKind::kFollow, 6, "b2", "M");
  CHECK(s.out.want_tunnel_epoch == 6);
  CHECK_FALSE(s.done(OrderKind::kFollow, 6));
  s.pilot.on_tunnel_port(s.now, {6, 1235});
  s.settle();
  CHECK(s.sent("REPLICAOF 127.0.0.1 1235"));
}

TEST_CASE("a Redis that does not connect to its tunnel is reported, unless it has a reason") {
  Story s;
  s.pass(0);
  s.order(OrderKind::kFollow, 5, "a1", "L");
  s.pilot.on_tunnel_port(s.now, {5, 1234});
  s.settle();
  s.redis.link = GENERATE("connect", "connecting");
  s.pass(4000);
  REQUIRE(s.pilot.missed_port(s.now) == 0);
  SECTION("it never connects") {
    s.pass(1500);
    CHECK(s.pilot.missed_port(s.now) == 1234);
    s.pass(700'000);
    CHECK(s.pilot.missed_port(s.now) == 1234);
    CHECK(std::ranges::count(s.events, "redis_not_connecting", &Event::name) == 1);
    s.redis.link = "handshake";
    s.pass(200);
    CHECK(s.pilot.missed_port(s.now) == 0);
    return;
  }
  SECTION("the tunnel holds its connection") { s.redis.link = "handshake"; }
  SECTION("it loads") { s.redis.loading = true; }
  SECTION("a script runs") { s.redis.errors["INFO"] = "BUSY Redis is busy running a script"; }
  SECTION("it is silent") { s.silent = true; }
  SECTION("the tunnel ends each connection at once") {
    for (int i = 0; i < 20; ++i) {
      s.pilot.on_copy(CopyStep::kDisconnected);
      s.pass(1000);
    }
    CHECK_FALSE(s.told("redis_not_connecting"));
    return;
  }
  s.pass(20'000);
  CHECK_FALSE(s.told("redis_not_connecting"));
}

TEST_CASE("a few slow polls do not show that Redis cannot connect") {
  DialWatch watch;
  Instant now{1000};
  for (int i = 0; i < 20; ++i) watch.on_poll(now = now + seconds(2), 1234);
  CHECK(watch.missed_port(now) == 0);
}

TEST_CASE("a new primary that does not connect to the stand-in is reported for a while") {
  Story s;
  s.redis.version = GENERATE("6.0.16", "7.0.15");
  s.pass(0);
  s.pilot.set_order(s.now, {OrderKind::kLead, 1, {}, {}}, ResumePlan{});
  s.pilot.on_stand_in_port(s.now, 4321);
  s.settle();
  s.redis.link = "connect";
  s.pass(1300);
  s.pilot.on_stand_in_missed(s.now);
  s.pilot.on_stand_in_port(s.now, 0);
  s.pass(1000);
  CHECK(s.pilot.missed_port(s.now) == (s.redis.version == "7.0.15" ? 4321 : 0));
  CHECK(s.pilot.missed_port(s.now + seconds(600)) == 0);
}

TEST_CASE("a leader whose lineage is not known yet is dialled, and not followed") {
  Story s;
  s.lead(5);
  s.order(OrderKind::kFollow, 6, "b2", "");
  CHECK(s.out.want_tunnel_epoch == 6);
  s.pilot.on_tunnel_port(s.now, {6, 1234});
  s.settle();
  CHECK_FALSE(s.pilot.facts().master);
  CHECK_FALSE(s.done(OrderKind::kFollow, 6));
  // Nobody to follow at all is a fence.
  s.order(OrderKind::kFollow, 7, "", "");
  CHECK(s.out.want_tunnel_epoch == 0);
}

TEST_CASE("a link that has just come up is nudged for its stream, and no reply is missed for it") {
  Story s;
  s.pass(0);
  s.order(OrderKind::kFollow, 5, "a1", "L");
  s.pilot.on_tunnel_port(s.now, {5, 1234});
  s.settle();
  s.redis.link = "connected";
  s.redis.replid = "L";
  SECTION("as Redis has it: without an answer") {}
  SECTION("refused: with an answer that belongs to nothing") {
    s.redis.errors["REPLCONF"] =
        "NOPERM this user has no permissions to run the 'replconf' command";
  }
  s.pass(300);
  CHECK(s.sent("REPLCONF GETACK *"));
  CHECK(s.done(OrderKind::kFollow, 5));
  s.pass(2000);
  s.commands.clear();
  s.pass(2000);
  CHECK_FALSE(s.sent("REPLCONF"));
  CHECK(s.pilot.facts().alive);
  CHECK(s.pilot.trouble().empty());
}

TEST_CASE("promotion: fenced, REPLICAOF NO ONE, tap, lifted") {
  Story s;
  s.redis.master = false;
  s.redis.link = "connected";
  s.redis.replid = "L";
  s.redis.offset = 500;
  s.redis.backlog = true;
  s.pass(0);
  s.commands.clear();
  s.order(OrderKind::kLead, 6);
  CHECK(s.sent("REPLICAOF NO ONE"));
  CHECK_FALSE(s.sent(kLift));
  CHECK(s.pilot.facts().master);
  s.attach_tap();
  CHECK(s.done(OrderKind::kLead, 6));
  CHECK(s.pilot.facts().replid == "L'");
  CHECK(s.pilot.facts().replid2 == "L");
  CHECK(s.pilot.facts().second_offset == 501);
}

TEST_CASE("I5: a Redis in the middle of a copy is not promoted") {
  Story s;
  s.redis.master = false;
  s.pass(0);
  s.redis.loading = true;
  s.redis.link = "sync";
  s.pass(600);
  CHECK(s.pilot.facts().loading);
  // It breaks off: the old id is left, and no data.
  s.redis.loading = false;
  s.redis.link = "connect";
  s.pass(600);
  CHECK(s.pilot.facts().loading);
  s.order(OrderKind::kLead, 6);
  s.pass(1000);
  CHECK_FALSE(s.sent("REPLICAOF NO ONE"));
  s.order(OrderKind::kFence, 6);
  s.redis.link = "connected";
  s.pass(1000);
  CHECK_FALSE(s.pilot.facts().loading);
}

TEST_CASE("a copy comes as long as Redis says so, and one that came to nothing is counted") {
  Story s;
  s.redis.master = false;
  s.pass(0);
  CHECK_FALSE(s.pilot.facts().copying);
  const auto copy = [&](bool loads, bool ends_well) {
    s.redis.link = "sync";
    s.redis.syncing = true;
    s.pass(600);
    CHECK(s.pilot.facts().copying);
    s.redis.loading = loads;
    s.pass(600);
    CHECK(s.pilot.facts().copying);
    s.redis.syncing = s.redis.loading = false;
    s.redis.link = ends_well ? "connected" : "connect";
    s.pass(600);
    CHECK_FALSE(s.pilot.facts().copying);
    CHECK(s.pilot.facts().loading == (loads && !ends_well));
  };
  copy(false, true);
  CHECK(s.pilot.facts().copies_broken == 0);
  s.redis.link = "connect";
  s.pass(600);
  CHECK(s.pilot.facts().copies_broken == 0);
  copy(false, false);
  CHECK(s.pilot.facts().copies_broken == 1);
  copy(true, false);
  CHECK(s.pilot.facts().copies_broken == 2);
  copy(true, true);
  CHECK(s.pilot.facts().copies_broken == 2);
  // Another process: what was on its way to the one before it is not its source's failure.
  s.redis.link = "sync";
  s.redis.syncing = true;
  s.pass(600);
  s.redis.syncing = false;
  s.redis.link = "connect";
  s.redis.run_id = "run2";
  s.pass(600);
  CHECK_FALSE(s.pilot.facts().copying);
  CHECK(s.pilot.facts().copies_broken == 2);
}

TEST_CASE("I5: another process does not lead the epoch that was given to the first") {
  Story s;
  s.lead(3);
  s.lose();
  s.redis = FakeRedis{};
  s.redis.run_id = "run2";
  s.pilot.on_tap(s.now, false);
  s.pass(500);
  CHECK(s.told("redis_restarted"));
  CHECK(s.pilot.facts().run_id == "run2");
  s.attach_tap();
  s.pass(500);
  CHECK_FALSE(s.redis.writable());
  CHECK_FALSE(s.done(OrderKind::kLead, 3));
  s.order(OrderKind::kFence, 3);
  s.order(OrderKind::kLead, 3);
  s.pass(500);
  CHECK_FALSE(s.redis.writable());
  s.order(OrderKind::kLead, 4);
  s.attach_tap();
  CHECK(s.done(OrderKind::kLead, 4));
}

TEST_CASE("standing: fenced, still a primary, its tap attached") {
  Story s;
  s.lead(3);
  s.order(OrderKind::kStand, 3);
  CHECK(s.done(OrderKind::kStand, 3));
  CHECK_FALSE(s.redis.writable());
  CHECK(s.pilot.facts().master);
  CHECK(s.out.want_tap);
}

TEST_CASE("a silent Redis is stuck after a second, and anew after fifteen") {
  Story s;
  s.lead(3);
  s.silent = true;
  s.pass(1400);
  CHECK(s.pilot.facts().alive);
  s.pass(200);
  CHECK_FALSE(s.pilot.facts().alive);
  CHECK(s.told("redis_stuck"));
  s.silent = false;
  s.settle();
  CHECK(s.pilot.facts().alive);
  s.silent = true;
  s.pass(15'600);
  CHECK(s.told("redis_down"));
}

TEST_CASE("the tap is earlier than asking, within its own lineage") {
  Story s;
  s.redis.offset = 100;
  s.lead(3);
  s.pilot.on_applied(s.now, 150);
  CHECK(s.pilot.facts().offset == 150);
  CHECK(s.pilot.take_outbox().facts_changed);
  // A question that was answered before does not turn it back.
  s.pass(600);
  CHECK(s.pilot.facts().offset == 150);
  s.redis.replid = "other";
  s.redis.offset = 20;
  s.pass(600);
  CHECK(s.pilot.facts().offset == 20);
  s.pilot.on_applied(s.now, 200);
  CHECK(s.pilot.facts().offset == 20);
}

TEST_CASE("I5: the tap of a former process says nothing about a restarted Redis") {
  Story s;
  s.redis.offset = 100;
  s.lead(3);
  s.pilot.on_applied(s.now, 150);
  // Redis comes back from an older snapshot, as a replica. The tap's socket has not ended.
  s.redis.run_id = "run2";
  s.redis.master = s.redis.tap = false;
  s.redis.offset = 20;
  s.lose();
  s.pass(600);
  REQUIRE(s.pilot.facts().run_id == "run2");
  CHECK(s.pilot.facts().offset == 20);
  CHECK_FALSE(s.out.want_tap);
}

TEST_CASE("a tap that Redis has dropped is closed, although its socket has not ended") {
  Story s;
  s.redis.master = false;
  s.redis.link = "connected";
  s.pass(0);
  s.attach_tap();
  s.pass(1200);
  REQUIRE(s.taps_closed == 0);
  SECTION("by a promotion") {
    s.order(OrderKind::kLead, 3);
    CHECK_FALSE(s.sent(kLift));
  }
  SECTION("for the replication id of a new primary") {
    s.redis.replid = "next";
    s.pass(600);
  }
  SECTION("by CLIENT KILL, or at its output limit") {
    s.redis.tap = false;
    s.pass(600);
  }
  CHECK(s.taps_closed == 1);
  CHECK(s.out.want_tap);
}

TEST_CASE("an INFO that was asked before the tap attached says nothing about the tap") {
  Story s;
  s.pass(0);
  s.silent = true;
  s.order(OrderKind::kLead, 3);
  s.pass(5);
  s.pilot.on_tap(s.now, true, "B");
  s.silent = false;
  s.settle();
  CHECK(s.taps_closed == 0);
}

TEST_CASE("a replica without its link knows how far it has come") {
  Story s;
  s.redis.master = false;
  s.redis.offset = 4711;  // and slave_repl_offset says 1
  s.pass(0);
  CHECK(s.pilot.facts().offset == 4711);
}

TEST_CASE("empty is: no key and no function") {
  Story s;
  s.pass(0);
  CHECK(s.pilot.facts().empty);
  s.redis.keys = 1;
  s.pass(600);
  CHECK_FALSE(s.pilot.facts().empty);
  s.redis.keys = 0;
  s.redis.functions = 1;
  s.pass(600);
  CHECK_FALSE(s.pilot.facts().empty);
}

TEST_CASE("settings: changed once, told, and given back on leaving") {
  Story s;
  s.lead(3);
  CHECK(s.redis.config["repl-backlog-ttl"] == "0");
  CHECK(s.redis.config["repl-backlog-size"] == "16777216");
  CHECK(s.redis.config["replica-announce-ip"] == "10.0.0.9");
  // Redis 6 has no shutdown-timeout: it is left alone.
  CHECK_FALSE(s.sent("CONFIG SET shutdown-timeout"));
  const auto told = [&](const std::string& text) {
    return std::any_of(s.events.begin(), s.events.end(),
                       [&](const auto& event) { return event.text == text; });
  };
  CHECK(told("repl-backlog-ttl 3600 0"));
  s.commands.clear();
  s.pass(40'000);
  CHECK(s.commands.empty());

  s.pilot.leave(s.now);
  s.settle();
  CHECK(s.pilot.left());
  CHECK(s.commands.front() == kFence);
  CHECK(s.redis.config["repl-backlog-ttl"] == "3600");
  CHECK(s.redis.config["replica-announce-ip"].empty());
  CHECK(s.redis.config["repl-backlog-size"] == "16777216");
  CHECK_FALSE(s.redis.writable());
  CHECK_FALSE(s.out.want_tap);
}

TEST_CASE("I2: a Redis that was made a replica is left fenced, also before it is adopted") {
  Story s;
  s.pass(0);
  s.pilot.on_tunnel_port(s.now, {3, 1234});
  s.order(OrderKind::kFollow, 3, "source", "A");
  s.pass(1000);
  REQUIRE(s.sent("REPLICAOF 127.0.0.1 1234"));
  s.pilot.set_order(s.now, {OrderKind::kFence, 0, {}, {}, true});
  s.pass(1000);
  s.pilot.leave(s.now);
  s.settle();
  CHECK(s.pilot.left());
  CHECK(s.redis.config["min-replicas-to-write"] == "999999");
}

TEST_CASE("copies over two connections are turned off before the first one is asked for") {
  for (const std::string name : {"repl-rdb-channel", "dual-channel-replication-enabled"}) {
    Story s;
    s.redis.config[name] = "yes";
    s.pass(0);
    CHECK(s.redis.config[name] == "no");
    CHECK_FALSE(s.sent("REPLICAOF"));
    s.pilot.leave(s.now);
    s.settle();
    CHECK(s.redis.config[name] == "yes");
  }
}

TEST_CASE("repl-compression is turned off, and an older server is not asked for it") {
  const auto held_value = [](const std::string& version, const std::string& found) {
    Story s;
    s.redis.version = version;
    s.redis.config["repl-compression"] = found;
    s.pass(0);
    std::string held = s.redis.config["repl-compression"];
    s.lead(3);
    s.pilot.leave(s.now);
    s.settle();
    CHECK(s.redis.config["repl-compression"] == found);
    return held;
  };
  CHECK(held_value("8.10.0", "3") == "0");
  CHECK(held_value("7.2.4\r\nvalkey_version:9.2.0", "lz4") == "no");
  CHECK(held_value("8.8.0", "unread") == "unread");
  CHECK(held_value("7.2.4\r\nvalkey_version:9.1.0", "unread") == "unread");
}

TEST_CASE("a restarted Redis gets back what it has read from its own configuration") {
  Story s;
  s.lead(3);
  s.lose();
  s.redis = FakeRedis{};
  s.redis.run_id = "run2";
  s.redis.config["repl-backlog-ttl"] = "55";
  s.pass(500);
  CHECK(s.redis.config["repl-backlog-ttl"] == "0");
  s.pilot.leave(s.now);
  s.settle();
  CHECK(s.redis.config["repl-backlog-ttl"] == "55");
}

TEST_CASE("leaving does not wait for a Redis that is away or silent") {
  Story s;
  SECTION("away") {
    s.pass(0);
    s.lose();
    s.pilot.leave(s.now);
    CHECK(s.pilot.left());
    s.pass(10'000);
    CHECK_FALSE(s.connected);
  }
  SECTION("silent") {
    s.lead(3);
    s.silent = true;
    s.pilot.leave(s.now);
    s.settle();
    CHECK_FALSE(s.pilot.left());
    s.pass(1500);
    CHECK(s.pilot.left());
  }
}

TEST_CASE("trouble says what is refused and what to do, until it is over") {
  Story s;
  s.redis.errors["CONFIG SET repl-backlog-ttl"] =
      "ERR CONFIG SET failed (possibly related to argument 'repl-backlog-ttl') - can't set "
      "protected config";
  s.pass(0);
  CHECK(s.pilot.trouble().text().find("repl-backlog-ttl") != std::string::npos);
  CHECK(s.pilot.trouble().text().find("enable-protected-configs") != std::string::npos);
  CHECK(s.pilot.facts().fenced);
  // It is not hammered.
  s.commands.clear();
  s.pass(4000);
  CHECK(s.commands.empty());
  s.redis.errors.clear();
  s.pass(5000);
  CHECK(s.pilot.trouble().empty());
  CHECK(s.redis.config["repl-backlog-ttl"] == "0");
}

TEST_CASE("a Redis that restarts fenced and refuses CONFIG SET for a while can lead afterwards") {
  const bool loads = GENERATE(true, false);
  Story s;
  s.pass(0);
  s.redis.errors["CONFIG SET"] = loads ? "ERR Only CONFIG GET is allowed during loading" : "NOPERM";
  s.lose();
  s.pass(1000);
  CHECK(s.pilot.facts().trouble.empty() == loads);
  s.redis.errors.clear();
  s.pass(6000);
  CHECK(s.pilot.facts().trouble.empty());
}

TEST_CASE("a Redis that cannot be asked is not counted on") {
  Story s;
  s.redis.errors["INFO"] = "NOAUTH Authentication required.";
  s.pass(0);
  CHECK_FALSE(s.pilot.facts().alive);
  CHECK(s.pilot.trouble().text().find("redis.password") != std::string::npos);
  s.redis.errors["INFO"] = "BUSY Redis is busy running a script";
  s.pass(200);
  CHECK_FALSE(s.pilot.facts().alive);
  s.redis.errors.clear();
  s.pass(200);
  CHECK(s.pilot.facts().alive);
  CHECK(s.pilot.trouble().empty());
}

TEST_CASE("a secret is not told") {
  PilotSettings settings;
  settings.need("masterauth", "sesame", PilotSettings::Rule::kEqual, true);
  CHECK(settings.due().empty());
  settings.on_value("masterauth", "before");
  REQUIRE(settings.due().size() == 1);
  CHECK(settings.due()[0].value == "sesame");
  CHECK(settings.due()[0].text == "masterauth (secret) (secret)");
}

TEST_CASE("a Redis that refuses CONFIG is known as such, told once, and not hammered") {
  Story s;
  for (const char* name : {"GET", "SET"}) {
    s.redis.errors[std::string("CONFIG ") + name] =
        std::string("ERR unknown command 'CONFIG', with args beginning with: '") + name + "' ";
  }
  s.pass(0);
  CHECK(s.pilot.facts().alive);
  CHECK(s.pilot.facts().trouble.find("rename-command") != std::string::npos);
  s.pass(2000);
  s.redis.asked = 0;
  s.pass(10'000);
  CHECK(s.redis.asked < 300);
  CHECK(std::count_if(s.events.begin(), s.events.end(),
                      [](const auto& event) { return event.name == "redis_trouble"; }) <= 2);
  s.redis.errors.clear();
  s.pass(6000);
  CHECK(s.pilot.facts().trouble.empty());
  // What it can do without is no reason.
  s.redis.errors["CONFIG SET repl-backlog-ttl"] = "ERR no";
  s.redis.config["repl-backlog-ttl"] = "7";
  s.pass(12'000);
  CHECK_FALSE(s.pilot.trouble().empty());
  CHECK(s.pilot.facts().trouble.empty());
}

TEST_CASE("a Redis that refuses the tap cannot lead, until it takes it or some time has gone by") {
  Story s;
  s.pass(0);
  s.order(OrderKind::kLead, 3);
  s.pilot.on_tap_trouble(s.now, {"Redis refuses PSYNC"});
  s.settle();
  CHECK(s.pilot.facts().trouble == "Redis refuses PSYNC");
  s.lose();
  s.pass(500);
  CHECK(s.pilot.facts().trouble == "Redis refuses PSYNC");
  SECTION("time") {
    s.pass(11'000);
    CHECK(s.pilot.facts().trouble.empty());
  }
  SECTION("attached") {
    s.attach_tap();
    CHECK(s.pilot.facts().trouble.empty());
  }
}

TEST_CASE("a busy Redis is borne as long as the settings say") {
  Story s;
  s.pilot.set_silence(milliseconds(5000));
  s.lead(3);
  s.silent = true;
  s.pass(4400);
  CHECK(s.pilot.facts().alive);
  s.pass(1200);
  CHECK_FALSE(s.pilot.facts().alive);
  s.silent = false;
  s.settle();
  CHECK(s.pilot.facts().alive);
  // Also when it says so itself.
  for (const char* each : {"INFO", "ROLE", "CONFIG"}) {
    s.redis.errors[each] = "BUSY Redis is busy running a script";
  }
  s.pass(4000);
  CHECK(s.pilot.facts().alive);
  s.pass(1700);
  CHECK_FALSE(s.pilot.facts().alive);
}

namespace {

// Stalls Redis until the pilot gives it up, and lets it recover. Returns the whole seconds between.
std::int64_t seconds_borne(Story& s, bool says_busy) {
  s.pass(1000);
  REQUIRE(s.pilot.facts().alive);
  const Instant begin = s.now;
  s.silent = !says_busy;
  if (says_busy) s.redis.errors["INFO"] = "BUSY Redis is busy running a script";
  while (s.pilot.facts().alive && s.now < begin + seconds(1000)) s.pass(100);
  const Duration borne = s.now - begin;
  s.silent = false;
  s.redis.errors.clear();
  s.settle();
  return borne.ms / 1000;
}

}  // namespace

TEST_CASE("a Redis that is busy at the node's start is borne as long as a primary") {
  const bool says_busy = GENERATE(false, true);
  Story s;
  s.pilot.set_silence(std::nullopt);
  s.silent = !says_busy;
  if (says_busy) s.redis.errors["INFO"] = "BUSY Redis is busy running a script";
  s.pass(50);
  CHECK_FALSE(s.pilot.facts().busy_at_start);
  s.pass(29000);
  REQUIRE(s.pilot.facts().busy_at_start);
  SECTION("it stays busy") { s.pass(1100); }
  SECTION("it closes the connection") { s.lose(); }
  SECTION("it answers") {
    s.silent = false;
    s.redis.errors.clear();
    s.settle();
  }
  s.pass(500);
  CHECK_FALSE(s.pilot.facts().busy_at_start);
}

TEST_CASE("by default a busy primary is borne for 30 s, and longer after each stall") {
  const bool says_busy = GENERATE(false, true);
  Story s;
  s.pilot.set_silence(std::nullopt);
  s.lead(3);
  SECTION("of its own") {
    for (const int expected : {30, 60, 120, 240, 240})
      CHECK(seconds_borne(s, says_busy) == expected);
    s.pass(601'000);
    CHECK(seconds_borne(s, says_busy) == 30);
  }
  SECTION("of other members") {
    s.pilot.set_stalled_members(1);
    CHECK(seconds_borne(s, says_busy) == 60);
    s.pilot.set_stalled_members(100);
    CHECK(seconds_borne(s, says_busy) == 240);
  }
  SECTION("but a written limit never grows") {
    s.pilot.set_silence(seconds(5));
    s.pilot.set_stalled_members(2);
    for (int i = 0; i < 2; ++i) CHECK(seconds_borne(s, says_busy) == 5);
  }
}

TEST_CASE("by default a Redis that does not lead is borne for five seconds") {
  Story s;
  s.pilot.set_silence(std::nullopt);
  s.pilot.set_stalled_members(2);
  CHECK(seconds_borne(s, false) == 5);
  CHECK_FALSE(s.pilot.facts().was_busy);
}

TEST_CASE("a primary that is given up is called busy for ten minutes, unless it stands still") {
  Story s;
  s.lead(3);
  bool busy = true;
  SECTION("it is silent") { s.silent = true; }
  SECTION("it says so") { s.redis.errors["INFO"] = "BUSY Redis is busy running a script"; }
  SECTION("it stands still") {
    s.silent = true;
    s.pilot.set_silence(seconds(1), true);
    busy = false;
  }
  s.pass(1700);
  CHECK(s.pilot.facts().busy == busy);
  REQUIRE(s.events.back().name == "redis_stuck");
  CHECK(s.events.back().text.ends_with("cluster.redis_silence_ms") == busy);
  s.silent = false;
  s.redis.errors.clear();
  s.settle();
  s.pass(590'000);
  CHECK_FALSE(s.pilot.facts().busy);
  CHECK(s.pilot.facts().was_busy == busy);
  s.pass(11'000);
  CHECK_FALSE(s.pilot.facts().was_busy);
}

TEST_CASE("I3: loaded data is not reported without its checkpoint because Redis refused the read") {
  Story s;
  s.redis.keys = 2;
  s.redis.extra_info = "aof_enabled:1\r\n";
  s.redis.checkpoint = "azimuth_7_3_100_abc_100";
  SECTION("for a while") {
    s.redis.errors["GET"] = GENERATE("BUSY Redis is busy", "LOADING Redis is loading");
    s.pass(300);
    CHECK_FALSE(s.pilot.facts().alive);
    s.redis.errors.clear();
    s.pass(300);
    CHECK(s.pilot.facts().checkpoints.size() == 1);
  }
  SECTION("until stale reads are allowed; but if that does not help, it never will") {
    s.redis.errors["GET"] = "MASTERDOWN Link with MASTER is down";
    s.pass(0);
    CHECK_FALSE(s.pilot.facts().alive);
    s.pass(300);
  }
  CHECK(s.pilot.facts().alive);
}

TEST_CASE("a script that makes a replica say BUSY is ended; a primary's is its client's own") {
  Story s;
  s.order(OrderKind::kFollow, 4, "b2", "R4");
  SECTION("a replica") {
    s.redis.master = false;
    s.pass(1000);
    s.redis.errors["INFO"] = "BUSY Redis is busy running a script";
    s.redis.errors["SCRIPT"] = "NOTBUSY No scripts in execution right now.";
    s.pass(200);
    CHECK(s.sent("SCRIPT KILL"));
    CHECK(s.sent("FUNCTION KILL"));
    CHECK(s.pilot.facts().trouble.empty());
  }
  SECTION("a primary, until it is to follow another") {
    s.lead(5);
    s.redis.errors["INFO"] = "BUSY Redis is busy running a script";
    s.redis.errors["SCRIPT"] = "NOTBUSY No scripts in execution right now.";
    s.pass(2000);
    CHECK_FALSE(s.sent("SCRIPT KILL"));
    s.order(OrderKind::kFollow, 6, "b2", "R6");
    s.pass(1000);
    CHECK(s.sent("SCRIPT KILL"));
  }
}

TEST_CASE(
    "what a client has changed in the replication's settings is put right while no link is up") {
  Story s;
  s.redis.config["masterauth"] = "";
  s.pilot.set_login("", "");
  s.lead(3);
  s.redis.config["masterauth"] = "sesame";
  s.redis.config["replica-announce-port"] = "1";
  s.order(OrderKind::kFollow, 4, "b2", "R4");
  s.pass(2000);
  CHECK(s.redis.config["masterauth"].empty());
  CHECK(s.redis.config["replica-announce-port"] == "7380");
}

TEST_CASE("a Redis that keeps nothing on its disk is told of, once a process") {
  Story s;
  s.redis.config["save"] = "";
  s.pass(0);
  CHECK_FALSE(s.told("redis_keeps_nothing"));  // INFO does not say
  s.redis.extra_info = "aof_enabled:0\r\n";
  s.redis.loading = true;
  s.pass(20'000);
  CHECK_FALSE(s.told("redis_keeps_nothing"));  // it may be loading its AOF
  s.redis.loading = false;
  s.pass(20'000);
  CHECK(std::count_if(s.events.begin(), s.events.end(),
                      [](const auto& event) { return event.name == "redis_keeps_nothing"; }) == 1);
}

TEST_CASE(
    "a parked Redis's file is not rewritten with its AOF off, at any step of the first round") {
  Story s;
  s.now = s.now + seconds(3600);
  s.pilot.expect_aof();
  s.redis.master = false;
  s.redis.master_host = "127.0.0.1";
  s.redis.master_port = "0";
  s.redis.extra_info = "aof_enabled:0\r\n";
  s.silent = true;
  s.pass(1);
  REQUIRE_FALSE(s.unanswered.empty());
  for (const Words& words : s.unanswered) {
    s.pilot.on_reply(s.now, s.redis.answer(words));
    s.pilot.rewrite_config(s.now);
    REQUIRE(s.pilot.take_outbox().rewritten.value_or("") == "LOADING Redis is starting");
  }
}

TEST_CASE("I18: a primary whose first AOF is still to be switched on counts as no copy") {
  Story s;
  const bool is_due = GENERATE(false, true);
  if (is_due) s.pilot.expect_aof();
  s.redis.config["appendfsync"] = "always";
  s.redis.extra_info = "aof_enabled:0\r\n";
  s.pass(500);
  REQUIRE(s.pilot.facts().alive);
  CHECK(s.pilot.facts().counts_as_copy() == !is_due);
  s.redis.extra_info = "aof_enabled:1\r\n";
  s.pass(500);
  CHECK(s.pilot.facts().counts_as_copy());
}

TEST_CASE("a rewrite before the pilot has connected fails only for the moment") {
  Story s;
  s.pilot.rewrite_config(s.now);
  CHECK(s.pilot.take_outbox().rewritten.value_or("").starts_with("LOADING"));
}

TEST_CASE("the stand-in comes before a promotion") {
  Story s;
  s.redis.master = false;
  s.redis.keys = 1;
  const bool spare = GENERATE(false, true);
  s.pilot.set_order(s.now, {OrderKind::kFence, 2, {}, {}, spare});
  s.pass(0);
  const ResumePlan plan{"A", 0, "A"};
  s.pilot.set_order(s.now, {OrderKind::kLead, 3, {}, {}, spare}, plan);
  s.settle();
  REQUIRE(s.stand_in == plan);
  CHECK_FALSE(s.sent("REPLICAOF"));

  SECTION("it cannot be opened") { s.pilot.on_stand_in_port(s.now, 0); }
  SECTION("it is open") {
    s.pilot.on_stand_in_port(s.now, 777);
    s.settle();
    s.pass(1000);
    CHECK(s.commands.back() == "REPLICAOF 127.0.0.1 777");
    CHECK(s.pilot.facts().fenced);
    CHECK(s.out.want_tunnel_epoch == 0);
    s.pilot.on_stand_in_port(s.now, 0);
  }
  s.settle();
  CHECK_FALSE(s.stand_in);
  CHECK(s.sent("REPLICAOF NO ONE"));
  CHECK(s.out.want_tap);
}

TEST_CASE("I5: a link to the stand-in does not count as following the primary") {
  Story s;
  s.pass(0);
  s.pilot.on_tunnel_port(s.now, {5, 999});
  s.pilot.set_order(s.now, {OrderKind::kFollow, 5, "a1", "A"}, ResumePlan{"A", 0, "A"});
  s.settle();
  CHECK(s.out.want_tunnel_epoch == 0);
  s.pilot.on_stand_in_port(s.now, 777);
  s.settle();
  s.redis.link = "connected";
  s.pass(100);
  CHECK_FALSE(s.done(OrderKind::kFollow, 5));

  SECTION("the tunnel comes next, on a new port") {
    s.pilot.on_stand_in_port(s.now, 0);
    s.settle();
    CHECK(s.out.want_tunnel_epoch == 5);
    CHECK_FALSE(s.done(OrderKind::kFollow, 5));
    s.pilot.on_tunnel_port(s.now, {5, 1234});
    s.settle();
    CHECK(s.sent("REPLICAOF 127.0.0.1 1234"));
  }
  SECTION("another order ends the handshake") { s.order(OrderKind::kFence, 6); }
  CHECK_FALSE(s.stand_in);
  CHECK_FALSE(s.sent("REPLICAOF 127.0.0.1 999"));
}

TEST_CASE("a parked Redis is loading until it has an AOF or follows") {
  Story s;
  s.pilot.expect_aof();
  s.redis.master = false;
  s.redis.master_host = "127.0.0.1";
  s.redis.master_port = "0";
  s.redis.extra_info = "aof_enabled:0\r\n";
  s.pass(1000);
  CHECK(s.pilot.facts().is_reading_data());
  const std::string rewrites = "aof_enabled:1\r\naof_rewrite_in_progress:1\r\n";

  SECTION("the rewrite ends") {
    s.redis.extra_info = rewrites + "aof_last_bgrewrite_status:ok\r\n";
    s.pass(60'000);
    CHECK(s.pilot.facts().is_reading_data());
    s.redis.extra_info = "aof_enabled:1\r\n";
    s.pass(1000);
    CHECK_FALSE(s.pilot.facts().aof_pending);
  }
  SECTION("it follows once the rewrite has begun") {
    s.pilot.on_tunnel_port(s.now, {3, 1234});
    s.order(OrderKind::kFollow, 3, "b1", "A");
    CHECK_FALSE(s.sent("REPLICAOF"));
    s.redis.extra_info = rewrites + "aof_last_bgrewrite_status:ok\r\n";
    s.pass(1000);
    CHECK(s.sent("REPLICAOF 127.0.0.1 1234"));
    CHECK(s.pilot.facts().aof_pending);
  }
  SECTION("its rewrites fail") {
    s.redis.extra_info = rewrites + "aof_last_bgrewrite_status:err\r\n";
    s.pass(1000);
  }
  SECTION("its AOF stays off") {
    s.pass(5000);
    CHECK_FALSE(s.pilot.facts().aof_pending);
  }
  CHECK_FALSE(s.pilot.facts().loading);
  CHECK(s.pilot.facts().copies_broken == 0);
}

TEST_CASE("a failed snapshot is trouble with the disk only where it stops writes") {
  Story s;
  s.redis.config["save"] = "3600 1";
  s.redis.config["stop-writes-on-bgsave-error"] = "no";
  s.redis.extra_info = "rdb_last_bgsave_status:err\r\n";
  s.lead(3);
  CHECK(s.pilot.facts().disk_trouble.empty());
  s.redis.config["stop-writes-on-bgsave-error"] = "yes";
  s.pass(20'000);
  CHECK_FALSE(s.pilot.facts().disk_trouble.empty());
}

TEST_CASE("a primary that was busy is made to count its replicas at once") {
  Story s;
  s.pilot.set_silence(milliseconds(5000));
  s.lead(3);
  s.silent = true;
  s.pass(3000);
  s.commands.clear();
  s.silent = false;
  s.settle();
  CHECK(s.commands ==
        Words{"CONFIG SET min-replicas-max-lag 2", "CONFIG SET min-replicas-max-lag 1"});
}

TEST_CASE("the backlog grows with what is written, and is not given back") {
  Story s;
  s.lead(3);
  CHECK(s.redis.config["repl-backlog-size"] == "16777216");
  for (int i = 0; i < 40; ++i) {
    s.redis.offset += 500'000;
    s.redis.extra_info = "repl_backlog_size:" + s.redis.config["repl-backlog-size"] + "\r\n";
    s.pass(500);
  }
  // 60 s of 1 MB/s, and a quarter.
  CHECK(s.redis.config["repl-backlog-size"] == std::to_string(128 * kMiB - kBacklogMarkBytes));
  CHECK(s.pilot.numbers().backlog_wanted == 128 * kMiB - kBacklogMarkBytes);
  CHECK(s.pilot.numbers().write_bytes_per_s > 900'000);
  CHECK(std::any_of(s.events.begin(), s.events.end(), [](const auto& event) {
    return event.text.starts_with("repl-backlog-size ") &&
           event.text.find("for an outage of 60000 ms") != std::string::npos;
  }));
  s.commands.clear();
  s.pilot.leave(s.now);
  s.settle();
  CHECK_FALSE(s.sent("CONFIG SET repl-backlog-size"));
}

TEST_CASE("what a replica is behind by is no measure of what is written") {
  Story s;
  s.pass(0);
  s.order(OrderKind::kFollow, 5, "a1", "L");
  s.pilot.on_tunnel_port(s.now, {5, 1234});
  s.settle();
  s.redis.link = "connected";
  s.redis.replid = "L";
  // 300 MB are missing; 100 KB a second are written.
  std::uint64_t primary = 300'000'000;
  const auto pass = [&](int s_, std::int64_t most) {
    for (int i = 0; i < 2 * s_; ++i) {
      primary += 50'000;
      s.redis.offset = std::min(s.redis.offset + most, static_cast<std::int64_t>(primary));
      s.redis.extra_info = "repl_backlog_size:" + s.redis.config["repl-backlog-size"] + "\r\n";
      s.pilot.on_primary("L", primary);
      s.pass(500);
    }
  };
  pass(20, 6'000'000);
  CHECK_FALSE(s.pilot.abreast(s.now));
  CHECK(s.pilot.numbers().write_bytes_per_s == 0);
  pass(60, 6'000'000);
  CHECK(s.pilot.abreast(s.now));
  CHECK(s.pilot.numbers().write_bytes_per_s > 90'000);
  CHECK(s.pilot.numbers().write_bytes_per_s < 1'000'000);
  CHECK(s.redis.config["repl-backlog-size"] == "16777216");
}

TEST_CASE("what an azimuth that was here before has made of the backlog shrinks again") {
  Story s;
  s.redis.config["repl-backlog-size"] = "268435456";
  s.pilot.set_found({{"repl-backlog-size", "1048576"}});
  s.lead(3);
  for (int i = 0; i < 700; ++i) {
    s.redis.extra_info = "repl_backlog_size:" + s.redis.config["repl-backlog-size"] + "\r\n";
    s.pass(1000);
  }
  CHECK(s.redis.config["repl-backlog-size"] == std::to_string(32 * kMiB - kBacklogMarkBytes));
}

TEST_CASE("Redis's default limit for replicas is raised and put back, and an operator's stays") {
  Story s;
  std::string& limit = s.redis.config["client-output-buffer-limit"];
  std::string left = limit = "replica 268435456 67108864 60";
  s.redis.extra_info = "total_system_memory:16000000000\r\n";
  s.lead(3);
  CHECK(limit.starts_with("replica 268435456 0 "));
  if (GENERATE(false, true)) left = limit = "replica 1000 0 0";
  SECTION("azimuth stops at once") {}
  SECTION("the data grows") {
    s.redis.extra_info += "used_memory:4000000000\r\n";
    s.pass(20'000);
    CHECK(limit.starts_with("replica 1000"));
  }
  SECTION("CONFIG REWRITE saves no limit of azimuth's") {
    const std::string before = limit;
    s.pilot.rewrite_config(s.now);
    s.settle();
    CHECK(s.redis.file["client-output-buffer-limit"] == left);
    CHECK(limit == before);
  }
  s.pilot.leave(s.now);
  s.settle();
  CHECK(limit == left);
}

TEST_CASE("a Redis that is silent before it loads a copy lives while its source stays connected") {
  Story s;
  s.pass(0);
  s.order(OrderKind::kFollow, 5, "a1", "L");
  s.pilot.on_tunnel_port(s.now, {5, 1234});
  s.settle();
  s.pilot.on_copy(CopyStep::kDelivered);
  s.silent = true;
  s.pass(300'000);
  CHECK(s.pilot.facts().is_reading_data());
  SECTION("the source gives up") { s.pilot.on_copy(CopyStep::kDisconnected); }
  SECTION("an election begins") { s.order(OrderKind::kFence, 6); }
  SECTION("the copy is loaded") {
    s.silent = false;
    s.redis.link = "connected";
    s.settle();
    s.silent = true;
  }
  s.pass(2000);
  CHECK_FALSE(s.pilot.facts().alive);
}

TEST_CASE("the third full copy in a row is reported, until the replica keeps up") {
  Story s;
  s.pass(0);
  s.order(OrderKind::kFollow, 5, "a1", "L");
  s.pilot.on_tunnel_port(s.now, {5, 1234});
  for (const unsigned reported : {0U, 0U, 3U}) {
    s.pilot.on_copy(CopyStep::kBegun);
    s.settle();
    CHECK(s.pilot.repeated_copies() == reported);
  }
  CHECK(s.told("copies_repeat"));
  s.redis.link = "connected";
  s.redis.replid = "L";
  s.pilot.on_primary("L", 0);
  s.pass(10'000);
  s.redis.link = "connect";
  s.pass(1000);
  CHECK(s.pilot.repeated_copies() == 0);
}

}  // namespace azimuth::redis_pilot_test
