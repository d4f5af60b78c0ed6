// Carries out the decisions of health/config about the cluster's users and settings. ConfigKeeper
// sends commands to the local Redis, writes the file `cluster.config`, and talks to other nodes.
//
// Invariants: a change is saved to disk before any datagram reports it. Likewise, this replica's
// permission to serve reads is published to the workers before any datagram reports it (I12). Owned
// by the control thread. Call close() before destroying it.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <random>
#include <string>

#include "conf/settings.h"
#include "health/config/cluster_config.h"
#include "proxy/base/lease.h"
#include "proxy/group/data_dir/background_save.h"
#include "proxy/group/data_dir/state_file.h"
#include "proxy/group/key/key_change.h"
#include "proxy/group/network/messenger.h"
#include "proxy/group/redis/member_redis.h"
#include "proxy/group/redis/redis_client.h"
#include "proxy/group/turn_runner.h"
#include "proxy/peer/peer_node.h"

namespace azimuth {

// Parses the replies to config::startup_questions(), which show how a Redis was started.
config::Startup startup_in(const std::vector<ParsedReply>& replies);

class ConfigKeeper {
 public:
  using TakeAnswer = std::function<void(const std::string& bytes)>;
  using TakeVerdict = std::function<void(const config::Verdict&)>;
  struct Hooks {
    // Sends `question` to `node` over TCP. `take` runs later on this thread, and gets the answer,
    // or an empty string on failure.
    std::function<void(PeerNode node, std::string question, TakeAnswer take)> ask;
    // Called after users or settings have been changed in the local Redis.
    std::function<void()> on_applied;
    // Called when the password of azimuth's own Redis user has changed.
    std::function<void(const std::string& password)> on_password;
    // Called when standing() has changed.
    std::function<void()> on_news = {};
    // Called when values() has changed, and after start() if cluster.config has values. Each call
    // must be answered with on_in_force().
    std::function<void()> on_values = {};
    // Called at the leader, at most once for each change of values, when a majority has saved it.
    std::function<void(const config::ValuesChange&)> on_values_set = {};
  };

  // All references must outlive this object.
  ConfigKeeper(uv_loop_t* loop, const Settings& settings, const StateFile& file, KeyChange& keys,
               Messenger& messenger, MemberRedis& redis, Lease& lease, Hooks hooks);

  // Reads cluster.config. On an error the node cannot start, and no other method may be used.
  Outcome open();
  // Call after the local Redis's RedisControl has started.
  void start();
  void close();

  // Call in each Group::run_round(). `state` is the node's saved state. `peers_changed` says
  // whether gossip's records have changed since the last call.
  void on_group(const GroupView& view, const GroupState& state, bool peers_changed);
  void on_beat(Instant now);  // see health/base/beat.h
  void on_datagram(Instant now, const Envelope& envelope);
  std::string answer(std::string_view question);
  // Submits `request`, and calls `take` once with the result, unless the node stops first. The
  // timeout is `within`. That timeout is extended by three times the longest lease if the request
  // commits a client's change, or aligns the members' settings. A change of values gets 3 s more.
  void request(config::Request request, Duration within, TakeVerdict take);
  // Takes cluster.initial_durability from `settings`. Call between open() and start(), and after
  // each reload.
  void set_settings(const Settings& settings);
  // Call once all workers use the values of this values_version(). Until then the local Redis is
  // not promoted, and the node does not confirm the change.
  void on_in_force(config::RecordVersion version);
  // Sets azimuth's own login from the settings, and returns the password to log in with.
  std::string set_login(const RedisSettings& redis);
  // Sets the user definitions that were read from the files in cluster.users_dir.
  void set_user_files(const config::Folder& folder);
  // Sets the ACL users that a migration from an external Redis has yet to add to the cluster's
  // configuration.
  void set_owed_users(std::vector<config::Name> users) {
    machine_->set_owed_users(std::move(users));
  }
  // See LocalConfig::learn_edits_from(). Call before start().
  void learn_edits_from(config::LocalConfig::TakeAdded take) {
    machine_->redis().learn_edits_from(std::move(take));
  }
  // Records the start-up configuration of the local Redis, such as its modules.
  void set_startup(config::Startup startup) { machine_->set_startup(std::move(startup)); }
  const config::Startup& startup() const { return machine_->startup(); }
  // Pass true once the cluster is dissolved by `azimuth leave`. Changes of users and settings then
  // apply only to the primary's Redis.
  void set_alone(bool alone);

  struct Standing {
    bool may_lead = false;  // the local Redis has the cluster's users and settings
    bool outdated = false;  // this replica's permission to serve reads has run out
    bool reluctant = false, members_differ = false, users_alike = false;
    bool caught_up = false;          // the local Redis was sent all of the cluster's changes
    std::uint32_t values_stamp = 0;  // as in NodeRecord
    friend bool operator==(const Standing&, const Standing&) = default;
  };
  const Standing& standing() const { return standing_; }
  std::vector<config::Note> notes() const;
  // The cluster's values, as far as this node knows them. The version is zero if there are none.
  const ClusterValues& values() const { return machine_->values().values; }
  config::RecordVersion values_version() const { return machine_->values().version; }
  const config::Record& record() const { return machine_->record(); }
  bool is_record_saved() const { return machine_->is_record_saved(); }
  // Returns the time at which the running save of cluster.config began, or kNever if none is
  // running.
  Instant saving_since() const { return alone_ ? kNever : save_.since(); }

 private:
  void run_round(Instant now);
  std::optional<Outcome> start_save(const config::Save& save);
  void publish(Instant now);
  void carry_out(config::Outbox outbox);
  void send(const std::vector<config::Command>& commands);
  RedisClient::Hooks client_hooks();
  void disconnect();

  config::Settings settings_;
  const StateFile& file_;
  Messenger& messenger_;
  MemberRedis& redis_;
  Lease& lease_;
  Hooks hooks_;
  TurnRunner turns_;
  std::mt19937_64 random_{std::random_device{}()};

  std::unique_ptr<config::ClusterConfig> machine_;
  config::Sight sight_;
  std::pair<bool, bool>
      own_merging_;  // this node's NodeRecord::splits and has_unmerged in `sight_`
  Standing standing_;
  std::string password_;
  bool login_works_ = false;
  bool alone_ = false;
  std::map<std::uint64_t, TakeVerdict> requests_;
  BackgroundSave save_;
  // These commands for Redis wait until `save_` has finished.
  std::vector<config::Command> held_commands_;

  RedisClient client_;
  bool connected_ = false;
  Instant connect_at_{};      // When to connect next. A new attempt replaces one that hangs.
  std::string connected_to_;  // Redis's run id as last reported, to detect a restart
  std::uint64_t connections_ = 0;
};

}  // namespace azimuth
