#include "health/replication/tunnel_tree.h"

#include <algorithm>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "conf/limits.h"
#include "effort.h"
#include "tests/catch.h"
#include "tunnel_tree_group.h"

namespace azimuth::tunnel_tree_test {

using test::kRound;
using test::Sources;
using Group = test::TreeGroup;

TEST_CASE("a zone of the same region has one head, and another region one for all of it") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2", "b3"}) group.add(id, "b");
  for (const char* id : {"f1", "f2"}) group.add(id, "f", "far");
  for (const char* id : {"g1", "g2"}) group.add(id, "g", "far");
  group.pass(milliseconds(2500));
  CHECK(group.sources() == Sources{{"a2", ""},
                                   {"b1", ""},
                                   {"b2", ""},
                                   {"b3", ""},
                                   {"f1", ""},
                                   {"f2", ""},
                                   {"g1", ""},
                                   {"g2", ""}});
  group.pass(seconds(20));
  CHECK(group.sources() == Sources{{"a2", ""},
                                   {"b1", ""},
                                   {"b2", "b1"},
                                   {"b3", "b1"},
                                   {"f1", ""},
                                   {"f2", "f1"},
                                   {"g1", "f1"},
                                   {"g2", "g1"}});
  CHECK(group.depth("g2") == 3);
  // Nothing moves any more.
  for (int i = 0; i < 100; ++i) {
    group.round();
    CHECK(group.changes.empty());
  }
}

TEST_CASE("as many replicate straight from the primary as quorum needs, and one more") {
  for (std::size_t needed = 0; needed < 7; ++needed) {
    INFO("needed " << needed);
    Group group(needed);
    for (const char* id : {"b1", "b2", "b3", "c1", "c2", "c3"})
      group.add(id, id[0] == 'b' ? "b" : "c");
    group.pass(seconds(30));
    const Sources sources = group.sources();
    const auto direct = std::count_if(sources.begin(), sources.end(),
                                      [](const auto& each) { return each.second.empty(); });
    const auto in_b = std::count_if(sources.begin(), sources.end(), [](const auto& each) {
      return each.second.empty() && each.first[0] == 'b';
    });
    // Either zone may go, too, where the other one has enough.
    const std::vector<std::pair<long, long>> wanted = {{2, 1}, {2, 1}, {4, 2}, {6, 3},
                                                       {6, 3}, {6, 3}, {6, 3}};
    CHECK(std::pair(static_cast<long>(direct), static_cast<long>(in_b)) == wanted[needed]);
  }
}

TEST_CASE("who was ordered to the primary and has not gone there makes room for nobody") {
  Group group;
  for (const char* id : {"b1", "b3"}) group.add(id, "b");
  group.pass(seconds(10));
  group.add("b2", "b", "r", false);
  group.pass(seconds(2));
  group.replicas.at("b2").in_sync = true;
  group.pass(seconds(10));
  REQUIRE(group.sources() == Sources{{"b1", ""}, {"b2", "b1"}, {"b3", ""}});
  group.replicas.at("b2").stands_still = true;
  group.sight.direct_needed = 2;
  group.pass(seconds(2));
  REQUIRE(group.tree.order_of("b2").source.empty());
  group.sight.direct_needed = 1;
  group.pass(seconds(20));
  CHECK(group.replicas.at("b3").source.empty());
}

TEST_CASE("who does not vote is none of those that quorum needs, and is always let feed nearby") {
  Group group(2);
  group.add("a2", "a");
  for (const char* id : {"b1", "b2", "b3", "b4"}) group.add(id, "b");
  group.add("c1", "c");
  for (const char* id : {"a2", "b1", "b3"}) group.replicas.at(id).known.votes = false;
  group.pass(seconds(30));
  // Of three votes two are in one zone; without it there is one, and no more can be had.
  const Sources wanted = {{"a2", ""},   {"b1", "b2"}, {"b2", ""},
                          {"b3", "b2"}, {"b4", ""},   {"c1", ""}};
  CHECK(group.sources() == wanted);
  group.sight.direct_needed = 5;  // more than vote
  group.pass(seconds(30));
  CHECK(group.sources() == wanted);
  // A copy less where it votes is made up for by one that votes, at once.
  group.sight.direct_needed = 1;
  group.pass(seconds(30));
  CHECK(group.replicas.at("b4").source == "b2");
  group.replicas.at("c1").alive = false;
  group.round();
  group.round();
  group.round();
  CHECK(group.replicas.at("b4").source.empty());
  CHECK(group.replicas.at("b1").source == "b2");
}

TEST_CASE("a head is one that votes, if one is there") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2", "b3"}) {
    group.add(id, "b");
    group.replicas.at(id).known.votes = false;
  }
  group.pass(seconds(20));
  REQUIRE(group.replicas.at("b3").source == "b1");
  group.add("b4", "b");
  group.pass(seconds(30));
  CHECK(group.sources() ==
        Sources{{"a2", ""}, {"b1", "b4"}, {"b2", "b4"}, {"b3", "b4"}, {"b4", ""}});
}

TEST_CASE("at the start of an epoch nobody is sent away from the primary") {
  Group group;
  for (const char* id : {"b1", "b2", "b3", "b4"}) group.add(id, "b", "r", id[1] == '1');
  group.pass(seconds(10));
  for (const auto& [id, source] : group.sources()) CHECK(source.empty());
}

TEST_CASE("who is far apart, quiet times and an older release are left alone") {
  Group group;
  group.add("a2", "a");
  group.add("b1", "b");
  group.add("b2", "b");
  SECTION("its offset is too far from the head's") {
    group.replicas.at("b2").offset += 2 * kTunnelMoveLagBytesMax;
  }
  SECTION("a hand-over is under way") { group.sight.quiet = true; }
  SECTION("it is not wanted") { group.sight.wanted = false; }
  SECTION("it knows of no sources") { group.replicas.at("b2").known.able = false; }
  group.pass(seconds(20));
  CHECK(group.replicas.at("b2").source.empty());
}

TEST_CASE("a chain is undone when it is not wanted any more") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  group.pass(seconds(20));
  REQUIRE(group.replicas.at("b2").source == "b1");
  group.sight.wanted = false;
  group.pass(seconds(5));
  CHECK(group.replicas.at("b2").source.empty());
}

TEST_CASE("who needs more copies gets them at once") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2", "b3"}) group.add(id, "b");
  group.pass(seconds(20));
  REQUIRE(group.replicas.at("b3").source == "b1");
  group.sight.direct_needed = 3;
  group.round();
  CHECK(group.replicas.at("b2").source.empty());
  CHECK(group.replicas.at("b3").source.empty());
}

TEST_CASE("a leader that has restarted takes the tree as it is") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2", "b3"}) group.add(id, "b");
  group.pass(seconds(20));
  const Sources before = group.sources();
  group.tree = TunnelTree(group.now);
  for (auto& [id, replica] : group.replicas) {
    replica.known.heard = replica.known.in_sync = false;
    replica.carried = {};
    replica.on_their_way.clear();
  }
  for (int i = 0; i < 100; ++i) {
    group.round();
    CHECK(group.changes.empty());
  }
  CHECK(group.sources() == before);
}

// Random groups and events. Whatever was lost or late: tunnels never make a ring; and once nothing
// happens any more, all is as it should be.
TEST_CASE("no ring ever, and a good tree in the end") {
  for (unsigned seed = 0; seed < cases(400); ++seed) {
    INFO("seed " << seed);
    std::mt19937 random(seed);
    const auto below = [&](std::size_t most) { return random() % most; };
    Group group(below(5));
    const std::size_t members = 1 + below(10);
    const std::size_t slowness = 1 + below(30);  // of what is on its way
    std::vector<std::string> ids;
    for (std::size_t i = 0; i < members; ++i) {
      const std::size_t zone = below(4);
      ids.push_back("n" + std::to_string(i));
      group.add(ids.back(), std::string(1, static_cast<char>('a' + zone)), zone == 3 ? "far" : "r",
                below(4) != 0);
      group.replicas.at(ids.back()).known.votes = below(5) != 0;
    }
    for (int step = 0; step < 600; ++step) {
      group.now = group.now + milliseconds(static_cast<std::int64_t>(below(300)));
      if (group.replicas.empty()) break;
      auto chosen = group.replicas.begin();
      std::advance(chosen, below(group.replicas.size()));
      Group::Replica& replica = chosen->second;
      switch (below(12)) {
        case 0:
        case 6:
          replica.alive = !replica.alive;
          break;
        case 7:  // it comes back, and has to catch up
          replica.alive = true;
          replica.in_sync = replica.known.in_sync = false;
          break;
        case 8:
          replica.in_sync = true;
          break;
        case 1:
          replica.in_sync = !replica.in_sync;
          break;
        case 2:
          replica.leaving = below(4) == 0;
          break;
        case 3:
          group.sight.direct_needed = below(5);
          break;
        case 4:  // its process restarts
          replica.carried = {};
          replica.source.clear();
          replica.on_their_way.clear();
          break;
        case 5:
          replica.offset += below(1000);
          break;
        case 9:  // its Redis has lost its data, and asks the primary's
          replica.in_sync = replica.intact = false;
          group.tree.on_copy_wanted(group.now, chosen->first, below(2) * kSparingCopyBytesMin);
          break;
        default:
          break;
      }
      group.decide();
      for (auto& [id, each] : group.replicas) {
        std::shuffle(each.on_their_way.begin(), each.on_their_way.end(), random);
        if (below(slowness) == 0) group.hear(each);
        if (below(3) == 0 && each.alive) group.tell(each);
      }
      for (const auto& [id, each] : group.replicas) REQUIRE(group.depth(id) != 0);
    }
    // Peace.
    for (auto& [id, each] : group.replicas) {
      each.alive = each.in_sync = each.intact = true;
      each.leaving = false;
    }
    group.pass(seconds(200));
    const Sources settled = group.sources();
    group.pass(seconds(10));
    CHECK(group.sources() == settled);
    // `quorum` counts who votes.
    std::map<std::string, std::size_t> direct_in, vote_in, all_in;
    std::size_t direct = 0, all = 0, outside = 0;
    for (const auto& [id, each] : group.replicas) {
      CHECK(group.depth(id) >= 1);
      CHECK(group.depth(id) <= kTunnelDepthMax);
      const std::string& zone = each.known.zone;
      ++all_in[zone];
      outside += each.source.empty() && zone != "a";
      if (zone == "a") CHECK(each.source.empty());
      if (!each.known.votes) continue;
      ++vote_in[zone];
      ++all;
      direct_in[zone] += each.source.empty();
      direct += each.source.empty();
    }
    const std::size_t needed = group.sight.direct_needed;
    if (needed > 0) CHECK(direct >= std::min(needed + 1, all));
    std::size_t heads = 0;
    bool tight = needed > 0 && direct <= needed + 1;
    for (const auto& [zone, count] : all_in) {
      heads += zone != "a" && count > 0;
      if (zone == "a" || needed == 0) continue;
      const std::size_t without = direct - direct_in[zone];
      CHECK(without >= std::min(needed, all - vote_in[zone]));
      tight = tight || without <= std::min(needed, all - vote_in[zone]);
    }
    // No more cross the boundary than one a zone, but for what `quorum` needs.
    if (outside > heads) CHECK(tight);
  }
}

}  // namespace azimuth::tunnel_tree_test
