// Tests how the status shows a member that an operator has removed.
#include <string>
#include <vector>

#include "proxy/group/topology_of.h"
#include "tests/catch.h"

namespace azimuth::removed_member_test {

TEST_CASE("who was taken out is no member for the others, and says so of itself") {
  NodeRecord self, other;
  self.id = "a1";
  other.id = "d4";
  other.redis_ready = other.readable = true;
  GroupView view;
  view.electorate.version = 3;
  view.electorate.voters = {"a1"};
  view.electorate.removed = {"d4"};
  view.leader = "a1";
  view.leading = view.leader_ready = true;
  const std::vector<Fork> forks;
  const GroupSight at_a1{self, {&other}, view, {}, forks};
  Topology topology = topology_of(at_a1);
  CHECK(topology.members.size() == 1);
  CHECK(topology.removed == std::vector<std::string>{"d4"});
  NodeReport report;
  describe(at_a1, report);
  CHECK(report.members.size() == 1);
  CHECK(report.cluster->removed == std::vector<std::string>{"d4"});

  view.leading = false;
  view.removed = true;
  other.readable = false;
  const GroupSight at_d4{other, {&self}, view, {}, forks};
  topology = topology_of(at_d4);
  REQUIRE(topology.local >= 0);
  CHECK(topology.members[static_cast<std::size_t>(topology.local)].readiness ==
        Readiness::kNotReady);
  CHECK(topology.members[static_cast<std::size_t>(topology.primary)].id == "a1");
  describe(at_d4, report);
  CHECK(report.role == NodeRole::kRemoved);
}

TEST_CASE("a member without a vote is listed until it is removed, except at a client node") {
  NodeRecord self, stopped;
  self.id = "a1";
  stopped.id = "f1";
  stopped.status = NodeStatus::kLeft;
  GroupView view;
  view.electorate = {1, 3, {"a1", "b2"}, {"f3"}};
  const std::vector<Fork> forks;
  const std::vector<std::string> remembered{"b2", "f1", "f2", "f3"};
  const auto absent = [&] {
    NodeReport report;
    describe({self, {&stopped}, view, {}, forks, remembered}, report);
    std::string ids;
    for (const MemberStatus& each : report.members) ids += each.alive ? "" : each.id + " ";
    return ids;
  };
  CHECK(absent() == "b2 f1 f2 ");
  self.member = self.wants_vote = false;
  view.electorate = {};
  CHECK(absent().empty());
}

}  // namespace azimuth::removed_member_test
