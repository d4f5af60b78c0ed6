// A node's part in keeping users and settings alike on all members (I12). The record (record.h)
// holds everything that was set through azimuth. This class replicates the record, applies it to
// the local Redis, and forwards clients' changes to the leader (the primary's node). A question is
// a request to another node over TCP (messages.h). A witness is a voter without a Redis, and a
// sidecar is a node that only proxies. The owner is the code that drives this class and does its
// I/O.
// Invariants: a change is answered only when a majority of the voters has it on disk, and every
// member has either applied it or lost its permission to serve reads. A new leader first fetches
// the newest record of a majority. Until then it changes nothing, and its Redis is not promoted.
// Pure; owned by the control thread. README.md describes the protocol.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "conf/instant.h"
#include "health/config/local_config.h"
#include "health/config/messages.h"
#include "health/config/sight.h"
#include "health/config/startup.h"
#include "health/config/store.h"
#include "health/leadership/leadership.h"

namespace azimuth::config {

struct Settings {
  std::string node;
  bool has_redis = true;
  bool keeps_record = true;  // true for members and witnesses; a sidecar only forwards requests
  Duration lease = milliseconds(1000);
  PasswordHash hash;
  Cipher cipher;
};

struct Outbox {
  struct Send {
    std::string to, bytes;
    std::uint64_t number = 0;  // identifies a question in the call of on_answer()
  };
  std::vector<Command> commands;  // the commands to send to the local Redis
  // True if the local Redis has applied a change. The owner must then discard its cached answers
  // about logins before it sends `datagrams`, which report the change as applied.
  bool applied = false;
  std::vector<Send> datagrams, questions;
  std::vector<std::pair<std::uint64_t, Verdict>> verdicts;  // by the id of the request
  std::vector<Event> events;
  // ClusterConfig::values() has changed, or was loaded. The owner must answer with on_in_force().
  bool values_changed = false;
  std::vector<ValuesChange> values_set;  // at the leader: the changes that a majority has now saved
};

class ClusterConfig {
 public:
  ClusterConfig(Settings settings, Store store);
  ClusterConfig(const ClusterConfig&) = delete;
  ClusterConfig& operator=(const ClusterConfig&) = delete;

  // --- inputs. Call turn() after each.
  void on_group(Instant now, Sight sight);
  void on_datagram(Instant now, const std::string& from, std::string_view bytes);
  // Answers another node's question at once. An empty answer is a refusal.
  std::string answer(Instant now, std::string_view question);
  // Call once for each question of the outbox; `bytes` is empty if no answer came.
  void on_answer(Instant now, std::uint64_t number, std::string_view bytes);
  // The owner passes the Redis connection's events and replies to this object.
  LocalConfig& redis() { return local_; }
  // Sets the Redis login from azimuth's settings. A password that was set through the cluster is
  // tried first, unless `password` has changed more recently.
  void set_login(const std::string& user, const std::string& password);
  // Call with the content of cluster.users_dir each time it is read. Only a member may call this.
  void set_user_files(const Folder& folder);
  // Sets the users that azimuth has yet to copy from an external server, which the cluster is
  // taking over. Copying a user would overwrite a client's change of that user. So such a change
  // waits until the user is in the record.
  void set_owed_users(std::vector<Name> users) { owed_users_ = std::move(users); }
  // Call with the local Redis's startup configuration each time it is read.
  void set_startup(Startup startup);
  const Startup& startup() const { return startup_; }
  // Call with the result when a background save ends (see `Disk` in store.h).
  void on_saved(Instant now, const Outcome& saved);
  // Call when the cipher's key has changed, so that the saved passwords are encrypted again.
  void reseal() { store_.rewrite(); }
  // Sets this node's cluster.initial_durability. Call before the first turn(), and after a reload.
  void set_initial(InitialDurability initial) { initial_ = initial; }
  // Call once all of the node's workers use the values of this version.
  void on_in_force(RecordVersion version);
  // Submits a request under a random `id`. Its verdict appears in the outbox after at most
  // `within`.
  void request(Instant now, std::uint64_t id, Request request, Duration within);

  // Processes the inputs so far, saves any changes through `disk`, and returns what the owner must
  // send. The owner must publish reads_until() before sending anything. If this call starts a save
  // in the background, the owner must hold back `Outbox::commands` until that save has ended.
  [[nodiscard]] Outbox turn(Instant now, const Disk& disk);
  Instant next_wakeup(Instant now) const;
  // Makes the periodic work that is due soon due now (health/base/beat.h).
  void on_beat(Instant now);

  // --- state that the node acts on
  // Whether the local Redis may be promoted in the present epoch.
  bool may_lead() const;
  // Whether every user of this node's record is applied to the local Redis, or disabled there. The
  // record may lack the cluster's latest changes. A user that an operator has edited in Redis's
  // files counts as applied.
  bool has_recorded_users() const {
    return !sight_.run_id.empty() && local_.has_users(sight_.run_id);
  }
  // Returns the time until which the local Redis may answer reads as a replica. This limit applies
  // only while the cluster has a primary.
  Instant reads_until() const;
  // The longest lease of this node or any member. A member's permission to serve reads lasts twice
  // its own lease.
  Duration longest_lease() const { return std::max(settings_.lease, sight_.longest_lease); }
  // Whether the leader's latest Notice confirms that the local Redis has the same users as the
  // primary, and receives every change.
  bool users_alike() const {
    const bool of_this_redis = applied_run_id_ == sight_.run_id && answered_report_ > restarted_;
    return follows() && notice_ && notice_->users_alike && of_this_redis &&
           local_.why_no_users().empty() && !local_.lacks_users();
  }
  // Whether the local Redis process has been given the whole record. On a follower, that record
  // must have matched the leader's.
  bool caught_up() const {
    return applied_run_id_ == sight_.run_id && (!follows() || caught_up_run_id_ == sight_.run_id);
  }
  // Whether the local Redis lacks some of the cluster's users, so that elections should prefer
  // other members.
  bool reluctant() const { return local_.lacks_users(); }
  // The password with which azimuth logs in to Redis.
  const std::string& password() const { return password_; }
  // Whether Redis has accepted password().
  bool login_works() const { return local_.password().has_value(); }
  // Returns the warnings for operators about the whole group, as far as this node knows them.
  std::vector<Note> notes(Instant now) const;
  // Whether this node leads and knows that members differ in users or settings.
  bool members_differ() const;
  // The cluster's own values, as far as this node knows them.
  const KnownValues& values() const { return values_; }
  // The KnownValues::stamp() of the values that the node's workers use.
  std::uint32_t stamp_in_force() const { return stamp_in_force_; }
  // How long the leader may wait for other nodes before it answers a change of values.
  Duration values_take_max() const {
    return kValuesConfirmedWithin + milliseconds(3 * longest_lease().ms);
  }
  const Record& record() const { return store_.record; }
  bool is_record_saved() const { return store_.saved() == record().version(); }

 private:
  // The leader drops a job if the requesting node has not polled for its verdict for this long.
  static constexpr Duration kJobTimeout = seconds(5);

  struct Follower {
    std::optional<Report> report;  // the follower's latest report in this epoch
    // The latest time at which a leader may have given this follower permission to serve reads.
    Instant permitted{};
    std::uint32_t lease_ms = 0;  // the longest lease that the follower has reported
    Instant notice_at{};
    // The digests of the follower's Redis and of the local Redis at their last comparison.
    std::pair<std::uint64_t, std::uint64_t> compared;
    Instant compare_at{};
    std::set<Name> differences;
    // Describes how the member's startup settings differ from the primary's; empty if they match.
    std::string unlike;
    // The deleted users that the follower has neither in its Redis nor in that Redis's files,
    // according to the follower's last Survey.
    std::optional<std::set<Name>> rid_of;
  };
  // A request that this node works on as the leader.
  struct Job {
    Request request;
    Instant expires;
    // The value of LocalConfig::losses() when the job began. If that count has risen since, the
    // connection to Redis was lost.
    std::uint64_t losses = 0;
    Verdict verdict = {};
    RecordVersion record_version =
        {};                   // the record's version with this change; zero until it is recorded
    Instant captured = {};    // when the change was recorded
    Instant not_before = {};  // the request must not be answered before this time
    // True if the request changes the user `default`. The answer must then wait, because sidecars
    // cache whether that user needs a password.
    bool opens_or_shuts = false;
    RecordVersion first_version = {};  // the version of the first item that the change recorded
    bool needs_all_voters = false;     // as in ValuesCheck
    bool is_untold = false;            // the change is yet to appear in Outbox::values_set
  };
  // A request of this node's clients.
  struct Pending {
    Request request;
    Instant began, deadline, ask_at;
    std::uint64_t question = 0;  // the number of the unanswered question to the leader, or 0
    std::string why = {};        // the reason that the leader last gave for making the request wait
    bool may_be_recorded = false;  // for Request::values: some leader may have recorded the change
  };
  // Tracks a user or setting that clients may be changing right now.
  struct Flux {
    Instant until;
    std::size_t changes = 0;  // how many changes are prepared but not yet committed
  };
  // This member's request to the leader to update a user whose files in users_dir have changed.
  struct Sending {
    std::string user;
    Request request;  // the kCommit request, to be sent once kPrepare has succeeded
    std::uint64_t id = 0;
    bool prepared = false;
  };
  struct Asked {
    Question::Kind kind;
    std::string node;
    std::uint64_t id = 0;
  };
  // The nodes that do not use a change of values.
  struct Unconfirmed {
    std::vector<std::string> silent, older;
    bool has_living = false;  // one of `silent` is alive
  };

  // These functions run on every node, and are defined in cluster_config.cpp.
  bool shared() const;
  bool leads() const { return shared() && sight_.view.leader == settings_.node; }
  bool follows() const;
  bool informed() const { return rightly_empty_ || record().version() != RecordVersion{}; }
  const Sight::Peer* find_peer(std::string_view id) const;
  std::uint64_t ask(const std::string& node, Question question);
  void fetch(Instant now, const std::string& node, RecordVersion version);
  void take_delta(const Delta& delta);
  void on_notice(Instant now, const Notice& notice);
  Duration report_interval(Instant now) const;
  void report(Instant now);
  void save(Instant now, const Disk& disk);
  void note_applied();
  void renew_login();
  std::vector<Note> own_notes() const;
  std::vector<Note> group_notes(Instant now) const;
  std::string who_skipped(const Job& job) const;
  std::string describe_align(const LocalConfig::Values& values) const;
  Duration read_lease() const { return settings_.lease + settings_.lease; }

  // These functions are defined in cluster_config_leader.cpp.
  Follower& follower(const std::string& id);
  void on_report(Instant now, const std::string& from, Report report);
  void send_notice(Instant now, const std::string& to, std::uint64_t asked_ms, bool may_read);
  void gather(Instant now);
  bool is_revision(const Name& name, const Value& value) const;
  void follow_drift();
  void lead(Instant now);
  bool may_still_read(Instant now, const Follower& each) const;
  bool has_saved(const std::string& voter, RecordVersion version) const;
  bool majority_has_saved(RecordVersion version) const;
  bool has_spread(Instant now, const Job& job);
  void compare(Instant now, const std::string& node, const Survey& survey);
  Survey survey() const;
  std::set<Name> gone_in(const Survey& survey) const;
  void ask_to_forget(Instant now);
  void forget(Instant now);

  // These functions are defined in cluster_config_requests.cpp.
  void advance_requests(Instant now);
  std::optional<Verdict> verdict_here(const Request& request) const;
  void on_verdict(Instant now, std::uint64_t id, const std::optional<Verdict>& verdict);
  void on_verdict_bytes(Instant now, const Asked& asked, std::string_view bytes);
  std::string why_no_job() const;
  Verdict serve(Instant now, std::uint64_t id, const Request& request);
  Job* open_job(std::uint64_t id);
  void begin_job(Instant now, std::uint64_t id, Request request);
  Verdict judge(const Change& change, const LocalConfig::Values& values);
  void capture(Job& job, const LocalConfig::Values& values);
  void capture_script(const Name& name, const std::string& text);
  void drop_scripts(std::size_t bytes_left);
  void capture_own_user(Job& job, const Value& value);
  std::string why_locked_out_by(const Value& before, const Value& after) const;
  void order(const Name& name, Value value, bool in_redis);
  std::vector<std::string> known_passwords(const Change& change) const;

  // These functions are defined in cluster_config_files.cpp.
  void refuse_files(const std::string& user, const std::string& fault);
  void follow_files(Instant now);
  void send_files(Instant now, const std::string& user, FilesChange change);
  void on_files_verdict(Instant now, Verdict verdict);
  std::vector<std::string> with_filed_passwords(std::vector<std::string> known) const;
  bool holds_passwords() const;
  void add_files_notes(std::vector<Note>& notes) const;
  void commit_files(std::uint64_t id, Job& job);

  // These functions are defined in cluster_config_values.cpp.
  void use_values(KnownValues values);
  void use_recorded_values();
  void fetch_values(Instant now);
  std::string answer_values() const;
  void on_values_answer(Instant now, const Asked& asked, std::string_view bytes);
  void order_values(const RecordedValues& recorded);
  void confirm_merge();
  void found_values();
  std::optional<Verdict> begin_values(Instant now, std::uint64_t id, const Request& request);
  Verdict serve_values(Instant now, std::uint64_t id, const Request& request);
  std::string voter_without(RecordVersion version) const;
  void tell_saved_changes();
  Unconfirmed unconfirmed(RecordVersion version) const;
  std::uint64_t own_request_id() const;
  void follow_initial(Instant now);
  void on_initial_verdict(Instant now, const Verdict& verdict);

  const Settings settings_;
  Store store_;
  Outbox out_;
  LocalConfig local_;
  Startup startup_;
  Sight sight_;
  Instant now_{};  // the time of the last input

  std::vector<Name> owed_users_;
  std::string disk_trouble_;
  Instant save_at_{};
  RecordVersion applied_;         // the last version of the record that was fully applied to Redis
  std::string applied_run_id_;    // the Redis process to which `applied_` refers
  std::string caught_up_run_id_;  // the last Redis process that was given a leader's whole record
  // True once this node, as the leader of this epoch, has fetched the voters' newest record and
  // applied all of it.
  bool ever_applied_ = false;
  // True if this process has seen that the cluster has no record. An empty local record is then
  // correct, and not the result of a lost disk.
  bool rightly_empty_ = false;
  InitialDurability initial_ = InitialDurability::kNone;  // cluster.initial_durability

  // When each script was last used. This node learns of uses only while it is the leader.
  std::map<Name, Instant> script_used_;

  std::string user_, password_;
  std::optional<std::string> configured_;
  bool configured_is_newer_ = false;
  // Passwords from changes that are prepared but not committed. Redis may already require one of
  // them.
  std::vector<std::string> offered_;

  std::map<std::uint64_t, Asked> asked_;  // open questions, by number
  std::uint64_t questions_ = 0;
  bool fetching_ = false, fetch_whole_ = false;
  Instant fetch_at_{};

  // The state that this node keeps as a follower.
  std::optional<Notice> notice_;  // the leader's latest Notice in this epoch
  Instant reads_until_{};
  Instant report_at_{};
  Instant answered_report_{};  // the send time of the latest report that the leader has answered
  Instant restarted_{};        // when applied_run_id_ last changed
  Report reported_;

  // The state that this node keeps as the leader.
  Instant leading_since_{};
  bool gathered_ = false;
  bool is_merge_tentative_ = false;  // as in the record's RecordedValues
  Instant forget_at_{};              // when to try again to drop deleted users from the record
  RecordVersion announced_;
  RecordVersion ordered_;  // the newest change to a user or setting, even if it is not on disk yet
  // The newest change to a user or setting that this leader has saved on disk. A member may answer
  // reads only after it has applied that change.
  RecordVersion needed_;
  // The previous ACL rules of azimuth's own Redis user, to put back if ACL LOAD locks azimuth out.
  Value own_user_;
  // The rules of the user `default` before the last ACL LOAD. They are put back if the ACL file
  // leaves that user without a password. Set only under protected mode.
  Value protected_user_;
  std::map<std::string, Follower> followers_;
  std::map<std::uint64_t, Job> jobs_;
  std::map<Name, Flux> in_flux_;

  std::map<std::uint64_t, Pending> pending_;

  std::optional<std::map<std::string, FiledUser>> files_;  // unset until users_dir has been read
  std::set<std::string> unsent_;  // users whose files the cluster may not know
  std::optional<Sending> sending_;
  Instant files_at_{};      // the earliest time for the next request about users_dir
  std::string files_wait_;  // why the last request about users_dir failed

  KnownValues values_;
  std::uint32_t values_stamp_ = 0, stamp_in_force_ = 0;  // of `values_`, and of what workers use
  std::set<std::uint32_t> asked_stamps_;  // other nodes' stamps that fetch_values() has followed up
  RecordVersion founded_;  // a majority must save this version before a new cluster has a primary
  std::optional<std::uint64_t> initial_request_;  // the id of the open request for `initial_`
  Instant initial_at_{};                          // the earliest time for the next such request
  std::string initial_wait_;                      // why the last one failed
};

}  // namespace azimuth::config
