// The inside of Leadership: what it remembers, and its parts. Each part is a file:
//
//   leadership.cpp  the entrances, the order to Redis, the view, when to wake
//   lease.cpp       a leader and its lease; a voter and what it grants
//   promise.cpp     a voter asked for its promise; what its own Redis holds
//   election.cpp    the loss of a leader; ballots; the winner
//   membership.cpp  the first ballot of all; voters that join, leave or have lost their state
//   members.cpp     members that an operator takes out, and lets in again
//   memory.cpp      what is remembered of the others for later elections (MembersState)
//   lost_voters.cpp voters that an operator gives up; eras
//   hand_over.cpp   planned hand-overs, and an operator's word
//   placing.cpp     the primary moves to where it is preferred (placement.h)
//   primary_region.cpp  the votes and the primary move to the region that an operator names
//   reach.cpp       members that others cannot reach by TCP
//   restore.cpp     a replica that loads a backup, and is elected with it
//   sources.cpp     from whom each replica takes the stream (tunnel_tree.h)
//   splits.cpp      a side without a majority that goes on
//
// Invariants: `state` is changed only together with `dirty`, so that it is saved before what was
// decided by it leaves; at most one of `lead`, `ballot` and a lease granted to another lives at a
// time. Pure; private to these files.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/defects.h"
#include "conf/instant.h"
#include "conf/split_epoch.h"
#include "health/base/round_trip.h"
#include "health/leadership/choice.h"
#include "health/leadership/era.h"
#include "health/leadership/leadership.h"
#include "health/leadership/split_history.h"
#include "health/replication/offset_trail.h"
#include "health/replication/tunnel_tree.h"

namespace azimuth {

inline constexpr Instant kLongAgo{std::numeric_limits<std::int64_t>::min() / 2};

inline constexpr std::string_view kNotInSplit =
    "this side of a split has no majority of the voters: try again when it has healed";

// All from the length of the lease. What waits for disks and for Redis does not shrink with a lease
// below kTimesFloor.
struct LeaseTimes {
  static constexpr Duration kTimesFloor = seconds(1);
  explicit LeaseTimes(Duration lease);

  Duration lease;
  Duration grant;        // what a voter keeps to: longer by what two clocks may differ in speed
  Duration renew;        // between two rounds
  Duration again;        // an unanswered message is sent again
  Duration ballot;       // a ballot ends by then, so that no old promise is ever used
  Duration grace;        // a majority waits this long for the others' positions
  Duration hearing;      // ... and, where it is not whole, for those that have no vote
  Duration fence_wait;   // for a Redis to show where it ended
  Duration promotion;    // for the winner's Redis to take writes
  Duration rank_step;    // between the coordinators' turns
  Duration readmission;  // before a forgetful voter is admitted: its old promises are void by then
  Duration patience;     // of an operator's wish, and of others with one who could not lead
  Duration split;        // a side waits this long for a majority before it goes on
  Duration claims;       // ... and at least this long for a better Claim than its own
};

struct Leadership::Machine {
  Machine(LeadershipSettings given, std::optional<GroupState> saved, std::uint64_t this_boot,
          Instant now);

  // --- what is known ---

  struct Peer {
    PeerFacts facts;
    // Of the epoch that this node leads.
    std::optional<Grant> grant;
    Instant granted{};                 // when that was asked
    Instant granted_until = kLongAgo;  // ... and until when the leader may rely on it
    Instant heard{};
    Instant in_sync_at{};              // it last said so
    std::optional<Instant> uncounted;  // since when the view leaves out its copies
    RoundTrip round_trip;              // of its grants
    Instant hastened = kLongAgo;       // was last written to out of turn
    bool refuses = false;
    // A boot that has lost its state, and since when that is known here.
    std::uint64_t forgetful_boot = 0;
    Instant forgetful_since{};
    std::uint64_t readmitted = 0;
    bool forgetful = false;              // so it said when it was last asked for the leader
    std::vector<std::string> unreached;  // by it, as it has said
    Instant unreached_until{};
  };

  LeadershipSettings settings;
  const LeaseTimes times;
  const std::uint64_t boot;
  const Instant started;
  // A lease that was granted before a restart has run out by then.
  Instant resting_until;
  Instant awaits_since;  // members without a vote: since the last leader, or a voter's return
  bool redis_seen = false;
  GroupState state;
  bool dirty = false;
  std::uint64_t highest = 0;   // epoch seen anywhere
  std::uint64_t followed = 0;  // ... by nodes without a vote
  std::map<std::string, Peer, std::less<>> peers;
  std::set<std::string, std::less<>> foreign;  // nodes of another group that have been heard
  struct PutBack {  // a leader that is not followed, since its history contradicts this node's
    std::string node;
    Instant until = kLongAgo;
  } put_back;
  PodCount pods;
  LocalRedis redis;
  std::string copying_run_id;  // of a Redis that was intact until a copy began
  bool copied_nearby = false;  // ... of another replica's Redis
  Position leader_at;          // the last offset that a leader told of, and its epoch
  Instant leader_heard{};      // ... and when
  std::uint64_t random = 0;
  Instant last_now;

  // --- a follower ---

  struct Held {
    std::uint64_t epoch = 0;
    Instant until{};
  } held;  // the lease granted to state.leader
  std::uint64_t pledged_epoch = 0;
  bool is_pledged() const { return pledged_epoch != 0 && pledged_epoch == state.promised; }
  struct BootLeft {  // a former life of this epoch's leader
    std::uint64_t boot = 0;
    Instant until{};
  };
  struct News {
    std::uint64_t epoch = 0;
    Instant valid_until{};
    bool ready = false;
    std::uint64_t offset = 0;
    unsigned since_sync = 0;  // Renews heard since the first sync of this epoch was over
    std::uint64_t whole_at = 0;
    Position counted_to;  // as in Renew, while this Redis has not been in sync since
    std::uint64_t leader_boot = 0, asked_ms = 0;
    std::size_t quorum_copies = 0;
    bool told_in_sync = false, told_intact = false, told_leaving = false;
    // This node's source, by the newest order of that life of the leader.
    std::string source;
    std::uint64_t source_version = 0, source_boot = 0;
    std::deque<BootLeft> boots_left;
    TreeOrder told_source;
  } news;              // of the last Renew
  Instant in_sync_at;  // last, or when this process started
  // Where this node's own tunnel leads, once it does.
  struct Carried {
    std::uint64_t epoch = 0;
    std::string node;
  } carried;

  // --- a voter that has promised ---

  struct Pending {
    std::uint64_t epoch = 0;
    std::string coordinator;
    Instant since{};
    Electorate electorate;  // the coordinator's
    std::optional<Promise> answer;
    bool forced = false;
    bool shown = false;  // what it says was measured behind the fence
    std::string run_id;  // of the Redis that the answer is about
  };
  std::optional<Pending> pending;
  Instant quiet_until{};  // another coordinator's ballot has until then

  // --- a leader ---

  struct Lead {
    std::uint64_t epoch = 0;
    Instant since{};
    Instant balloted = kLongAgo;  // when the ballot was begun that it won; if it was its own
    Instant lease_until{};
    Instant without_since = kNever;  // when it last had a lease, while it has none
    bool leased = false;
    bool resumed = false;  // the same epoch goes on after a restart of this process
    bool ready = false;
    std::string run_id;  // of the Redis that won
    bool claimed = false;
    std::optional<Position> from;  // where its history ended when it won
    std::vector<Fork> history;     // the table that `from` refers to
    Instant promote_by = kNever;
    LeaseTimes pace{Duration{}};  // of the shortest lease that any node has told of
    Instant round{}, next_round{}, next_again{};
    Instant refused_since = kNever;
    std::optional<Electorate>
        before;                      // the electorate, in front of this leader's last change of it
    Instant next_change = kLongAgo;  // a change of its own was given up
    std::set<std::string, std::less<>> given_up;  // whom those were about: others first
    TunnelTree tree{Instant{}};
    Instant gives_way_at = kLongAgo;  // for its replica-priority 0
    unsigned gave_way = 0;
    std::string forced_while;  // elected by force: what the group was waiting for
  };
  std::optional<Lead> lead;
  Instant last_re_election = kLongAgo;
  Instant reluctant_until = kLongAgo;  // after a promotion that failed
  Position diverged_at;                // as in a Promise
  bool leaving = false;

  struct Change {
    Electorate next;
    std::string node;
    Instant since{};
    // When the view that asks for the next electorate's copies was given out, too. What is
    // acknowledged from then on is held by so many; what was acknowledged earlier had been written.
    std::optional<Instant> told_at;
    std::optional<std::uint64_t> copied_at;  // copies are counted from this offset on
    Instant counted_from{};
  };
  std::optional<Change> change;

  // A change of members that an operator asked for, and that this leader has taken on.
  struct Wished {
    Wish wish;
    std::string by;        // the node that passed it on, or this one
    bool written = false;  // the electorate says so: a majority is to save it
  };
  std::optional<Wished> wished;
  struct Answered {
    std::string by;
    WishResult result;
  };
  std::deque<Answered> answered;  // for those who ask again; at most kWishesMax

  // --- a coordinator ---

  struct Search {
    Instant next{};
    std::map<std::string, Instant, std::less<>> free_at;
    Instant ballot_at = kNever;
  } search;

  struct Ballot {
    std::uint64_t epoch = 0;
    std::uint64_t released = 0;
    bool bootstrap = false;
    std::string preferred, forced;
    bool by_hand = false;   // an operator has asked for the hand-over to `preferred`
    bool restores = false;  // `forced` wins only if it still holds the backup
    Electorate electorate;
    Instant since{};
    Instant next_send{};
    // An operator may name a member that does not vote.
    bool asks(std::string_view node) const { return electorate.has(node) || node == forced; }
    // Not so a voter that has lost its state.
    bool has_vote(std::string_view node) const {
      const auto refuser = refusers.find(node);
      return electorate.has(node) && (refuser == refusers.end() || !refuser->second.empty());
    }
    Promises promises;
    Holdings others;                                           // of members without a vote
    std::map<std::string, std::string, std::less<>> refusers;  // and whom they have promised
    std::set<std::string, std::less<>> expected;  // answered before the ballot; none: not asked
    unsigned attempt = 0;                         // in a row, against rivals
    std::map<std::string, Instant, std::less<>> ask_at;
    std::string winner;
    Instant announced{};
  };
  std::optional<Ballot> ballot;
  unsigned ballots_failed = 0;
  std::optional<Instant> absent_since;  // the ballots wait for those that are away, and all of them
  Instant next_bootstrap{};
  std::string bootstrap_forced;  // an operator's word, until then
  Instant bootstrap_forced_until{};

  struct HandOver {
    enum class Stage : std::uint8_t { kDraining, kStanding, kDemoting };
    Stage stage = Stage::kDraining;
    std::string to;
    Instant since{};
    Instant stage_since{};
    std::uint64_t target = 0;
    Instant next_ask{};
    bool named = false;            // by an operator: nobody else will do
    bool by_hand = false;          // the successor is to stay, whatever cluster.prefer says
    bool restores = false;         // `to` holds a backup, not this node's data
    std::optional<Wished> wished;  // what it is a part of: the leader is to be taken out
    std::optional<Wished> asked;   // an operator's switchover, whose failure is reported
  };
  std::optional<HandOver> hand_over;
  Placement placement;

  struct Move {
    Instant try_at = kLongAgo;  // the next hand-over into the primary region
    unsigned attempts = 0;
    bool overruled = false;  // cluster.voter, as was last logged
    OffsetTrail offsets;     // of this leader's Redis
  } move;

  struct Reach {
    std::vector<std::string> unreached;  // by this node
    bool all_tried = true;
    Instant move_at = kNever;  // a primary that others miss makes way from then on
    Instant offered = kLongAgo, stood_aside = kLongAgo;  // its last attempts of either kind
  } reach;
  bool hears_other_key = false;

  // --- a replica that is given a backup ---

  struct Restore {
    std::string run_id;
    std::string replid;  // of the backup; empty until it is loaded
    std::uint64_t wish = 0;
    Instant next_ask{}, ask_until{};
    bool agreed = false;      // a primary has begun to step down
    std::string refusal;      // the primary's last answer; empty if it agreed
    std::uint64_t epoch = 0;  // that this node was elected for; 0: not yet

    void on_answer(const WishResult& answer) {
      agreed = agreed || answer.accepted;
      refusal = answer.text;
    }
  };
  std::optional<Restore> restore;

  // --- a node on a side without a majority ---

  struct Side {
    Instant cut_off_since = kNever, claims_since = kNever;
    Instant next_claim = kLongAgo;
    Instant outbid_until = kLongAgo;  // a better Claim was heard
    std::uint64_t joined = 0;         // the split's epoch that its Redis may follow
  } side;

  // --- a survivor of lost voters ---

  struct Surveyed {
    ProbeReply reply;
    Instant at{};
  };
  struct Survey {
    Instant since = kLongAgo, asked = kLongAgo;
    std::map<std::string, Surveyed, std::less<>> answers;  // this node's own, too
    std::uint64_t granted_wish = 0;                        // that began this era
    Instant granted_at{};
  } survey;
  Instant next_era_news = kLongAgo;

  // --- what comes out ---

  std::string why;  // of the last failure, or of waiting
  std::string stays_out, told_stays_out;
  std::vector<std::string> too_old;  // for full copies of this leader's Redis
  RedisOrder order;
  GroupView view;
  bool view_changed = true;
  std::vector<LeadershipOutbox::Send> sends;
  std::vector<Event> events;
  std::vector<WishResult> results;
  std::uint64_t next_wish = 0;
  std::uint64_t source_changes = 0;

  // --- leadership.cpp ---

  void settle(Instant now);
  bool is_self(std::string_view node) const { return node == settings.node; }
  bool in_group() const { return state.electorate.version > 0; }
  bool removed() const { return state.electorate.removes(settings.node); }
  bool votes() const {
    return in_group() && !state.forgetful && state.electorate.has(settings.node);
  }
  bool ready_redis() const { return redis.alive && !redis.loading; }
  const Fork* fork_of(std::uint64_t epoch) const;
  Peer* peer(std::string_view node);
  bool alive(std::string_view node) const;
  bool hears_majority() const;
  // Whether another node leads, and has been heard within a lease.
  bool follows(Instant now) const {
    return state.promised == state.accepted && news.epoch == state.accepted &&
           now < news.valid_until;
  }
  // Whether who says that is of another group of this name (GroupState::founding).
  bool is_foreign(std::string_view from, std::uint32_t founding);
  std::string other_group(const std::vector<std::string>& nodes) const;
  // Voters but this node.
  std::vector<std::string> other_voters(const Electorate& electorate) const;
  std::vector<std::string> others_asked() const;  // by the ballot
  void send(std::string_view to, GroupMessage message);
  void event(std::string name, std::string text, LogLevel level = LogLevel::kInfo);
  Duration jitter(Duration most);
  std::uint64_t era() const { return era_of(state.promised); }
  // Voters that were given up must not outbid those that have replaced them (I1).
  bool is_beyond_era(std::uint64_t epoch) const { return in_group() && era_of(epoch) > era(); }
  void see(std::uint64_t epoch) {
    if (!is_beyond_era(epoch)) highest = std::max(highest, epoch);
  }
  RedisOrder wanted_order(Instant now);
  // Voters without a Redis, as far as is known, and those with one.
  std::vector<std::string> witnesses_of(const Electorate& electorate) const;
  std::size_t members_of(const Electorate& electorate) const;
  std::size_t copies_for(const Electorate& electorate) const;
  std::size_t copies_beside(const Electorate& electorate) const;
  std::pair<const Electorate&, const Electorate&> electorates() const;
  std::size_t quorum_copies() const;
  std::vector<std::string> counted() const;
  bool all_in_sync() const;
  GroupView present_view(Instant now) const;
  std::string reason(Instant now) const;
  // `text` without its advice to elect by force, while there is a better thing to do or to wait
  // for.
  std::string force_last(const std::string& text) const;
  Instant wakeup() const;

  // --- lease.cpp ---

  void start_leading(Instant now, std::uint64_t epoch, std::string run_id, bool resumed);
  void end_lead(Instant now, std::string_view reason);
  bool leading(Instant now) const { return lead && lead->lease_until > now; }
  void lead_progress(Instant now);
  void renew_lease(Instant now);
  void hold_or_lose(Instant now);
  Instant gives_up_at() const;
  std::string redis_lost() const;
  void become_ready(Instant now);
  void send_rounds(Instant now);
  void send_renew(Instant now, const std::string& node);
  void on_renew(Instant now, std::string_view from, const Renew& renew);
  bool learn(Instant now, std::string_view from, const Renew& renew);
  bool in_sync() const;
  void send_grant(std::string_view leader, std::uint64_t epoch, bool learned);
  void tell_sync();
  void on_grant(Instant now, std::string_view from, const Grant& grant);
  void on_refuse(Instant now, std::string_view from, const Refuse& refuse);
  void re_elect(Instant now, std::string_view reason);
  // Not again and again.
  Instant may_re_elect_at() const { return last_re_election + times.lease + times.lease; }

  // --- memory.cpp ---

  void remember(std::string_view node, bool has_redis);
  void forget(const std::function<bool(const std::string&)>& is_gone);
  void memory_progress(Instant now);
  void watch_behind(Instant now);
  Position counted_to(std::string_view node) const;  // {}: not recorded as behind
  bool is_behind(std::string_view node) const;       // its copies do not count
  void note_committed();
  // Whether a node with that electorate (version 0: not told) has another history than this one.
  bool contradicts(const Electorate& electorate, const std::vector<VersionRange>& committed) const;
  void notice_put_back(Instant now, std::string_view from, const Electorate& electorate);
  bool admits_leader(Instant now, std::string_view from, const Renew& renew);
  std::string put_back_in_words() const;

  // --- restore.cpp ---

  bool is_restoring() const { return restore && restore->epoch == 0; }
  bool holds_backup() const;
  bool holds_untaken() const { return state.restoring && !own_position(); }
  void restore_progress(Instant now);
  Outcome make_way_for_restore(Instant now, const std::string& node);
  RestoreProgress restore_asking(Instant now) const;
  RestoreProgress restore_spreading(Instant now) const;

  // --- sources.cpp ---

  void tree_progress(Instant now);
  TreeSight tree_sight(Instant now) const;
  void take_source(Instant now, const Renew& renew);
  TreeOrder carried_source() const;
  std::string neighbour() const;  // for a defect

  // --- splits.cpp ---

  bool in_split() const { return is_split_epoch(state.accepted); }
  // The last epoch that this node has accepted of a majority.
  std::uint64_t majority_epoch() const {
    return in_split() ? state.split.accepted : state.accepted;
  }
  const std::vector<Fork>& history() const { return history_of(state, redis); }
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

  std::optional<Position> own_position() const;
  // Where an offset lies in the history of a majority; {}: nowhere.
  Position place(const std::string& replid, std::uint64_t offset) const;
  bool has_mark() const;
  bool holds_unplaced() const;
  bool intact() const;
  bool restarted() const;
  // A follower whose Redis has caught up holds all that it ever acknowledged.
  void watch_intactness();
  bool may_adopt();
  bool spares_redis() const;
  ProbeReply reply_to(Instant now, std::string_view from, const Probe& probe) const;
  void on_probe(Instant now, std::string_view from, const Probe& probe);
  void on_prepare(Instant now, std::string_view from, const Prepare& prepare);
  std::optional<Reject> objection(Instant now, std::string_view from, const Prepare& prepare) const;
  void promise(Instant now, std::string_view coordinator, const Prepare& prepare);
  void answer_pending(Instant now);
  Promise stated(bool shown) const;
  Duration busy(Instant now, std::string_view asker, std::uint64_t released) const;

  // --- election.cpp ---

  bool may_search(Instant now) const;
  void search_progress(Instant now);
  void on_probe_reply(Instant now, std::string_view from, const ProbeReply& reply);
  void start_ballot(Instant now, Ballot asked);
  void ballot_progress(Instant now);
  void send_prepares(Instant now);
  std::vector<std::string> others_to_hear(Instant now) const;
  bool may_show_more(const Promise& promise) const;
  bool all_heard() const;
  bool hopeless() const;
  bool is_first() const;
  bool has_rival() const;
  bool rival_may_know(bool whole) const;
  void try_again_or_yield(Instant now);
  void on_promise(Instant now, std::string_view from, const Promise& promise);
  void on_reject(Instant now, std::string_view from, const Reject& reject);
  Elected result_of_ballot() const;
  void announce(Instant now, const std::string& winner);
  void take_over(Instant now, const Elected& elected, std::string run_id);
  void fail_ballot(Instant now, std::string reason);
  // Whom the next ballot is to elect by force; empty: it goes by the rules.
  bool gives_up_absent(Instant now, const Choice& choice);
  void on_elected(Instant now, std::string_view from, const Elected& elected);
  void on_ballot_over(Instant now, std::string_view from, const BallotOver& over);
  bool adopt(const Electorate& electorate);

  // --- membership.cpp ---

  void bootstrap_progress(Instant now);
  std::string bootstrap_obstacle(std::vector<std::string>* voters) const;
  std::string wait_for_pods() const;
  void membership_progress(Instant now);
  void readmit(Instant now);
  bool committed() const;
  std::optional<Change> wanted_change(Instant now) const;

  bool has_forgotten(std::string_view node, const Peer& known) const;
  // ... for `change`.
  bool copies_are_there(Instant now);
  void write_change(Instant now);

  // --- members.cpp ---

  struct Objection {
    WishStanding standing = WishStanding::kTaken;
    std::string why;  // empty: none
  };
  static Objection refusal(std::string text) { return {WishStanding::kRefused, std::move(text)}; }
  static Objection not_yet(std::string text) { return {WishStanding::kNotYet, std::move(text)}; }
  static Error refused(std::string text) {
    return make_error(ErrorCode::kRefused, Fault::kClient, std::move(text));
  }
  void on_member_wish(Instant now, std::string_view from, const Wish& wish);
  Objection objection_to(Instant now, const Wish& wish) const;
  Objection objection_to_removal(Instant now, const std::string& node) const;
  // `without`: a voter that is to go, for the words of it.
  Objection objection_to_voters(Instant now, const Electorate& next,
                                const std::string& without) const;
  Objection objection_to_add(const std::string& node) const;
  Electorate electorate_by(const Wish& wish) const;
  // What was asked for goes on; true while it leaves no room for other changes.
  bool members_progress(Instant now);
  void answer_wished(WishStanding standing, const std::string& text);
  void answer_wish(std::string_view by, WishResult result);
  std::string taken_out() const;

  // --- lost_voters.cpp ---

  using NodeSet = std::set<std::string>;
  void on_loss_wish(Instant now, const Wish& wish);
  Objection find_lost(std::string_view names, NodeSet& lost) const;
  void ask_survivors(Instant now);
  Objection objection_to_loss(Instant now, const NodeSet& lost) const;
  // Fills `next`, and `outlook` for the operator.
  Objection choose_survivors(Instant now, Electorate& next, std::string& outlook) const;
  std::uint64_t draw_era(std::uint64_t after) const;  // later than the epoch `after`
  void outrun_sidecars(Instant now);
  void enter_era(Instant now, const Electorate& electorate);
  // Enters the era that `message` tells of, if that is a later one. False: it is to be dropped.
  bool meets_era(Instant now, std::string_view from, const GroupMessage& message);
  void era_progress(Instant now);

  // --- placing.cpp ---

  std::size_t place_rank(const std::string& node) const;
  std::map<std::string, std::size_t> place_ranks(const Electorate& electorate) const;
  bool is_free_to_move(Instant now) const {
    return leading(now) && lead->ready && !hand_over && !change && !wished && !leaving && !restore;
  }
  void placing_progress(Instant now);
  Outcome switch_by_hand(Instant now, std::string_view to);

  // --- primary_region.cpp ---

  std::string_view region_of(std::string_view node) const;  // empty: none, or not known
  // Whether `node` is known as a member of another region than Electorate::region, if that is set.
  bool is_outside(std::string_view node) const;
  // Whether `node` is to vote: by Electorate::region, or else by its own setting.
  bool is_to_vote(std::string_view node) const;
  std::vector<std::string> members_in(std::string_view region) const;  // by id, the dead too
  std::vector<std::string> voters_outside() const;
  std::vector<std::string> awaiting_votes() const;  // in the primary region
  // Whether a voter outside the primary region is still needed.
  bool keeps_vote_for_now(std::string_view node) const;
  // Why no primary region can be named; empty if all members' releases obey one.
  std::string older_members() const;
  Objection objection_to_move(Instant now, const Wish& wish) const;
  Objection objection_to_reset() const;
  Objection move_standing(Instant now, const std::string& region) const;
  // The offset of this leader's Redis that the last Grant of `node` is to be compared with.
  std::uint64_t offset_due_at(const std::string& node) const;
  void region_progress(Instant now);

  // --- reach.cpp ---

  void on_unreached(Instant now, std::string_view from, const Unreached& told);
  std::vector<std::string> unreached_by(std::string_view node) const;
  std::map<std::string, std::size_t> unreached_counts(const Electorate& electorate) const;
  // Why this primary is not to hand over to `node`; empty if TCP is no reason.
  std::string why_unreached(const std::string& node) const;
  bool others_can_elect(const std::vector<std::string>& cut_off) const;
  void reach_progress(Instant now);

  // --- hand_over.cpp ---

  Outcome begin_hand_over(Instant now, std::string_view to);
  std::string unfit(Instant now, const std::string& node) const;
  std::string unready(Instant now, const std::string& node) const;
  // Members whose Redis is too old to load a full copy of that node's.
  std::vector<std::string> too_old_for(const std::string& node) const;
  static std::string why_too_old(const std::vector<std::string>& older, const std::string& node);
  // The fit voter that is furthest; empty: none, and `obstacle` says why. `inside`: for a move, so
  // only a willing one in the primary region.
  std::string successor(Instant now, std::string* obstacle, bool inside = false) const;
  bool next_successor(Instant now);
  void on_drained(Instant now);
  bool has_better_successor(Instant now) const;
  void give_way(Instant now);
  void hand_over_progress(Instant now);
  std::string not_the_primary() const;
  void abandon_hand_over(Instant now, std::string_view reason);
  Outcome begin_force(Instant now, const Wish& wish);
  void on_wish(Instant now, std::string_view from, const Wish& wish);
  bool passes_on(const Wish& wish);
};

}  // namespace azimuth
