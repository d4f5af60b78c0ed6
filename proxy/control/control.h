// The control thread: signals, reloads, the watch over the local Redis, this node's part in its
// group, and the admin pages. It sends its decisions to the workers' mailboxes. No client traffic
// passes through it.
//
// Invariants: it runs on the main thread and never waits for a worker. Workers never wait for it
// either: they read its status from a StatusBoard. A reload is applied whole or not at all. SIGTERM
// and SIGINT start the sequence in shutdown.h, at the end of which run() returns.
//
// Large because it owns every part that runs on its loop; each part keeps its own state.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"
#include "health/base/beat.h"
#include "proxy/backup/jobs.h"
#include "proxy/base/mailbox.h"
#include "proxy/control/admin/admin_server.h"
#include "proxy/control/admin/status.h"
#include "proxy/control/admin/status_board.h"
#include "proxy/control/front_door.h"
#include "proxy/control/group_wiring.h"
#include "proxy/control/redis/aof_watch.h"
#include "proxy/control/redis/redis_watch.h"
#include "proxy/control/redis/supervision.h"
#include "proxy/control/reload/certificate_watch.h"
#include "proxy/control/reload/edit_watch.h"
#include "proxy/control/reload/file_watch.h"
#include "proxy/control/reload/listener_secrets.h"
#include "proxy/control/reload/password_trial.h"
#include "proxy/control/run.h"
#include "proxy/control/saved_addresses.h"
#include "proxy/control/shutdown.h"
#include "proxy/control/system/memory.h"
#include "proxy/control/worker_pulses.h"
#include "proxy/group/follow/followed.h"
#include "proxy/live/site.h"
#include "proxy/net/socket.h"
#include "router/topology.h"

namespace azimuth {

struct Process;
class Worker;

class Control {
 public:
  // Installs its callbacks in `process`, whose workers need not exist yet. `listening` lists the
  // client endpoints as bound. `membership` is set if the node is in a cluster.
  Control(Process& process, const RunOptions& options, std::shared_ptr<const Settings> settings,
          std::vector<std::string> listening, std::optional<Membership> membership);
  ~Control();
  Control(const Control&) = delete;
  Control& operator=(const Control&) = delete;

  // The topology that the workers start with.
  const std::shared_ptr<const Topology>& topology() const { return topology_; }
  // The settings that the workers start with. They have the cluster's values after open().
  const std::shared_ptr<const Settings>& settings() const { return settings_; }
  // Starts handling signals and opens the admin address. An error means that the node cannot start.
  Outcome open();
  // Takes charge of a Redis that has started, and must outlive this object. Call before the
  // workers start.
  void supervise(SupervisedRedis& redis);
  // Returns when every worker has ended. `redis`: the address that the workers were given.
  void run(const SocketAddress& redis);
  // Reports that a worker's loop has ended. Thread-safe.
  void worker_ended(size_t index);

 private:
  void on_tick();
  void on_beat(Instant now);
  void on_signal(int number);

  void start_watch(const SocketAddress& redis);
  void on_redis_event(const RedisEvent& event);
  void name_single_redis();
  void on_redis_address(const SocketAddress& address);
  void watch_machine();

  void make_group(Membership membership);
  void set_topology(const std::shared_ptr<const Topology>& topology);
  void make_following();
  void on_followed(const std::shared_ptr<const Topology>& topology);
  void follow_name();
  // What the watch is for: the local Redis, or a followed primary. Nothing if there is neither.
  std::optional<RedisSettings> watched_redis() const;

  void drain(int number);
  void step_down();
  void drain_workers();
  void check_drain();
  void depart();
  void finish();

  // control_requests.cpp
  void ask(const Wish& wish, const Operations::Answer& answer);
  void take_over(std::string_view query, const Operations::Answer& answer);
  void align(const Operations::Answer& answer);
  void change_values(config::ValuesChange change, const Operations::Answer& answer);
  AdminResponse config_page() const;
  std::optional<AdminResponse> admin_action(std::string_view path, std::string_view query);
  std::optional<backup::Way> way_to(const Member* member);
  backup::Surroundings surroundings();

  // control_join.cpp
  // Takes the questions of `azimuth join` from those that `wiring_` answers.
  void serve_join();
  std::string answer_join(std::string_view bytes) const;

  // control_reload.cpp
  void reload();
  // Puts in force what needs no restart, after SIGHUP or a new password file. Returns the changes
  // that need one.
  std::vector<SettingChange> apply(const Settings& wanted);
  // The same for settings that have the password to use, which the cluster may have changed.
  std::vector<SettingChange> put_in_force(Settings wanted);
  // Makes `settings` those of the control thread.
  void use_settings(std::shared_ptr<const Settings> settings);
  void on_in_force(const std::shared_ptr<const Settings>& settings);
  // Returns the hold timeout that `settings` ask for, which may depend on the followed Sentinels.
  uint32_t hold_ms_for(const Settings& settings) const;
  void set_certificates(std::shared_ptr<const LinkCertificates> certificates);
  void watch_secrets();
  // These two return why the files are refused; empty: they are in use.
  std::string read_tls_files(const WatchedSecret& secret);
  std::string read_peer_files();
  void read_key_file();
  void read_users();
  void read_password();
  void try_password();
  Settings with_supervised_login(Settings wanted);
  void use_password(const std::string& password);
  void start_listener_secrets();
  void on_listener_secret(size_t listener, const ListenerSecret& secret);
  void on_secret_judged(size_t listener, uint32_t number, const std::string& refusal);
  // Gives azimuth's own connections the first listener's login, if `wanted` has none for them.
  Settings with_lent_login(Settings wanted);
  void try_lent_secret();
  void use_lent_secret();

  // control_status.cpp
  AdminResponse admin_response(std::string_view path);
  bool may_operate(std::string_view authorization);
  NodeReport node_status();
  NodeReport status_without_secrets();
  Findings findings() const;
  void gather_findings();
  std::vector<std::string> keys_awaiting_restart() const;
  void share_setup();
  void refresh_board();
  std::vector<const WorkerMetrics*> metrics() const;
  void append_links(ClusterReport& report) const;
  Reasons why_not_ready() const;
  std::string trouble_with_login() const;
  std::string trouble_with_mode() const;
  std::string why_not_forwarding() const;
  void take_pulses();

  Process& process_;
  const RunOptions options_;
  Settings own_;  // from the file, flags and environment, without what awaits a restart
  std::shared_ptr<const Settings> settings_;   // the same with the cluster's values
  std::shared_ptr<const Settings> in_force_;   // the latest `settings_` that all workers use
  std::vector<SettingChange> awaits_restart_;  // as of the last reload
  std::shared_ptr<const Topology> topology_;

  uv_loop_t loop_;
  Timer tick_, drain_tick_, departure_;
  Periodic ticks_;  // when tick_ is due
  uv_signal_t signals_[3];
  Mailbox<> mailbox_;
  std::unique_ptr<AdminServer> admin_;
  AofWatch aof_;
  std::unique_ptr<RedisWatch> watch_;
  std::unique_ptr<MovingRedis> moving_;  // null unless a single Redis is known by a host name
  SocketAddress redis_address_;          // as last sent to the workers
  // For /status: if Redis is down but its port is open on another local address, that address.
  std::string redis_listens_at_;
  std::unique_ptr<GroupWiring> wiring_;        // null without a cluster
  Group* group_ = nullptr;                     // owned by wiring_
  std::unique_ptr<SavedAddresses> addresses_;  // null if wiring_ is, and in a StatefulSet
  std::unique_ptr<Followed> following_;        // null without [follow] or [shards]
  SupervisedRedis* supervised_ = nullptr;      // null without redis.command
  std::unique_ptr<Supervision> supervision_;   // null if supervised_ is
  CertificateWatch certificates_;
  FileWatch files_;
  EditWatch edits_;
  std::string file_password_;                      // as last given to apply(), or at the start
  std::unique_ptr<PasswordTrial> password_trial_;  // null unless the file has a new password
  ListenerSecrets listener_secrets_;
  struct {
    size_t listener = 0;    // the first that logs in
    std::string secret;     // empty: it has had none yet
    ListenerSecret newest;  // on trial, unless it is `secret`
    bool used = false;      // as azimuth's own
  } lent_;
  WorkerPulses pulses_;
  FreeMemory free_memory_;
  Shutdown shutdown_;
  std::unique_ptr<live::Site> site_;  // null if there is neither an admin listener nor a cluster
  // The results of the latest admin POSTs, by serial number. A result is nullopt until it is known.
  std::map<std::uint64_t, std::optional<OperationResult>> wishes_;
  std::string aligned_;         // ClusterReport::aligned
  std::string values_remarks_;  // ConfigSight::remarks
  bool starting_ = true;        // NodeReport::starting; once false, it stays false
  StatusBoard board_;
  FrontDoor front_door_;
};

}  // namespace azimuth
