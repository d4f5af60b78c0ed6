// The policies that steer Consensus. They decide which nodes should lead and vote, check operators'
// commands, and compose messages for operators. A policy only reads the state of Consensus and
// returns a decision, which Leadership carries out. Pure.
#pragma once

#include <functional>

#include "health/base/offset_trail.h"
#include "health/leadership/consensus/consensus_state.h"
#include "health/replication/tunnel_tree.h"

namespace azimuth::policy {

using Core = ConsensusState;
using Peer = ConsensusState::Peer;
using Names = std::vector<std::string>;
using Sends = std::vector<LeadershipOutbox::Send>;

// The reason why an operator's command is not carried out.
struct Objection {
  WishStanding standing = WishStanding::kTaken;
  std::string why = {};  // empty: there is no objection
};
inline Objection refusal(std::string text) { return {WishStanding::kRefused, std::move(text)}; }
inline Objection not_yet(std::string text) { return {WishStanding::kNotYet, std::move(text)}; }

// --- successors.cpp ---

// Returns the members whose Redis is too old to load a full copy from `node`.
Names too_old_for(const Core& core, const std::string& node);
std::string why_too_old(const Names& older, const std::string& node);
// Why this node cannot begin a hand-over now; empty if it can.
std::string why_no_hand_over(const Core& core, Instant now);

class Successors {
 public:
  enum class Need : std::uint8_t {
    kOrdinary,
    kMustGo,  // the primary is being removed, so a member with replica-priority 0 may take over
    kInside,  // the successor must be in the primary region, and healthy (not Grant::reluctant)
    kWell,    // the successor must be healthy, and have recovered from any impairment
  };
  // Whether a member that lags may be picked. It must then catch up before the hand-over.
  enum class Lag : std::uint8_t { kRefused, kAllowed };
  struct Pick {
    std::string node = {};      // empty: nobody can take over
    std::string obstacle = {};  // why nobody can take over, if `node` is empty
  };

  explicit Successors(const Core& core) : core_(core) {}

  // Records which nodes this node cannot reach by TCP. Returns the reports to send to other nodes.
  Sends on_reach(Names unreached);
  void on_unreached(Instant now, std::string_view from, const Unreached& told);
  // Call after each input. Records when each member's offset last advanced, and when the member was
  // last impaired.
  void observe(Instant now);

  Names unreached_by(std::string_view node) const;
  // Returns how long `node` must stay healthy after its last impairment to count as recovered. That
  // time starts at one minute, and doubles with each relapse. Returns 0 if the node has recovered,
  // or was never impaired.
  Duration recovery_of(Instant now, const std::string& node) const;
  // At the leader: whether `node` lags so little that writes can be paused while it catches up.
  bool is_close(const std::string& node) const;
  // At the leader, returns how long the replication of `node` has been stalled: the node lags, but
  // its offset does not advance.
  Duration stands_still_for(Instant now, const std::string& node) const;
  // unready() returns why `node` is not healthy and in sync; empty if it is. unfit() does the same,
  // but also requires that `node` has a Redis, is a voter, and has a usable replica-priority.
  std::string unfit(Instant now, const std::string& node, Need need = Need::kOrdinary,
                    Lag lag = Lag::kRefused) const;
  std::string unready(Instant now, const std::string& node, Lag lag = Lag::kRefused) const;
  Pick best(Instant now, Need need = Need::kOrdinary, Lag lag = Lag::kRefused) const;
  // Picks the successor for a switchover. If `to` names a member, picks that member or says why it
  // cannot take over. Lag is no obstacle, since the member can catch up first. If `to` is empty,
  // picks the best member.
  Pick choose(Instant now, const std::string& to, Need need) const;

 private:
  struct Report {
    Names unreached;
    Instant until{};
  };

  struct History {
    std::uint64_t offset = 0;
    Instant advanced_at = kLongAgo, impaired_at = kLongAgo;
    bool impaired = false;
    Duration recovery{};  // how long the member must be well after `impaired_at`
  };

  History history_of(const std::string& node) const;
  std::uint64_t bytes_behind(const std::string& node) const;

  const Core& core_;
  std::map<std::string, History> histories_;  // one entry for each node in Core::peers
  Names unreached_;                           // the nodes that this node cannot reach
  std::map<std::string, Report> reports_;     // for each other node, the nodes that it cannot reach
  OffsetTrail offsets_;  // this primary's recent offsets, to measure replica lag
};

// --- moves.cpp ---

// Decides when the primary moves to a preferred member (cluster.prefer). Also holds the back-off
// for all automatic moves.
//
// The primary moves only to a better-ranked node. That node must have the same cluster.prefer, or
// the primary could move in circles. Each attempted move doubles the wait before the next one.
// So a member that keeps failing interrupts writes less and less often.
class Placement {
 public:
  // The wait between attempted moves doubles at most this many times. It returns to its initial
  // length when no move has been attempted for twice the maximum wait.
  static constexpr unsigned kDoublingsMax = 6;

  // A member that ranks better than the primary.
  struct Candidate {
    std::string id;
    std::size_t rank = 0;
    std::string obstacle;      // why the member cannot take over now; empty if it can
    std::uint32_t digest = 0;  // a hash of the member's cluster.prefer
  };

  // Call regularly while this node is the primary and free to hand over. Returns the node to hand
  // over to now, or an empty string. Returning a node counts as an attempted move.
  std::string on_tick(Instant now, const Preference& preference, std::vector<Candidate> better);
  // Call instead of on_tick() while no move is allowed. This resets the time for which each
  // candidate has been ready to take over.
  void on_rest();

  // Call after attempting a move, unless on_tick() chose that move. Starts a pause (is_paused()).
  // The first pause lasts for `first`. Each further attempt doubles the pause.
  void pause_after_attempt(Instant now, Duration first);
  // Extends the pause between moves by `taken`, the duration of a failed attempt. The pause began
  // together with the attempt, so a long attempt would otherwise leave no pause before the next
  // one.
  void prolong_pause(Duration taken) { paused_until_ = paused_until_ + taken; }
  // Whether a move must still wait. An `urgent` move (one that ends an outage) waits 60 s at most.
  bool is_paused(Instant now, bool urgent) const {
    return now < paused_until_ && (!urgent || now < attempted_at_ + seconds(60));
  }
  void reset_back_off() { attempts_ = 0, paused_until_ = {}; }

  // Call after an operator's switchover. cluster.prefer is then ignored until release().
  void pin() { pinned_ = true; }
  void release() { pinned_ = false; }
  // A message that says why the primary is not at the preferred member. Empty if that member is the
  // primary.
  const std::string& why() const { return why_; }

 private:
  Duration next_wait(Instant now, Duration first);
  void count_attempt(Instant now);

  std::map<std::string, Instant> fit_since_;
  unsigned attempts_ = 0;
  Instant attempted_at_{}, paused_until_{};
  bool pinned_ = false;
  std::string why_;
};

struct Move {
  enum class Cause : std::uint8_t {
    kUnreached,  // other nodes cannot reach the primary by TCP
    kCutOff,     // no successor can catch up, so the primary steps down instead of handing over
    kOther,
  };
  std::string to;    // the new primary; empty if any successor will do
  Event event = {};  // logged when the move begins, unless event.name is empty
  Cause cause = Cause::kOther;
  Successors::Need need = Successors::Need::kOrdinary;
};

// Decides on all moves of the primary that no operator has asked for.
class Mover {
 public:
  Mover(const Core& core, const Successors& successors) : core_(core), successors_(successors) {}

  // Returns the move to begin now, if any, and starts the back-off for it. `members_change` is true
  // while an operator's change of members is under way.
  std::optional<Move> wanted_move(Instant now, bool members_change);

  Placement placement;

 private:
  Names cut_off(Instant now) const;
  bool others_can_elect(const Names& others,
                        const std::function<bool(const std::string&)>& is_better) const;
  bool has_better_successor(Instant now) const;
  std::optional<Move> needed_move(Instant now, const Names& missing) const;
  std::optional<Move> unreached_move(Instant now, const Names& missing) const;
  std::optional<Move> impaired_move(Instant now) const;
  std::optional<Move> preferred_move(Instant now);

  const Core& core_;
  const Successors& successors_;
  Instant cut_off_since_ = kNever;
  // For each node that reports that it cannot reach this primary by TCP: how many lease renewals
  // the node had left unanswered (Peer::unanswered) at its first report. If that number has risen
  // since, the network path loses datagrams too.
  std::map<std::string, std::int64_t> unanswered_before_;
  bool offered_ = false;  // a hand-over was already tried because nodes cannot reach this primary
  Instant unready_at_ = kLongAgo;
};

// --- members.cpp ---

// Whether a primary region is set (Electorate::region), and `node` is a known member outside it.
bool is_outside(const Core& core, std::string_view node);
// Whether `node` should be a voter. Normally the node's cluster.voter setting decides.
// But if a primary region is set, a node with a Redis votes only if it is in that region or is the
// leader. If that region has no members left, the members in the leader's region vote instead.
bool is_to_vote(const Core& core, std::string_view node);
Names members_in(const Core& core, std::string_view region);  // sorted by id; includes dead members
Names voters_outside(const Core& core);
// The members of the primary region that are not voters yet.
Names awaiting_votes(const Core& core);
// Ranks `node` as a place for the primary; lower is better. Nodes in the primary region come first.
// Next, the order in cluster.prefer decides. In a tie, a node in the last primary's region wins.
std::size_t place_rank(const Core& core, const std::string& node);
Objection move_standing(const Core& core, const Successors& successors, Instant now,
                        const std::string& region);

// Returns `next` without as many of the present removed names as must go for the rest to fit. Nodes
// that are not running go first, and among those the ones that were removed first.
Electorate with_room(const Core& core, Electorate next);
// Returns the electorate that lists a forgotten node as removed again, because that node is
// running. Returns nullopt if there is no such node, or if other running nodes take up the room.
std::optional<Electorate> with_returned_node(const Core& core);
Electorate electorate_by(const Core& core, const Wish& wish);
Objection objection_to(const Core& core, const Successors& successors, PodCount pods, Instant now,
                       const Wish& wish);

// Adds and removes voters, one at a time, until the set of voters matches is_to_vote().
class VoterChanges {
 public:
  std::optional<Electorate> wanted(const Core& core, Instant now) const;
  // Whether to give up the current change of voters, because the change takes too long, or the node
  // to add or remove is dead.
  bool gives_up(const Core& core, Instant now);

 private:
  Instant paused_until_ = kLongAgo;
  // The nodes for which a change of voters was given up. wanted() tries them last.
  std::set<std::string, std::less<>> given_up_;
};

// --- founding.cpp ---

// Sets `voters` for a new cluster's first election, or returns why this node must not start that
// election. `by_force` is true if an operator has named the first primary (AZIMUTH ELECT FORCE).
Why plan_founding(const Core& core, PodCount pods, bool by_force, Names& voters);
// The node that starts a new cluster's first election. Other nodes forward ELECT FORCE to it.
std::string founding_coordinator(const Core& core);

// --- lost_voters.cpp ---

using NodeSet = std::set<std::string>;
// Fills `lost` with the nodes that an operator declares lost. `names` is the operator's input: the
// names of nodes or regions, separated by spaces.
Objection find_lost(const Core& core, PodCount pods, std::string_view names, NodeSet& lost);

// Asks the surviving nodes how much data they have, before an operator declares voters lost.
class Survey {
 public:
  explicit Survey(const Core& core) : core_(core) {}

  void on_asked(Instant now, const ProbeReply& own);
  void on_reply(Instant now, std::string_view from, const ProbeReply& reply);
  Objection objection_to_loss(Instant now, const NodeSet& lost) const;
  // Fills `next` with the new voters. `outlook` tells the operator which writes may be lost.
  Objection choose_survivors(Instant now, Electorate& next, std::string& outlook) const;

 private:
  struct Surveyed {
    ProbeReply reply;
    Instant at{};
  };

  const Core& core_;
  Instant since_ = kLongAgo, asked_ = kLongAgo;
  std::map<std::string, Surveyed, std::less<>> answers_;  // includes this node's own answer
};

// --- restore.cpp ---

// Returns why this replica cannot begin a restore; empty if it can.
std::string why_no_restore(const Core& core, Instant now);
// Returns why this primary cannot step down in favour of `node`, which has loaded a backup. Returns
// "" if there is no obstacle.
std::string why_not_make_way(const Core& core, Instant now, const std::string& node);

// Tracks one restore (RestoreProgress). Runs at the replica that loads the backup.
class Restorer {
 public:
  Restorer(const Core& core, std::uint64_t wish)
      : core_(core), wish_(wish), run_id_(core.redis.run_id) {}

  void on_loaded(Instant now);
  bool on_answer(const WishResult& answer);  // false if `answer` is not about this restore
  void on_reply(std::string_view from, const ProbeReply& reply);
  Sends take_questions(Instant now);
  RestoreProgress progress(Instant now) const;

 private:
  RestoreProgress spreading(Instant now) const;
  bool holds(Instant now, const std::string& node) const;

  const Core& core_;
  std::uint64_t wish_;
  std::string run_id_;
  Instant next_ask_{}, ask_until_{};
  bool agreed_ = false;  // a primary has begun to step down
  std::string refusal_;  // why the primary last refused to step down, or empty
  // Each member's replication position. If this node is not the leader, holds() uses the position
  // to tell whether the member has the backup.
  std::map<std::string, Position> positions_;
};

// --- advice.cpp ---

inline constexpr std::string_view kNotInSplit =
    "this side of a split has no majority of the voters: try again when it has healed";

Why taken_out(const Core& core, PodCount pods);
// The error text for a request that needs the primary, when this node is not the primary.
std::string not_the_primary(const Core& core);
// Why `node` cannot be elected by force; empty if it can. The election may still have to wait for a
// lease to run out.
std::string why_no_force(const Core& core, PodCount pods, const std::string& node);
// Returns the message that explains why this node refuses to vote: it has agreed to dissolve the
// cluster (`azimuth leave`), and waits for the node `primary` to report the outcome.
std::string why_pledged(const std::string& primary);

// Explains the cluster's problems to operators, in GroupView::why and in warnings for the log.
class Advice {
 public:
  explicit Advice(const Core& core) : core_(core) {}

  // Returns the warnings that are new since the last call.
  std::vector<Event> take_warnings(Instant now);
  Reasons explain(Instant now, const GroupView& seen, PodCount pods) const;
  // Returns `why` as operators see it. Its advice to force an election is replaced if a
  // safer step may help: fixing the cluster key or a disk, or waiting for a Redis to load its data.
  Reasons with_safest_advice(const Why& why) const;

  bool hears_other_key = false;
  Names too_old;  // members whose Redis is too old to load a full copy from this primary

 private:
  const Core& core_;
  // Whether the events "voter_overruled" and "stays_out" have already been logged.
  bool overruled_ = false, stayed_out_ = false;
};

}  // namespace azimuth::policy
