// Azimuth on one machine of a cluster: its settings, key file and data_dir, and the process that
// comes and goes. All that the process does is the product's code (azimuth_process.h).
//
// Invariants: nothing happens in it while it is paused or gone. Its disk is all that survives its
// end. Owned by one simulation.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/config/record.h"
#include "health/leadership/leadership.h"
#include "health/operations/operations.h"
#include "proxy/peer/cluster_key.h"
#include "tests/sim/fake_redis.h"
#include "tests/sim/node_clock.h"
#include "tests/sim/os/disk.h"
#include "tests/sim/standstill.h"

namespace azimuth {
class Group;
class SealedDatagrams;
}  // namespace azimuth

namespace azimuth::sim {

class AzimuthProcess;
class World;

struct NodeSetup {
  std::string id, zone, region = "r";
  bool member = true;
  bool votes = true;
  bool sidecar() const { return !member && !votes; }
  std::uint32_t bootstrap_expect = 3;
  Duration lease = seconds(1);
  std::vector<std::string> prefer = {};
  std::optional<Durability> durability = {};  // as written for its listener
  InitialDurability initial_durability = InitialDurability::kNone;
};

class Node {
 public:
  Node(World& world, std::size_t index, NodeSetup setup, NodeClock clock);
  ~Node();

  // --- the process
  void start();
  enum class Crash : std::uint8_t { kProcess, kMachine };
  void crash(Crash how);
  // The steps of an orderly stop, as in proxy/control. A leader tries to hand over in the first.
  void prepare_to_stop();
  bool has_stepped_down() const { return !view().leading; }
  void depart();
  bool has_departed() const;
  void exit();
  void pause(Time until) { standstill_.stop(until); }
  // Only the control thread stands still, as when it waits for the disk.
  void keep_control_busy(Time until);
  // After so many more changes to the disk that its control thread waits for. 0: not at all.
  void crash_at_save(unsigned steps) { steps_to_crash_ = steps; }
  // Questions to and from it are lost.
  bool links_down = false;

  // --- its files
  // These three count from its next start on.
  void set_votes(bool votes) { setup_.votes = votes; }
  void set_lease(Duration lease) { setup_.lease = lease; }
  void set_initial_durability(InitialDurability initial) { setup_.initial_durability = initial; }
  // These two are read at once if it runs.
  void set_prefer(std::vector<std::string> places);
  void set_key(const ClusterKeys& key);
  // The old key has signed `token`, and this node has started without that key.
  bool lacks_key_of(std::string_view token) const;
  Disk& disk() { return disk_; }
  const Disk& disk() const { return disk_; }
  void set_files(const Disk::Files& files);
  void lose_power();
  // As its files say.
  const GroupState* on_disk() const { return saved_ ? &*saved_ : nullptr; }

  // --- what can be seen of it
  bool running() const { return group() != nullptr; }
  bool paused() const;
  std::uint64_t boot() const { return generation_; }
  Instant now() const;
  const NodeClock& clock() const { return clock_; }
  const NodeSetup& setup() const { return setup_; }
  const GroupView& view() const;
  const LocalRedis& facts() const;
  const GroupState* state() const;  // null: not running
  bool impaired() const;            // by the verdict that it gossips
  // As its workers would find.
  bool lease_holds(std::uint64_t epoch) const;
  // The last epoch that this process was seen to lead; 0: none.
  std::uint64_t led_epoch() const { return led_epoch_; }
  // This process of Redis is the one that was promoted here.
  bool promoted(const FakeRedis& redis) const;
  // The local Redis may answer reads before this instant.
  Instant reads_until() const;
  // How often its processes have asked for a read lease.
  std::uint64_t lease_questions() const { return lease_questions_; }
  // The cluster's values as it knows them. The node must run.
  const ClusterValues& values() const;
  config::RecordVersion values_version() const;
  // The settings of each of its threads; none if it does not run.
  std::vector<const Settings*> settings_in_use() const;
  // Where its tunnel leads; empty: nowhere yet.
  std::string tunnel_source() const;
  std::uint64_t tunnel_epoch() const;

  // --- operators
  // Runs `task` on its control thread: at once, or after its pause; never if it has ended by then.
  void tell(std::function<void(Group&)> task);
  // Runs `task` at once, even in a pause, so it must change nothing. The node must run.
  void look(const std::function<void(Group&)>& task) const;
  // The same for what one of its workers does after `delay`.
  void work_later(Time delay, std::function<void()> happen);
  using Answer = std::shared_ptr<std::optional<OperationResult>>;
  Answer ask(Wish::Kind kind, const std::string& node, std::optional<Duration> retry_for = {});
  // Asks once. Returns why not; empty: under way, or the node is paused.
  std::string switch_over(const std::string& to);

 private:
  Group* group() const;
  void read_files();
  void on_disk_step();
  void on_datagram(std::size_t to, std::string_view sealed);
  void end_process();

  World& world_;
  const std::size_t index_;
  NodeSetup setup_;
  NodeClock clock_;
  Standstill standstill_;
  Disk disk_;
  ClusterKeys key_;
  bool lacks_old_key_ = false;
  std::optional<GroupState> saved_;

  std::unique_ptr<Settings> settings_;
  std::unique_ptr<SealedDatagrams> opener_;  // of its datagrams, for the checker
  std::unique_ptr<AzimuthProcess> process_;
  std::uint64_t generation_ = 0, led_epoch_ = 0, lease_questions_ = 0;
  unsigned steps_to_crash_ = 0;
  bool departs_ = false;
};

// The state that these files of a data_dir hold.
std::optional<GroupState> state_in(const Disk::Files& files);

}  // namespace azimuth::sim
