// Applies the cluster's record of users and settings (record.h) to a member's Redis. It notices an
// operator's direct changes by a survey, which reads all users and settings. A direct change is one
// that is made at Redis itself, bypassing azimuth. The owner of this object sends the result of
// take_commands() over one connection, and passes each reply back.
// Invariants: each version of an item (`Item::ordered`) is applied to a Redis process only once, so
// a direct change is never undone. After a restart, an item is applied again only if Redis came
// back with the value that its files were known to hold. `appendonly yes` is never applied over an
// append-only file that Redis has not loaded (aof_guard.h). Pure; the rules are in README.md.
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
#include "health/config/aof_guard.h"
#include "health/config/change.h"
#include "health/config/record.h"
#include "health/config/redis_replies.h"
#include "health/config/store.h"
#include "health/config/user_rules.h"

namespace azimuth::config {

using Command = std::vector<std::string>;

// The name of a temporary ACL user. The leader gives this user a list of rules, to check that they
// produce the same rights as a real user has. The user exists only for a moment, and cannot log in.
inline constexpr const char* kTrialUser = "azimuth-trial";

class LocalConfig {
 public:
  // A callback that says whether a client may be changing this user or setting right now.
  using InFlux = std::function<bool(const Name&)>;
  // `record`, `memory` and `events` must outlive this object.
  LocalConfig(const Record& record, Memory& memory, std::vector<Event>& events, InFlux in_flux);

  // --- the connection
  void on_connected();
  void on_disconnected();
  void on_reply(Instant now, const Reply& reply);
  // Returns the next commands for Redis. CONFIG REWRITE is always returned alone. The owner must
  // run that command through RedisPilot (the class that controls Redis's role), so that the
  // rewritten file blocks writes after a restart.
  [[nodiscard]] std::vector<Command> take_commands(Instant now);
  Instant next_wakeup() const;
  // Makes the next check of Redis due now, if it is due soon (health/base/beat.h).
  void on_beat(Instant now);

  // --- azimuth's own login
  // `passwords` are tried in this order, at each connection and whenever the user changes.
  void set_login(std::string user, std::vector<std::string> passwords);
  Name own_user() const { return {Kind::kUser, user_.empty() ? "default" : user_}; }
  // Returns the password that Redis has accepted. Returns nothing while that password may be about
  // to change.
  std::optional<std::string> password() const;
  // While `holds` returns true, azimuth's own Redis user keeps its present password, and gets only
  // the other rules from the record. Once `holds` returns false, the recorded passwords are applied
  // too.
  void hold_passwords_while(std::function<bool()> holds) { holds_passwords_ = std::move(holds); }

  // --- the record
  // Call for each item of the record that has changed or was removed.
  void on_item(const Name& name);
  // Treats an item as applied. Call this if the item's value was read from this Redis.
  void adopt(const Name& name);
  // Call if an item was changed directly at the primary while this member was away. The new value
  // is applied, unless the item was also changed directly here.
  void on_missed_revision(const Name& name) { missed_.insert(name); }
  // `take` is called once for each new Redis process, and returns the directives that the operator
  // has added for it. They are edits even if they repeat a default, which CONFIG GET cannot show.
  using TakeAdded = std::function<std::set<std::string>()>;
  void learn_edits_from(TakeAdded take) { take_added_ = std::move(take); }
  // Whether the item was applied again after a restart of Redis, and no client has changed it
  // since.
  bool restored(const Name& name) const { return restored_.contains(name); }
  // Says which items of the record may be applied to Redis. A Redis that is not part of the group
  // gets nothing. Until there is a leader, only users are applied, since setting `appendonly`
  // changes what a restarted Redis reports about its data.
  enum class Allowed : std::uint8_t { kNothing, kUsers, kAll };
  void allow(Allowed allowed) { allowed_ = allowed; }
  // Call after each change of the arguments, beginning with the `state` that the node has started
  // from. `in_sync` is true if Redis is a replica in sync with the primary of `view`.
  void on_data(const GroupState& state, const LocalRedis& redis, const GroupView& view,
               bool in_sync);
  // Whether all items of the record have been applied to the Redis process with this run id.
  bool settled(std::string_view run_id) const;
  // Whether all users are applied to the Redis process `run_id`, and none was left with access that
  // the cluster forbids. Other items may still wait for an election.
  bool has_users(std::string_view run_id) const;
  // Whether any user in Redis differs, or may differ, from the cluster's.
  bool lacks_users() const;
  // Like lacks_users(), but ignores users that were safely disabled.
  bool has_wrong_users() const { return !doubted_.empty() || !left_open_.empty(); }
  // Items that Redis has refused, with its errors.
  const std::map<Name, std::string>& refused() const { return refused_; }
  // The users whose rules after a restart of Redis match neither their earlier rules nor the
  // cluster's.
  const std::set<Name>& doubted() const { return doubted_; }
  // Recorded items that were changed directly at this Redis, with their values.
  const std::map<Name, Value>& drift() const { return drift_; }
  // Whether Redis's file lacks the cluster's value of `name`, so that a restart would lose it.
  bool unsaved(const Name& name) const;
  // The settings where the cluster's value overrides Redis's startup argument or default. Empty if
  // Redis has a configuration file, because CONFIG REWRITE can then remove the difference.
  std::set<Name> overridden() const;
  // Whether Redis runs without a configuration file, so that CONFIG REWRITE fails.
  bool has_only_arguments() const { return has_only_arguments_; }
  // Whether Redis has `appendonly yes` now.
  bool appends() const;
  // Whether `appendonly` differs from the value in Redis's file or arguments.
  bool restart_changes_aof() const;
  // Whether Redis has started without its append-only file, which azimuth therefore leaves off.
  bool holds_aof() const { return aof_.holds(); }

  // --- reading from Redis
  // Calls `done` with the values of the items that `change` names, unless the connection is lost
  // first. `has_run` says whether the client's command has already run. Before an ACL LOAD,
  // azimuth's own user is read. After it, all users are read, including those that it deleted.
  using Values = std::map<Name, Value>;
  void read(const Change& change, bool has_run, std::function<void(const Values&)> done);
  // Reads `names` after a direct change. Users are returned as Redis describes them, so that other
  // members can compare them with their own.
  void read(std::set<Name> names, std::function<void(const Values&)> done);
  bool is_reading() const { return !readings_.empty(); }
  // Runs `command`, an ACL SETUSER or DELUSER of the user `name`, and then reads that user. `done`
  // gets Redis's error, or an empty string.
  void run(Command command, const Name& name,
           std::function<void(const std::string& error, const Values&)> done);
  // present() returns a hash of each user and shared setting in Redis. digest() combines these
  // hashes, and is 0 until all were read.
  const std::map<Name, std::uint64_t>& present() const { return present_; }
  std::uint64_t digest() const;
  // Returns present() without the `appendonly` of a parked Redis, which is off only for the load.
  std::map<Name, std::uint64_t> comparable() const;
  // Returns the users that Redis does not have now, but may load from its files at a restart.
  std::set<Name> filed_users() const;
  // Mixes `hash` into digest(), for other state that the members compare.
  void digest_also(std::uint64_t hash) { digest_also_ = hash; }
  const std::string& version() const { return version_; }
  // Why users cannot be read; empty if they can.
  const std::string& why_no_users() const { return why_no_users_; }
  // Returns a number that changes when Redis restarts or a user or setting is applied. Either event
  // may overwrite a client's change.
  std::uint64_t generation() const { return hash_of(memory_.run_id()) + applied_count_; }
  // Counts the connections that were lost.
  std::uint64_t losses() const { return losses_; }

 private:
  // How often Redis's count of ACL and CONFIG changes is polled.
  static constexpr Duration kCheckInterval = milliseconds(500);
  using Handler = std::function<void(const Reply&)>;
  // Where a user's ACL rules are taken from. kDescribed takes Redis's description of the user.
  // kTried does the same, but first checks that those rules give kTrialUser the same rights. kGiven
  // prefers the rules that the client has sent.
  enum class Form : std::uint8_t { kDescribed, kTried, kGiven };
  struct Reading {
    std::set<Name> names;  // the items that are not read yet
    bool all_users = false;
    Command first;  // a command to run before anything is read
    std::function<void(const std::string& error, const Values&)> done;
    std::map<std::string, Rules> given = {};  // the client's ACL rules, from Change::given
    Form form = Form::kGiven;
    Values values = {};
    std::string error = {};  // Redis's error for the command `first`, if any
  };

  // A client's ACL SETUSER arguments that gave kTrialUser other rights than the real user has. That
  // happens if a later command has already changed the real user. The arguments are kept, and tried
  // together with those of the next change.
  struct Unexplained {
    Given before;
    Rules arguments;
  };

  // These functions are defined in local_config.cpp.
  void send(Command command, Handler handler);
  void advance(Instant now);
  void log_in(std::size_t index);
  void identify();
  bool may_apply(const Name& name) const;
  void take_missed();
  void guard_aof();
  void apply_again(const Name& name);
  void apply_some();
  bool apply(const Name& name, const Item& item);
  void delete_forgotten(const Name& list, const Item& item);
  Reply check_applied(const std::string& rules, const Value& description);
  void on_applied(const Name& name, RecordVersion ordered, const Reply& reply);
  void refuse(const Name& name, const Reply& reply);
  void read_some();
  void end_reading();

  // These functions are defined in local_config_survey.cpp.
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
  void judge_restart(const Name& name, const Item& item, bool added);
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
  AofGuard aof_{record_, memory_};
  std::uint64_t epoch_ = 0;
  std::string in_sync_;      // the run id of the local Redis, if that is a replica in sync
  bool has_state_ = false;   // on_data() was called
  bool aof_untold_ = false;  // the log does not say yet that this process's AOF is held back

  std::vector<Command> commands_;
  std::deque<Handler> handlers_;  // one callback for each unanswered command
  bool connected_ = false;
  bool login_due_ = false;
  bool busy_ = false;  // Redis has returned a temporary error, such as BUSY
  Instant retry_at_{};
  std::uint64_t losses_ = 0;

  std::string user_;
  std::vector<std::string> passwords_;
  std::optional<std::string> password_;
  std::function<bool()> holds_passwords_ = [] { return false; };
  // True if azimuth's own Redis user has not been given the recorded passwords yet (see
  // hold_passwords_while()).
  bool held_ = false;

  // State of the Redis process on this connection.
  std::string run_id_, version_;
  std::string why_no_users_;
  std::map<Name, std::uint64_t> present_;
  std::uint64_t digest_ = 0, digest_also_ = 0;
  bool has_acl_file_ = false, has_only_arguments_ = false;

  bool files_checked_ = false;  // check_files() has run since the last batch of work
  bool surveyed_ = false;       // a survey has finished on this connection
  // True if the last survey found Redis parked, that is, started as a replica of a placeholder
  // address (health/redis/parked.h).
  bool parked_ = false;
  bool surveying_ = false;  // a survey is running, and has yet to read `unread_users_`
  std::vector<std::string> unread_users_;
  Instant survey_at_{};
  Instant batch_sent_ = kNever;  // when the survey's unanswered batch was sent
  // `changes_` is the number of ACL and CONFIG changes in Redis's statistics. `known_changes_` is
  // the number that azimuth can account for. A difference suggests a direct change, and starts a
  // survey.
  std::uint64_t changes_ = 0, known_changes_ = 0;
  Instant ask_users_at_{};  // when to retry ACL USERS after Redis has refused it
  // The kinds of items whose file was just saved or loaded, and so matches Redis's present values.
  std::set<Kind> to_refile_;

  Allowed allowed_ = Allowed::kNothing;
  std::set<Name> missed_;
  std::set<Name> restored_;
  TakeAdded take_added_ = [] { return std::set<std::string>(); };
  // The items that are waiting to be applied, in version order. The record may meanwhile have a
  // newer version of an item.
  std::set<std::pair<RecordVersion, Name>> due_;
  std::uint64_t applied_count_ = 0;
  std::map<Name, std::string> refused_;
  // The users whose new rules Redis has refused, and that could not be disabled. They may still
  // have their old rights.
  std::set<Name> left_open_;
  // Caches how Redis describes command rules, keyed by shape_of(). When many similar users are
  // applied, only the first must then be read back.
  std::map<std::string, Given> described_;
  std::map<Name, Unexplained> unexplained_;
  std::set<Name> doubted_;
  std::map<Name, Value> drift_;
  std::deque<Reading> readings_;
};

}  // namespace azimuth::config
