// A node's part in keeping users and settings alike on all members (I12): it replicates the record,
// has the local Redis apply it, and takes clients' changes to the leader.
//
// Invariants: a change is answered only when a majority of the voters has it on disk and every
// member has applied it or may no longer answer reads. A leader changes nothing, and its Redis is
// not promoted, before it has the newest record of a majority. Pure; owned by the control thread.
// The protocol: README.md.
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
#include "health/config/startup.h"
#include "health/config/store.h"
#include "health/leadership/leadership.h"

namespace azimuth::config {

struct Settings {
  std::string node;
  bool has_redis = true;
  bool keeps_record = true;  // a member or a witness; a sidecar only passes requests on
  Duration lease = milliseconds(1000);
  PasswordHash hash;
  Cipher cipher;
};

// What the node knows of its group.
struct Sight {
  struct Peer {
    std::string id;
    bool member = true;  // else a witness
    bool alive = true;
    bool shares = true;  // its release has this protocol
    bool far = false;    // in another region
  };
  GroupView view;
  std::vector<Peer> peers;         // the other members and witnesses
  bool has_outsiders = false;      // some node has no Redis of its own
  std::string run_id;              // of the local Redis
  bool adopted = true;             // that Redis is one of the group's (GroupState)
  std::string older_sidecar = {};  // one whose release lacks this protocol
  bool members_differ = false;     // by the leader's gossip, which is all that a sidecar hears
  Duration longest_lease = {};     // of the other members, removed ones too
};

struct Outbox {
  struct Send {
    std::string to, bytes;
    std::uint64_t number = 0;  // of a question, for on_answer()
  };
  std::vector<Command> commands;  // for the local Redis
  // Redis has applied a change. Cached answers about logins must expire before the datagrams leave.
  bool applied = false;
  std::vector<Send> datagrams, questions;
  std::vector<std::pair<std::uint64_t, Verdict>> verdicts;  // by the id of the request
  std::vector<Event> events;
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
  // Call once for each question of the outbox; `bytes` is empty if it has failed.
  void on_answer(Instant now, std::uint64_t number, std::string_view bytes);
  // For the connection's news and replies.
  LocalConfig& redis() { return local_; }
  // The login that the settings give. A password that the cluster has set is tried first, unless
  // this one is newer.
  void set_login(const std::string& user, const std::string& password);
  // The content of cluster.users_dir, whenever that was read. Only for a member.
  void set_user_files(const Folder& folder);
  // The users that a takeover may still copy from the source to the local Redis. A client's change
  // of such a user would be overwritten, so it waits until the record has that user.
  void set_owed_users(std::vector<Name> users) { owed_users_ = std::move(users); }
  // What the local Redis was started with, whenever that was read.
  void set_startup(Startup startup);
  const Startup& startup() const { return startup_; }
  // A save that went on in the background has ended.
  void on_saved(Instant now, const Outcome& saved);
  // The cipher has a new key.
  void reseal() { store_.rewrite(); }
  // `id` is random. The verdict comes by the outbox, after `within` at the latest.
  void request(Instant now, std::uint64_t id, Request request, Duration within);

  // Decides, saves, and returns what is to be done. Publish reads_until() before anything is sent.
  // If the turn starts a save that goes on in the background, hold its commands until that ends.
  [[nodiscard]] Outbox turn(Instant now, const Disk& disk);
  Instant next_wakeup(Instant now) const;

  // --- what the node goes by
  // The local Redis may be promoted in the present epoch.
  bool may_lead() const;
  // The local Redis has, or has closed, each user of this record, which may lack the latest
  // changes. An edit of its files counts as the operator's word.
  bool has_recorded_users() const {
    return !sight_.run_id.empty() && local_.has_users(sight_.run_id);
  }
  // While there is a primary, the local Redis may answer reads as a replica before this instant.
  Instant reads_until() const;
  // The longest lease of this node or any member. A permission to read lasts two of the reader's.
  Duration longest_lease() const { return std::max(settings_.lease, sight_.longest_lease); }
  // The leader has last said that the local Redis has the primary's users, and gets every change.
  bool users_alike() const {
    const bool of_this_redis = applied_run_id_ == sight_.run_id && answered_report_ > restarted_;
    return follows() && notice_ && notice_->users_alike && of_this_redis &&
           local_.why_no_users().empty() && !local_.lacks_users();
  }
  // The local Redis process was given the whole record, and the leader's if there is one.
  bool caught_up() const {
    return applied_run_id_ == sight_.run_id && (!follows() || caught_up_run_id_ == sight_.run_id);
  }
  // The local Redis lacks some of the cluster's users, so others should rather be elected.
  bool reluctant() const { return local_.lacks_users(); }
  // With which azimuth logs in at Redis.
  const std::string& password() const { return password_; }
  // Redis has been seen to accept it.
  bool login_works() const { return local_.password().has_value(); }
  // The whole group's, as far as they are known here.
  std::vector<Note> notes(Instant now) const;
  // This node leads, and its notes name a difference.
  bool members_differ() const;
  const Record& record() const { return store_.record; }
  bool is_record_saved() const { return store_.saved() == record().version(); }

 private:
  struct Follower {
    std::optional<Report> report;  // the last of this epoch
    Instant permitted{};           // it was given no permission to read after this
    std::uint32_t lease_ms = 0;    // the longest that it has reported
    Instant notice_at{};
    std::pair<std::uint64_t, std::uint64_t> compared;  // the digests of its Redis and of this one
    Instant compare_at{};
    std::set<Name> differences;
    // Describes how the member's startup settings differ from the primary's; empty if they match.
    std::string unlike;
    std::optional<std::set<Name>> rid_of;  // by its last survey: deleted users that it has nowhere
  };
  // A request that this node works on as the leader.
  struct Job {
    Request request;
    Instant expires;
    std::uint64_t losses = 0;  // LocalConfig::losses() when it began
    Verdict verdict = {};
    Stamp stamp = {};             // of the change, once it is in the record
    Instant captured = {};        // ... and when
    Instant not_before = {};      // the earliest answer
    bool opens_or_shuts = false;  // it changes the default user, which sidecars remember
  };
  // A request of this node's clients.
  struct Pending {
    Request request;
    Instant began, deadline, ask_at;
    std::uint64_t question = 0;  // the number of the open one
    std::string why = {};        // the leader's last reason to wait
  };
  // A name that clients may be changing.
  struct Flux {
    Instant until;
    std::size_t changes = 0;  // that were prepared and not committed
  };
  // This member's request for a user whose files have changed.
  struct Sending {
    std::string user;
    Request request;  // the kCommit
    std::uint64_t id = 0;
    bool prepared = false;
  };
  struct Asked {
    Question::Kind kind;
    std::string node;
    std::uint64_t id = 0;
  };

  // cluster_config.cpp: every node
  bool shared() const;
  bool leads() const { return shared() && sight_.view.leader == settings_.node; }
  bool follows() const;
  bool informed() const { return rightly_empty_ || record().version() != Stamp{}; }
  const Sight::Peer* find_peer(std::string_view id) const;
  std::uint64_t ask(const std::string& node, Question question);
  void fetch(Instant now, const std::string& node, Stamp version);
  void take_delta(const Delta& delta);
  void on_notice(Instant now, const Notice& notice);
  void report(Instant now);
  void save(Instant now, const Disk& disk);
  void note_applied();
  void renew_login();
  std::string why_alone() const;
  std::vector<Note> own_notes() const;
  std::vector<Note> group_notes(Instant now) const;
  std::string describe_align(const LocalConfig::Values& values) const;
  Duration read_lease() const { return settings_.lease + settings_.lease; }

  // cluster_config_leader.cpp
  Follower& follower(const std::string& id);
  void on_report(Instant now, const std::string& from, Report report);
  void send_notice(Instant now, const std::string& to, std::uint64_t asked_ms, bool may_read);
  void gather(Instant now);
  bool is_revision(const Name& name, const Value& value) const;
  void follow_drift();
  void lead(Instant now);
  bool may_still_read(Instant now, const Follower& each) const;
  bool has_spread(Instant now, const Job& job);
  void compare(Instant now, const std::string& node, const Survey& survey);
  Survey survey() const;
  std::set<Name> gone_in(const Survey& survey) const;
  void ask_to_forget(Instant now);
  void forget(Instant now);

  // cluster_config_requests.cpp
  void advance_requests(Instant now);
  std::optional<Verdict> verdict_here(const Request& request) const;
  void on_verdict(Instant now, std::uint64_t id, const std::optional<Verdict>& verdict);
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

  // cluster_config_files.cpp
  void refuse_files(const std::string& user, const std::string& fault);
  void follow_files(Instant now);
  void send_files(Instant now, const std::string& user, FilesChange change);
  void on_files_verdict(Instant now, Verdict verdict);
  std::vector<std::string> with_filed_passwords(std::vector<std::string> known) const;
  bool holds_passwords() const;
  void add_files_notes(std::vector<Note>& notes) const;
  void commit_files(std::uint64_t id, Job& job);

  const Settings settings_;
  Store store_;
  Outbox out_;
  LocalConfig local_;
  Startup startup_;
  Sight sight_;
  Instant now_{};  // of the last input

  std::vector<Name> owed_users_;
  std::string disk_trouble_;
  Instant save_at_{};
  Stamp applied_;                 // the last version that Redis has had whole
  std::string applied_run_id_;    // ... and that process
  std::string caught_up_run_id_;  // the last process that has had a leader's whole record
  bool ever_applied_ = false;     // in this epoch, since the record was gathered
  bool rightly_empty_ = false;    // this process has seen that the cluster has no record

  std::map<Name, Instant> script_used_;  // as far as this node has heard while it led

  std::string user_, password_;
  std::optional<std::string> configured_;
  bool configured_is_newer_ = false;
  std::vector<std::string> offered_;  // by changes that were prepared; Redis may have one by now

  std::map<std::uint64_t, Asked> asked_;  // open questions, by number
  std::uint64_t questions_ = 0;
  bool fetching_ = false, fetch_whole_ = false;
  Instant fetch_at_{};

  // As a follower.
  std::optional<Notice> notice_;  // the last of this epoch
  Instant reads_until_{};
  Instant report_at_{};
  Instant answered_report_{};  // when the last report was sent that the leader has answered
  Instant restarted_{};        // when applied_run_id_ last changed
  Report reported_;

  // As the leader.
  Instant leading_since_{};
  bool gathered_ = false;
  Instant forget_at_{};  // of the next try
  Stamp announced_;
  Stamp ordered_;  // the newest change to a user or setting, even if it is not on disk yet
  // The newest change to a user or setting that this leader has saved on disk. A member may answer
  // reads only after it has applied that change.
  Stamp needed_;
  // The previous ACL rules of azimuth's own Redis user, to put back if ACL LOAD locks azimuth out.
  Value own_user_;
  Value protected_user_;  // `default` before the last ACL LOAD, if that must not open it
  std::map<std::string, Follower> followers_;
  std::map<std::uint64_t, Job> jobs_;
  std::map<Name, Flux> in_flux_;

  std::map<std::uint64_t, Pending> pending_;

  std::optional<std::map<std::string, FiledUser>> files_;  // once users_dir has been read
  std::set<std::string> unsent_;  // users whose files the cluster may not know
  std::optional<Sending> sending_;
  Instant files_at_{};      // of the next request
  std::string files_wait_;  // why the last one has failed
};

}  // namespace azimuth::config
