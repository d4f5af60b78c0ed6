#include <string>
#include <utility>
#include <vector>

#include "proxy/group/replication/proofs.h"
#include "proxy/peer/proof_note.h"
#include "tests/catch.h"

namespace azimuth::announcer_test {
namespace {

using Offsets = std::vector<std::uint64_t>;

// An Announcer at node `a`, the leader of epoch 3. Of the other members, only `b` is both alive and
// in the same region, so only `b` should get announcements.
struct Leader {
  Leader() {
    view.epoch = 3;
    view.leader = "a";
    view.leader_ready = true;
    view.replid = "id";
    for (const char* id : {"a", "b", "dead", "far"}) topology.members.push_back({id, "z", "r", {}});
    topology.members[2].alive = false;
    topology.members[3].region = "other";
    topology.local = 0;
  }
  // Fires the announcer's timer, and returns the replication offsets that are announced as a
  // result.
  Offsets tick(bool leased = true) {
    REQUIRE(std::exchange(timer_runs, false));
    announcer.on_tick(topology, leased);
    return std::exchange(announced, {});
  }

  GroupView view;
  Topology topology;
  bool timer_runs = false;
  Offsets announced;
  Announcer announcer{view,
                      {[this](const std::string& node, const GroupMessage& message) {
                         CHECK(node == "b");
                         CHECK(announcer.on_message("a", message));
                       },
                       [this] { CHECK_FALSE(std::exchange(timer_runs, true)); },
                       [this](Position position) { announced.push_back(position.offset); }}};
};

}  // namespace

TEST_CASE("an offset is announced to the region one tick late, and once") {
  Leader leader;
  leader.announcer.on_written("id", 100);
  leader.announcer.on_written("id", 200);
  CHECK(leader.tick() == Offsets{100});
  // The offset grows by 14 bytes, the size of a PING. These bytes may also be the end of the
  // preceding write, so the offset must be announced.
  leader.announcer.on_written("id", 214);
  CHECK(leader.tick() == Offsets{200});
  CHECK(leader.tick() == Offsets{214});
  CHECK_FALSE(leader.timer_runs);

  // The tap, azimuth's own replication connection, has reconnected and repeats the offset.
  leader.announcer.on_written("id", 214);
  // On an idle stream, a step of 14 bytes is Redis's periodic PING, which needs no announcement.
  leader.announcer.on_written("id", 228);
  leader.announcer.on_written("id", 242);
  CHECK_FALSE(leader.timer_runs);
  leader.announcer.on_written("id", 300);
  CHECK(leader.tick() == Offsets{300});
}

TEST_CASE("only an offset of the leased epoch's history is announced") {
  Leader leader;
  leader.announcer.on_written("former", 900);
  CHECK_FALSE(leader.timer_runs);
  leader.announcer.on_written("id", 100);
  CHECK(leader.tick(false).empty());
  leader.announcer.on_written("id", 200);
  leader.view.epoch = 4;
  CHECK(leader.tick().empty());
}

TEST_CASE("only the leader's announcement counts, and an answer is left to the proofs") {
  Leader member;
  CHECK(member.announcer.on_message("b", HasOffset{UINT64_MAX, {3, 100}}));
  CHECK(member.announcer.on_message("a", HasOffset{UINT64_MAX, {4, 100}}));
  CHECK_FALSE(member.announcer.on_message("a", HasOffset{77, {3, 100}}));
  CHECK(member.announced.empty());
}

TEST_CASE("a floor is passed on by a note") {
  const std::string note = floor_note({3, 70'000});
  CHECK(decode_floor(note) == Position{3, 70'000});
  CHECK_FALSE(decode_floor(note.substr(0, note.size() - 1)));
  CHECK_FALSE(decode_floor(proof_question(5)));
}

}  // namespace azimuth::announcer_test
