// Copies ACL users from the source (the external Redis that is being migrated) to the local Redis.
// After the takeover, this class also records the users in the cluster's configuration.
//
// Invariants: a member that copies the source saves the users in data_dir/source.users. These
// users are called "owed". A primary records the users that it owes in the configuration, even
// after a restart and without the source. A follower drops a list that may be stale.
// This class never changes the user that azimuth logs in as, or a user that is already recorded.
// Owned by the control thread; `on_news` must not destroy this object.
#pragma once

#include <uv.h>

#include <functional>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/operations/source_survey.h"
#include "proxy/group/config/config_keeper.h"
#include "proxy/group/redis/polled_server.h"

namespace azimuth {

class SourceUsers {
 public:
  // Requires settings.redis. `file` and `config` must outlive this object.
  SourceUsers(uv_loop_t* loop, const Settings& settings, const TlsContexts& tls,
              const StateFile& file, ConfigKeeper& config, std::function<void()> on_news);
  void set_login(const RedisSettings& redis);

  // Starts copying `users` to the local Redis, unless the previous copy is still in progress.
  void copy(const UserRules& users);
  // Returns why some of the source's logins would fail at the local Redis, or an empty string.
  std::string why_logins_fail(const UserRules& users, const RedisSettings& source) const;

  // Saves `users` on disk as the users that must still be added to the cluster's configuration.
  // Returns false if the write fails.
  bool owe(const UserRules& users);
  bool owes() const { return !owed_.empty(); }
  // Call in each Group::run_round(). The primary adds owed users to the cluster's configuration.
  void on_round(Instant now, const GroupView& view);

 private:
  UserRules without_own(UserRules users) const;
  void record();
  std::vector<std::string> questions();
  void on_replies(const PolledServer::Round& round);

  const std::string node_;
  const StateFile& file_;
  ConfigKeeper& config_;
  const std::function<void()> on_news_;
  PolledServer::Access access_;
  PolledServer redis_;

  RedisState state_;
  // The users to copy, the users last sent to the local Redis, and the users that it has accepted.
  UserRules wanted_, sent_, copied_;
  UserRules listed_;     // the users in the local Redis's last reply to ACL LIST
  std::string refusal_;  // the error with which the local Redis refused a user, if any

  UserRules owed_;           // the users yet to be recorded, as saved in data_dir/source.users
  bool from_disk_ = true;    // `owed_` was read at the start, and the source has not confirmed it
  bool recording_ = false;   // after this copy(), add `owed_` to the cluster's configuration
  std::uint64_t epoch_ = 0;  // the epoch in which on_round() last saw a primary; 0 if never
  Instant try_at_{};
  Duration pause_{};
};

}  // namespace azimuth
