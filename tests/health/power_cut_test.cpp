// Tests what `azimuth doctor` says about a power cut, for the setups that operators have.
#include "health/operations/power_cut.h"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/leadership/leadership_types.h"
#include "tests/catch.h"

namespace azimuth::power_cut_test {
namespace {

using Catch::Matchers::EndsWith;
using Catch::Matchers::StartsWith;

constexpr std::uint64_t kNow = 7;  // the epoch
constexpr const char* kGoesOn = "would go on by itself";

// A cluster of the voters a, b, c and so on, which a leads.
struct Scene {
  // Each letter is a voter: n saves nothing, s has snapshots, e and a have `appendfsync everysec`
  // and `always`, and w is a witness.
  explicit Scene(std::string_view disks, std::uint64_t quorum_epoch = 0) {
    for (const char disk : disks) own.electorate.voters.push_back(add(disk).id);
    own.electorate.version = 1;
    own.accepted = kNow;
    own.leader = "a";
    own.members.quorum_epoch = quorum_epoch;
    if (disks.find_first_of("sea") != std::string_view::npos)
      own.members.checkpoints_from = {kNow, 1};
  }

  NodeRecord& add(char disk) {
    NodeRecord node;
    node.id = std::string(1, static_cast<char>('a' + nodes.size()));
    node.tells_disk = true;
    node.member = node.redis_ready = node.readable = disk != 'w';
    node.keeps_nothing = disk == 'n';
    node.syncs_each_write = disk == 'a';
    node.has_aof = disk == 'a' || disk == 'e';
    node.needs_checkpoints = node.has_aof || disk == 's';
    return nodes.emplace_back(node);
  }

  std::optional<Finding> finding() const {
    std::vector<const NodeRecord*> live;
    live.reserve(nodes.size());
    for (const NodeRecord& node : nodes) live.push_back(&node);
    return power_cut_finding(own, live, force_after);
  }

  std::string said() const {
    const std::optional<Finding> found = finding();
    return found ? std::string(to_string(found->level)) + ": " + found->text : "";
  }

  bool says(std::string_view words) const { return said().find(words) != std::string::npos; }

  GroupState own;
  std::vector<NodeRecord> nodes;
  std::optional<Duration> force_after;
};

TEST_CASE("power cut: a cluster with only async writes goes on") {
  for (const char* disks : {"eee", "aaa", "eew", "eeeee", "aee", "een", "eeew", "eeeww"}) {
    CAPTURE(disks);
    CHECK_THAT(Scene(disks).said(), StartsWith("ok") && EndsWith(kGoesOn));
  }
  for (const char* disks : {"nnn", "nnw", "nnnnn"})
    CHECK_THAT(Scene(disks).said(), EndsWith("by itself, without data"));
  for (const char* disks : {"sss", "ssw", "ess", "sssss"})
    CHECK_THAT(Scene(disks).said(), EndsWith("unless the snapshots lack over 48 MiB of writes"));
}

TEST_CASE("power cut: a stray request is a warning, and a later epoch ends it") {
  for (const char* disks : {"eee", "sss", "eew", "eeeee", "aee", "ees"}) {
    CAPTURE(disks);
    CHECK_THAT(Scene(disks, kNow).said(), StartsWith("warning"));
    CHECK(Scene(disks, kNow - 1).says(kGoesOn));
  }
  CHECK_THAT(Scene("sss", kNow - 1).said(), EndsWith("before the last change of primary"));
  CHECK_THAT(Scene("eee", kNow).finding().value_or(Finding{}).advice,
             StartsWith("run `azimuth switchover`"));
}

TEST_CASE("power cut: a switchover does not help a cluster that saves nothing") {
  CHECK_THAT(Scene("nnn", kNow).finding().value_or(Finding{}).advice,
             StartsWith("if that matters, give every member an append-only file"));
  CHECK_THAT(Scene("nnn", kNow - 1).said(),
             StartsWith("ok") && EndsWith("and no member saves its data"));
}

TEST_CASE("power cut: clients that rely on quorum writes are no reason to warn") {
  for (const std::uint64_t quorum_epoch : {std::uint64_t{0}, kNow}) {
    for (const char* disks : {"eee", "sss", "nnn", "eew", "eeeee"}) {
      Scene scene(disks, quorum_epoch);
      scene.add('w').needs_quorum = true;  // a client node
      CHECK_THAT(scene.said(), StartsWith("ok: after a power cut with one member missing, the "
                                          "cluster would wait for you: clients use"));
    }
  }
}

TEST_CASE("power cut: synced files need no operator, whatever the clients send") {
  for (const char* disks : {"aaa", "aaw", "aaaaa"})
    CHECK_THAT(Scene(disks, kNow).said(), StartsWith("ok") && EndsWith(kGoesOn));
  CHECK(Scene("aee", kNow).says("with a missing"));
}

TEST_CASE("power cut: a wait with another cause is no warning, even after a stray request") {
  for (const std::uint64_t quorum_epoch : {std::uint64_t{0}, kNow}) {
    CHECK_THAT(Scene("aa", quorum_epoch).said(), StartsWith("ok") && EndsWith("no majority"));
    CHECK_THAT(Scene("enn", quorum_epoch).said(),
               StartsWith("ok") && EndsWith("no data is saved at b and c"));
    Scene without_checkpoints("eee", quorum_epoch);
    without_checkpoints.own.members.checkpoints_from = kNoLimit;
    CHECK_THAT(without_checkpoints.said(), StartsWith("ok") && EndsWith("its position in Redis"));
  }
}

TEST_CASE("power cut: cluster.force_after_ms replaces the waits") {
  Scene scene("eee", kNow), cache("nnn");
  scene.force_after = cache.force_after = seconds(600);
  CHECK_THAT(scene.said(), StartsWith("ok") && EndsWith("accepts any loss"));
  CHECK_THAT(cache.said(), EndsWith("cluster.force_after_ms elects no empty Redis"));
  for (Scene each : {Scene("eee", kNow), Scene("eee"), Scene("aaa")}) {
    each.force_after = Duration{};
    CHECK_THAT(each.said(), StartsWith("ok") && EndsWith("cluster.force_after_ms is 0"));
  }
}

TEST_CASE("power cut: nothing is predicted without the facts of every voter") {
  Scene older("eee", kNow), away("eew", kNow), lagging("eee", kNow);
  older.nodes.back().tells_disk = false;
  away.nodes.pop_back();
  lagging.nodes.back().readable = false;
  for (const Scene& scene : {older, away, lagging}) {
    CHECK_THAT(scene.said(), StartsWith("ok: it is not known"));
    CHECK(scene.says("c is unreachable"));
  }
}

TEST_CASE("power cut: members without a vote are not awaited for ever") {
  Scene scene("eee"), single("e", kNow);
  scene.add('e');
  CHECK_THAT(scene.said(), EndsWith(kGoesOn));
  CHECK(single.said().empty());
  single.add('e');
  CHECK(single.says("with a missing, the cluster would wait"));
}

TEST_CASE("power cut: requests are regular while they keep coming") {
  QuorumUse use;
  Instant now{1000};
  CHECK_FALSE(use.is_regular(now));
  use.on_request(now);
  use.on_request(now + kExpectQuorumFor);
  CHECK_FALSE(use.is_regular(now + seconds(600)));
  use.on_request(now = now + seconds(600));
  CHECK(use.is_regular(now + seconds(600)));
  CHECK_FALSE(use.is_regular(now = now + QuorumUse::kPause));
  use.on_request(now);
  CHECK_FALSE(use.is_regular(now));
}

}  // namespace
}  // namespace azimuth::power_cut_test
