// This node's part in its cluster. Group feeds input to the state machines in health/, and carries
// out their decisions. The machines are gossip, leadership, back-pressure and RedisPilot.
//
//   datagrams, Redis's state, time, operators' requests -> machines
//   machines -> saved state, messages to other nodes, Redis commands, topologies for the workers
//
// Invariants:
// - An election's state is on disk before any message, Redis command or lease depends on it.
// - A node can lose its right to vote (participation.h). It then sends no leadership messages,
//   makes its Redis refuse writes, and drops its lease (I1 and I2 in session/invariants.md).
// - The workers get a lease before they get the topology that needs it.
// Owned by the control thread. Destroy this object after close(), once the loop has ended.
//
// Large because this class owns all the state machines, and the objects that do their I/O.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <string_view>

#include "conf/result.h"
#include "conf/settings.h"
#include "health/gossip/gossip.h"
#include "health/leadership/leadership.h"
#include "health/leadership/save_barrier.h"
#include "health/operations/operations.h"
#include "health/operations/power_cut.h"
#include "health/operations/setup_exchange.h"
#include "health/replication/back_pressure.h"
#include "proxy/base/applied.h"
#include "proxy/base/directory.h"
#include "proxy/base/lease.h"
#include "proxy/group/config/config_keeper.h"
#include "proxy/group/data_dir/stale_mark.h"
#include "proxy/group/history/history_keeper.h"
#include "proxy/group/history/quorum_only_keeper.h"
#include "proxy/group/key/key_change.h"
#include "proxy/group/leave/leave_driver.h"
#include "proxy/group/membership.h"
#include "proxy/group/merge/merges.h"
#include "proxy/group/network/gossip_log.h"
#include "proxy/group/network/messenger.h"
#include "proxy/group/network/path_probes.h"
#include "proxy/group/network/port_watch.h"
#include "proxy/group/network/reach_watch.h"
#include "proxy/group/network/seeds.h"
#include "proxy/group/participation.h"
#include "proxy/group/redis/member_redis.h"
#include "proxy/group/replication/checkpoint_writer.h"
#include "proxy/group/replication/copies.h"
#include "proxy/group/replication/proofs.h"
#include "proxy/group/replication/read_lease_keeper.h"
#include "proxy/group/scale/stateful_set.h"
#include "proxy/group/sidecar.h"
#include "proxy/group/status/report.h"
#include "proxy/group/takeover/takeover_driver.h"
#include "proxy/group/topology_of.h"
#include "proxy/group/turn_runner.h"
#include "router/topology.h"

namespace azimuth {

// Logs an operator's request, and wraps `answer` so that a failure is logged too.
Operations::Answer logged_wish(const Wish& wish, Operations::Answer answer);
// Returns an operation's state as /status shows it. `result` is empty while the operation runs.
std::string progress_text(const std::optional<OperationResult>& result);

class Group {
 public:
  struct Hooks {
    std::function<void(const std::shared_ptr<const Topology>&)> on_topology;
    // The result of describe() has changed.
    std::function<void()> on_news;
    // On the leader: how long to delay each write, because a replica is lagging.
    std::function<void(std::uint32_t delay_us)> on_write_delay;
    // Whether the local replica may get its writes in batches. Also called if that is unchanged.
    std::function<void(bool allowed)> allow_batches = [](bool) {};
    // See TunnelBatch::lets_tap_batch().
    std::function<bool(std::uint64_t now_ms)> lets_tap_batch = [](std::uint64_t) { return true; };
    // On the leader: the nodes that should get their full copy from a nearer member instead.
    std::function<void(const std::set<std::string>& nodes)> on_elsewhere;
    // Opens the tunnel port for `epoch` and closes all others (0: all). Reply by on_tunnel_port().
    std::function<void(std::uint64_t epoch)> want_tunnel;
    // Points the replication tunnel (proxy/peer/tunnel.h) at `node`. The tunnel then accepts a full
    // sync only with the replication id `replid`. The hook must confirm with on_tunnel_source().
    MemberRedis::SetTunnelSource set_tunnel_source;
    // On the leader: the nodes whose Redis is too old to load a copy of this one.
    std::function<void(const std::set<std::string>& nodes)> on_too_old;
    // The local Redis is now a different server or version.
    std::function<void(const ServerRelease& release)> on_release;
    Merges::PipeToPrimary pipe_to_primary = {};
    ConfigKeeper::Hooks config = {};
    Proofs::Take on_proof = [](Instant, Position) {};
    // Called when the primary's node announces its replication offset (replication/proofs.h).
    std::function<void(Position)> on_announced = [](Position) {};
    // Called when periodic work can share a wake-up (health/base/beat.h).
    std::function<void(Instant now)> on_beat = [](Instant) {};
    // The reads that wait for this member's read lease can go on.
    std::function<void()> on_read_lease = [] {};
    // A node has answered a ping, or has died.
    std::function<void(const std::string& node, const PingRecord&)> on_pinged = {};
    // The boot ids of all processes that gossip refuses for their release. They must get no link.
    std::function<void(const std::set<std::uint64_t>& boots)> on_refused = [](const auto&) {};
  };

  Group(uv_loop_t* loop, const Settings& settings, Membership membership, Lease& lease,
        Applied& applied, Hooks hooks, Instant now);

  // Binds the UDP address, and reads the cluster's users and settings. An error means that the node
  // cannot start.
  Outcome open();
  void start(const TlsContexts& tls);
  std::vector<PeerNode> peers() const { return living_peers(sight()); }
  // Has gossip try these numeric addresses besides cluster.seeds. No advice or probe names them.
  void set_further_seeds(std::vector<std::string> addresses);
  // Pings a node out of turn; see Hooks::on_pinged.
  void ping(const std::string& node);
  // Gossips this node's client addresses (`own`), and returns those of the other live nodes.
  std::vector<DirectoryEntry> exchange_listings(const DirectoryEntry& own);
  // The tunnel port requested by `want_tunnel` is listening.
  void on_tunnel_port(std::uint64_t epoch, std::uint16_t port);
  // Confirms Hooks::set_tunnel_source: the tunnel of `epoch` now connects only to `node`.
  void on_tunnel_source(std::uint64_t epoch, const std::string& node);
  // Sets whether the local Redis is queued at its source for a full copy.
  void set_waits(bool waits);
  // Reports how a full copy to the local Redis goes.
  void on_copy(CopyStep step);
  // Reports that the Redis of `node` has asked the local Redis for a full sync.
  void on_copy_wanted(const std::string& node);
  // Takes reports of the copies and backups that this node sends, which delay its probes.
  impairment::OwnTransfers& own_transfers() { return probes_.transfers(); }
  // The other members that have no vote and want none.
  std::set<std::string> readers() const;
  CopyPartners copy_partners() const;
  // See RedisPilot::delay_fork().
  void delay_fork(bool wanted);
  // Whether this node leads, and too few voters are in sync for a `quorum` write.
  bool is_short_of_replicas() const;
  // Asks the voters to report their offsets at once, because `quorum` writes are waiting here.
  void await_copies();
  // Opens the AsyncGate as soon as it may, because a write from `node` waits there.
  void on_async_wanted(std::uint64_t epoch, const std::string& node);
  // Obtains a read lease and renews it for a while, because reads at the local replica need one.
  void want_read_lease() { read_leases_.want(); }
  // See RedisPilot::expect_aof(). Call it before start().
  void expect_aof() { redis_.expect_aof(); }
  // See MemberRedis::note_changed_files(). Call it before start().
  void note_changed_files() { redis_.note_changed_files(); }
  // Call when a read at the replica has paused the batches (proxy/peer/tunnel_batch.h).
  void end_tap_batch();
  // Call during a hand-over (the topology says `holding`) once no worker has a write in flight.
  void on_drained();
  // The switchover is waiting for a request of `client`; empty: of no client.
  void set_busy_client(std::string client) { leadership_.set_busy_client(std::move(client)); }
  void on_direct_clients(DirectClients found);
  // Applies the settings that can change without a restart.
  void apply(const Settings& settings);
  // Whether a restart with `wanted` might change the number of members needed to found the cluster.
  // Always false once the cluster exists. `wanted.cluster` must be set.
  bool would_found_otherwise(const Settings& wanted) const;

  // The functions below start operations (health/operations/operations.h). Each `answer` is called
  // exactly once, possibly before the function returns.
  //
  // ask() starts an operator's request. The kind of `wish` must not be kRestore or kAwaitMove.
  // A switchover may name a node, a zone or a region. If the primary is already there, it stays.
  // A refused request is retried for `retry_for`. The default depends on the kind of request.
  void ask(Wish wish, const Operations::Answer& answer, std::optional<Duration> retry_for = {});
  // Starts a switchover to any other member. Unlike ask(), this does not log the request.
  void step_down(Operations::Answer answer, std::optional<Duration> retry_for = {});
  // Starts a takeover: stops copying the external Redis ([source]), and creates the cluster.
  void take_over(const TakeoverTerms& terms, const Operations::Answer& answer);
  // Reserves the local Redis for loading a backup. It retries begin_restore() for a limited time.
  void reserve_for_restore(Operations::Answer answer);
  // Asks the primary to dissolve the cluster. The request is repeated until the primary says yes or
  // no. A timeout or cancel() also ends it.
  void leave_cluster(const leave::Question& wish, Operations::Answer answer);
  void cancel(std::uint64_t id) { operations_.cancel(id); }

  // The steps of a restore, as in health/leadership/leadership.h.
  Outcome begin_restore();
  void commit_restore(const std::string& replid);
  void end_restore();
  RestoreProgress restore_progress() const;
  const GroupView& view() const { return published_; }
  const GroupState& state() const { return barrier_.state(); }
  bool is_voter() const { return published_.electorate.has(gossip_.self().id); }
  // True if this node is the primary or is being promoted. False after `azimuth leave`.
  bool leading() const { return published_.leading && !has_left(); }

  // Passes a question of `azimuth leave` to the primary's node. `take` is called once.
  void ask_to_leave(const leave::Question& wish, const LeaveDriver::TakeAnswer& take);
  // Answers another node's question about the shared configuration or about `azimuth leave`.
  std::string answer(std::string_view question);
  bool after_leave() const { return participation_.after_leave(); }

  // Call before a shutdown. If it returns true, delay the shutdown until `go_on` is called.
  bool delay_stop(std::function<void()> go_on);
  // Announces that this node is shutting down, so that no leader hands over to it.
  void prepare_to_stop();
  // Returns true if another node could become the primary, now or after catching up.
  bool has_successor() const;
  // Tells the other nodes that this node is gone. Also starts to undo this node's changes to Redis.
  // has_stopped() returns true once they are undone.
  void stop();
  bool has_stopped() const;
  // Idempotent.
  void close();

  const ServerRelease& redis_release() const { return redis_.reported_facts().release; }
  // How the local Redis introduces itself to its primary: "host port".
  std::string announced() const;
  const std::shared_ptr<const Topology>& topology() const { return topology_; }
  Messenger& messenger() { return messenger_; }
  const StateFile& data_dir() const { return *membership_.file; }
  KeyChange& keys() { return keys_; }
  ConfigKeeper& config() { return config_; }
  const history::Report& history_report() const { return *history_.report(); }
  // Tells the other nodes this node's setup, if it has changed. Call at least once a second.
  void share_setup(NodeSetup own);
  // The setups of the living nodes, this one included. A sidecar knows no other sidecar's.
  const NodeSetups& setups() const { return *setups_.setups(); }
  // Null before start(), and on a node without a Redis.
  const RedisPilot* pilot() const;
  void describe(NodeReport& report) const;
  // Call once a second; see reach_watch.h.
  void try_nodes(const std::shared_ptr<const LinkCertificates>& certificates);
  Findings findings() const;
  // Returns an empty string if the node can serve clients.
  Reasons why_not_ready() const;

 private:
  GroupSight sight() const;
  // A sidecar has neither a Redis nor a vote.
  bool is_sidecar() const { return !gossip_.self().takes_part(); }
  bool has_say() const { return participation_.has_say(); }

  // One round of a turn (turn_runner.h), followed by its steps in order.
  void run_round(Instant now);
  void share_facts(Instant now);
  void share_condition(Instant now, NodeRecord& record);
  std::uint16_t held_port() const;
  void take_gossip(Instant now);
  void take_leadership(Instant now);
  void beat(Instant now);
  void poll_in_beat(Instant now);
  void set_lease();
  void share_view();
  void order(Instant now, const RedisOrder& wanted);
  void route_tunnel();
  void publish(Instant now);
  bool leads_steadily() const {
    return leading() && published_.leader_ready && !published_.handing_over;
  }
  void apply_back_pressure(Instant now);

  void on_tick();
  Instant next_wakeup(Instant now) const;

  // group_wishes.cpp
  std::string member_at(const std::string& place) const;
  std::string conflict(OperationKind kind) const;
  std::string why_not_pursued(const Wish& wish) const;
  void pursue(Wish wish, Operations::Answer answer, std::optional<Duration> retry_for = {});
  std::string send_wish(const Wish& wish);

  // Defined in scale/stateful_set.cpp.
  void count_pods(Instant now);
  void scale(Instant now);
  bool is_only_pod() const;
  std::string why_not_counted() const;

  void keep_history(Instant now);  // history/group_history.cpp

  // group_leave.cpp
  bool has_left() const { return leave_.machine().has_left(); }
  bool is_pledged() const;
  leave::Answer answer_leave(const leave::Question& question);
  std::string why_not_leave() const;
  leave::Sight leave_sight() const;
  void take_leave(Instant now);
  void follow_leave();
  GroupView view_after_leaving() const;
  void share_leaving(NodeRecord& record) const;
  void describe_leaving(NodeReport& report) const;

  // group_mail.cpp
  Announcer::Hooks announcer_hooks(const Settings& settings);
  ReadLeaseKeeper::Hooks read_lease_hooks();
  void start_redis(const TlsContexts& tls);
  void on_envelope(Instant now, std::string_view from, const Envelope& envelope);
  LocalRedis facts_to_share(Instant now);
  bool may_leave_bad_disk(Instant now);
  // Returns true if a turn should follow.
  bool on_message(Instant now, std::string_view from, const Envelope& envelope);
  void on_applied(std::string_view replid, std::uint64_t offset, std::string_view bytes);
  void on_quorum_awaited(Instant now);
  void announce();
  void catch_up();
  bool is_offset_awaited(Instant now) const;
  void decide_batches(Instant now);
  void on_gossip_event(Instant now, const GossipOutbox::Event& event);
  void watch_ports(Instant now);
  void pass_seeds();
  void pass_refused(Instant now);

  std::uint64_t random() { return random_(); }

  Membership membership_;
  Lease& lease_;
  Applied& applied_;
  Hooks hooks_;
  std::mt19937_64 random_;
  TurnRunner turns_;

  // The state machines of health/, which make the decisions.
  Gossip gossip_;
  Leadership leadership_;
  SaveBarrier barrier_;  // has the view and the state of leadership_ that may be acted on
  BackPressure back_pressure_;
  Operations operations_;
  QuorumUse quorum_use_;
  SetupExchange setups_{gossip_.self().id, membership_.boot};

  // The components that feed input to the state machines and carry out their decisions.
  Participation participation_;
  StaleMark stale_mark_;
  Messenger messenger_;
  KeyChange keys_;
  GossipLog gossip_log_;
  PortWatch ports_;
  PathProbes probes_;
  ReachWatch reach_;
  MemberRedis redis_;
  Sidecar sidecar_;
  Seeds seeds_;
  std::vector<std::string> further_seeds_;
  CheckpointWriter checkpoints_;
  Copies copies_;
  Proofs proofs_;
  ReadLeaseKeeper read_leases_;
  Announcer announcer_;
  Timer announcer_timer_;
  bool announces_late_ = false;  // see announce()
  Merges merges_;
  HistoryKeeper history_;
  QuorumOnlyKeeper quorum_only_;
  ConfigKeeper config_;
  LeaveDriver leave_;
  TakeoverDriver takeover_;
  std::unique_ptr<StatefulSet> stateful_set_;  // null unless this node is a StatefulSet's pod
  // Shutdown has begun. has_say() is unaffected, so a primary can still switch over.
  bool will_stop_ = false;

  // What was last published through the hooks, which are called only for changes.
  GroupView published_;  // leadership's view, except that a node without a say never leads
  std::shared_ptr<const Topology> topology_;
  bool topology_stale_ = false;
  bool abstained_ = false;     // takeover_.delays_ballot(), as leadership_ last saw it
  bool peers_changed_ = true;  // gossip has a change that config_ has yet to see
  std::uint32_t write_delay_us_ = 0;
  struct {
    std::set<std::string> elsewhere, too_old;
    std::vector<std::string> refused;  // the members and witnesses among Gossip::refused()
  } nodes_;

  struct {
    Instant ask_at{};
    std::set<std::string> voters;  // the voters that can save an election's state to disk
  } savers_;

  // For /status: the progress of the last switchover, and of the last member or region change.
  std::string last_switchover_, last_change_;
};

}  // namespace azimuth
