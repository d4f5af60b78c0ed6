// The policies around Consensus: where the primary and the votes should be, what an operator may
// ask for, and the words for people. Each policy reads Consensus through a const reference and
// returns a value, which Leadership carries out. Pure; private to this folder.
#pragma once

#include "health/leadership/consensus/consensus_state.h"
#include "health/leadership/placement.h"
#include "health/leadership/restore.h"
#include "health/replication/offset_trail.h"
#include "health/replication/tunnel_tree.h"

namespace azimuth::policy {

using Core = ConsensusState;
using Peer = ConsensusState::Peer;
using Names = std::vector<std::string>;
using Sends = std::vector<LeadershipOutbox::Send>;

// Why a wish is not carried out.
struct Objection {
  WishStanding standing = WishStanding::kTaken;
  std::string why = {};  // empty: there is no objection
};
inline Objection refusal(std::string text) { return {WishStanding::kRefused, std::move(text)}; }
inline Objection not_yet(std::string text) { return {WishStanding::kNotYet, std::move(text)}; }

// --- successors.cpp ---

// Members whose Redis is too old to load a full copy from `node`.
Names too_old_for(const Core& core, const std::string& node);
std::string why_too_old(const Names& older, const std::string& node);
// Why this node cannot begin a hand-over now; empty if it can.
std::string why_no_hand_over(const Core& core, Instant now);

// Which members could take over from this primary, and which of them is the best.
class Successors {
 public:
  enum class Need : std::uint8_t {
    kOrdinary,
    kMustGo,  // the primary is being taken out, so replica-priority 0 is no obstacle
    kInside,  // only a willing member of the primary region will do
  };
  struct Pick {
    std::string node = {};      // empty: nobody can take over
    std::string obstacle = {};  // why nobody can
  };

  explicit Successors(const Core& core) : core_(core) {}

  // Takes the nodes that this one cannot reach by TCP, and returns the reports to the others.
  Sends on_reach(Names unreached);
  void on_unreached(Instant now, std::string_view from, const Unreached& told);
  void note_offset(Instant now);

  Names unreached_by(std::string_view node) const;
  // Why `node` cannot take over; empty if it can. unready() does not ask for a vote.
  std::string unfit(Instant now, const std::string& node, Need need = Need::kOrdinary) const;
  std::string unready(Instant now, const std::string& node) const;
  Pick best(Instant now, Need need = Need::kOrdinary) const;
  // The successor for a switchover to `to`, or to the best member if `to` is empty.
  Pick choose(Instant now, const std::string& to, Need need) const;

 private:
  struct Report {
    Names unreached;
    Instant until{};
  };

  const Core& core_;
  Names unreached_;                        // by this node
  std::map<std::string, Report> reports_;  // by their senders
  OffsetTrail offsets_;                    // of this leader's Redis
};

// --- moves.cpp ---

struct Move {
  enum class Cause : std::uint8_t {
    kUnreached,  // other nodes cannot reach the primary by TCP
    kCutOff,     // likewise, and no hand-over works: the primary stands aside
    kRegion,
    kDisk,
    kPriorityZero,
    kPreferred,
  };
  std::string to;  // empty: any successor will do
  Cause cause;
  Event event = {};  // for the log, once the move has begun; none if its name is empty
};

// The one policy that moves the primary without an operator's command.
class Mover {
 public:
  Mover(const Core& core, const Successors& successors) : core_(core), successors_(successors) {}

  // The move to begin now, which counts as an attempt. `members_change`: an operator's change of
  // members is under way.
  std::optional<Move> wanted_move(Instant now, bool members_change);

  Placement placement;

 private:
  Names cut_off(Instant now) const;
  bool others_can_elect(const Names& missing) const;
  bool has_better_successor(Instant now) const;
  std::optional<Move> needed_move(Instant now, const Names& missing) const;
  std::optional<Move> preferred_move(Instant now);

  const Core& core_;
  const Successors& successors_;
  Instant cut_off_since_ = kNever;
  bool offered_ = false;  // the last attempt was a hand-over for the present cut
  Instant unready_at_ = kLongAgo;
};

// --- primary_region.cpp ---

// Whether `node` is known as a member of another region than Electorate::region, if that is set.
bool is_outside(const Core& core, std::string_view node);
// Whether `node` is to vote: by Electorate::region, or else by its own setting.
bool is_to_vote(const Core& core, std::string_view node);
Names members_in(const Core& core, std::string_view region);  // by id, the dead too
Names voters_outside(const Core& core);
Names awaiting_votes(const Core& core);  // members of the primary region
// Whether a voter outside the primary region is still needed.
bool keeps_vote_for_now(const Core& core, std::string_view node);
// Lower is better: the primary region, then cluster.prefer, then the region of the last primary.
std::size_t place_rank(const Core& core, const std::string& node);
Objection objection_to_move(const Core& core, const Successors& successors, Instant now,
                            const Wish& wish);
Objection objection_to_reset(const Core& core);
Objection move_standing(const Core& core, const Successors& successors, Instant now,
                        const std::string& region);

// --- members.cpp ---

Electorate electorate_by(const Core& core, const Wish& wish);
Objection objection_to(const Core& core, const Successors& successors, PodCount pods, Instant now,
                       const Wish& wish);

// Gives and takes votes, one at a time, until the voters are the nodes that are to vote.
class VoterChanges {
 public:
  std::optional<Electorate> wanted(const Core& core, Instant now) const;
  // Whether the change that is under way is to be withdrawn.
  bool gives_up(const Core& core, Instant now);

 private:
  Instant paused_until_ = kLongAgo;
  std::set<std::string, std::less<>> given_up_;  // other nodes get their turn before these
};

// --- founding.cpp ---

// When the first ballot of all is held, and among which voters.
class Founding {
 public:
  explicit Founding(const Core& core) : core_(core) {}

  // Fills in the ballot, or says why this node is not to hold it.
  Why plan(PodCount pods, Names& voters, std::string& forced) const;
  // The node that would hold the ballot, and so must be told of an election by force.
  std::string coordinator() const;
  void force(Instant now, const std::string& node);

 private:
  Why wait_for_pods(PodCount pods) const;

  const Core& core_;
  std::string forced_;
  Instant forced_until_{};
};

// --- lost_voters.cpp ---

using NodeSet = std::set<std::string>;
// Fills `lost` from `names`, which are of nodes or regions and have spaces between them.
Objection find_lost(const Core& core, PodCount pods, std::string_view names, NodeSet& lost);

// Finds out what the survivors hold, before an operator gives up lost voters.
class Survey {
 public:
  explicit Survey(const Core& core) : core_(core) {}

  void on_asked(Instant now, const ProbeReply& own);
  void on_reply(Instant now, std::string_view from, const ProbeReply& reply);
  Objection objection_to_loss(Instant now, const NodeSet& lost) const;
  // Fills `next`, and `outlook` for the operator.
  Objection choose_survivors(Instant now, const NodeSet& lost, Electorate& next,
                             std::string& outlook) const;

 private:
  struct Surveyed {
    ProbeReply reply;
    Instant at{};
  };

  const Core& core_;
  Instant since_ = kLongAgo, asked_ = kLongAgo;
  std::map<std::string, Surveyed, std::less<>> answers_;  // this node's own, too
};

// --- restore.cpp ---

// Both are empty if nothing speaks against a restore: at the replica, and at its primary.
std::string why_no_restore(const Core& core, Instant now);
std::string why_not_make_way(const Core& core, Instant now, const std::string& node);

// One restore, at the replica that loads the backup (restore.h).
class Restorer {
 public:
  Restorer(const Core& core, std::uint64_t wish)
      : core_(core), wish_(wish), run_id_(core.redis.run_id) {}

  void on_loaded(Instant now);
  bool on_answer(const WishResult& answer);  // false: the answer is to another wish
  void on_reply(std::string_view from, const ProbeReply& reply);
  Sends take_questions(Instant now);
  RestoreProgress progress(Instant now) const {
    return core_.is_restoring() ? asking(now) : spreading(now);
  }

 private:
  RestoreProgress asking(Instant now) const;
  RestoreProgress spreading(Instant now) const;
  bool holds(Instant now, const std::string& node) const;
  bool is_durable(const Names& holders) const;

  const Core& core_;
  std::uint64_t wish_;
  std::string run_id_;
  Instant next_ask_{}, ask_until_{};
  bool agreed_ = false;                        // a primary has begun to step down
  std::string refusal_;                        // the primary's last answer; empty if it agreed
  std::map<std::string, Position> positions_;  // of the members, while another node leads
};

// --- sources.cpp ---

TunnelTree new_tree(const Core& core, Instant now);
TreeSight tree_sight(const Core& core, Instant now, bool members_change);

// --- advice.cpp ---

inline constexpr std::string_view kNotInSplit =
    "this side of a split has no majority of the voters: try again when it has healed";

std::string taken_out(const Core& core, PodCount pods);
// For a node that took this one for the primary.
std::string not_the_primary(const Core& core);
// Why `node` cannot be elected by force; empty if only a lease may stand in the way.
std::string why_no_force(const Core& core, PodCount pods, const std::string& node);
// `wait`: how long this node has no part in an election.
std::string why_busy(const Core& core, Duration wait);

// GroupView::why, and the warnings that go with it.
class Advice {
 public:
  explicit Advice(const Core& core) : core_(core) {}

  // The warnings that have begun to apply since the last call.
  std::vector<Event> take_warnings(Instant now);
  std::string explain(Instant now, const GroupView& seen, PodCount pods) const;
  // Leaves out the advice to elect by force while there is something better to do or to wait for.
  std::string worded(const Why& why) const;

  bool hears_other_key = false;
  Names too_old;  // for full copies of this leader's Redis

 private:
  const Core& core_;
  bool overruled_ = false, stayed_out_ = false;  // as last logged
};

}  // namespace azimuth::policy
