// What the nodes of a group say to each other about who leads: one struct a message, one datagram
// each.
//
// Invariants: an encoded message fits in kGroupMessageBytesMax; fields that a newer release appends
// are skipped, and a kind or a text that does not fit is refused as a whole. A message may be lost,
// doubled or late: nothing here is right only in order. Pure. The conversation: README.md.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "conf/position.h"
#include "conf/result.h"
#include "health/leadership/group_state.h"
#include "health/redis/local_redis.h"

namespace azimuth {

// The leader asks for its lease to be renewed, and says what its followers must know.
struct Renew {
  std::uint64_t epoch = 0;
  std::uint64_t boot = 0;        // of the leader's process: an answer to another life is none
  std::uint64_t asked_ms = 0;    // the leader's clock; comes back in the answer
  std::uint64_t offset = 0;      // of its Redis
  bool ready = false;            // promoted: `forks` ends in this epoch
  std::uint64_t readmitted = 0;  // the receiver's boot that may vote again; 0: none
  // Only where the receiver is not known to have them: version 0, and empty, otherwise.
  Electorate electorate;
  std::vector<Fork> forks;
  std::uint64_t quorum_copies = 0;  // as the leader's view says
  // The receiver's source (tunnel_tree.h): its number among this leader's orders, and the node;
  // empty: the leader. 0: no order.
  std::uint64_t source_version = 0;
  std::string source;
  std::uint32_t founding = 0;  // of the group; here and below: GroupState::founding
  bool restored = false;       // `forks` begins with a backup that an operator is restoring
  Position counted_to = {};    // the receiver's, as in Behind; {}: its copies count
  std::vector<VersionRange> committed = {};  // left out where there is no room
  Position checkpoints_from = kNoLimit;      // as in MembersState
  std::uint64_t lossless_from = 0;           // as in GroupView

  friend bool operator==(const Renew&, const Renew&) = default;
};

// Why a member may be reluctant to lead. For people, behind its name.
inline constexpr const char* kReluctantText =
    " has failed as primary, lacks users, or its disk fails or lacks its data yet";

struct Grant {
  std::uint64_t epoch = 0;
  std::uint64_t leader_boot = 0;
  std::uint64_t asked_ms = 0;
  bool granted = false;    // false: heard, and no vote (it has no state yet, or has forgotten it)
  bool forgetful = false;  // was a voter and has lost its state: waits to be readmitted
  std::uint64_t boot = 0;
  bool has_redis = false;
  bool in_sync = false;      // its first sync of this epoch is over, and it counts as a copy
  bool intact = false;       // its Redis holds all that it ever acknowledged
  std::uint64_t offset = 0;  // applied, of this epoch's lineage (if in_sync)
  std::uint64_t electorate_epoch = 0, electorate_version = 0;
  std::uint64_t forks_digest = 0;
  bool leaving = false;        // is about to end: nobody hands over to it
  bool knows_sources = false;  // its release does
  bool copying = false;        // a copy is on its way to its Redis
  // The order about its source that it has carried out last, and where its tunnel leads.
  std::uint64_t source_version = 0;
  std::string source;
  bool waits = false;               // in the queue of those that copy its source's Redis
  std::uint64_t copies_broken = 0;  // on their way to its Redis, since its node has started
  std::uint32_t copy_format = 0;    // that its Redis writes and loads (server_release.h)
  std::uint32_t prefer_digest = 0;  // a hash of the sender's cluster.prefer setting
  bool reluctant = false;           // see kReluctantText
  std::uint32_t lease_ms = 0;       // how long the grant lasts; 0: an older release does not say
  bool priority_zero = false;       // its Redis has replica-priority 0

  friend bool operator==(const Grant&, const Grant&) = default;
};

// A Renew came too late: another epoch has been promised.
struct Refuse {
  std::uint64_t epoch = 0;  // that was refused
  std::uint64_t promised = 0;

  friend bool operator==(const Refuse&, const Refuse&) = default;
};

// "Does the leader's lease still live with you?" Changes nothing. A sidecar asks why nobody leads.
struct Probe {
  std::uint64_t epoch = 0;     // the last one the asker knows
  std::uint64_t released = 0;  // the epoch that the asker itself led and does not lead any more

  friend bool operator==(const Probe&, const Probe&) = default;
};

struct ProbeReply {
  std::uint64_t epoch = 0;     // of the Probe
  std::uint64_t accepted = 0;  // the voter's
  std::uint64_t promised = 0;
  std::uint64_t busy_ms = 0;  // its lease, its wait after a start or a ballot, has this long to go
  Position position;          // how far its Redis holds the group's history; {}: nothing known
  // It may hold some of it, and nobody can say how much: it does not answer (yet), or has lost the
  // lineage.
  bool unplaced = false;
  std::string why;         // for an asker without a vote: why there is no leader
  bool forgetful = false;  // it has lost its state, and promises nothing
  std::uint32_t founding = 0;
  bool restarted = false;             // its Redis: as in a Promise
  Position leader_at = {};            // likewise
  std::uint64_t leader_heard_ms = 0;  // how long ago that was
  // Its checkpoint. Without one, the position of an empty Redis, which `position` leaves out.
  Position at_least = {};

  friend bool operator==(const ProbeReply&, const ProbeReply&) = default;
};

// A coordinator asks for the promise to take nothing from epochs before `epoch`.
struct Prepare {
  std::uint64_t epoch = 0;
  std::uint64_t released = 0;  // the epoch whose lease the coordinator held and has given up
  bool forced = false;         // an operator's word
  bool bootstrap = false;      // there is no group yet: `electorate` is the one proposed
  Electorate electorate;       // the coordinator's
  std::uint32_t founding = 0;
  std::uint32_t round = 0;  // how often the ballot was repeated in this epoch, for a slow disk

  friend bool operator==(const Prepare&, const Prepare&) = default;
};

struct Promise {
  std::uint64_t epoch = 0;
  bool has_redis = false;
  bool alive = false;
  bool empty = false;     // no key, and no sign that the keys were deleted and not lost
  bool intact = false;    // holds all that it ever acknowledged, and has shown its position
  bool known = false;     // its data is of the group's lineage
  Position position;      // where its history ends; unless `known`, only a snapshot's offset
  std::uint64_t led = 0;  // the epoch that it accepted last, if it led that one
  std::uint64_t accepted = 0;
  std::string trouble;     // why its Redis cannot lead; what it holds counts all the same
  bool rested = false;     // led `led`, and ended it in an orderly way
  bool reluctant = false;  // as in Grant, or it is impaired, or about to leave
  Position leader_at;      // the last offset of a leader that it heard of, and that leader's epoch
  Electorate electorate;   // version 0: none that is newer than the coordinator's
  std::uint32_t copy_format = 0;  // as in Grant
  bool restarted = false;  // its Redis has taken no part since: it holds what its disk had kept
  // Release 0.4.0 cannot compare this member's data. It is told that the Redis does not answer.
  bool hidden_from_older = false;
  // Unless `known`: it holds at least this.
  Position checkpoint;
  // 1 + the bytes that a split wrote behind `position`; 0: its history does not end in a split.
  std::uint64_t apart = 0;
  bool restored = false;       // its Redis holds a backup that an operator is restoring
  Provenance provenance = {};  // of a node that is in no group yet
  Position counted_to = {};  // as its leader said; {}: not known
  std::vector<Behind> behind =
      {};  // as it saved them while it led; left out where there is no room
  std::vector<VersionRange> committed = {};  // likewise; only beside `electorate`
  // Its Redis has failed to apply a write, and no copy beyond this was counted (I15). {}: none.
  Position diverged_at = {};
  bool priority_zero = false;  // as in Grant
  std::uint64_t boot = 0;  // of the sender's process; 0: left out for lack of room, or by 0.4.0
  std::uint32_t round = 0;  // of the Prepare that this answers
  Position checkpoints_from = kNoLimit;  // as in MembersState

  friend bool operator==(const Promise&, const Promise&) = default;
};

enum class RejectReason : std::uint8_t {
  kPromised,    // to another coordinator, this epoch or a later one
  kLease,       // another leader's lease lives
  kWaiting,     // has just started, and may have granted a lease that it forgot
  kForgetful,   // has lost its state
  kOtherGroup,  // belongs to a group already, or to none yet
  kNotReady,    // its Redis has not answered yet
};

struct Reject {
  std::uint64_t epoch = 0;
  std::uint64_t promised = 0;
  std::string promised_to;
  RejectReason reason = RejectReason::kPromised;
  std::uint64_t wait_ms = 0;  // kLease, kWaiting: ask again then

  friend bool operator==(const Reject&, const Reject&) = default;
};

struct Elected {
  std::uint64_t epoch = 0;
  std::string winner;
  bool forced = false;
  Electorate electorate;
  std::uint32_t founding = 0;
  bool by_hand = false;  // an operator's switchover: cluster.prefer is not to undo it
  std::uint64_t boot = 0;  // from the Promise that has won; 0: that had none, or 0.4.0 coordinates
  std::uint64_t lossless_from = 0;  // as in GroupView

  friend bool operator==(const Elected&, const Elected&) = default;
};

// A ballot ended without a winner.
struct BallotOver {
  std::uint64_t epoch = 0;
  std::string why;

  friend bool operator==(const BallotOver&, const BallotOver&) = default;
};

// An operator's wish, passed on to whom it concerns.
struct Wish {
  // kRemove, kAdd: take a node out of the group for good; let it in again.
  // kRestore: the sender has loaded a backup, and is to be elected with it (RestoreProgress).
  // kMove: `node` is to be the primary region; kMoveToFewer: even if fewer members vote then. Both
  // are done when a majority knows; kAwaitMove when the votes and the primary are there.
  // kResetRegion: cluster.voter is to decide again.
  // kLose: what if the nodes or regions in `node`, with spaces between them, were given up?
  // kLoseConfirmed: they are. Both are for the node that is asked, and are never sent.
  enum class Kind : std::uint8_t {
    kSwitchOver,
    kForce,
    kRemove,
    kAdd,
    kRestore,
    kMove,
    kMoveToFewer,
    kAwaitMove,
    kResetRegion,
    kLose,
    kLoseConfirmed,
  };
  Kind kind = Kind::kSwitchOver;
  std::uint64_t id = 0;  // of a change of members: the same when it is asked again
  std::string node;      // empty: the best one
  // Whether an operator asked for the switchover. If so, cluster.prefer must not undo it.
  bool by_hand = true;  // never sent to peers

  bool is_about_region() const { return kind >= Kind::kMove && kind <= Kind::kResetRegion; }
  bool gives_up_voters() const { return kind == Kind::kLose || kind == Kind::kLoseConfirmed; }
  friend bool operator==(const Wish&, const Wish&) = default;
};

// A switchover or an election is taken on, or not; how it ends shows in the view. The answer about
// a change of members comes when it is done, or will not be.
enum class WishStanding : std::uint8_t {
  kTaken,    // no change of members: see `accepted`
  kDone,     // a majority has it on the disk
  kRefused,  // for the reason that the text says; nothing was changed
  kAlready,  // it was so before; nothing was changed
  kNotYet,   // nobody can say at this moment: ask again
};

// How the answer to Wish::Kind::kLose begins, if nothing speaks against it. What would happen
// follows.
inline constexpr std::string_view kNotConfirmed = "not confirmed, so nothing was changed: ";

struct WishResult {
  std::uint64_t id = 0;
  bool accepted = false;
  std::string text;  // why not
  WishStanding standing = WishStanding::kTaken;

  friend bool operator==(const WishResult&, const WishResult&) = default;
};

// The leader's clients wait for copies: for kTellCopiesMs the voter is to say at once how far its
// Redis has come.
struct TellApplied {
  std::uint64_t epoch = 0;

  friend bool operator==(const TellApplied&, const TellApplied&) = default;
};

// So far has the sender's Redis applied the history of `position`'s epoch (safe_offset.h).
struct HasApplied {
  Position position;

  friend bool operator==(const HasApplied&, const HasApplied&) = default;
};

// A voter on a side without a majority offers to lead it.
struct Claim {
  std::uint64_t promised = 0;
  Position base;             // of its Redis's history (splits.md)
  std::uint64_t offset = 0;  // where that history ends
  bool primary = false;      // its Redis needs no promotion
  std::uint32_t founding = 0;

  friend bool operator==(const Claim&, const Claim&) = default;
};

// The Renew of a split's epoch. It is a kind of its own, so that an older release cannot take it
// for a majority's.
struct SplitRenew {
  Renew renew;

  friend bool operator==(const SplitRenew&, const SplitRenew&) = default;
};

// The members and witnesses that the sender cannot connect to by TCP; at most kVotersMax.
struct Unreached {
  std::vector<std::string> nodes;

  friend bool operator==(const Unreached&, const Unreached&) = default;
};

// Asks the primary for its offset. The sender uses the answer to learn how stale its local Redis is
// (proxy/group/replication/proofs.h).
struct AskOffset {
  std::uint64_t asked_ms = 0;  // the member's clock; comes back in the answer

  friend bool operator==(const AskOffset&, const AskOffset&) = default;
};

// All that was written before the question came lies below `position`.
struct HasOffset {
  std::uint64_t asked_ms = 0;
  Position position;

  friend bool operator==(const HasOffset&, const HasOffset&) = default;
};

// An operator has given up the voters that the receiver knows (lost_voters.md).
struct NewEra {
  Electorate electorate;
  std::uint32_t founding = 0;

  friend bool operator==(const NewEra&, const NewEra&) = default;
};

// The sender waits for its disk, so its next step in the election of `epoch` will be late.
struct Saving {
  std::uint64_t epoch = 0;
  std::uint64_t for_ms = 0;  // how long it has waited so far

  friend bool operator==(const Saving&, const Saving&) = default;
};

// A release refuses kinds that it does not know, and nothing else.
using GroupMessage =
    std::variant<Renew, Grant, Refuse, Probe, ProbeReply, Prepare, Promise, Reject, Elected, Wish,
                 WishResult, BallotOver, TellApplied, HasApplied, Claim, SplitRenew, Unreached,
                 AskOffset, HasOffset, NewEra, Saving>;

std::string encode(const GroupMessage& message);
// Whether it can be encoded: all that a Renew may say at once does not always fit.
bool fits(const GroupMessage& message);
Result<GroupMessage> decode_group_message(std::string_view bytes);

}  // namespace azimuth
