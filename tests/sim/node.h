// One azimuth process: the real gossip, leadership and pilot, with the simulator's world in place
// of sockets, timers and files. What proxy/group does, it does, in the same order: save, send,
// order.
//
// Invariants: nothing happens in it while it is paused or gone; its files are all that survives
// its end; a crash may fall between saving and sending. Owned by one simulation.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/settings.h"
#include "health/config/cluster_config.h"
#include "health/gossip/gossip.h"
#include "health/leadership/leadership.h"
#include "health/redis/redis_pilot.h"
#include "proxy/group/replication/announcer.h"
#include "tests/sim/node_clock.h"
#include "tests/sim/redis_server.h"
#include "tests/sim/standstill.h"

namespace azimuth::sim {

class World;

struct NodeSetup {
  std::string id, zone, region = "r";
  bool member = true;
  bool votes = true;
  bool sidecar() const { return !member && !votes; }
  std::uint32_t bootstrap_expect = 3;
  Duration lease = seconds(1);
};

// A client's write on its way.
struct WriteRequest {
  WriteId id = 0;
  bool quorum = false;
  std::uint64_t bytes = 0;
  std::size_t origin = 0;  // the node that the client is connected to
  Time give_up = 0;
  // The process of `origin` that took it, and the replicas that this one asks for in WAIT, as the
  // leader has told it; none: it is told on the way.
  std::uint64_t boot = 0;
  std::optional<std::size_t> asked;
};

class Node {
 public:
  Node(World& world, std::size_t index, NodeSetup setup, NodeClock clock);
  ~Node();

  void start();
  // From its next start on.
  void set_votes(bool votes) { setup_.votes = votes; }
  void set_lease(Duration lease) { setup_.lease = lease; }
  enum class Crash : std::uint8_t { kProcess, kMachine };
  void crash(Crash how);
  // The steps of an orderly stop, as in proxy/control. A leader tries to hand over in the first.
  void prepare_to_stop();
  bool has_stepped_down() const { return !view().leading; }
  void depart();
  bool has_departed() const;
  void exit();
  void pause(Time until);
  // At the next save of its state: before it is on the disk, between its two files, or right after.
  enum class CrashAtSave : std::uint8_t { kNo, kBefore, kBetween, kAfter };
  void crash_at_save(CrashAtSave when) { crash_at_save_ = when; }
  void fill_disk(bool full) { disk_full_ = full; }
  void cut_links(bool down) { links_down_ = down; }
  void lose_disk() {
    files_ = {};
    config_file_.clear();
    config_synced_bytes_ = 0;
  }
  // Its data_dir, but for the file of users.
  struct Files {
    std::string state_text, members_text;
    std::optional<GroupState> state;  // the same, read
    std::optional<AofMark> aof_mark;
  };
  const Files& files() const { return files_; }
  void set_files(Files files) { files_ = std::move(files); }
  // A power failure takes some of what was appended to the file of users and not synced.
  void lose_unsynced_config();
  void restart_clock(NodeClock clock) { clock_ = clock; }

  bool running() const { return process_ != nullptr; }
  Time resumes() const { return standstill_.resumes(); }
  Instant now() const;
  const NodeSetup& setup() const { return setup_; }
  // Whose copies count for a quorum here; while it runs.
  const std::vector<std::string>& counted() const;
  const GroupView& view() const;
  const LocalRedis& facts() const;
  const GroupState* state() const;  // null: not running
  const GroupState* on_disk() const { return files_.state ? &*files_.state : nullptr; }
  unsigned local_health() const;
  bool lease_holds(std::uint64_t epoch) const;
  // Where its tunnel leads, once it does; empty: nowhere yet.
  const std::string& tunnel_source() const;
  std::uint64_t tunnel_epoch() const;  // of which it is
  // Its Redis follows that epoch, and feeds others; `anew`: takes one more of them.
  bool feeds(std::uint64_t epoch, bool anew) const;
  // 0: no such port is open here.
  std::uint64_t tunnel_epoch(std::uint16_t port) const;

  // On a worker's thread, unless the process is gone by then; later while it is paused.
  void work_later(Time delay, std::function<void()> happen);
  std::uint64_t boot() const { return generation_; }
  // This process of Redis is the one that was promoted here.
  bool promoted(const FakeRedis& redis) const;

  void on_gossip(const std::string& from, const std::string& bytes);
  void on_group_message(const std::string& from, const std::string& bytes);
  void on_tap_bytes(std::uint64_t offset);
  void on_tap_end();
  void on_redis_gone();
  // The primary of that epoch begins to feed its Redis.
  void on_synced(std::uint64_t epoch);
  std::string switch_over(const std::string& to);  // why not; empty: under way
  std::string force(const std::string& node);
  void change_members(const Wish& wish);  // the answer goes to the world's Members

  // A write that this node has from a client, or (with the epoch that was aimed at) from another.
  void write(const WriteRequest& request);
  void on_forwarded(const WriteRequest& request, std::uint64_t epoch);

  // Users and settings, where the plan changes them. `take` is not called if the process ends.
  using TakeVerdict = std::function<void(const config::Verdict&)>;
  void ask_config(config::Request request, Duration within, TakeVerdict take);
  const config::ClusterConfig* cluster_config() const;  // null: not running
  // As its workers were last told: the local Redis may answer reads before this instant.
  Instant reads_until() const;

 private:
  struct Process;
  struct Keeper;

  Settings worker_settings();
  void connect_workers();
  Announcer::Hooks announcer_hooks();
  void publish_lease();
  void later(Time delay, std::function<void()> happen);
  void turn(std::uint64_t generation, const std::function<void()>& happen);
  void pump();
  bool feed_leadership();
  void feed_record();
  bool carry_out_leadership();
  bool save(const GroupState& state);
  void save_aof_mark();
  bool carry_out_pilot();
  bool carry_out_gossip();
  void hear_leaders();
  void publish();
  void arm();
  void tick();

  void connect_pilot();
  void send_command(const std::vector<std::string>& command);
  void mind_tap();
  void attach_tap();
  void ack_tap();
  void mind_tunnel();
  void mind_source();
  // Its Redis still holds what it has applied of this epoch, as in proxy/group/redis/member_redis.h.
  bool holds_detached() const;

  void start_config();
  void tell_config(std::function<void(Keeper&)> happen);
  void share_view();
  bool carry_out_config();
  Outcome save_config(const config::Save& save);
  void ask_node(const config::Outbox::Send& question);
  void connect_config();
  void disconnect_config();
  void send_to_redis(const std::vector<config::Command>& commands);

  std::string wish(const std::function<Outcome(Leadership&, Instant)>& ask);

  void execute(const WriteRequest& request, std::uint64_t epoch);
  void on_executed(const WriteRequest& request, std::uint64_t epoch, WriteResult result);
  // WAIT at the leader, and the answer on its way back to who asked.
  struct Awaited {
    WriteRequest request;
    std::size_t leader = 0;
    std::uint64_t epoch = 0, reign = 0, offset = 0;
    std::size_t replicas = 0;  // that have it by now
  };
  void await_copies(const Awaited& awaited);
  // The same by what voters have told of their taps, and nobody has asked Redis for.
  void await_safe(const Awaited& awaited);
  void look_at_safe();
  void send(const std::string& to, const GroupMessage& message);
  void on_copied(const Awaited& awaited, std::size_t needed);
  std::size_t quorum_by_own_view() const;
  void retry(const WriteRequest& request);
  void mind_drain();

  World& world_;
  std::size_t index_;
  NodeSetup setup_;
  NodeClock clock_;
  std::unique_ptr<Process> process_;
  std::uint64_t generation_ = 0;
  Standstill standstill_;
  Files files_;
  std::string config_file_;  // users and settings
  std::size_t config_synced_bytes_ = 0;
  bool disk_full_ = false;
  bool links_down_ = false;
  CrashAtSave crash_at_save_ = CrashAtSave::kNo;
};

}  // namespace azimuth::sim
