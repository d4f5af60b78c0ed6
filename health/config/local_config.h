// Keeps a member's Redis in step with the cluster's record, and notices what an operator changes
// there directly. The owner sends take_commands() over one connection and hands each reply back.
//
// Invariants: each ordered stamp is applied to a Redis process once, so a direct change is never
// undone. After a restart an item is applied again only if Redis has come back with what its files
// were known to hold. Pure; the rules are in README.md.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/base/event.h"
#include "health/config/change.h"
#include "health/config/record.h"
#include "health/config/redis_replies.h"
#include "health/config/store.h"
#include "health/config/user_rules.h"

namespace azimuth::config {

using Command = std::vector<std::string>;

// The user on which the leader tries rules. It exists for a moment, and cannot log in.
inline constexpr const char* kTrialUser = "azimuth-trial";

class LocalConfig {
 public:
  // Whether a client may be changing a name at this Redis right now.
  using InFlux = std::function<bool(const Name&)>;
  // The first three must outlive this object.
  LocalConfig(const Record& record, Memory& memory, std::vector<Event>& events, InFlux in_flux);

  // --- the connection
  void on_connected();
  void on_disconnected();
  void on_reply(Instant now, const Reply& reply);
  // CONFIG REWRITE comes alone, and the owner has the pilot run it, so that the file has the fence.
  [[nodiscard]] std::vector<Command> take_commands(Instant now);
  Instant next_wakeup() const;

  // --- azimuth's own login
  // `passwords` are tried in this order, at each connection and whenever the user changes.
  void set_login(std::string user, std::vector<std::string> passwords);
  Name own_user() const { return {Kind::kUser, user_.empty() ? "default" : user_}; }
  // The one that Redis has accepted; nothing while that may be about to change.
  std::optional<std::string> password() const;
  // While `holds` is true, applying azimuth's own user leaves Redis the password that it has
  // accepted. Afterwards the user is applied again.
  void hold_passwords_while(std::function<bool()> holds) { holds_passwords_ = std::move(holds); }

  // --- the record
  // Call for each item that has changed or gone.
  void on_item(const Name& name);
  // Redis has this item already, because its value was read there.
  void adopt(const Name& name);
  // This item was revised while the member was away. Redis gets it unless it was changed directly.
  void on_missed_revision(const Name& name) { missed_.insert(name); }
  // Redis has its value from a restart, and not from a client's change since.
  bool restored(const Name& name) const { return restored_.contains(name); }
  // Nothing is applied to a Redis that is not the group's. All but users also waits for an
  // election, since `appendonly` changes what a restarted Redis says of its data.
  enum class Allowed : std::uint8_t { kNothing, kUsers, kAll };
  void allow(Allowed allowed) { allowed_ = allowed; }
  // Nothing is left to apply to the Redis process with this run id.
  bool settled(std::string_view run_id) const;
  // No user is left to apply there, and none is stray. Other items may wait for an election.
  bool has_users(std::string_view run_id) const;
  // Some of its users are not the cluster's, or may not be.
  bool lacks_users() const;
  // The same, and these users are not closed.
  bool has_wrong_users() const { return !doubted_.empty() || !left_open_.empty(); }
  // Items that Redis has refused, with its errors.
  const std::map<Name, std::string>& refused() const { return refused_; }
  // Users that Redis has restarted with, which are neither what it had nor the cluster's.
  const std::set<Name>& doubted() const { return doubted_; }
  // Recorded items that were changed directly at this Redis, with their values.
  const std::map<Name, Value>& drift() const { return drift_; }
  // Whether Redis would start with another value than the cluster's.
  bool unsaved(const Name& name) const;
  // The settings where the cluster's value overrides Redis's startup argument or default. Empty if
  // Redis has a configuration file, because CONFIG REWRITE can then remove the difference.
  std::set<Name> overridden() const;

  // --- what Redis has
  // Calls `done` with the values of what `change` names, unless the connection is lost first.
  // `has_run`: the client's command has. After an ACL LOAD all users are read, also those that it
  // has deleted; before it, azimuth's own.
  using Values = std::map<Name, Value>;
  void read(const Change& change, bool has_run, std::function<void(const Values&)> done);
  // Reads these after a direct change. Users are in Redis's words, so that other members can tell
  // whether they have the same.
  void read(std::set<Name> names, std::function<void(const Values&)> done);
  bool is_reading() const { return !readings_.empty(); }
  // Runs `command`, an ACL SETUSER or DELUSER of `name`, and reads that in the same way. `error` is
  // Redis's, or empty.
  void run(Command command, const Name& name,
           std::function<void(const std::string& error, const Values&)> done);
  // Hashes of its users and shared settings, and their digest; 0 until all were read.
  const std::map<Name, std::uint64_t>& present() const { return present_; }
  std::uint64_t digest() const { return surveyed_ ? (digest_ ^ digest_also_) | 1U : 0; }
  // The users that Redis lacks, and that its files may have.
  std::set<Name> filed_users() const;
  // The hash of what else members compare.
  void digest_also(std::uint64_t hash) { digest_also_ = hash; }
  const std::string& version() const { return version_; }
  // Why users cannot be read; empty if they can.
  const std::string& why_no_users() const { return why_no_users_; }
  // Changes when Redis restarts and when something is applied: either may overwrite a client's
  // change.
  std::uint64_t generation() const { return hash_of(memory_.run_id()) + applied_count_; }
  // Counts the connections that were lost.
  std::uint64_t losses() const { return losses_; }

 private:
  static constexpr Duration kCheckInterval = milliseconds(500);  // of Redis's count of changes
  using Handler = std::function<void(const Reply&)>;
  // Of a user that is read: its description, that after a trial, or with the given rules.
  enum class Form : std::uint8_t { kDescribed, kTried, kGiven };
  struct Reading {
    std::set<Name> names;  // that are not read yet
    bool all_users = false;
    Command first;  // to run before anything is read
    std::function<void(const std::string& error, const Values&)> done;
    std::map<std::string, Rules> given = {};  // Change::given
    Form form = Form::kGiven;
    Values values = {};
    std::string error = {};  // of `first`
  };

  // Arguments that have not explained a user yet, since a later change of it had run already.
  struct Unexplained {
    Given before;
    Rules arguments;
  };

  // local_config.cpp
  void send(Command command, Handler handler);
  void advance(Instant now);
  void log_in(std::size_t index);
  void identify();
  bool may_apply(const Name& name) const;
  void take_missed();
  void apply_again(const Name& name);
  void apply_some();
  bool apply(const Name& name, const Item& item);
  void delete_forgotten(const Name& list, const Item& item);
  Reply check_applied(const std::string& rules, const Value& description);
  void on_applied(const Name& name, Stamp ordered, const Reply& reply);
  void refuse(const Name& name, const Reply& reply);
  void read_some();
  void end_reading();

  // local_config_survey.cpp
  void ask_value(const Name& name, std::function<void(const Value&)> take = {});
  void note(const Name& name, const Value& value);
  void check_files();
  void on_own_user();
  void retry_refused(std::string_view error);
  void survey(Instant now);
  void on_user_names(const Reply& reply);
  void finish_survey(Instant now);
  void begin_process();
  bool hides_file(const Name& name) const;
  bool shows_edit(const Name& name, const Item& item) const;
  void judge_restart(const Name& name, const Item& item);
  void refile(Kind kind, bool restarted);
  void find_rules(const Name& name, const std::string& description, Reading& reading,
                  const std::function<void(const Value&)>& take);
  void try_rules(const std::string& description, Rules candidates,
                 const std::function<void(const std::string&)>& take);
  std::set<Name> known_names(Kind kind) const;
  std::uint64_t present_hash(const Name& name) const;
  static std::uint64_t compared_hash(const Name& name, const Value& value);

  const Record& record_;
  Memory& memory_;
  std::vector<Event>& events_;
  InFlux in_flux_;

  std::vector<Command> commands_;
  std::deque<Handler> handlers_;  // of the commands that are not answered
  bool connected_ = false;
  bool login_due_ = false;
  bool busy_ = false;  // Redis has given an error that passes, such as BUSY
  Instant retry_at_{};
  std::uint64_t losses_ = 0;

  std::string user_;
  std::vector<std::string> passwords_;
  std::optional<std::string> password_;
  std::function<bool()> holds_passwords_ = [] { return false; };
  bool held_ = false;  // Redis has azimuth's own user with other passwords than the record's

  // Of this connection's Redis.
  std::string run_id_, version_;
  std::string why_no_users_;
  std::map<Name, std::uint64_t> present_;
  std::uint64_t digest_ = 0, digest_also_ = 0;
  bool has_acl_file_ = false, has_only_arguments_ = false;

  bool files_checked_ = false;  // since the last batch of work
  bool surveyed_ = false;       // once on this connection
  bool parked_ = false;         // at the last survey: health/redis/parked.h
  bool surveying_ = false;      // `unread_users_` is what remains
  std::vector<std::string> unread_users_;
  Instant survey_at_{};
  Instant batch_sent_ = kNever;  // of the survey's last batch, until it is answered
  // Redis's count of changes, and what it would be if nobody had made one directly.
  std::uint64_t changes_ = 0, known_changes_ = 0;
  Instant ask_users_at_{};    // while they cannot be read
  std::set<Kind> to_refile_;  // kinds whose file now holds what Redis has

  Allowed allowed_ = Allowed::kNothing;
  std::set<Name> missed_;
  std::set<Name> restored_;
  std::set<std::pair<Stamp, Name>> due_;  // may hold stamps that have been replaced
  std::uint64_t applied_count_ = 0;
  std::map<Name, std::string> refused_;
  std::set<Name> left_open_;  // refused users that Redis may still have in an older form
  // By shape_of(), while many users are due: how Redis has described the commands of the first.
  std::map<std::string, Given> described_;
  std::map<Name, Unexplained> unexplained_;
  std::set<Name> doubted_;
  std::map<Name, Value> drift_;
  std::deque<Reading> readings_;
};

}  // namespace azimuth::config
