// Gives the source's users to the local Redis, and after a takeover to the cluster's record.
//
// Invariants: from its commit to a takeover, each member keeps the users in data_dir/source.users
// until its own copy of the record has them all. So whichever member leads can record them, also
// after a restart and without the source. A user that the record has is never changed here, nor is
// azimuth's own. Owned by the control thread, and not to be destroyed by `on_news`.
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

  // Begins to give `users` to the local Redis, unless a round is open there.
  void copy(const UserRules& users);
  // Why clients that log in at the source could not at the local Redis; empty if they could.
  std::string why_logins_fail(const UserRules& users, const RedisSettings& source) const;

  // Saves the users that are to be recorded. Returns false if the disk fails.
  bool owe(const UserRules& users);
  bool owes() const { return !owed_.empty(); }
  // Call in each round of the group.
  void on_round(Instant now, const GroupView& view);

 private:
  UserRules without_own(UserRules users) const;
  void drop_recorded();
  void take_up_duty();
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
  UserRules wanted_, sent_, copied_;
  UserRules listed_;     // by the local Redis
  std::string refusal_;  // of the local Redis

  UserRules owed_;           // as on the disk
  bool recording_ = false;   // the next round at Redis ends with record()
  std::uint64_t epoch_ = 0;  // of the last try; 0 before the first primary
  Instant try_at_{};
  Duration pause_{};
};

}  // namespace azimuth
