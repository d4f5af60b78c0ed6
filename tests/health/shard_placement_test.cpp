// Tests whether a Redis Cluster's layout is judged to survive a zone's loss, and the steps that
// mend it. A layout is written as each shard's zones, the primary's first. An upper-case letter is
// a failed server, and "?" one without a zone.
#include <algorithm>
#include <cctype>
#include <set>
#include <string>
#include <vector>

#include "conf/text.h"
#include "health/shards/placement.h"
#include "health/shards/placement_report.h"
#include "tests/catch.h"

namespace azimuth::shard_placement_test {
namespace {

using Catch::Contains;
using Kind = Placement::Step::Kind;
using Layout = std::vector<std::string>;
using Verdict = Placement::Verdict;

constexpr std::size_t kAddedPortsFrom = 9000;

ShardServer server_in(char zone, std::size_t number) {
  const std::string name(1, static_cast<char>(std::tolower(zone)));
  return {"id" + std::to_string(number), tcp_endpoint("h", static_cast<std::uint16_t>(number)), "",
          zone == '?' ? "" : name, std::isupper(zone) == 0};
}

// Server j of shard i has the port 10 * (i + 1) + j. The spares have the ports from 1 on.
ShardMap map_of(const Layout& layout, const std::string& spares = "") {
  ShardMap map;
  for (std::size_t i = 0; i < layout.size(); ++i) {
    const auto slot = static_cast<std::uint16_t>(i);
    Shard shard{server_in(layout[i][0], 10 * (i + 1)), {}, {{slot, slot}}};
    for (std::size_t j = 1; j < layout[i].size(); ++j)
      shard.replicas.push_back(server_in(layout[i][j], 10 * (i + 1) + j));
    map.shards.push_back(shard);
  }
  for (std::size_t i = 0; i < spares.size(); ++i)
    map.shards.push_back({server_in(spares[i], i + 1), {}, {}});
  return map;
}

// The oracle: loses the zone, and holds Redis Cluster's elections.
bool survives(const ShardMap& map, const std::string& zone) {
  const auto is_left = [&](const ShardServer& each) { return each.online && each.zone != zone; };
  std::size_t voters = 0, left = 0;
  for (const Shard& shard : map.shards) {
    if (shard.slots.empty()) continue;
    ++voters;
    if (is_left(shard.primary)) {
      ++left;
    } else if (std::ranges::none_of(shard.replicas, is_left)) {
      return false;
    }
  }
  return 2 * left > voters;
}

bool survives_all(const ShardMap& map) {
  return survives(map, "a") && survives(map, "b") && survives(map, "c") && survives(map, "d");
}

// Tries every choice of primaries among the shards' working servers.
bool failovers_suffice(ShardMap& map, std::size_t from = 0) {
  if (from == map.shards.size()) return survives_all(map);
  bool found = failovers_suffice(map, from + 1);
  Shard& shard = map.shards[from];
  for (ShardServer& replica : shard.replicas) {
    if (found || !replica.online) continue;
    std::swap(shard.primary, replica);
    found = failovers_suffice(map, from + 1);
    std::swap(shard.primary, replica);
  }
  return found;
}

// Whether any layout survives, if each shard may have a server in each zone that works now.
bool any_layout_survives(const ShardMap& map, std::size_t shards) {
  std::set<char> zones;
  for (const Shard& shard : map.shards) {
    zones.insert(shard.primary.zone[0]);
    for (const ShardServer& each : shard.replicas) {
      if (each.online) zones.insert(each.zone[0]);
    }
  }
  std::string everywhere(zones.begin(), zones.end());
  Layout layout;
  for (std::size_t i = 0; i < shards; ++i) {
    layout.push_back(everywhere);
    std::rotate(everywhere.begin(), everywhere.begin() + 1, everywhere.end());
  }
  return survives_all(map_of(layout));
}

// Removes the replica or spare at `endpoint` from the map, and returns it.
ShardServer take(ShardMap& map, const Endpoint& endpoint) {
  for (Shard& shard : map.shards) {
    if (shard.slots.empty() && shard.primary.endpoint == endpoint) {
      ShardServer spare = shard.primary;
      map.shards.erase(map.shards.begin() + (&shard - map.shards.data()));
      return spare;
    }
    const auto found = std::ranges::find(shard.replicas, endpoint, &ShardServer::endpoint);
    if (found == shard.replicas.end()) continue;
    ShardServer replica = *found;
    shard.replicas.erase(found);
    return replica;
  }
  FAIL("a step names a server that is neither a replica nor a spare");
  return {};
}

// Returns false if Redis would refuse the step.
bool carry_out(ShardMap& map, const Placement::Step& step, std::size_t& added) {
  if (step.kind != Kind::kFailover) {
    const ShardServer server =
        step.kind == Kind::kAdd ? server_in(step.zone[0], ++added) : take(map, step.server);
    map.shards[step.shard].replicas.push_back(server);
    return server.online;
  }
  Shard& shard = map.shards[step.shard];
  const auto heir = std::ranges::find_if(shard.replicas, [&](const ShardServer& each) {
    return step.server.port != 0 ? each.endpoint == step.server
                                 : each.zone == step.zone && each.endpoint.port > kAddedPortsFrom;
  });
  if (heir == shard.replicas.end() || !heir->online) return false;
  std::swap(shard.primary, *heir);
  return true;
}

// Returns what is wrong with the judgement of this layout, or "".
std::string fault_in(const Layout& layout, const std::string& spares) {
  ShardMap map = map_of(layout, spares);
  const Placement placement = judge_placement(map);
  for (const auto& [name, zone] : placement.zones) {
    if (placement.is_at_risk(zone) == survives(map, name)) return "misjudges zone " + name;
  }
  if ((placement.verdict == Verdict::kSurvives) != survives_all(map)) return "wrong verdict";
  const bool has_replica = std::ranges::any_of(layout, [](auto& each) { return each.size() > 1; });
  if (survives_all(map) || !has_replica || !any_layout_survives(map, layout.size()))
    return placement.steps.empty() && placement.verdict != Verdict::kAtRisk ? "" : "useless steps";
  if (placement.verdict != Verdict::kAtRisk) return "gives up";
  if (failovers_suffice(map) && placement.steps.front().kind != Kind::kFailover)
    return "moves data without need";

  std::size_t added = kAddedPortsFrom;
  ShardMap whole = map;
  for (const Placement::Step& step : placement.steps) {
    if (!carry_out(whole, step, added)) return "a step is refused";
  }
  if (!survives_all(whole)) return "the steps do not mend it";
  // An operator may also take only the first step, and then ask again.
  for (std::size_t round = 0; !survives_all(map); ++round) {
    const std::vector<Placement::Step> steps = judge_placement(map).steps;
    if (round == 3 * layout.size() || steps.empty() || !carry_out(map, steps.front(), added))
      return "the first steps lead nowhere";
  }
  return "";
}

// Checks every multiset of `count` shards from `kinds`, and returns how many there were.
std::size_t check_all(const Layout& kinds, std::size_t count, const std::string& spares = "",
                      const Layout& chosen = {}, std::size_t from = 0) {
  if (chosen.size() == count) {
    if (const std::string fault = fault_in(chosen, spares); !fault.empty())
      FAIL(joined(chosen) << " with the spares \"" << spares << "\": " << fault);
    return 1;
  }
  std::size_t checked = 0;
  for (Layout more = chosen; from < kinds.size(); ++from, more.pop_back()) {
    more.push_back(kinds[from]);
    checked += check_all(kinds, count, spares, more, from);
  }
  return checked;
}

// Every shard with a primary in `zones`, and up to `most` (1 or 2) replicas in `replica_zones`.
Layout kinds_of(const std::string& zones, const std::string& replica_zones, int most) {
  Layout kinds;
  for (const char primary : zones) {
    kinds.push_back({primary});
    for (std::size_t i = 0; i < replica_zones.size(); ++i) {
      kinds.push_back({primary, replica_zones[i]});
      for (std::size_t j = i; most == 2 && j < replica_zones.size(); ++j)
        kinds.push_back({primary, replica_zones[i], replica_zones[j]});
    }
  }
  return kinds;
}

Finding finding_of(const Layout& layout, const std::string& spares = "") {
  return report_placement(map_of(layout, spares)).finding;
}

TEST_CASE("every small layout is judged as its elections would end, and its steps mend it") {
  for (std::size_t shards = 1; shards < 3; ++shards) check_all(kinds_of("abc", "abc", 2), shards);
  CHECK(check_all(kinds_of("abc", "abc", 2), 3) == 4960);
  for (const char* spares : {"", "a", "c", "bc"}) check_all(kinds_of("abc", "abcC", 1), 3, spares);
  check_all(kinds_of("abc", "abc", 1), 4);
  check_all(kinds_of("abcd", "abcd", 1), 4);
  check_all(kinds_of("abc", "abc", 1), 5);
  check_all({"ab", "aa", "ba", "bc", "abc", "ca", "b"}, 6);
}

TEST_CASE("a zone with two of three primaries is named, with the failover that mends it") {
  const PlacementReport report = report_placement(map_of({"bac", "bca", "cab"}));
  CHECK(report.state == PlacementReport::kAtRisk);
  CHECK(report.finding.level == Finding::Level::kWarning);
  CHECK(report.finding.text ==
        "the loss of zone b would stop every shard, because it holds 2 of the 3 primaries, and an "
        "election needs 2");
  CHECK(report.finding.advice == "run `redis-cli -h h -p 22 CLUSTER FAILOVER`");
  CHECK(report.first_step == report.finding.advice);
  CHECK(report.zones_at_risk ==
        std::map<std::string, bool>{{"a", false}, {"b", true}, {"c", false}});
}

TEST_CASE("a shard in one zone gets a spare, a surplus replica, or else a new one") {
  CHECK_THAT(finding_of({"aa", "bc", "ca"}).text, Contains("zone a would stop the slots 0,"));
  CHECK(finding_of({"aa", "bc", "ca"}).advice == "add a replica of h:10 in zone b");
  CHECK(finding_of({"aa", "bc", "ca"}, "c").advice ==
        "run `redis-cli -h h -p 1 CLUSTER REPLICATE id10`");
  CHECK(finding_of({"aa", "bbc", "ca"}).advice ==
        "run `redis-cli -h h -p 21 CLUSTER REPLICATE id10`");
  CHECK_THAT(finding_of({"aa", "bb", "cc"}).advice, !Contains("add "));
}

TEST_CASE("a replica that has diverged, or may not be elected, protects no shard") {
  ShardMap map = map_of({"ab", "bc", "ca"});
  CHECK(judge_placement(map).verdict == Verdict::kSurvives);
  map.shards[0].replicas[0].diverged = true;
  map.shards[1].replicas[0].electable = false;
  CHECK_THAT(report_placement(map).finding.text, Contains("zone a") && Contains("zone b"));
}

TEST_CASE("a replica without a link protects no shard, and is to be mended first") {
  ShardMap map = map_of({"ab", "bc", "ca"});
  map.shards[0].replicas[0].linked = false;
  const PlacementReport report = report_placement(map);
  CHECK_THAT(report.finding.text, Contains("zone a") && !Contains("zone b"));
  CHECK_THAT(report.first_step, Contains(to_string(map.shards[0].replicas[0].endpoint)));
}

TEST_CASE("while a zone is down, the advice is to bring it back") {
  ShardMap map = map_of({"bc", "bcA", "cAb"});
  map.replaced.push_back(server_in('A', 9));
  const Finding finding = report_placement(map).finding;
  CHECK_THAT(finding.text, Contains("left in zone a; the loss of zone b would stop every shard"));
  CHECK_THAT(finding.advice,
             Catch::StartsWith("bring back h:22, h:31 and h:9") && !Contains("CLUSTER"));
  CHECK(report_placement(map_of({"Abc", "bca", "cab"})).state == "unknown");
}

TEST_CASE("a cluster that no failover can protect is told so, and raises no alert") {
  const auto [layout, words] =
      GENERATE(table<Layout, std::string>({{{"aa", "aa", "aa"}, "are in zone a"},
                                           {{"abc"}, "is only one"},
                                           {{"abc", "bca"}, "are only two"},
                                           {{"ab", "ba", "ab"}, "half of the 3"},
                                           {{"abc", "bca", "cab", "abc"}, "half of the 4"},
                                           {{"a", "b", "c"}, "no shard has a replica"}}));
  const PlacementReport report = report_placement(map_of(layout));
  CHECK(report.state == "cannot_survive");
  CHECK_THAT(report.finding.text, Contains(words));
  CHECK_THAT(report.finding.advice, !Contains("CLUSTER"));
  for (const auto& [zone, at_risk] : report.zones_at_risk) CHECK_FALSE(at_risk);
}

TEST_CASE("unknown zones are not guessed") {
  CHECK(finding_of({"??", "??", "??"}).level == Finding::Level::kOk);
  CHECK_THAT(finding_of({"??", "??", "??"}).text, Contains("cannot tell"));
  CHECK_THAT(finding_of({"bc", "b?", "ca"}).text, Contains("knows no zone for h:21"));
  CHECK(report_placement(map_of({"ab", "bc", "ca"}, "?")).state == "survives");
  ShardMap map = map_of({"bc", "bc", "cb"});
  map.replaced.push_back({"gone", tcp_endpoint("h", 9), "", "", false});
  CHECK_THAT(report_placement(map).finding.text, Contains("knows no zone for h:9"));
}

TEST_CASE("500 shards get no more failovers than needed, and a short advice") {
  ShardMap map = map_of(Layout(500, "abc"));
  CHECK(report_placement(map).finding.advice.size() < 500);
  const std::vector<Placement::Step> steps = judge_placement(map).steps;
  CHECK(steps.size() == 251);
  std::size_t added = kAddedPortsFrom;
  CHECK(std::ranges::all_of(steps, [&](const auto& each) { return carry_out(map, each, added); }));
  CHECK(survives_all(map));
}

TEST_CASE("a host that a server announces cannot add words to the advised command") {
  ShardMap map = map_of({"bac", "bca", "cab"});
  map.shards[1].replicas[1].endpoint.host = "h;id";
  CHECK_THAT(report_placement(map).first_step, Contains("-h 'h;id' -p"));
}

}  // namespace
}  // namespace azimuth::shard_placement_test
