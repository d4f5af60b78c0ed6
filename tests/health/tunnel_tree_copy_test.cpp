// Whose full copy a replica gets that has lost its data: that of a neighbour, where one has it.
#include <string>

#include "conf/limits.h"
#include "tests/catch.h"
#include "tunnel_tree_group.h"

namespace azimuth::tunnel_tree_copy_test {

using Group = test::TreeGroup;

namespace {

// Its Redis has started with nothing, under its living node.
void lose(Group& group, const std::string& id) {
  Group::Replica& replica = group.replicas.at(id);
  replica.in_sync = replica.intact = false;
}

// ... and asks the primary's, once the leader knows that it is out of sync.
void ask(Group& group, const std::string& id, std::uint64_t data = 0) {
  group.pass(milliseconds(200));
  group.tree.on_copy_wanted(group.now, id, data);
  group.decide();
}

bool copied_here(const Group& group, const std::string& id) {
  return !group.tree.copied_elsewhere().contains(id);
}

}  // namespace

TEST_CASE("the head of a zone that has lost its data is copied to by its neighbour") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  group.pass(seconds(20));
  REQUIRE(group.replicas.at("b2").source == "b1");
  lose(group, "b1");
  ask(group, "b1");
  // b2 is on its way to the primary, and has not told that it is there.
  CHECK_FALSE(copied_here(group, "b1"));
  group.pass(seconds(1));
  CHECK(group.replicas.at("b2").source.empty());
  CHECK(group.replicas.at("b1").source == "b2");
  CHECK_FALSE(copied_here(group, "b1"));
  group.replicas.at("b1").in_sync = group.replicas.at("b1").intact = true;
  group.pass(seconds(20));
  CHECK(group.replicas.at("b1").source == "b2");
}

TEST_CASE("I5: a restarted voter takes no copy from a neighbour that lacks what it held") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  group.replicas.at("b2").offset = 900;
  group.pass(seconds(20));
  REQUIRE(group.replicas.at("b1").source.empty());
  lose(group, "b1");
  group.replicas.at("b1").offset = 0;
  ask(group, "b1");
  group.pass(seconds(1));
  CHECK(group.replicas.at("b1").source.empty());
  group.replicas.at("b2").offset = 1000;
  group.pass(seconds(1));
  CHECK(group.replicas.at("b1").source == "b2");
}

TEST_CASE("I5: a voter that returns is not sent to a lagging neighbour before it is heard") {
  Group group;
  for (const char* id : {"a2", "b1", "b2"}) group.add(id, std::string(1, id[0]));
  group.replicas.at("b2").offset = 900;
  group.pass(seconds(20));
  lose(group, "b1");
  group.pass(seconds(1));
  group.replicas.at("b1").alive = false;
  group.pass(seconds(20));
  group.replicas.at("b1").alive = true;
  group.replicas.at("b1").known.offset = 0;
  group.decide();
  CHECK(group.tree.order_of("b1").source.empty());
}

TEST_CASE("a former primary without its data waits until its neighbours are in sync") {
  Group group(2);
  group.add("a2", "a");
  for (const char* id : {"f1", "f2", "g1"})
    group.add(id, std::string(1, id[0]), "far", false);  // the epoch has just begun
  group.replicas.at("f1").intact = false;
  ask(group, "f1");
  CHECK_FALSE(copied_here(group, "f1"));
  SECTION("they come into sync") {
    group.replicas.at("g1").in_sync = true;
    group.pass(milliseconds(500));
    CHECK(group.replicas.at("f1").source == "g1");
  }
  SECTION("they do not") {
    group.pass(seconds(4));
    CHECK(copied_here(group, "f1"));
    CHECK(group.replicas.at("f1").source.empty());
  }
  SECTION("there are none any more") {
    for (const char* id : {"f2", "g1"}) group.replicas.at(id).alive = false;
    group.decide();
    CHECK(copied_here(group, "f1"));
  }
}

TEST_CASE("of several that come to a new region one is copied to from afar") {
  Group group;
  group.add("a2", "a");
  group.pass(seconds(10));
  for (const char* id : {"f1", "f2", "g1"}) {
    group.add(id, std::string(1, id[0]), "far", false);
    group.replicas.at(id).intact = false;
  }
  group.pass(milliseconds(300));
  for (const char* id : {"f1", "f2", "g1"}) group.tree.on_copy_wanted(group.now, id, 0);
  group.decide();
  REQUIRE(copied_here(group, "g1") + copied_here(group, "f1") + copied_here(group, "f2") == 1);
  const std::string first = copied_here(group, "f1")   ? "f1"
                            : copied_here(group, "f2") ? "f2"
                                                       : "g1";
  Group::Replica& copied = group.replicas.at(first);
  copied.copying = true;
  group.pass(seconds(20));
  for (const char* id : {"f1", "f2", "g1"}) CHECK(copied_here(group, id) == (id == first));
  SECTION("it copies to the others") {
    copied.copying = false;
    copied.in_sync = copied.intact = true;
    group.pass(seconds(1));
    for (const char* id : {"f1", "f2", "g1"})
      CHECK(group.replicas.at(id).source == (id == first ? "" : first));
  }
  SECTION("it dies") {
    copied.alive = false;
    group.decide();
    CHECK(copied_here(group, "f1") + copied_here(group, "f2") + copied_here(group, "g1") == 2);
  }
  SECTION("that takes long, and the region is still crossed once") {
    group.pass(seconds(500));
    for (const char* id : {"f1", "f2", "g1"}) CHECK(copied_here(group, id) == (id == first));
    copied.copying = false;  // and its link is not up yet
    group.pass(seconds(1));
    for (const char* id : {"f1", "f2", "g1"}) CHECK(copied_here(group, id) == (id == first));
    copied.in_sync = copied.intact = true;
    group.pass(seconds(1));
    for (const char* id : {"f1", "f2", "g1"})
      CHECK(group.replicas.at(id).source == (id == first ? "" : first));
  }
  SECTION("that comes to nothing, again and again") {
    for (int i = 0; i < 7; ++i) {
      ++copied.copies_broken;
      group.pass(seconds(10));
    }
    for (const char* id : {"f1", "f2", "g1"}) CHECK(copied_here(group, id));
  }
}

// Its source would refuse it until it has come so far itself.
TEST_CASE("a former primary is sent to no neighbour that is behind it") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b", "r", false);
  Group::Replica &former = group.replicas.at("b2"), &neighbour = group.replicas.at("b1");
  former.offset = neighbour.offset + 1;
  SECTION("the epoch has just begun") {
    ask(group, "b2");
    neighbour.in_sync = true;
  }
  SECTION("it comes back, and nobody knows yet how far it is") {
    former.alive = false;
    neighbour.in_sync = true;
    group.pass(seconds(20));
    former.alive = true;
    group.pass(seconds(1));
    REQUIRE(former.source.empty());
    ask(group, "b2");
  }
  group.pass(milliseconds(500));
  CHECK(former.source.empty());
  CHECK_FALSE(copied_here(group, "b2"));
  const bool comes_so_far = GENERATE(true, false);
  if (comes_so_far) neighbour.offset = former.offset;
  group.pass(seconds(4));
  CHECK(copied_here(group, "b2") == !comes_so_far);
  CHECK(former.source == (comes_so_far ? "b1" : ""));
}

TEST_CASE("who has no neighbour, or knows of none, is copied to by the primary at once") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"a3", "b1", "c1", "c2"}) group.add(id, std::string(1, id[0]));
  std::string id = "b1";
  SECTION("alone in its zone") {}
  SECTION("in the primary's zone") { id = "a3"; }
  SECTION("its release knows of no sources") {
    group.replicas.at("c2").known.able = false;
    id = "c2";
  }
  SECTION("its neighbour's release does not") {
    group.replicas.at("c1").known.able = false;
    id = "c2";
  }
  SECTION("it is not wanted") {
    group.sight.wanted = false;
    id = "c2";
  }
  group.pass(seconds(10));
  lose(group, id);
  ask(group, id);
  CHECK(copied_here(group, id));
  CHECK(group.replicas.at(id).source.empty());
}

TEST_CASE("a neighbour whose copies came to nothing is not waited for again") {
  Group group;
  group.add("a2", "a");
  for (const char* id : {"b1", "b2"}) group.add(id, "b");
  group.pass(seconds(20));
  lose(group, "b1");
  ask(group, "b1");
  group.pass(seconds(1));
  REQUIRE(group.replicas.at("b1").source == "b2");
  group.replicas.at("b1").copies_broken = 2;
  group.pass(seconds(1));
  REQUIRE(group.replicas.at("b1").source.empty());
  group.tree.on_copy_wanted(group.now, "b1", 0);
  group.decide();
  CHECK(copied_here(group, "b1"));
}

TEST_CASE("a large copy comes from a replica as near as the primary, and then it goes there") {
  Group group;
  for (const char* id : {"b1", "c1", "f1"})
    group.add(id, std::string(1, id[0]), id[0] == 'f' ? "far" : "r");
  group.pass(seconds(10));
  group.add("d1", "d", "r", false);
  group.replicas.at("d1").intact = false;
  SECTION("of those that are equally near from one that has nobody to feed") {
    group.add("c2", "c");
    group.pass(seconds(10));
    REQUIRE(group.replicas.at("c2").source == "c1");
    ask(group, "d1", kSparingCopyBytesMin);
    CHECK_FALSE(copied_here(group, "d1"));
    group.pass(seconds(1));
    CHECK(group.replicas.at("d1").source == "b1");
    group.replicas.at("d1").in_sync = group.replicas.at("d1").intact = true;
    group.replicas.at("b1").offset += 2 * kTunnelMoveLagBytesMax;
    group.pass(seconds(10));
    CHECK(group.replicas.at("d1").source == "b1");  // it catches up
    group.replicas.at("d1").offset = group.replicas.at("b1").offset;
    group.pass(seconds(10));
    CHECK(group.replicas.at("d1").source.empty());
  }
  SECTION("not from farther away") {
    for (const char* id : {"b1", "c1"}) group.replicas.at(id).alive = false;
    ask(group, "d1", kSparingCopyBytesMin);
    CHECK(copied_here(group, "d1"));
  }
  SECTION("a small one does not") {
    ask(group, "d1", kSparingCopyBytesMin - 1);
    CHECK(copied_here(group, "d1"));
  }
}

TEST_CASE("who was spared the primary and lacks too much for it then is copied to by it") {
  Group group;
  group.add("b1", "b");
  group.add("c1", "c");
  group.pass(seconds(10));
  lose(group, "c1");
  ask(group, "c1", kSparingCopyBytesMin);
  group.pass(seconds(1));
  REQUIRE(group.replicas.at("c1").source == "b1");
  group.replicas.at("c1").in_sync = group.replicas.at("c1").intact = true;
  group.pass(milliseconds(500));
  REQUIRE(group.replicas.at("c1").source.empty());
  group.replicas.at("c1").in_sync = false;
  ask(group, "c1", kSparingCopyBytesMin);
  CHECK(copied_here(group, "c1"));
}

}  // namespace azimuth::tunnel_tree_copy_test
