// Who leaves its source, and who is not moved: what is lost, late, broken or stands still.
#include <string>

#include "conf/limits.h"
#include "tests/catch.h"
#include "tunnel_tree_group.h"

namespace azimuth::tunnel_tree_loss_test {

using test::kRound;
using Group = test::TreeGroup;

TEST_CASE("a source that is lost is left at once, and its place is taken by the next") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2", "b3"}) group.add(id, "b");
  group.pass(seconds(20));
  REQUIRE(group.replicas.at("b2").source == "b1");
  SECTION("it is dead") {
    group.replicas.at("b1").alive = false;
    group.round();
  }
  SECTION("its link is down") { group.replicas.at("b1").in_sync = false; }
  SECTION("it is about to leave") { group.replicas.at("b1").leaving = true; }
  SECTION("it was taken out") { group.replicas.erase("b1"); }
  group.round();
  group.round();
  CHECK(group.replicas.at("b2").source.empty());
  CHECK(group.replicas.at("b3").source.empty());
  group.pass(seconds(20));
  CHECK(group.replicas.at("b2").source.empty());
  CHECK(group.replicas.at("b3").source == "b2");
  if (!group.replicas.contains("b1")) return;
  // It comes back, and is one of them: the head stays.
  group.replicas.at("b1").alive = group.replicas.at("b1").in_sync = true;
  group.replicas.at("b1").leaving = false;
  group.pass(seconds(20));
  CHECK(group.replicas.at("b1").source == "b2");
  CHECK(group.replicas.at("b3").source == "b2");
}

TEST_CASE("a suspicion breaks no copy off, neither of the source nor of who copies") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  group.pass(seconds(20));
  group.add("b3", "b", "r", false);
  group.replicas.at("b3").copying = true;
  group.pass(seconds(5));
  REQUIRE(group.replicas.at("b3").source == "b1");
  for (const char* id : {"b1", "b3"}) {
    group.replicas.at(id).suspected = true;
    group.pass(seconds(2));
    CHECK(group.replicas.at("b3").source == "b1");
    group.replicas.at(id).suspected = false;
    group.pass(seconds(2));
    CHECK(group.replicas.at("b3").source == "b1");
  }
}

TEST_CASE("a new member gets its first copy from the head of its zone") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  group.pass(seconds(20));
  group.add("b3", "b", "r", false);
  group.decide();
  CHECK(group.tree.order_of("b3").source == "b1");
  REQUIRE(group.changes.size() == 1);
  CHECK(group.changes[0].why == "its first place");
  // As long as it copies it stays there, however long that takes.
  group.replicas.at("b3").copying = true;
  group.pass(seconds(60));
  CHECK(group.replicas.at("b3").source == "b1");
  // But not when nothing comes; and it does not come back there at once.
  group.replicas.at("b3").copying = false;
  group.pass(seconds(11));
  CHECK(group.replicas.at("b3").source.empty());
  group.replicas.at("b3").in_sync = true;
  group.pass(seconds(30));
  CHECK(group.replicas.at("b3").source.empty());
  group.pass(seconds(40));
  CHECK(group.replicas.at("b3").source == "b1");
}

TEST_CASE("who waits for its turn stays there, as long as somebody is in front of it") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  group.pass(seconds(20));
  for (const char* id : {"b3", "b4"}) group.add(id, "b", "r", false);
  group.pass(seconds(1));
  Group::Replica &b3 = group.replicas.at("b3"), &b4 = group.replicas.at("b4");
  REQUIRE(b3.source == "b1");
  REQUIRE(b4.source == "b1");
  b4.waits = true;
  SECTION("who copies, for as long as that takes") {
    b3.copying = true;
    group.pass(seconds(300));
    CHECK(b3.source == "b1");
    CHECK(b4.source == "b1");
    // Its turn: a moment passes before anything comes.
    b3.copying = b4.waits = false;
    b3.in_sync = true;
    group.pass(seconds(8));
    b4.copying = true;
    group.pass(seconds(60));
    CHECK(b4.source == "b1");
  }
  SECTION("who gets nothing, until it goes") {
    group.pass(seconds(11));
    CHECK(b3.source.empty());
    CHECK(b4.source == "b1");
    b3.copying = true;  // elsewhere
    group.pass(seconds(11));
    CHECK(b4.source.empty());
  }
  SECTION("nobody: the queue does not move") {
    b3.waits = true;
    group.pass(seconds(11));
    CHECK(b3.source.empty());
    CHECK(b4.source.empty());
  }
  SECTION("somebody who has not gone there") {
    b3.copying = b3.stands_still = true;
    b3.source.clear();
    group.pass(seconds(11));
    CHECK(b4.source.empty());
  }
}

TEST_CASE("a source whose copies break off is left at the second one") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  group.pass(seconds(20));
  group.add("b3", "b", "r", false);
  Group::Replica& b3 = group.replicas.at("b3");
  b3.copies_broken = 7;  // long ago
  const auto copy = [&] {
    b3.copying = true;
    group.pass(seconds(4));
    b3.copying = false;
    group.pass(seconds(1));
  };
  copy();
  REQUIRE(b3.source == "b1");
  ++b3.copies_broken;
  copy();
  CHECK(b3.source == "b1");
  SECTION("another one breaks") {
    ++b3.copies_broken;
    group.pass(seconds(1));
    CHECK(b3.source.empty());
    b3.in_sync = true;
    group.pass(seconds(50));
    CHECK(b3.source.empty());
    group.pass(seconds(20));
    CHECK(b3.source == "b1");
  }
  SECTION("it is in sync in between") {
    b3.in_sync = true;
    group.pass(seconds(1));
    b3.in_sync = false;
    ++b3.copies_broken;
    copy();
    CHECK(b3.source == "b1");
  }
  SECTION("its node starts again") {
    b3.copies_broken = 1;
    copy();
    CHECK(b3.source == "b1");
    b3.copies_broken += 2;
    group.pass(seconds(1));
    CHECK(b3.source.empty());
  }
}

TEST_CASE("one that cannot carry out its order keeps nobody from their places") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  group.pass(seconds(20));
  group.add("b3", "b", "r", false);
  group.replicas.at("b3").stands_still = true;
  group.pass(seconds(1));
  REQUIRE(group.tree.order_of("b3").version != 0);
  group.replicas.at("b1").alive = false;
  group.pass(seconds(5));
  REQUIRE(group.replicas.at("b2").source.empty());
  group.replicas.at("b1").alive = true;
  group.pass(seconds(10));
  CHECK(group.replicas.at("b2").source == "b1");
}

TEST_CASE("a ring that was brought about elsewhere is opened") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  // Told to a leader that has given no order: both say that they are connected.
  group.replicas.at("b1").source = "b2";
  group.replicas.at("b2").source = "b1";
  group.pass(seconds(2));
  CHECK(group.depth("b1") != 0);
  CHECK(group.depth("b2") != 0);
}

TEST_CASE("nobody feeds from one that may still feed from it") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  group.pass(seconds(20));
  Group::Replica &b1 = group.replicas.at("b1"), &b2 = group.replicas.at("b2");
  REQUIRE(b2.source == "b1");
  b1.alive = b1.in_sync = b1.known.in_sync = false;
  group.decide();
  CHECK(group.tree.order_of("b2").source.empty());
  // That order is late, when b1 is back, and b2 the one that is in sync in their zone.
  b1.alive = true;
  for (int i = 0; i < 5; ++i) {
    group.now = group.now + kRound;
    group.decide();
    CHECK(group.tree.order_of("b1").source.empty());
  }
}

TEST_CASE("a slow replica goes to the primary all the same when too few are there for a quorum") {
  Group group(2);
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  group.add("c1", "c");
  group.pass(seconds(30));
  REQUIRE(group.replicas.at("b2").source == "b1");
  for (const char* id : {"a2", "b1", "c1"})
    group.replicas.at(id).offset += 2 * kTunnelMoveLagBytesMax;
  for (const char* id : {"a2", "c1"}) group.replicas.at(id).alive = false;
  group.pass(seconds(1));
  CHECK(group.replicas.at("b2").source.empty());
}

}  // namespace azimuth::tunnel_tree_loss_test
