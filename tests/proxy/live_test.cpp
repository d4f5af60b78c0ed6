#include <algorithm>
#include <deque>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "health/base/received_text.h"
#include "proxy/live/collector.h"
#include "proxy/live/copy_watch.h"
#include "proxy/live/diagnosis.h"
#include "proxy/live/documents.h"
#include "proxy/live/screen.h"
#include "tests/catch.h"

namespace azimuth::live::live_test {
namespace {

constexpr Instant kMorning{1'700'000'000'000};

NodeRecord record_named(const std::string& id, bool member = true) {
  NodeRecord record;
  record.id = record.address = id;
  record.boot = 1;
  record.member = record.wants_vote = member;
  return record;
}

Event event_named(const std::string& name, const std::string& title, Instant at = kMorning) {
  return {0, at, Tone::kPlain, name, title, ""};
}

// Two members. The one that shows the status page (the viewer) has 10 writes a second. The other
// has 100, and its clock is ahead by `skew`.
struct TwoNodes {
  Instant now = kMorning;
  Duration skew;
  NodeRecord other_record = record_named("other");
  std::vector<const NodeRecord*> roster = {&other_record};
  std::deque<std::pair<std::string, std::string>> datagrams;
  Collector::Send send = [this](std::string_view to, std::string_view message) {
    datagrams.emplace_back(to, message);
  };
  Collector viewer{1, send}, other{1, send};
  Reading at_viewer, at_other;

  void pass_second() {
    now = now + seconds(1);
    at_viewer.at = now;
    at_other.at = now + skew;
    at_viewer.writes[5] += 10;
    at_other.writes[10] += 100;
    viewer.record({}, at_viewer);
    other.record({}, at_other);
  }

  // Lets the viewer poll the other node. `copies()` returns how often each datagram is delivered,
  // so 0 simulates a loss and 2 a duplicate.
  template <class Copies>
  void exchange(Copies copies) {
    viewer.poll(now, roster, true);
    for (; !datagrams.empty(); datagrams.pop_front()) {
      const auto [to, message] = datagrams.front();
      for (auto left = copies(); left > 0; --left) {
        if (to == "other") other.on_message(now + skew, "viewer", "viewer", message);
        if (to == "viewer") viewer.on_message(now, "other", "other", message);
      }
    }
  }
};

NodeReport report_of_two() {
  NodeReport node;
  node.id = "viewer";
  node.ready = true;
  node.primary = "other";
  node.cluster = ClusterReport{};
  node.members = {{"other", "a", "r", NodeRole::kPrimary, true, true, {1, 900}},
                  {"viewer", "b", "r", NodeRole::kReplica, true, true, {1, 100}, 800}};
  return node;
}

TEST_CASE("an hour of another node counts once, whatever its clock and the network do") {
  TwoNodes two;
  two.skew = milliseconds(GENERATE(0, 2500, -86'400'123));
  std::mt19937 random(7);
  for (int second = 0; second < 4000; ++second) two.pass_second();
  const Instant elected = two.now;
  two.other.note(event_named("leads", "other became the primary", elected + two.skew));
  for (int second = 0; second < 200; ++second) {
    two.pass_second();
    two.exchange([&] { return second < 190 ? random() % 3 : 1; });
  }
  const int64_t last = two.viewer.settled_slot(two.now) - 1;
  for (int64_t slot = last - 700; slot <= last; ++slot) {
    const Load& load = two.viewer.history().at(slot);
    REQUIRE(load.writes == 110);
    REQUIRE(load.write_p99_us == Approx(1019).margin(1));
  }
  CHECK(two.viewer.history().size() <= kSlotsKept + 2);
  REQUIRE(two.viewer.timeline().events().size() == 1);
  CHECK(two.viewer.timeline().events()[0].at == elected);
}

TEST_CASE("the journal of a restarted node is read from its beginning") {
  TwoNodes two;
  for (uint64_t boot = 1; boot <= 2; ++boot) {
    two.other_record.boot = boot;
    two.other = Collector(boot, two.send);
    two.other.note(event_named("started", "other started"));
    two.exchange([] { return 1; });
    CHECK(two.viewer.timeline().events().size() == boot);
  }
}

TEST_CASE("a node that never answers is rarely asked, and is shown without figures") {
  TwoNodes two;
  for (int second = 0; second < 600; ++second) {
    two.viewer.poll(two.now + seconds(second), two.roster, false);
  }
  CHECK(two.datagrams.size() < 15);
  const Picture picture = picture_of(two.now, report_of_two(), two.roster, two.viewer);
  CHECK(picture.tone == Tone::kGood);
  CHECK_FALSE(picture.cards.at(0).load);
  CHECK(picture.cards.at(1).lag.value().bytes == 800);
}

TEST_CASE("the card of a member that loads shows how far the load is") {
  TwoNodes two;
  NodeReport node = report_of_two();
  node.primary = "viewer";
  std::swap(node.members[0].role, node.members[1].role);
  node.members[0].ready = false;
  NodeReport other = node;
  other.id = "other";
  other.cluster->steps["other"] = {StepStage::kLoad, 40, 12};
  two.other.observe(other);
  two.exchange([] { return 1; });
  CHECK(picture_of(two.now, node, two.roster, two.viewer).cards.at(0).state ==
        "loading its data (40 %, 12 s left)");
}

TEST_CASE("a member's lack of a read lease reaches the other nodes, and so does its end") {
  TwoNodes two;
  NodeReport other = report_of_two();
  other.id = "other";
  for (const LeaseLack lack : {LeaseLack{LeaseLack::Cause::kTrails, 3}, LeaseLack{}}) {
    other.cluster->lease_lack = lack;
    two.other.observe(other);
    two.exchange([] { return 1; });
    const Vitals* const vitals = two.viewer.vitals_of(two.now, "other");
    REQUIRE(vitals != nullptr);
    CHECK(vitals->lease_lack.cause == lack.cause);
    CHECK(vitals->lease_lack.round_trip_ms == lack.round_trip_ms);
    two.pass_second();
  }
}

TEST_CASE("a region shows the round trip to its nearest member, and the lag of its slowest") {
  TwoNodes two;
  NodeReport node = report_of_two();
  node.region = "r";
  node.primary = "viewer";
  std::swap(node.members[0].role, node.members[1].role);
  CHECK(picture_of(two.now, node, two.roster, two.viewer).regions.empty());
  for (const int each : {1, 2}) {
    MemberStatus& member = node.members.emplace_back(node.members[0]);
    member.id += std::to_string(each);
    member.region = "far";
    member.round_trip_ms = 250 + each;
    member.pressure = MemberPressure{"no-vote", 800, 1, 0, 0, int64_t{600} * each};
  }
  two.at_viewer.at = two.now;
  two.viewer.record(node, two.at_viewer);
  const std::vector<Region> regions = picture_of(two.now, node, two.roster, two.viewer).regions;
  REQUIRE(regions.size() == 2);
  CHECK(regions[0].name == "far");
  CHECK(regions[0].round_trip_ms == 251);
  CHECK(regions[0].lag_ms == 1200U);
  CHECK_FALSE(regions[0].has_primary);
  CHECK((regions[1].has_primary && regions[1].here && !regions[1].round_trip_ms));
}

TEST_CASE("sidecars are asked only for a viewer, and thousands of them are one card") {
  TwoNodes two;
  std::deque<NodeRecord> sidecars;
  for (int i = 0; i < 2000; ++i) {
    two.roster.push_back(&sidecars.emplace_back(record_named("s" + std::to_string(i), false)));
  }
  two.viewer.poll(two.now, two.roster, false);
  CHECK(two.datagrams.size() == 1);
  two.viewer.poll(two.now, two.roster, true);
  CHECK(two.datagrams.size() == 2 + kQueriesMax);
  const Picture picture = picture_of(two.now, report_of_two(), two.roster, two.viewer);
  REQUIRE(picture.cards.size() == 3);
  CHECK(picture.cards[2].note == "Figures from 0 of 2000");
}

TEST_CASE("the card of an impaired member gives the evidence") {
  TwoNodes two;
  NodeReport node = report_of_two();
  node.members[0].impairment = {35, Impairment::Cause::kLost, true};
  const Picture picture = picture_of(two.now, node, two.roster, two.viewer);
  CHECK(picture.tone == Tone::kWarning);
  CHECK(picture.cards.at(0).state == "impaired");
  CHECK(picture.cards.at(0).note == "35 % of the probes to other are lost");
}

TEST_CASE("the largest journal fits a datagram, and a cut one is refused") {
  const std::string text(1000, 'x');
  NodeReport node;
  node.redis = RedisFacts{};
  node.redis->reason = node.redis->version = text;
  for (uint64_t lag = 1; lag <= kMembersMax; ++lag) {
    node.members.push_back({text, "", "", NodeRole::kReplica, true, true, {1, 1}, lag});
  }
  Journal journal;
  journal.observe(node);
  for (const char* name : {"a", "b"}) {
    journal.timeline().add({0, kMorning, Tone::kBad, text, name + text, text});
  }
  const std::string bytes = encode_excerpt({UINT64_MAX, kMorning, {}}, kMorning, journal);
  CHECK(bytes.size() <= kMessageBytesMax);
  const Excerpt excerpt = decode_excerpt(bytes).value();
  CHECK(excerpt.events.size() == 1);
  CHECK(excerpt.more);
  CHECK(excerpt.vitals.lags.at(0).bytes == kMembersMax);
  // The decoder skips a record of an unknown type, which a later release may append.
  CHECK(decode_excerpt(bytes + "\x63\x03new"));
  CHECK_FALSE(decode_excerpt(bytes.substr(0, bytes.size() - 10)));
  CHECK_FALSE(decode_query(bytes));
}

TEST_CASE("the timeline lists a death once, and keeps it through a flood") {
  Timeline timeline;
  CHECK(timeline.add(event_named("node_dead", "a1 stopped answering")));
  CHECK_FALSE(
      timeline.add(event_named("node_dead", "a1 stopped answering", kMorning + seconds(1))));
  for (int i = 0; i < 300; ++i) {
    timeline.add(event_named("client_cut", "b1 reports client_cut", kMorning + seconds(100L * i)));
  }
  CHECK(timeline.events().size() == kEventsKept);
  CHECK(timeline.events().front().name == "node_dead");
}

TEST_CASE("elections that fail again and again are one event a minute") {
  Timeline timeline;
  const auto call = [&](int second, const std::string& cause) {
    const std::string text = "for epoch " + std::to_string(second) + cause;
    return timeline.add(
        word_event({kMorning + seconds(second), LogLevel::kInfo, "ballot", {{"text", text}}}, "b1")
            .value());
  };
  for (int second = 0; second < 120; ++second) call(second, ", as a1 is gone");
  CHECK(timeline.events().size() == 2);
  CHECK(call(119, ", as a2 is gone"));
}

NodeReport report_without_primary(const std::string& why) {
  NodeReport node = report_of_two();
  node.ready = node.members[0].alive = false;
  node.primary.reset();
  node.why = node.not_ready_reason = why_from_sentence(why);
  node.cluster->voters = {"other", "viewer"};
  return node;
}

TEST_CASE("an outage is told as cause, safe advice, and then the shell's command for force") {
  NodeReport node =
      report_without_primary("waiting for other; AZIMUTH ELECT FORCE viewer goes on without");
  NetworkSight sight;
  sight.unheard = {"other"};
  node.findings = network_findings(sight);
  REQUIRE_THAT(node.findings.at(0).advice, Catch::Contains("member remove"));
  CHECK_THAT(node.findings.at(0).advice, Catch::Contains("--name other"));
  const Diagnosis diagnosis = diagnose(node);
  CHECK(diagnosis.service == "Clients are not served");
  CHECK(diagnosis.headline == "There is no primary");
  CHECK(diagnosis.notes.empty());
  REQUIRE(diagnosis.findings.size() == 2);
  CHECK_THAT(diagnosis.findings[0].text, Catch::EndsWith("waiting for other"));
  CHECK_THAT(diagnosis.findings[0].advice,
             Catch::StartsWith("start azimuth at other") &&
                 Catch::EndsWith("`azimuth elect --force viewer` goes on without"));
  CHECK_THAT(diagnosis.findings[1].advice, !Catch::Contains("member remove"));

  node.findings.push_back(node_finding({"10.0.0.2:7380", NodeAnswer::Tcp::kAnswers}, ""));
  CHECK(diagnose(node).findings.at(0).name == "udp_blocked");
  node.findings.back() = node_finding({"other.example:7380"}, "");
  CHECK(diagnose(node).findings.at(0).name == "unresolved");
}

TEST_CASE(
    "a starting node names every fault, but advises only on those that silence cannot cause") {
  NodeReport node = report_without_primary("");
  node.why = node.not_ready_reason =
      Why{WhyCode::kNoMajority, {"other"}, {"other and viewer"}, Remedy::kReplaceVoters};
  node.findings = {node_finding({"10.0.0.2:7380", NodeAnswer::Tcp::kOtherKey}, "")};
  const Diagnosis later = diagnose(node);
  CHECK_THAT(later.findings.at(1).advice, Catch::Contains("`azimuth member lost other`"));
  node.starting = is_still_starting(node);
  const Diagnosis first = diagnose(node);
  CHECK(first.headline == "This node is starting");
  CHECK(first.notes.empty());
  CHECK(first.findings.at(0).advice == later.findings[0].advice);
  CHECK(first.findings.at(1).text == later.findings[1].text);
  CHECK(first.findings[1].level == Finding::Level::kProblem);
  CHECK_THAT(first.findings[1].advice, Catch::StartsWith("wait"));
  node.uptime_s = 5;
  CHECK_FALSE(is_still_starting(node));
  CHECK_FALSE(is_still_starting(report_of_two()));
}

TEST_CASE("without a primary, the advice to align says to wait for one") {
  NodeReport node = report_without_primary("waiting for other");
  node.cluster->config.push_back({config::Note::Kind::kSettings, "maxmemory differs"});
  CHECK_THAT(diagnose(node).findings.back().advice,
             Catch::StartsWith("once there is a primary, run `azimuth align`"));
  node.primary = node.id;
  CHECK_THAT(diagnose(node).findings.back().advice, Catch::StartsWith("run `azimuth align`"));
}

TEST_CASE("a primary that refuses writes does not pass for one that serves") {
  NodeReport node = report_of_two();
  node.findings = {writes_fail("127.0.0.1:6379", {"it is full", "make room"})};
  CHECK_FALSE(diagnose(node).clients_suffer);
  node.primary = node.id;
  CHECK(diagnose(node).service == "Clients can read, but writes fail");
}

TEST_CASE("a node that asks only for vitals learns whether Redis refuses writes, in any words") {
  const bool refuses = GENERATE(false, true);
  TwoNodes two;
  for (int second = 0; second < 20; ++second) two.pass_second();
  two.other.note(event_named("leads", "other became the primary"));
  NodeReport primary;
  primary.redis.emplace().reason = refuses ? "it is full" : "it takes no writes, perhaps";
  primary.redis->writes_fail = refuses;
  two.other.observe(primary);
  two.viewer.poll_vitals(two.now, two.other_record);
  two.viewer.poll_vitals(two.now + seconds(1), two.other_record);
  REQUIRE(two.datagrams.size() == 1);
  two.other.on_message(two.now, "viewer", "viewer", std::string(two.datagrams.front().second));
  two.viewer.on_message(two.now, "other", "other", std::string(two.datagrams.back().second));
  const Vitals* const vitals = two.viewer.vitals_of(two.now, "other");
  REQUIRE(vitals != nullptr);
  CHECK(vitals->writes_fail == refuses);
  CHECK(two.viewer.timeline().events().empty());

  two.datagrams.clear();
  // A full poll for the status page still gets the event that the poll for vitals has left out.
  two.exchange([] { return 1; });
  CHECK(two.viewer.timeline().events().size() == 1);
}

TEST_CASE("advice for an election that names nobody has only commands that can be run") {
  NodeReport node = report_without_primary(
      "a and b hold data of unknown origin: choose it by AZIMUTH ELECT FORCE <node>, or empty one");
  node.members[0].alive = true;
  const Finding outage = diagnose(node).findings.at(0);
  CHECK_THAT(outage.text, Catch::EndsWith("unknown origin"));
  CHECK_THAT(outage.advice, Catch::StartsWith("choose it by a forced election") &&
                                Catch::Contains("`azimuth member list`") &&
                                !Catch::Contains("`azimuth elect") && !Catch::Contains("NODE"));
}

TEST_CASE("top shows the safe step on a narrow screen, and only points to the last resort") {
  TwoNodes two;
  const NodeReport node =
      report_without_primary("no word; if lost, go on by `azimuth region lost other`");
  const Snapshot snapshot = {
      now_json(two.now, node, picture_of(two.now, node, two.roster, two.viewer), {}, {}),
      history_json({}, slot_of(two.now)), events_json({})};
  const std::vector<std::string> lines = draw(snapshot, {40, 40}).value();
  std::string text;
  for (const std::string& line : lines) text += line;
  CHECK(std::ranges::all_of(
      lines, [](const std::string& line) { return std::ranges::count(line, '`') % 2 == 0; }));
  std::erase(text, ' ');
  CHECK_THAT(text, Catch::Contains("Clientsarenotserved.") &&
                       Catch::Contains("startazimuthatother") && Catch::Contains("--last-resort") &&
                       !Catch::Contains("memberlost"));
}

TEST_CASE("a cluster without a working copy has a problem, unless a copy makes progress") {
  const auto [step, is_problem] =
      GENERATE(table<LongStep, bool>({{LongStep{}, true},
                                      {LongStep{StepStage::kQueue}, true},
                                      {LongStep{StepStage::kTransfer, 40, 0, 61}, true},
                                      {LongStep{StepStage::kPrepare}, false},
                                      {LongStep{StepStage::kTransfer, 40}, false}}));
  TwoNodes two;
  NodeReport node = report_of_two();
  node.primary = "viewer";
  node.members[0].ready = false;
  NodeReport other = node;
  other.id = "other";
  other.cluster->steps["other"] = step;
  two.other.observe(other);
  CopyWatch watch;
  for (const Instant end = two.now + kNoCopyPatience; two.now < end; two.pass_second()) {
    two.exchange([] { return 1; });
    watch.on_tick(two.now, node, two.viewer);
    REQUIRE_FALSE(watch.finding(two.now, node));
  }
  CHECK((watch.finding(two.now, node).value_or(Finding{}).level == Finding::Level::kProblem) ==
        is_problem);
  node.members[0].ready = true;
  CHECK_FALSE(watch.finding(two.now, node));
  node.members.erase(node.members.begin());
  CHECK_FALSE(watch.finding(two.now, node));
}

TEST_CASE("events show neither a line of the settings nor a user") {
  const auto detail = [](const char* name, const char* key) {
    return word_event({kMorning, LogLevel::kWarn, name, {{key, "secret"}}}, "a1").value().detail;
  };
  CHECK(detail("reload_error", "reason") == "see its log");
  CHECK(detail("role_denied", "user").empty());
  CHECK(detail("accept_failed", "reason") == "secret");
}

TEST_CASE("a frame of top fits any screen, and a node's text cannot control it") {
  TwoNodes two;
  for (int second = 0; second < 100; ++second) two.pass_second();
  NodeReport node = report_of_two();
  node.members[0].zone = "\033[2J\xc2\x9b\n\xff שלום";
  node.why = coded(WhyCode::kOther, node.members[0].zone);
  two.viewer.note(event_named("odd", node.why.text()));
  const Snapshot snapshot = {
      now_json(two.now, node, picture_of(two.now, node, two.roster, two.viewer), {}, {}),
      history_json(two.viewer.history(), slot_of(two.now)), events_json(two.viewer.timeline())};
  const size_t size = GENERATE(1, 5, 40, 80, 300);
  const std::vector<std::string> lines = draw(snapshot, {size, size}).value();
  CHECK(lines.size() <= size);
  for (const std::string& line : lines) {
    CHECK(line.size() <= size);
    CHECK(std::all_of(line.begin(), line.end(), [](char c) { return c >= ' ' && c <= '~'; }));
  }
  CHECK_FALSE(draw({"{}", "[]", "<html>"}, {}));
}

}  // namespace
}  // namespace azimuth::live::live_test
