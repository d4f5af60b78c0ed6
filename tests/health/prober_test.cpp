// Tests which nodes are judged to be impaired because their probes are late or lost (invariant
// I17). The network and the clock are simulated.
#include "health/impairment/prober.h"

#include <random>
#include <set>

#include "tests/catch.h"
#include "tests/health/effort.h"

namespace azimuth::prober_test {
namespace {

using impairment::Message;
using Cause = Impairment::Cause;
using Ids = std::set<std::string>;

// The network link between one zone and all other zones. Its values apply in each direction.
struct Line {
  std::int64_t delay_ms = 0;
  unsigned loss_percent = 0;
  bool drops_large = false;
};

// Simulates nodes that probe each other. A node's zone is the first letter of its id. The node "w"
// is a witness (a voter without a Redis), and "r" is a member without a vote.
class Zones {
 public:
  explicit Zones(const Ids& ids, std::uint64_t seed = 1) : random_(seed) {
    for (const std::string& id : ids) {
      NodeRecord& record = records[id];
      record.id = record.address = id;
      record.zone = id.substr(0, 1);
      record.member = id != "w";
    }
    spread_records();
  }

  void spread_records() {
    std::vector<std::string> voters;
    for (const auto& [id, record] : records)
      if (id != "r") voters.push_back(id);
    for (const auto& [id, self] : records) {
      std::vector<const NodeRecord*> others;
      for (const auto& [other, record] : records)
        if (other != id) others.push_back(&record);
      probers[id].set_nodes(self, others, voters);
    }
  }

  // Runs the simulation for `ms` milliseconds. Returns the nodes that were impaired at any moment
  // of that time.
  Ids run(std::int64_t ms) {
    Ids impaired;
    for (const Instant end = now_ + milliseconds(ms); now_ < end; now_.ms += 10) {
      for (auto& [id, prober] : probers) {
        if (id != stopped) step(id, prober);
        if (prober.impairment()) impaired.insert(id);
      }
    }
    return impaired;
  }

  std::map<std::string, NodeRecord> records;
  std::map<std::string, impairment::Prober> probers;
  std::map<char, Line> lines;
  // The id of a node whose process is paused, if any. Datagrams for that node are queued, not lost.
  std::string stopped;
  std::string sending;  // the id of a node that sends a copy or a backup, if any
  // What the Redis of "a" says in INFO.
  std::string role = "master";
  unsigned load_kib = 0;
  std::size_t sent = 0;

 private:
  void step(const std::string& id, impairment::Prober& prober) {
    for (auto& inbox = inboxes_[id]; !inbox.empty() && inbox.begin()->first <= now_;) {
      const auto& [from, bytes] = inbox.begin()->second;
      prober.on_message(now_, from, impairment::decode(bytes).value());
      inbox.erase(inbox.begin());
    }
    if (id == sending && now_.ms % 1000 == 0) prober.transfers().on_transfer(now_);
    if (id == "a" && now_.ms % 500 == 0) {
      const std::string load = "instantaneous_output_kbps:" + std::to_string(load_kib) + ".25\r\n";
      prober.transfers().on_info(now_, InfoFields(load + "role:" + role + "\r\n"));
    }
    prober.on_tick(now_);
    for (const auto& [to, message] : prober.take_outbox().sends) {
      ++sent;
      Instant arrives = now_;
      for (const char zone : {id[0], to[0]}) {
        const Line line = id[0] == to[0] ? Line{} : lines[zone];
        const bool lost =
            random_() % 100 < line.loss_percent || (message.large && line.drops_large);
        arrives = lost ? kNever : arrives + milliseconds(line.delay_ms);
      }
      const std::string padding(message.large ? 1400 : 0, '\0');
      if (arrives != kNever)
        inboxes_[to].emplace(arrives, std::pair(id, encode(message) + padding));
    }
  }

  Instant now_{1000};
  std::mt19937_64 random_;
  std::map<std::string, std::multimap<Instant, std::pair<std::string, std::string>>> inboxes_;
};

}  // namespace

TEST_CASE("I17: the members of a sick zone are found impaired, and no others") {
  const auto [line, cause, within_ms] = GENERATE(
      table<Line, Cause, std::int64_t>({{{.delay_ms = 50}, Cause::kLate, 9000},
                                        {{.loss_percent = 18}, Cause::kLost, 12'000},
                                        {{.drops_large = true}, Cause::kLargeLost, 20'000}}));
  const auto [all, sick] =
      GENERATE(table<Ids, Ids>({{{"a", "b", "c"}, {"a"}},
                                {{"a", "b", "w"}, {"a"}},
                                {{"a", "a2", "b", "b2", "c"}, {"a", "a2"}},
                                {{"a", "a2", "a3", "b", "c"}, {"a", "a2", "a3"}}}));
  INFO(all.size() << " nodes, within " << within_ms);
  Zones zones(all);
  CHECK(zones.run(5000).empty());
  zones.lines['a'] = line;
  CHECK(zones.run(within_ms) == sick);
  CHECK(zones.run(15'000) == sick);
  CHECK(zones.probers["a"].impairment().cause == cause);
  CHECK(zones.probers["a"].impairment().avoided);
  zones.probers["a"].set_avoided(false);
  CHECK_FALSE(zones.probers["a"].impairment().avoided);
  zones.lines.clear();
  zones.run(22'000);
  zones.sent = 0;
  CHECK(zones.run(5000).empty());
  // In each of the 5 seconds, there are four datagrams per node: two probes and their two answers.
  CHECK(zones.sent == all.size() * 5 * 4);
}

TEST_CASE("I17: a member is not impaired by the link that its own transfer fills") {
  Zones zones({"a", "b", "c"});
  zones.run(5000);
  zones.sending = "a";
  zones.lines['a'] = {.delay_ms = 50, .loss_percent = 1};
  CHECK(zones.run(GENERATE(4000, 30'000)).empty());
  zones.sending.clear();
  CHECK(zones.run(2000).empty());
  SECTION("the link drains") {
    zones.lines.clear();
    CHECK(zones.run(15'000).empty());
  }
  SECTION("the delay stays, and a further transfer does not excuse it") {
    CHECK(zones.run(9000) == Ids{"a"});
    zones.sending = "a";
    zones.run(25'000);
    CHECK(zones.run(100) == Ids{"a"});
  }
}

TEST_CASE("I17: a sick zone is found as quickly during a transfer") {
  const auto [line, within_ms] =
      GENERATE(table<Line, std::int64_t>({{{.delay_ms = 200}, 9000},
                                          {{.loss_percent = 18}, 12'000},
                                          {{.drops_large = true}, 20'000}}));
  Zones zones({"a", "b", "c"});
  zones.sending = "a";
  zones.run(5000);
  zones.lines['a'] = line;
  CHECK(zones.run(within_ms) == Ids{"a"});
}

TEST_CASE("I17: a primary is not impaired by the link that a surge of its load fills") {
  const std::int64_t uptime_ms = GENERATE(1500, 15'000);
  Zones zones({"a", "b", "c"});
  SECTION("its clients ask for more") { zones.load_kib = 1000; }
  SECTION("it has just taken over, and served as many reads before") {
    zones.role = "slave";
    zones.load_kib = 2500;
  }
  zones.run(uptime_ms);
  zones.role = "master";
  zones.load_kib = 2500;
  zones.run(1000);
  zones.lines['a'] = {.delay_ms = 50, .loss_percent = 1};
  CHECK(zones.run(90'000).empty());
  zones.load_kib = 100;  // The delay outlasts the load, so the load was not its cause.
  CHECK(zones.run(12'000) == Ids{"a"});
}

TEST_CASE("I17: a sick zone is found as quickly under load") {
  const auto [role, before_kib, after_kib, line, within_ms] =
      GENERATE(table<std::string, unsigned, unsigned, Line, std::int64_t>(
          {{"master", 2500, 2500, {.delay_ms = 50}, 9000},
           {"master", 2500, 4000, {.delay_ms = 50}, 9000},
           {"master", 2500, 300, {.delay_ms = 50}, 9000},
           {"master", 0, 200, {.delay_ms = 50}, 9000},
           {"master", 0, 2500, {.delay_ms = 200}, 9000},
           {"master", 0, 2500, {.loss_percent = 18}, 12'000},
           {"slave", 0, 2500, {.delay_ms = 50}, 9000}}));
  CAPTURE(role, before_kib, after_kib);
  Zones zones({"a", "b", "c"});
  zones.role = role;
  zones.run(5000);
  zones.load_kib = before_kib;
  zones.run(5000);
  zones.load_kib = after_kib;
  zones.lines['a'] = line;
  CHECK(zones.run(within_ms) == Ids{"a"});
}

TEST_CASE("I17: a full copy and the catch-up after it are transfers, but a later lag is none") {
  impairment::OwnTransfers transfers;
  Instant now{};
  const auto is_transfer = [&](const std::string& replica) {
    now = now + seconds(20);
    transfers.on_info(now, InfoFields("slave_priority:100\r\nslave0:ip=b,port=1," + replica +
                                      "\r\nmaster_repl_offset:9000000\r\n"));
    return transfers.busy_seconds(now) != 0;
  };
  CHECK(is_transfer("state=wait_bgsave,offset=0"));
  CHECK(is_transfer("state=send_bulk,offset=0"));
  CHECK_FALSE(is_transfer("state=online,offset=0"));
  CHECK_FALSE(is_transfer("state=online,offset=1000000"));
  CHECK(is_transfer("state=online,offset=5000000"));
  CHECK(is_transfer("state=online,offset=9000000"));
  CHECK_FALSE(is_transfer("state=online,offset=1000000"));
  CHECK_FALSE(is_transfer("state=online,offset=5000000"));
}

TEST_CASE("I17: a member without a vote is judged too, and so is one where no zones are set") {
  Zones zones({"a", "b", "c", "r"});
  const char sick = GENERATE('a', 'r');
  for (auto& [id, record] : zones.records) record.zone.clear();
  zones.spread_records();
  zones.run(5000);
  zones.lines[sick].delay_ms = 100;
  CHECK(zones.run(10'000) == Ids{std::string(1, sick)});
}

TEST_CASE("I17: nobody is impaired where all zones lose packets alike") {
  const unsigned loss_percent = GENERATE(1U, 3U, 10U);
  for (std::uint64_t seed = 1; seed <= cases(10); ++seed) {
    CAPTURE(loss_percent, seed);
    Zones zones({"a", "b", "c"}, seed);
    zones.run(3000);
    for (const char zone : {'a', 'b', 'c'}) zones.lines[zone].loss_percent = loss_percent;
    CHECK(zones.run(30'000).empty());
  }
}

TEST_CASE("I17: a line that has always been long, or never carried a large packet, is not sick") {
  Zones zones({"a", "b", "c"});
  zones.lines['a'] = {.delay_ms = 40, .drops_large = true};
  CHECK(zones.run(40'000).empty());
}

TEST_CASE("I17: a restart on a bad day does not make that day usual") {
  Zones zones({"a", "b", "c"});
  zones.run(5000);
  zones.lines['a'] =
      GENERATE(Line{.delay_ms = 100}, Line{.delay_ms = 1500}, Line{.drops_large = true});
  for (const char* id : {"b", "a", "c"}) {
    zones.probers[id] = {};
    zones.records[id].address += "'";
    ++zones.records[id].boot;
    zones.spread_records();
    zones.run(25'000);
    CHECK(zones.run(100) == Ids{"a"});
  }
}

TEST_CASE("I17: a process that was stopped once is not impaired, but a starved one is") {
  Zones zones({"a", "b", "c"});
  zones.run(5000);
  for (const std::int64_t stopped_ms : {400, 1900, 2500, 8000, 15'000}) {
    CAPTURE(stopped_ms);
    zones.stopped = "a";
    zones.run(stopped_ms);
    zones.stopped.clear();
    CHECK(zones.run(12'000).empty());
  }
  for (int cycle = 0; cycle < 60; ++cycle) {
    zones.stopped = "a";
    zones.run(160);
    zones.stopped.clear();
    zones.run(20);
  }
  CHECK(zones.run(100) == Ids{"a"});
}

TEST_CASE("I17: one complaint is not enough, and other regions make none") {
  Zones zones({"a", "b", "c"});
  SECTION("another region") { zones.records["c"].region = "far"; }
  SECTION("a dead voter") {
    zones.records["c"].status = NodeStatus::kDead;
    zones.stopped = "c";
  }
  zones.spread_records();
  zones.run(5000);
  zones.lines['a'].delay_ms = 100;
  CHECK(zones.run(20'000).empty());
}

TEST_CASE("a beat brings a calm probe forward, but leaves the quick probes alone") {
  Zones zones({"a", "b", "c"});
  impairment::Prober& prober = zones.probers["a"];
  zones.run(1000);
  const Instant beat = prober.next_wakeup() - milliseconds(20);
  prober.on_beat(beat);
  CHECK(prober.next_wakeup() == beat);
  prober.on_message(beat, "b", {.kind = Message::Kind::kReport, .doubtful = true});
  prober.on_tick(beat);
  const Instant quick = prober.next_wakeup();
  prober.on_beat(quick - milliseconds(20));
  CHECK(prober.next_wakeup() == quick);
}

}  // namespace azimuth::prober_test
