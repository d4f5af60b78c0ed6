// Carries out what health/config decides about the cluster's users and settings: a connection to
// the local Redis, the file `cluster.config`, datagrams and questions.
//
// Invariants: a change is on the disk, and the permission to read is published, before a datagram
// that reports either leaves (I12). Owned by the control thread; destroy it after close().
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

// From the replies to config::startup_questions().
config::Startup startup_in(const std::vector<ParsedReply>& replies);

class ConfigKeeper {
 public:
  using TakeAnswer = std::function<void(const std::string& bytes)>;
  using TakeVerdict = std::function<void(const config::Verdict&)>;
  struct Hooks {
    // Asks over a link. `take` runs later on this thread, with nothing if that has failed.
    std::function<void(PeerNode node, std::string question, TakeAnswer take)> ask;
    // Redis has other users or settings now.
    std::function<void()> on_applied;
    // Azimuth's own login has another password now.
    std::function<void(const std::string& password)> on_password;
    // may_lead(), outdated(), reluctant() or members_differ() has changed.
    std::function<void()> on_news = {};
  };

  // All references must outlive this object.
  ConfigKeeper(uv_loop_t* loop, const Settings& settings, const StateFile& file, KeyChange& keys,
               Messenger& messenger, MemberRedis& redis, Lease& lease, Hooks hooks);

  // Reads the file. An error means that the node cannot start; all else requires success.
  Outcome open();
  // After the local Redis's control has started.
  void start();
  void close();

  // Call in each round of the group. `adopted`: as in GroupState. `peers_changed`: gossip has had
  // news since the last call.
  void on_group(const GroupView& view, bool adopted, bool peers_changed);
  void on_datagram(Instant now, const Envelope& envelope);
  std::string answer(std::string_view question);
  // `take` is called once, unless the node stops first: within `within`, plus three of the longest
  // lease for the commit of a client's change or an alignment.
  void request(config::Request request, Duration within, TakeVerdict take);
  // Takes the login of the settings, and returns the password to use for it.
  std::string set_login(const RedisSettings& redis);
  // The content of cluster.users_dir.
  void set_user_files(const config::Folder& folder);
  // The users that a takeover has yet to record.
  void set_owed_users(std::vector<config::Name> users) {
    machine_->set_owed_users(std::move(users));
  }
  // What the local Redis was started with.
  void set_startup(config::Startup startup) { machine_->set_startup(std::move(startup)); }
  const config::Startup& startup() const { return machine_->startup(); }
  // Once the cluster is dissolved, nothing is shared, and a change concerns the primary alone.
  void set_alone(bool alone);

  struct Standing {
    bool may_lead = false;  // the local Redis has the cluster's users and settings
    bool outdated = false;  // as a replica it must not answer reads
    bool reluctant = false, members_differ = false, users_alike = false;
    bool caught_up = false;  // the local Redis was given all that the cluster has
    friend bool operator==(const Standing&, const Standing&) = default;
  };
  const Standing& standing() const { return standing_; }
  std::vector<config::Note> notes() const;
  const config::Record& record() const { return machine_->record(); }
  bool is_record_saved() const { return machine_->is_record_saved(); }
  // When the running save of cluster.config began; kNever if there is none.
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
  Standing standing_;
  std::string password_;
  bool login_works_ = false;
  bool alone_ = false;
  std::map<std::uint64_t, TakeVerdict> requests_;
  BackgroundSave save_;
  std::vector<config::Command> held_commands_;  // until that save has ended

  RedisClient client_;
  bool connected_ = false;
  Instant connect_at_{};      // of the next attempt, which ends one that hangs
  std::string connected_to_;  // the run id that the pilot knew when this one was made
  std::uint64_t connections_ = 0;
};

}  // namespace azimuth
