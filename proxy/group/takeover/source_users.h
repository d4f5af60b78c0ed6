// Copies the source's ACL users to the local Redis. After a takeover, also adds them to the
// cluster's record of users and settings (health/config).
//
// Invariants: a member that commits to a takeover saves the users in data_dir/source.users. Each
// user is "owed", and stays in that file, until the member's copy of the record lists the user. So
// any primary can record the users, even after a restart and without the source. Neither azimuth's
// own user nor a recorded user is changed here. Owned by the control thread; `on_news` must not
// destroy this object.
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

  // Starts copying `users` to the local Redis, unless earlier commands still await their replies.
  void copy(const UserRules& users);
  // Why the local Redis would refuse logins that the source accepts; empty if all would work.
  std::string why_logins_fail(const UserRules& users, const RedisSettings& source) const;

  // Replaces the users that await recording, in the file too. Returns false if the disk fails.
  bool owe(const UserRules& users);
  bool owes() const { return !owed_.empty(); }
  // Call in each round of the group.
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
  // The users that are to be copied, those in the pending request, and those that Redis accepted.
  UserRules wanted_, sent_, copied_;
  UserRules listed_;     // the local Redis's last ACL LIST
  std::string refusal_;  // the local Redis's error for a user; empty if none

  UserRules owed_;           // as on the disk
  bool recording_ = false;   // call record() after Redis's next replies
  std::uint64_t epoch_ = 0;  // the epoch of the last attempt to record; 0 before the first primary
  Instant try_at_{};
  Duration pause_{};
};

}  // namespace azimuth
