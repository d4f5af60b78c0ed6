// The safety-critical core of elections: promises, the lease and the set of voters (../README.md).
//
// Invariants: take_outbox() asks for a save whenever `state` differs from the last one saved. So a
// change is saved before any message that depends on it is sent. A node has at most one role at a
// time: it leads, grants a lease, or runs a ballot. The promised epoch never decreases.
// check_invariants() asserts these last two rules, even in a release build. The methods in the
// section "commands" do nothing if the call would be unsafe. Pure.
#pragma once

#include <algorithm>
#include <functional>

#include "conf/defects.h"
#include "health/leadership/consensus/consensus_state.h"

namespace azimuth {

// Leadership derives from this class. It can read the state, but must call methods to change it.
class Consensus : private ConsensusState {
 public:
  Consensus(const Consensus&) = delete;
  virtual ~Consensus() = default;

  // Call at next_wakeup(). `random` is 64 random bits.
  void on_tick(Instant now, std::uint64_t random);
  void on_peer(Instant now, std::string_view node, const PeerFacts& facts);
  void on_redis(Instant now, const LocalRedis& facts);
  // Call during a hand-over (a switchover), once all writes in flight have ended.
  void on_drained(Instant now);
  // Reports which client's running request the hand-over is waiting for. `client` describes that
  // client for log and error messages. Pass "" if the hand-over waits for no client.
  void set_busy_client(std::string client) {
    if (hand_over) hand_over->busy_client = std::move(client);
  }
  // Call when this node is shutting down. Hand-overs then wait for the clients' running requests
  // only until `deadline`.
  void set_work_deadline(Instant deadline) { work_deadline = deadline; }
  // Call when this node, in `epoch`, has connected to the node `source` to replicate from it.
  void on_source(Instant now, std::uint64_t epoch, std::string_view source);
  void set_tunnel_tree(Instant now, bool wanted);
  // Returns the offset that another replica must have reached before this node may take a full copy
  // from it. A copy that ends before that offset would erase `quorum` writes that this voter's
  // Redis has loaded from its files (I5). The result is one past Redis's latest checkpoint. It is 0
  // unless this node is a voter whose Redis has restarted and is not in sync yet.
  std::uint64_t offset_to_keep() const;
  // Call when a client node reports that it has followed `epoch`, perhaps in an earlier cluster.
  // Client nodes never go back to a lower epoch, so a leader whose epoch is below `epoch` starts a
  // higher one.
  void on_followed(Instant now, std::uint64_t epoch);
  // Records a pledge: this node has agreed to `azimuth leave` (leave.h) under the leader of
  // `epoch`. Pass 0 to cancel the pledge. A pledged node treats that leader's lease as endless.
  // So it votes again only if the leader itself gives up the lease.
  void set_pledge(std::uint64_t epoch) { pledged_epoch = epoch; }
  // Call while a `quorum` write or a `strong` read waits, at this leader or for this voter's copy.
  void on_quorum_awaited(Instant now);
  // Call when `epoch`, which this node leads or led last, may get a write that needs no quorum.
  void on_async_write(Instant now, std::uint64_t epoch);
  // These two replace the LeadershipSettings of the same names.
  void set_expects_quorum(bool any, bool only) {
    settings.expects_quorum = any;
    settings.expects_only_quorum = only;
  }
  void set_splits(bool splits) { settings.splits = splits; }
  // Data that ends before this position is stale (kStaleLagBytes). The owner saves the position now
  // and then, and passes it to raise_stale_below() after a restart.
  Position stale_below() const { return stale_below_; }
  void raise_stale_below(Position position) { stale_below_ = std::max(stale_below_, position); }
  // The owner saves this record too, and passes it to recall() before any other input.
  const StaleRecord& stale_record() const { return stale_record_; }
  void recall(StaleRecord saved) { stale_record_ = std::move(saved); }
  // Call when this node begins to shut down, so that no leader picks it as a successor.
  void on_leaving(Instant now);
  // Records that this node has shut down cleanly, and where its data ends. Call this last, when no
  // more writes can reach Redis. Save `state` afterwards.
  void on_rest(Instant now);
  // If this node leads, asks `node` to renew the lease now, ahead of the next regular renewal.
  void ask_again(Instant now, std::string_view node);
  // Reports this node's own health, as its gossip record shows it. The arguments mean the same as
  // PeerFacts::impaired and PeerFacts::slow_save.
  void set_condition(Instant now, bool is_impaired, Duration save_takes);
  // Tells Consensus about a running save. Call after each take_outbox(). `waits` is true while
  // SaveBarrier holds back output until a save ends. `saved_promise` is the GroupState::promised of
  // the last state that SaveBarrier has released. Returns true if the caller should call
  // take_outbox() again.
  bool set_saving(Instant now, bool waits, std::uint64_t saved_promise);

  Instant next_wakeup() const;
  [[nodiscard]] LeadershipOutbox take_outbox();

 protected:
  Consensus(LeadershipSettings given, GroupState saved, std::uint64_t this_boot, Instant now);
  const ConsensusState& read() const { return *this; }
  // Handles `message`, or drops it and returns false. A message is dropped if this node sent it, or
  // if it belongs to another era (era.h).
  bool receive(Instant now, std::string_view from, const GroupMessage& message,
               std::uint64_t random);
  void set_ports_tried(bool all) { all_ports_tried_ = all; }
  void set_refused(std::vector<std::string> nodes) { refused = std::move(nodes); }
  void set_prefer(Preference prefer) { settings.prefer = std::move(prefer); }

  // --- commands ---

  // Begins to change the electorate (the voters) to `next`, which may differ by at most one voter.
  void propose(Instant now, Electorate next);
  // Puts the proposed electorate into effect. Returns false while too few voters have caught up.
  bool complete_change(Instant now);
  void withdraw_change() { change.reset(); }
  // Call when this node has itself replaced the electorate `before`. `added` is the node that an
  // operator has let in again, or empty. Any other name that has left the removed ones stays out.
  void record_removals(Instant now, const Electorate& before, const std::string& added);
  void transfer(Instant now, const Transfer& plan);
  // Stops leading, and leaves the next election to the others.
  void stand_aside(Instant now, std::string_view reason);
  // Begins a forced election of `node` and returns 0. If a lease may still be valid, starts nothing
  // and returns how long to wait.
  Duration force(Instant now, const std::string& node);
  // Starts a new era (a range of epochs: era.h) with these voters, usually to replace lost voters.
  void enter_era(Instant now, const Electorate& electorate);
  void reserve_for_restore();
  void note_backup(std::string_view replid) { restore->replid = replid; }
  void drop_restore() { restore.reset(); }
  // Asks the other nodes for their election state and data position. Returns this node's answer.
  ProbeReply probe_all(Instant now);
  void send(std::string_view to, GroupMessage message);
  void event(std::string name, std::string text, LogLevel level = LogLevel::kInfo);
  void add_result(WishResult result) { outbox_.results.push_back(std::move(result)); }

  // --- the steps of settle(), in their order ---

  void lease_progress(Instant now);
  void send_rounds(Instant now);
  void hand_over_progress(Instant now);
  void finish_restore();
  void readmit(Instant now);
  void election_progress(Instant now);  // also decides what Redis must do next (`order`)
  void publish(Instant now);            // recomputes `view`, and notes whether it has changed

 private:
  // Called after every input. Runs the steps listed above, to do whatever has become possible.
  virtual void settle(Instant now) = 0;
  // Called when this node becomes the leader. `by_hand` is true after an operator's switchover.
  virtual void on_lead_begins(Instant now, bool by_hand) = 0;
  virtual void on_hand_over_failed(const std::string& failure) = 0;
  // Plans the election that creates the cluster. Fills in `voters`. Sets `forced` if an operator
  // has named the winner. Returns why the election must wait, or an empty Why if it can begin.
  virtual Why plan_first_ballot(std::vector<std::string>& voters, std::string& forced) const = 0;

  // The methods below consult the policies (../policies.h). A bad answer can slow an election down,
  // but cannot cause two leaders or lose a `quorum` write. rank_of() and unreached_by() break ties
  // between candidates.
  virtual std::size_t rank_of(const std::string& node) const = 0;  // lower is better
  virtual std::vector<std::string> unreached_by(std::string_view node) const = 0;
  virtual bool should_vote(std::string_view node) const = 0;
  virtual std::string next_successor(Instant now) const = 0;  // empty if no member can take over
  virtual SourceOrder source_of(std::string_view node) const = 0;
  virtual std::string worded(const Why& reason) const = 0;
  // The reasons for operators in GroupView::why, such as why there is no leader.
  virtual Reasons explain(Instant now, const GroupView& seen) const = 0;

  const std::uint64_t boot_;
  const Instant started_ = last_now;
  std::uint64_t random_ = 0;
  GroupState saved_;  // `state` as it was loaded, or as take_outbox() last gave it to be saved
  bool view_changed_ = true;
  LeadershipOutbox outbox_;
  std::uint64_t highest_ = state.promised;  // the highest epoch that this node has heard of
  std::uint64_t followed_ = 0;              // the highest epoch that a client node has followed
  bool all_ports_tried_ = true;
  Instant next_era_news_ = kLongAgo;
  Position stale_below_;
  StaleRecord stale_record_;
  Instant quorum_awaited_ = kLongAgo;  // the last call of on_quorum_awaited()

  // --- slow disks ---

  struct OwnSave {
    Instant since = kNever;    // since when this node has been waiting for its disk, if it is
    Instant tell_at = kNever;  // when to send the next Saving message
    // The promised epoch that is on disk. Messages of later epochs are still held back.
    std::uint64_t saved_promise = 0;
  } saving_;
  // The last time at which a slow save was known to be running, either at this node or at another
  // node that has promised the same epoch.
  Instant last_saving_ = kLongAgo;

  // --- the local Redis ---

  bool redis_seen_ = false;
  // A restarted leader waits for its Redis until this time, and starts no election meanwhile. The
  // value is kLongAgo once resume_lead() has decided.
  Instant resume_by_ = kLongAgo;
  bool has_stopped_ = false;  // on_rest() was called, so Redis acknowledges nothing more
  // While Redis loads a full copy, state.intact_run_id is cleared and its value is kept here.
  // The value is put back afterwards, unless Redis has restarted or copied from a replica.
  std::string copying_run_id_;
  bool copied_nearby_ = false;     // Redis is loading a full copy from a replica, which may lag
  Position diverged_at_;           // the position at which Redis failed to apply a write, or {}
  Instant in_sync_at_ = started_;  // when Redis was last in sync

  // --- this node's state as a follower ---

  Instant held_until_{};            // the end of the lease that this node granted to state.leader
  Position leader_at_;              // the epoch and offset that a leader last reported to this node
  Instant leader_heard_{};          // when `leader_at_` was received
  std::uint64_t recent_bytes_ = 0;  // as in WriteRecord, for `leader_at_`
  struct Carried {  // the node that this node replicates from, as told to on_source()
    std::uint64_t epoch = 0;
    std::string node;
  } carried_;

  // --- this node's state as a voter that has promised ---

  struct Pending {
    Prepare prepare;
    std::string coordinator;
    Instant since{};
    std::optional<Promise> answer = {};
    bool shown = false;       // `answer` shows Redis's final position: writes have stopped
    std::string run_id = {};  // the run id of the Redis that the answer describes
  };
  std::optional<Pending> pending_;
  // The last epoch that an earlier process of this node has promised. See still_holds().
  const std::uint64_t promised_before_start_ = state.promised;
  Instant quiet_until_{};           // this node starts no election before this time
  Instant aside_until_ = kLongAgo;  // this node does not vote before this time (stand_aside())

  // --- this node's state as the coordinator of a ballot ---

  Instant last_re_election_ = kLongAgo;
  // Until this time, this node asks not to be elected, for example because its promotion failed.
  Instant reluctant_until_ = kLongAgo;
  Instant awaits_since_ = started_;  // when the election began to wait for non-voting members
  LastHoldings reported_;            // since this node last knew of a leader
  struct Search {
    Instant next{};
    std::map<std::string, Instant, std::less<>> free_at = {};
    Instant ballot_at = kNever;
  } search_;

  // The inputs of a ballot. They are reused if the ballot is repeated in a later epoch.
  struct BallotPlan {
    bool bootstrap = false;
    std::string preferred = {}, forced = {};
    bool by_hand = false;   // an operator has asked for the hand-over to `preferred`
    bool restores = false;  // `forced` wins only if it still holds the backup
    Electorate electorate = {};
    // The voters that are expected to promise, because their ProbeReply said that they are free to
    // vote. Empty if the ballot began without a Probe.
    std::set<std::string, std::less<>> expected = {};
    unsigned attempt = 0;  // how often this ballot was repeated because a rival ballot blocked it
    // These two are set only after a hand-over. `handed_over` is the old primary's final position.
    // If the winner has reached that position, `lossless_from` is sent as Elected::lossless_from.
    Position handed_over = {};
    std::uint64_t lossless_from = 0;
  };
  struct Ballot : BallotPlan {
    std::uint64_t epoch = 0, released = 0;
    std::uint32_t round = 0;  // see next_round(); `since` is the start of this round
    Instant since{}, next_send{}, announced{};
    Instant begun{};          // the start of the first round
    Instant last_promised{};  // when the latest voter was added to `promises`
    Instant preferred_saves_until = kLongAgo;
    // A member that is asked for a promise even if it is not a voter. It is either the winner that
    // an operator has forced, or the non-voter with the most data (Choice::invited).
    std::string named = forced;
    bool asks(std::string_view node) const { return electorate.has(node) || node == named; }
    bool names_non_voter() const { return !named.empty() && !electorate.has(named); }
    // Whether `node` is a voter that is able to vote. That includes a voter that has refused this
    // ballot only because it has promised a rival coordinator.
    bool has_vote(std::string_view node) const {
      const auto refuser = refusers.find(node);
      return electorate.has(node) && (refuser == refusers.end() || !refuser->second.empty());
    }
    Promises promises = {};
    Holdings others = {};  // what each non-voter has reported about its data
    // The voters that have refused this ballot. Each maps to the rival coordinator that has its
    // promise. A voter maps to "" if it cannot vote at all: its saved state is lost or outdated, or
    // it is in another cluster.
    std::map<std::string, std::string, std::less<>> refusers = {};
    std::map<std::string, Instant, std::less<>> ask_at = {};
    std::string winner = {};
    bool keeps_quorum = false;  // as in Choice
  };
  std::optional<Ballot> ballot_;
  unsigned ballots_failed_ = 0;
  AbsenceTimer absence_{settings.force_after};
  Instant next_bootstrap_{};

  // --- when this node sends its record of removed nodes ---

  struct Telling {
    Instant next = kNever;
    Duration pause{};
  } telling_;

  // --- this node's state while a network split cuts it off from the majority ---

  struct Side {
    Instant cut_off_since = kNever, claims_since = kNever;
    Instant next_claim = kLongAgo;
    Instant outbid_until = kLongAgo;  // until then, this node defers to a better candidate
    // The last epoch for which may_follow_split() returned true. That check is not repeated within
    // an epoch.
    std::uint64_t joined = 0;
  } side_;

  // --- consensus.cpp ---

  void check_invariants() const;
  Peer* peer(std::string_view node);
  void note_peer(Instant now, std::string_view node, const PeerFacts& facts);
  // Whether `from` is in another cluster of the same name. `founding` is its cluster's random id.
  bool is_foreign(std::string_view from, std::uint32_t founding);
  Duration jitter(Duration most);
  // Whether `epoch` is in a later era (a range of epochs: era.h) than this node's. see() ignores
  // such an epoch, because an operator may have replaced this voter in that era. A replaced voter
  // must never start a ballot with a higher epoch than the new voters use (I1).
  bool is_beyond_era(std::uint64_t epoch) const { return in_group() && era_of(epoch) > era(); }
  void see(std::uint64_t epoch) {
    if (!is_beyond_era(epoch)) highest_ = std::max(highest_, epoch);
  }
  RedisOrder wanted_order(Instant now);
  GroupView present_view(Instant now) const;
  // Returns another member in this node's zone. Only a bug that tests inject on purpose uses this
  // (conf/defects.h).
  std::string neighbour() const;

  // --- lease.cpp ---

  void start_leading(Instant now, std::uint64_t epoch, std::string run_id, bool by_hand);
  void end_lead(Instant now, std::string_view reason);
  void resume_lead(Instant now);
  void lead_progress(Instant now);
  void renew_lease(Instant now);
  void hold_or_lose(Instant now);
  Instant gives_up_at() const;
  std::string redis_lost() const;
  void become_ready(Instant now);
  void send_renew(Instant now, std::string_view node);
  void on_renew(Instant now, std::string_view from, const Renew& renew);
  bool learn(Instant now, std::string_view from, const Renew& renew);
  void send_grant(std::string_view leader, std::uint64_t epoch, bool learned);
  void tell_sync();
  void take_source(Instant now, const Renew& renew);
  SourceOrder carried_source() const;
  void on_grant(Instant now, std::string_view from, const Grant& grant);
  void on_refuse(Instant now, std::string_view from, const Refuse& refuse);
  void re_elect(Instant now, std::string_view reason);
  Instant may_re_elect_at() const { return last_re_election_ + times.lease + times.lease; }

  // --- memory.cpp ---

  void remember(std::string_view node, bool has_redis);
  void forget(const std::function<bool(const std::string&)>& is_gone);
  void memory_progress(Instant now);
  void watch_behind(Instant now);
  // If `node` is recorded as a lagging voter, returns the position after which no `quorum` write
  // relies on its copy. Otherwise returns {}.
  Position counted_to(std::string_view node) const;
  void note_committed();
  // Whether another node disagrees with this node about who the voters were. That happens when some
  // data_dir was restored from an old copy. `electorate` is the other node's current list of
  // voters, with version 0 if it sent none. `committed` is that node's record of the lists that a
  // majority has saved.
  bool contradicts(const Electorate& electorate, const std::vector<VersionRange>& committed) const;
  void notice_put_back(Instant now, std::string_view from, const Electorate& electorate);

  // --- forgotten.cpp ---

  void on_removals(Instant now, std::string_view from, const Removals& told);
  void sort_out_forgotten(Instant now);
  void tell_removals_from(Instant when);
  void tell_removals(Instant now);

  // --- stakes.cpp ---

  void watch_quorum_use(Instant now);
  void learn_async_use(Instant now, const Renew& renew);
  void note_leader_offset(std::uint64_t offset, std::uint64_t recent_bytes);
  void note_stored_checkpoint(Instant now);
  void inherit_stale_record();
  void watch_confirmed_writes(Instant now);
  void watch_missed_writes(Instant now);
  void watch_persistence(Instant now);
  WriteRecord writes_so_far(Instant now) const;
  void learn_writes(const Renew& renew, bool is_newest);

  // --- splits.cpp ---

  bool is_cut_off(Instant now) const;
  void split_progress(Instant now);
  std::optional<Claim> own_claim(Instant now) const;
  void on_claim(Instant now, std::string_view from, const Claim& claim);
  void lead_split(Instant now);
  void on_split_renew(Instant now, std::string_view from, const Renew& renew);
  bool may_follow_split();
  void accept(std::uint64_t epoch, std::string_view leader);
  void take_forks(const std::vector<Fork>& forks, bool restored);
  void add_fork(std::vector<Fork> forks, const std::optional<Position>& from);
  void note_rejoined();

  // --- promise.cpp ---

  // The position of the latest checkpoint in this node's Redis; {} if there is none.
  Position checkpoint() const;
  void watch_checkpoints(Instant now);
  bool is_reluctant() const {
    return last_now < reluctant_until_ || redis.refuses_users || redis.aof_pending;
  }
  bool is_copy() const { return in_sync() && redis.counts_as_copy(); }
  bool intact() const;
  // Updates state.intact_run_id. A Redis process is intact if it has lost no acknowledged write.
  void watch_intactness();
  bool may_adopt();
  bool spares_redis() const;
  ProbeReply reply_to(Instant now, std::string_view from, const Probe& probe) const;
  void on_probe(Instant now, std::string_view from, const Probe& probe);
  void on_prepare(Instant now, std::string_view from, const Prepare& prepare);
  std::optional<Reject> objection(Instant now, std::string_view from, const Prepare& prepare) const;
  void promise(Instant now, std::string_view coordinator, const Prepare& prepare);
  void answer_pending(Instant now);
  void send_answer();
  Promise stated(bool shown) const;
  Duration busy(Instant now, std::string_view asker, std::uint64_t released) const;

  // --- election.cpp ---

  Instant may_search_at() const {
    return std::max({held_until_, quiet_until_, resting_until, aside_until_, resume_by_});
  }
  bool may_search(Instant now) const;
  void search_progress(Instant now);
  void on_probe_reply(Instant now, std::string_view from, const ProbeReply& reply);
  void bootstrap_progress(Instant now);
  void start_ballot(Instant now, const BallotPlan& plan);
  void ballot_progress(Instant now);
  Instant decides_at(bool awaits_non_voters) const;
  void send_prepares(Instant now);
  std::vector<std::string> others_asked() const;  // the other nodes that are asked for a promise
  Choice choose_winner(Instant now, const std::vector<std::string>& awaited) const;
  std::vector<std::string> others_to_hear(Instant now) const;
  bool may_show_more(const Promise& promise) const;
  bool all_heard() const;
  bool hopeless() const;
  std::string lowest_rival() const;
  bool rival_may_know(bool whole) const;
  void try_again_or_yield(Instant now);
  void on_promise(Instant now, std::string_view from, const Promise& promise);
  void on_reject(Instant now, std::string_view from, const Reject& reject);
  Elected result_of_ballot() const;
  void announce(Instant now, const std::string& winner);
  bool still_holds(const Elected& elected) const;
  void become_leader(Instant now, const Elected& elected);
  void fail_ballot(Instant now, Why reason);
  void end_without_winner(Instant now, Choice choice);
  bool has_asked_all(Instant now) const;
  Stake accepted_stake(Instant now) const;
  void on_elected(Instant now, std::string_view from, const Elected& elected);
  void on_ballot_over(Instant now, std::string_view from, const BallotOver& over);
  bool adopt(const Electorate& electorate);

  bool copies_are_there(Instant now);
  void outrun_sidecars(Instant now);
  // Enters the sender's era (era.h) if it is later. Returns false if `message` must be dropped.
  bool meets_era(Instant now, std::string_view from, const GroupMessage& message);
  void era_progress(Instant now);

  // --- slow_saves.cpp ---

  bool is_saving() const { return saving_.since != kNever; }
  void await_own_save(Instant now);
  void saving_progress(Instant now);
  void on_saving(Instant now, std::string_view from, const Saving& saving);
  void next_round(Instant now);

  // --- hand_over.cpp ---

  void stand_aside_with_leader(Instant now);
  void drain_progress(Instant now);
  bool winner_lacks_nothing() const;
  void abandon_hand_over(Instant now, std::string_view reason);
};

}  // namespace azimuth
