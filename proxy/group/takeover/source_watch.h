// These two classes poll Redis servers during a migration into the cluster (a takeover).
// SourceWatch reads the source (the external Redis that is being migrated), and SourceUsers gives
// the source's users to the local Redis. Owned by the control thread. A hook or `on_news` must not
// destroy the object that calls it.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/config/startup.h"
#include "health/operations/source_survey.h"
#include "health/redis/redis_state.h"
#include "proxy/base/reply_parser.h"
#include "proxy/group/config/config_keeper.h"
#include "proxy/group/redis/polled_server.h"
#include "session/info_fields.h"

namespace azimuth {

// Polls the source for its state and its users. After a takeover, SourceWatch fences the source,
// which makes the source refuse writes. Between the final offset and the fence, it pauses the
// source's writes, because the cluster would not get them.
//
// Invariant: fencing is the only lasting change that this class makes to the source. The pause ends
// by itself, so a member that dies leaves the source usable. Only the fence ends the pause early,
// because CLIENT UNPAUSE would end an operator's pause too, and Redis does not show such a pause.
class SourceWatch {
 public:
  struct Hooks {
    std::function<void()> on_news;
    // wants_end is called before each poll. It returns the id of the takeover attempt that is
    // waiting for the source's final offset, or 0 if none is. If the id is not 0, the poll also
    // sends CLIENT LIST, and passes the reply to on_end. `again` is true if on_end has already been
    // called for that attempt.
    std::function<std::uint64_t()> wants_end;
    std::function<void(std::uint64_t attempt, const ParsedReply& clients, bool again)> on_end;
  };

  SourceWatch(uv_loop_t* loop, const RedisSettings& source, const TlsContexts& tls, Hooks hooks);
  void set_login(const RedisSettings& source);
  // Sends the next batch of requests to the source, unless the last batch is still unanswered.
  void poll() { source_.poll(); }

  // Returns why the source does not answer, with advice. The text is empty while it answers.
  const std::string& trouble() const { return trouble_; }
  // The source's state and address at its last reply. The address has size 0 until the first reply.
  const RedisState& state() const { return state_; }
  const SocketAddress& address() const { return address_; }
  // Compares the start-up configuration of the local Redis with the source's, for differences().
  void compare(const config::Startup& local);
  const config::Differences& differences() const { return differences_; }
  // Whether the source has min-replicas-to-write 999999. Azimuth sets that on fenced members, and
  // on a source after a takeover.
  bool fenced() const { return fenced_; }
  // The local ports of this process's connections to the source.
  std::vector<std::uint16_t> own_ports() const;
  // The source's ACL users. The result is empty until the source has answered ACL LIST.
  const UserRules& users() const { return users_; }

  // While `allowed`, a poll for the final offset first pauses the source's writes.
  void allow_pause(bool allowed) { may_pause_ = allowed; }
  // Makes the next poll fence the source. fence_result() is unset until the source replies. It then
  // holds the error, or an empty string on success.
  void fence() { wants_fence_ = true; }
  const std::optional<std::string>& fence_result() const { return fence_result_; }
  // Whether the source is fenced, and provably ran no write after the final offset. It can run one
  // if it has refused the pause, or if the pause has run out.
  bool fenced_at_end() const { return fenced_at_end_; }
  // Call if the offset that this member has read is not the final one after all.
  void forget_end() { info_at_end_ = {}; }

 private:
  std::vector<std::string> source_questions(bool thorough);
  void add_takeover_questions(std::vector<std::string>& questions);
  void on_source(const PolledServer::Round& round);
  void on_takeover_replies(std::span<const std::string> replies);
  void on_source_trouble(Contact contact, const std::string& why);

  const Hooks hooks_;
  const bool tls_;
  PolledServer::Access access_;
  PolledServer source_;

  std::string trouble_ = "it has not answered yet";
  RedisState state_;
  SocketAddress address_;
  config::Startup startup_;
  config::Differences differences_;
  std::string startup_sign_;
  bool wants_startup_ = true;
  bool fenced_ = false;
  std::uint64_t asked_for_ = 0;  // the result of wants_end() for the poll in progress
  std::uint64_t listed_for_ = 0;
  std::size_t routine_questions_ = 0;  // how many of this poll's questions precede the takeover's
  bool may_pause_ = false, paused_ = false;
  bool wants_fence_ = false, asks_fence_ = false;
  std::optional<std::string> fence_result_;
  InfoFields info_at_end_;  // the source's INFO with the final offset; empty if there is none
  bool fenced_at_end_ = false;
  UserRules users_;
};

// Copies ACL users from the source to the local Redis.
// After the takeover, this class also records the users in the cluster's configuration.
//
// Invariants: a member that copies the source saves the users in data_dir/source.users. Until they
// are in the cluster's configuration, these users are called "owed". The primary's node adds its
// owed users to the configuration, even if the node has restarted and the source is gone. A
// replica's node discards its list of owed users if that list may be stale. This class never
// changes the user that azimuth logs in as, or a user that is already recorded.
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
  // `wanted_` holds the users to copy to the local Redis. `sent_` holds the users last sent there,
  // and `copied_` the users that Redis has accepted.
  UserRules wanted_, sent_, copied_;
  UserRules listed_;     // the users in the local Redis's last reply to ACL LIST
  std::string refusal_;  // the error with which the local Redis refused a user, if any

  UserRules owed_;  // the users yet to be recorded, as saved in data_dir/source.users
  // `owed_` was loaded from disk at start-up, and the source has not confirmed that list since.
  bool from_disk_ = true;
  // Whether to add the users in `owed_` to the cluster's configuration when copy() has finished.
  bool recording_ = false;
  std::uint64_t epoch_ = 0;  // the epoch in which on_round() last saw a primary; 0 if never
  Instant try_at_{};
  Duration pause_{};
};

}  // namespace azimuth
