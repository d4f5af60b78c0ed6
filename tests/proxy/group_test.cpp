// What holds a node's part in its group together: the state file, seeds, and what is told
// of the group. The machines themselves are tested in tests/health, the whole in tests/e2e.
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "conf/limits.h"
#include "proxy/group/data_dir/stale_mark.h"
#include "proxy/group/data_dir/state_file.h"
#include "proxy/group/network/seeds.h"
#include "proxy/group/topology_of.h"
#include "router/read_sample.h"
#include "tests/catch.h"

namespace azimuth::group_test {

namespace {

namespace fs = std::filesystem;

class TempDirectory {
 public:
  TempDirectory() {
    std::string name = (fs::temp_directory_path() / "azimuth-group-XXXXXX").string();
    REQUIRE(::mkdtemp(name.data()) != nullptr);
    path_ = name;
  }
  ~TempDirectory() {
    std::error_code ignored;
    fs::permissions(path_, fs::perms::owner_all, ignored);
    fs::remove_all(path_, ignored);
  }
  const std::string& path() const { return path_; }
  std::string file(const std::string& name) const { return path_ + "/" + name; }

 private:
  std::string path_;
};

GroupState some_state(std::uint64_t promised = 7) {
  GroupState state;
  state.cluster = "orders";
  state.node = "a1";
  state.promised = promised;
  state.promised_to = "b1";
  state.accepted = 6;
  state.leader = "b1";
  state.electorate.version = 1;
  state.electorate.voters = {"a1", "b1", "c1"};
  state.forks = {{6, std::string(40, 'a'), 100}};
  return state;
}

std::unique_ptr<StateFile> open_file(const std::string& directory) {
  auto file = StateFile::open(directory);
  if (!file.ok()) FAIL(file.error().message);
  return std::move(*file);
}

std::string load_error(const StateFile& file) {
  const auto loaded = file.load("orders", "a1");
  REQUIRE_FALSE(loaded.ok());
  return loaded.error().message;
}

void write_text(const std::string& path, const std::string& text) {
  std::ofstream(path, std::ios::binary | std::ios::trunc) << text;
}

std::string read_text(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  return {std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
}

}  // namespace

TEST_CASE("what was saved is there after a restart, and nothing where there never was a file") {
  TempDirectory directory;
  const std::string data_dir = directory.file("deep/er");  // is made
  {
    const auto file = open_file(data_dir);
    const auto none = file->load("orders", "a1");
    REQUIRE(none.ok());
    CHECK_FALSE(none.value().has_value());
    REQUIRE(file->save(some_state(7)).ok());
    REQUIRE(file->save(some_state(8)).ok());
  }
  const auto file = open_file(data_dir);
  const auto loaded = file->load("orders", "a1");
  REQUIRE(loaded.ok());
  CHECK(loaded.value() == some_state(8));
  struct stat facts {};
  REQUIRE(::stat(file->path().c_str(), &facts) == 0);
  CHECK((facts.st_mode & 0777) == 0600);
}

TEST_CASE("I1: a file that is cut short or altered is never taken for none") {
  TempDirectory directory;
  const auto file = open_file(directory.path());
  REQUIRE(file->save(some_state()).ok());
  const std::string whole = read_text(file->path());
  for (size_t size = 0; size < whole.size(); ++size) {
    write_text(file->path(), whole.substr(0, size));
    CHECK_FALSE(file->load("orders", "a1").ok());
  }
  std::string altered = whole;
  altered[whole.size() / 2] ^= 1;
  write_text(file->path(), altered);
  const std::string error = load_error(*file);
  CHECK(error.find(file->path()) != std::string::npos);
  CHECK(error.find("move the file away") != std::string::npos);
  write_text(file->path(), std::string(1 << 20, 'x'));
  CHECK(load_error(*file).find("larger than a state can be") != std::string::npos);
}

TEST_CASE("the state of another node or cluster is not this one's") {
  TempDirectory directory;
  const auto file = open_file(directory.path());
  REQUIRE(file->save(some_state()).ok());
  CHECK(file->load("orders", "a1").ok());
  for (const auto& [cluster, node] : {std::pair{"orders", "a2"}, std::pair{"other", "a1"}}) {
    const auto loaded = file->load(cluster, node);
    REQUIRE_FALSE(loaded.ok());
    CHECK(loaded.error().message.find("node a1 in cluster orders") != std::string::npos);
    CHECK(loaded.error().message.find("node.data_dir") != std::string::npos);
  }
}

TEST_CASE("a data_dir has one azimuth at a time, also after one was killed") {
  TempDirectory directory;
  const pid_t child = ::fork();
  if (child == 0) {
    const auto file = StateFile::open(directory.path());
    ::_exit(file.ok() ? 0 : 1);  // as a kill does: nothing is tidied up
  }
  int status = 0;
  REQUIRE(::waitpid(child, &status, 0) == child);
  REQUIRE(WEXITSTATUS(status) == 0);
  const auto file = open_file(directory.path());
  const auto second = StateFile::open(directory.path());
  REQUIRE_FALSE(second.ok());
  CHECK(second.error().message.find("in use by another azimuth") != std::string::npos);
}

TEST_CASE("what a node knows about stale data survives a restart, within its cluster") {
  TempDirectory directory;
  const auto opened = open_file(directory.path());
  const StateFile& files = *opened;
  const StaleRecord record{{3, 90}, {{"b2", {3, 70}, 61'000}, {"c3", {2, 5}, 0}}};

  SECTION("an unchanged record is not saved") {
    StaleMark(files, 7).follow(Instant{1}, 7, {}, {.aged = {3, 80}});
    CHECK(files.read(saved::kStaleBelow).empty());
  }
  SECTION("a change within five seconds is saved only at a stop") {
    const bool stops = GENERATE(false, true);
    {
      StaleMark mark(files, 7);
      mark.follow(Instant{1}, 7, {2, 40}, record);
      if (stops) mark.hurry();
      mark.follow(Instant{2}, 7, {2, 40}, {});
    }
    CHECK(StaleMark(files, 7).record() == (stops ? StaleRecord{} : record));
    CHECK(StaleMark(files, 8).record() == StaleRecord{});
    CHECK(files.read(saved::kStaleBelow).starts_with("7 2 40\n"));  // release 0.6.0 reads this
  }
  SECTION("the file of release 0.6.0 is read") {
    REQUIRE(files.replace(saved::kStaleBelow, "7 2 40\n").ok());
    CHECK(StaleMark(files, 7).below() == Position{2, 40});
    CHECK(StaleMark(files, 7).record() == StaleRecord{});
  }
}

TEST_CASE("a directory that cannot be written is told with what to do") {
  TempDirectory directory;
  write_text(directory.file("plain"), "x");
  const auto in_a_file = StateFile::open(directory.file("plain/data"));
  REQUIRE_FALSE(in_a_file.ok());
  CHECK(in_a_file.error().message.find("node.data_dir " + directory.file("plain/data")) !=
        std::string::npos);
  // A directory in the place of the file: what a save renames onto it does not go.
  const auto file = open_file(directory.path());
  fs::create_directories(file->path() + "/in-the-way");
  const Outcome saved = file->save(some_state());
  REQUIRE_FALSE(saved.ok());
  CHECK(saved.error().message.find("cannot write " + file->path()) == 0);
  fs::remove_all(file->path());
  CHECK(file->save(some_state()).ok());
}

TEST_CASE("a record of the members that cannot be replaced stays only while it is true") {
  TempDirectory directory;
  const auto file = open_file(directory.path());
  GroupState state = some_state();
  const auto on_disk = [&] { return (*file->load(state.cluster, state.node))->members; };
  state.members.behind = {{"b2", {5, 310}}};
  REQUIRE(file->save(state).ok());
  const MembersState first = state.members;
  fs::create_directories(directory.file("group.members.new"));
  state.members.behind.push_back({"c3", {5, 320}});
  CHECK(file->save(state).ok());
  CHECK(on_disk() == first);
  fs::create_directories(directory.file("group.state.new"));
  ++state.promised;
  CHECK_FALSE(file->save(state).ok());
  fs::remove(directory.file("group.state.new"));
  CHECK(file->save(state).ok());
  CHECK(on_disk() == first);  // also after a save that failed
  state.members.behind.clear();
  fs::create_directories(directory.file("group.state.new"));
  ++state.promised;
  CHECK_FALSE(file->save(state).ok());
  CHECK(on_disk() == first);  // nothing acts on a state that was not saved
  fs::remove(directory.file("group.state.new"));
  CHECK(file->save(state).ok());
  CHECK(on_disk() == MembersState{});
}

// --- seeds ---------------------------------------------------------------------------------------

TEST_CASE("seeds are numbers, without this very node") {
  Seeds seeds({*parse_endpoint("10.0.0.2:7380"), *parse_endpoint("10.0.0.1:7380"),
               *parse_endpoint("[2001:db8::1]:7380")},
              "10.0.0.1:7380");
  CHECK(seeds.addresses() == std::vector<std::string>{"10.0.0.2:7380", "[2001:db8::1]:7380"});
  CHECK(seeds.next_wakeup() == kNever);
  CHECK_FALSE(seeds.on_tick(Instant{1000}, true));
}

TEST_CASE("a seed's name is looked up, while others wait for nobody") {
  Seeds seeds({*parse_endpoint("localhost:7380"), *parse_endpoint("10.0.0.2:7380")},
              "10.0.0.1:7380");
  CHECK(seeds.addresses() == std::vector<std::string>{"10.0.0.2:7380"});
  Instant now{0};
  bool changed = false;
  for (int turns = 0; turns < 30'000 && !changed; ++turns) {
    now = later_of(now + milliseconds(1), seeds.next_wakeup());
    changed = seeds.on_tick(now, true);
    if (!changed) ::usleep(2000);  // the look-up's thread is real
  }
  REQUIRE(changed);
  const auto& all = seeds.addresses();
  CHECK(all.size() >= 2);
  CHECK((std::count(all.begin(), all.end(), "127.0.0.1:7380") == 1 ||
         std::count(all.begin(), all.end(), "[::1]:7380") == 1));
}

// --- what is told of the group -------------------------------------------------------------------

namespace {

GroupView led_by(const std::string& leader, std::uint64_t epoch) {
  GroupView view;
  view.leader = leader;
  view.epoch = epoch;
  view.leader_ready = true;
  return view;
}

NodeRecord record(const std::string& id, bool member = true) {
  NodeRecord out;
  out.id = id;
  out.zone = "z-" + id;
  out.region = "r1";
  out.address = "10.0.0." + std::to_string(id[0] - 'a' + 1) + ":7380";
  out.member = member;
  out.wants_vote = member;
  out.redis_ready = member;
  out.readable = member;
  out.epoch = 4;
  out.leader = "b1";
  return out;
}

// a1 looks at b1, which leads epoch 4, at c1, a witness w1 and a sidecar s1.
struct Scene {
  NodeRecord a1 = record("a1"), b1 = record("b1"), c1 = record("c1"), w1 = record("w1", false),
             s1 = record("s1", false);
  GroupView view = led_by("b1", 4);
  std::vector<Fork> forks;

  Scene() {
    w1.wants_vote = true;
    view.electorate.version = 2;
    view.electorate.voters = {"a1", "b1", "c1", "d1", "w1"};
    a1.offset = 90;
    b1.offset = 100;
    c1.offset = 60;
  }
  GroupSight sight() const {
    return {a1, {&b1, &c1, &s1, &w1}, view, tcp_endpoint("127.0.0.1", 6379), forks};
  }
  NodeReport report() const {
    NodeReport out;
    describe(sight(), out);
    return out;
  }
};

}  // namespace

TEST_CASE("I17: all impaired members are shown, and those of the worst zone are avoided") {
  using Ids = std::vector<std::string>;
  Scene scene;
  CHECK(avoided_members(scene.sight()).empty());
  scene.a1.impairment = scene.c1.impairment = {20, Impairment::Cause::kLost, true};
  CHECK(avoided_members(scene.sight()) == Ids{"a1"});
  scene.c1.impairment.percent = 30;
  scene.c1.listing = "x";
  CHECK(topology_of(scene.sight()).members[2].impaired);
  CHECK(listed_peers(scene.sight()).at(0).avoided);
  CHECK(scene.report().members[0].impairment == Impairment{20, Impairment::Cause::kLost, false});
  scene.w1.slow_save_tenths = 6;
  CHECK(health_findings(scene.sight()).size() == 3);
  scene.c1.zone = scene.a1.zone;
  CHECK(avoided_members(scene.sight()) == Ids{"a1", "c1"});
  SECTION("dead") { scene.c1.status = NodeStatus::kDead; }
  SECTION("removed") { scene.view.electorate.removed = {"c1"}; }
  SECTION("only reported") { scene.c1.impairment.avoided = false; }
  CHECK(avoided_members(scene.sight()) == Ids{"a1"});
}

TEST_CASE("the topology has the members, by id, and names a primary that is ready") {
  Scene scene;
  scene.c1.readable = false;
  Topology topology = topology_of(scene.sight());
  REQUIRE(topology.members.size() == 3);
  CHECK(topology.epoch == 4);
  CHECK(topology.members[0].id == "a1");
  CHECK(topology.members[0].redis == tcp_endpoint("127.0.0.1", 6379));
  CHECK(topology.members[1].peer == "10.0.0.2:7380");
  CHECK(topology.members[1].redis == Endpoint{});
  CHECK(topology.local == 0);
  CHECK(topology.primary == 1);
  CHECK(topology.members[0].readiness == Readiness::kReady);
  CHECK(topology.members[2].readiness == Readiness::kNotReady);
  CHECK_FALSE(topology.holding);

  // What changes all the time is not in it.
  const Topology before = topology_of(scene.sight());
  scene.b1.offset += 1000;
  scene.view.lease_until = Instant{5};
  CHECK(topology_of(scene.sight()) == before);

  scene.view.leader_ready = false;
  CHECK(topology_of(scene.sight()).vacant());
  scene.b1.status = NodeStatus::kLeft;
  CHECK(topology_of(scene.sight()).members.size() == 2);
}

TEST_CASE("a replica of another release than the primary's does not answer alike") {
  Scene scene;
  const auto alike = [&] {
    std::vector<bool> each;
    for (const Member& member : topology_of(scene.sight()).members)
      each.push_back(member.answers_alike);
    return each;
  };
  const auto number = [](const char* version, const char* valkey = "") {
    return release_number(server_release(version, "", valkey));
  };
  CHECK(alike() == std::vector<bool>{true, true, true});  // nobody says
  scene.b1.release = number("7.0.15");
  scene.a1.release = number("7.0.4");
  scene.c1.release = number("7.2.4");
  CHECK(alike() == std::vector<bool>{true, true, false});
  scene.b1.release = number("7.2.4", "8.1.1");
  CHECK(alike() == std::vector<bool>{false, true, false});
  CHECK(number("") == 0);
}

TEST_CASE("nor does one whose clock is ahead of the primary's") {
  Scene scene;
  scene.c1.hasty = true;
  const Topology topology = topology_of(scene.sight());
  CHECK(topology.members[0].answers_alike);
  CHECK_FALSE(topology.members[2].answers_alike);
}

TEST_CASE("all nodes together count no more reads than the primary's Redis can bear") {
  Scene scene;
  CHECK(topology_of(scene.sight()).counted_reads == 0);
  scene.a1.counts_reads = true;  // it is not the primary
  CHECK(topology_of(scene.sight()).counted_reads == 0);
  scene.b1.counts_reads = true;
  CHECK(topology_of(scene.sight()).counted_reads == kCountedReadsMax / 4);
  GroupSight pair = scene.sight();
  pair.others = {&scene.b1};
  CHECK(topology_of(pair).counted_reads == kCountedReadsMax);
}

TEST_CASE("I4: where epochs begin is told only if the table reaches the present one") {
  Scene scene;
  scene.forks = {{2, "r2", 10}, {3, "r3", 70}};
  CHECK(topology_of(scene.sight()).starts.empty());
  scene.forks.push_back({4, "r4", 65});
  CHECK(topology_of(scene.sight()).starts ==
        std::vector<EpochStart>{EpochStart{2, 10}, EpochStart{3, 70}, EpochStart{4, 65}});
}

TEST_CASE("I1: a sidecar does not go back to an older epoch") {
  Scene scene;  // b1 is the primary of epoch 4
  const std::vector<const NodeRecord*> others = {&scene.a1, &scene.b1, &scene.c1};
  for (NodeRecord* each : {&scene.a1, &scene.b1, &scene.c1}) {
    each->epoch = 4;
    each->leader = "b1";
    each->readable = true;
  }
  const GroupView view = view_by_gossip(others, 3);
  CHECK(view.epoch == 4);
  CHECK(view.leader == "b1");
  CHECK(view.leader_ready);
  SECTION("whoever is behind is not followed") {
    const GroupView later = view_by_gossip(others, 5);
    CHECK(later.epoch == 5);
    CHECK(later.leader.empty());
    CHECK_FALSE(later.leader_ready);
    CHECK(later.why.text().find("b1 is the primary of epoch 4") != std::string::npos);
  }
  SECTION("nobody leads") {
    for (NodeRecord* each : {&scene.a1, &scene.b1, &scene.c1}) each->leader.clear();
    const GroupView later = view_by_gossip(others, view.epoch);
    CHECK(later.epoch == 4);
    CHECK(later.leader.empty());
  }
}

TEST_CASE("a sidecar goes over to a group that most voters of its own have founded anew") {
  Scene scene;
  const std::vector<const NodeRecord*> others = {&scene.a1, &scene.b1, &scene.c1};
  for (NodeRecord* each : {&scene.a1, &scene.b1, &scene.c1}) {
    each->wants_vote = true;
    each->founding = 7;
  }
  const std::vector<std::string> voters = voters_by_gossip(others, 7);
  CHECK(voters == std::vector<std::string>{"a1", "b1", "c1"});
  CHECK(founded_anew(others, voters, 7) == 0);
  scene.a1.founding = 8;
  scene.b1.founding = 9;
  CHECK(founded_anew(others, voters, 7) == 0);
  scene.b1.founding = 8;
  CHECK(founded_anew(others, voters, 7) == 8);
  CHECK(voters_by_gossip(others, 7) == std::vector<std::string>{"c1"});
  // Two that have nothing to do with it, and one that has.
  CHECK(founded_anew(others, {"c1", "d1", "e1"}, 7) == 0);
  scene.a1.status = NodeStatus::kDead;
  CHECK(founded_anew(others, voters, 7) == 0);
}

TEST_CASE("I4: a sidecar knows the history as far as leaders have told it") {
  const auto leads = [](std::uint64_t epoch, std::uint64_t begin, std::uint64_t after) {
    NodeRecord leader;
    leader.epoch = epoch;
    leader.begin = begin;
    leader.after = after;
    return leader;
  };
  const auto known = [](const std::vector<Fork>& forks) {
    std::vector<EpochStart> starts;
    for (const Fork& each : forks) starts.push_back({each.epoch, each.begin});
    return starts;
  };
  using Starts = std::vector<EpochStart>;
  std::vector<Fork> forks;
  follow_history(forks, leads(1, 0, 0));
  follow_history(forks, leads(2, 100, 1));
  follow_history(forks, leads(2, 100, 1));
  CHECK(known(forks) == Starts{EpochStart{1, 0}, EpochStart{2, 100}});
  SECTION("an epoch that the next one does not go on from is none of it") {
    follow_history(forks, leads(3, 90, 1));
    CHECK(known(forks) == Starts{EpochStart{1, 0}, EpochStart{3, 90}});
  }
  SECTION("behind one that it has not heard of, only that one is known") {
    follow_history(forks, leads(4, 300, 3));
    CHECK(known(forks) == Starts{EpochStart{3, 0}, EpochStart{4, 300}});
  }
  SECTION("switchovers that it has not heard of") {
    NodeRecord leader = leads(4, 300, 3);
    leader.lossless_from = 2;
    follow_history(forks, leader);
    CHECK(known(forks) == Starts{{1, 0}, {2, 100}, {3, 300}, {4, 300}});
  }
  SECTION("a history that begins anew") {
    follow_history(forks, leads(3, 0, 0));
    CHECK(known(forks) == Starts{EpochStart{3, 0}});
  }
  SECTION("a group that was founded anew: its first epochs are called as those of the old one") {
    follow_history(forks, leads(3, 100, 2), 3);
    CHECK(known(forks) == Starts{EpochStart{3, 100}});
  }
  SECTION("it does not grow without end") {
    for (std::uint64_t epoch = 3; epoch < 100; ++epoch) {
      follow_history(forks, leads(epoch, epoch * 100, epoch - 1));
    }
    CHECK(forks.size() == kForksMax);
    CHECK(forks.back().epoch == 99);
  }
}

TEST_CASE("I4: the port that a replica follows through is told of this epoch, and of no primary") {
  Scene scene;
  scene.a1.replica_port = 4711;
  scene.b1.replica_port = 4712;
  scene.c1.replica_port = 4713;
  scene.c1.epoch = 3;
  const Topology topology = topology_of(scene.sight());
  CHECK(topology.members[0].replica_port == 4711);
  CHECK(topology.members[1].replica_port == 0);  // leads
  CHECK(topology.members[2].replica_port == 0);
}

TEST_CASE("I19: the status says whether a node may read at a replica without a lease") {
  Scene scene;
  for (NodeRecord* each : {&scene.a1, &scene.b1, &scene.s1}) each->leases_reads = true;
  scene.view.electorate = {};
  const auto at_sidecar = [&] {
    NodeReport report;
    describe({scene.s1, {&scene.a1, &scene.b1, &scene.c1}, scene.view, {}, scene.forks}, report);
    return report.cluster->why_not_fresh;
  };
  CHECK(scene.report().cluster->why_not_fresh.empty());
  CHECK(at_sidecar() == "c1 runs an older release");
  scene.c1.leases_reads = true;
  CHECK(at_sidecar().empty());
  scene.c1.wants_vote = false;
  CHECK(at_sidecar() == "c1 is a non-voting replica");
  scene.c1.region = "r2";
  CHECK(at_sidecar().empty());
}

TEST_CASE("a sidecar is no member, and has none of its own") {
  Scene scene;
  const GroupSight sight{scene.s1, {&scene.a1, &scene.b1}, scene.view, {}, scene.forks};
  const Topology topology = topology_of(sight);
  CHECK(topology.local == -1);
  CHECK(topology.primary == 1);
  NodeReport report;
  describe(sight, report);
  CHECK(report.role == NodeRole::kSidecar);
  CHECK(report.primary == "b1");
}

TEST_CASE("/status shows a suspect as alive only beside a primary that is above suspicion") {
  Scene scene;
  scene.c1.status = NodeStatus::kSuspect;
  CHECK(scene.report().members[2].alive);
  scene.b1.status = NodeStatus::kSuspect;
  CHECK_FALSE(scene.report().members[1].alive);
  CHECK_FALSE(scene.report().members[2].alive);
}

TEST_CASE("/status tells members, witnesses and voters that nobody has seen") {
  Scene scene;
  scene.c1.status = NodeStatus::kDead;
  NodeReport report = scene.report();
  CHECK(report.role == NodeRole::kReplica);
  CHECK(report.epoch == 4);
  CHECK(report.primary == "b1");
  CHECK(report.why.empty());
  REQUIRE(report.members.size() == 4);
  CHECK(report.members[0].id == "a1");
  CHECK(report.members[0].ready);
  CHECK(report.members[0].lag_bytes == 10);
  CHECK(report.members[1].role == NodeRole::kPrimary);
  CHECK(report.members[1].lag_bytes == 0);
  CHECK_FALSE(report.members[2].alive);
  CHECK_FALSE(report.members[2].ready);
  CHECK(report.members[3].id == "d1");
  CHECK(report.members[3].role == NodeRole::kUnknown);
  CHECK_FALSE(report.members[3].alive);
  REQUIRE(report.cluster);
  REQUIRE(report.cluster->witnesses.size() == 1);
  CHECK(report.cluster->witnesses[0].id == "w1");
  CHECK(report.cluster->sidecars == 1);
  CHECK(report.cluster->voters.size() == 5);
  // That the group has a primary does not say that this node has its part in it.
  scene.view.why = coded(WhyCode::kOther, "the Redis of a1 holds data of unknown origin");
  CHECK(scene.report().why == scene.view.why);
}

TEST_CASE("a primary whose lease is out does not call itself one") {
  Scene scene;
  scene.view = led_by("a1", 4);
  scene.view.leading = true;
  CHECK(scene.report().role == NodeRole::kPrimary);
  scene.view.leading = scene.view.leader_ready = false;
  scene.view.isolated = true;
  scene.view.why = coded(WhyCode::kOther, "2 of 3 voters do not answer");
  const NodeReport report = scene.report();
  CHECK(report.role == NodeRole::kReplica);
  CHECK_FALSE(report.primary);
  CHECK(report.isolated);
  CHECK(report.why.text() == "2 of 3 voters do not answer");
}

TEST_CASE("a replica may be read when it follows this epoch and is in sync") {
  GroupView view = led_by("b1", 4);
  LocalRedis local;
  local.alive = local.link_up = true;
  local.done = OrderKind::kFollow;
  local.done_epoch = 4;
  CHECK(is_readable(local, view));
  const auto broken = [&](auto change) {
    LocalRedis other = local;
    change(other);
    return is_readable(other, view);
  };
  CHECK_FALSE(broken([](LocalRedis& it) { it.alive = false; }));
  CHECK_FALSE(broken([](LocalRedis& it) { it.loading = true; }));
  CHECK_FALSE(broken([](LocalRedis& it) { it.link_up = false; }));
  CHECK_FALSE(broken([](LocalRedis& it) { it.done = OrderKind::kFence; }));
  CHECK_FALSE(broken([](LocalRedis& it) { it.done_epoch = 3; }));
}

}  // namespace azimuth::group_test
