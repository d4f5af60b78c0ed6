// The messages for leases and elections (README.md). Each struct is sent as one datagram. In the
// comments on fields, "it" is the sender. A boot id identifies one run of a node's process.
//
// Invariants: an encoded message fits in kGroupMessageBytesMax. Fields appended by a newer release
// are skipped. A message of an unknown kind, or with an oversized text, is rejected. Messages may
// be lost, duplicated or reordered. Pure.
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

// What the leader tells each node, and each voter a coordinator, about the writes that an election
// without some voters would put at stake. The defaults stand for release 0.5.0, which sends none.
struct WriteRecord {
  std::uint64_t quorum_epoch = kAnyEpoch;  // as in MembersState
  Position stale_below = {};               // data that ends before this position is stale
  std::uint64_t recent_bytes = 0;  // written in the kStaleLag before the leader's reported offset

  friend bool operator==(const WriteRecord&, const WriteRecord&) = default;
};

// A voter is stale once the writes that it has missed span more than this time.
inline constexpr Duration kStaleSpan = seconds(60);

// The writes of clients that a primary took while the voter `node` was not in sync.
struct MissedWrites {
  std::string node;
  // The end of the last such write. Once is_long() holds, it trails the last by kStaleSpan,
  // so that a voter that has replayed nearly all of them is not stale.
  Position up_to;
  std::uint64_t span_ms = 0;  // the time from the first to the last, summed over all leaders

  bool is_long() const { return span_ms > static_cast<std::uint64_t>(kStaleSpan.ms); }
  friend bool operator==(const MissedWrites&, const MissedWrites&) = default;
};

// What a member must hold to win while a voter is absent, however few bytes it lacks
// (absent_voters.md). The leader keeps it, and all nodes copy it. Release 0.6.0 sends none.
struct StaleRecord {
  Position confirmed = {};  // the last checkpoint that has confirmed a `quorum` write, or {}
  std::vector<MissedWrites> missed = {};  // at most one for each voter
  // The leader's last checkpoint as of kStaleLag ago, or {}. A file without it is not stale, but
  // lacks more than a crash takes from an AOF. It is not saved, since it changes with every write.
  Position aged = {};

  friend bool operator==(const StaleRecord&, const StaleRecord&) = default;
};

// The leader sends this regularly to ask for a renewal of its lease. It also carries the cluster
// state that followers need.
struct Renew {
  std::uint64_t epoch = 0;
  std::uint64_t boot = 0;  // the leader's boot id, so it can ignore answers to an earlier process
  std::uint64_t asked_ms = 0;  // the send time on the leader's clock; the Grant repeats it
  std::uint64_t offset = 0;    // the primary's replication offset
  bool ready = false;  // the leader's Redis is promoted, so its fork table ends in this epoch
  // Lets a voter that had lost its saved state vote again. The field then holds that voter's boot
  // id, and is otherwise 0.
  std::uint64_t readmitted = 0;
  // `electorate` and `forks` are left empty if the receiver is known to have them already.
  Electorate electorate;
  std::vector<Fork> forks;
  std::uint64_t quorum_copies = 0;  // the number of copies that a `quorum` write needs
  // Tells the receiver to replicate from `source`, or from the leader if that is empty
  // (tunnel_tree.h). `source_version` rises with each such order, and is 0 if there is no order.
  std::uint64_t source_version = 0;
  std::string source;
  std::uint32_t founding = 0;  // the cluster's random id (GroupState::founding), in all messages
  bool restored = false;       // `forks` begins with a backup that an operator is restoring
  // If the receiver lags, this is the last position at which a `quorum` write may rely on the
  // receiver's copy (Behind::counted_to). Otherwise it is {}.
  Position counted_to = {};
  std::vector<VersionRange> committed = {};  // as in MembersState; omitted if it does not fit
  Position checkpoints_from = kNoLimit;      // as in MembersState
  std::uint64_t lossless_from = 0;           // as in GroupView
  WriteRecord writes = {};
  StaleRecord stale = {};  // omitted if it does not fit
  // So far the epoch has had no write that needs no quorum. It is false if it does not fit.
  bool only_quorum = false;

  friend bool operator==(const Renew&, const Renew&) = default;
};

// In texts for operators, this phrase follows the name of a member that asks not to lead
// (Grant::reluctant).
inline constexpr const char* kReluctantText =
    " has failed as primary, lacks users, or its disk fails or lacks its data yet";

struct Grant {
  std::uint64_t epoch = 0;
  std::uint64_t leader_boot = 0;
  std::uint64_t asked_ms = 0;
  bool granted = false;    // false if the sender cannot vote, since it has no state yet or lost it
  bool forgetful = false;  // the sender has lost its saved state, and waits to vote again
  std::uint64_t boot = 0;
  bool has_redis = false;
  // The sender's Redis has synced with this epoch's primary, and counts for `quorum` writes.
  bool in_sync = false;
  bool intact = false;       // its Redis holds all that it ever acknowledged
  std::uint64_t offset = 0;  // the replication offset; belongs to this epoch if `in_sync`
  std::uint64_t electorate_epoch = 0, electorate_version = 0;
  std::uint64_t forks_digest = 0;
  bool leaving = false;        // the sender is shutting down, so it must not become the successor
  bool knows_sources = false;  // the sender's release understands Renew::source
  bool copying = false;        // its Redis is receiving a full resync
  // The last Renew::source_version that the sender has obeyed, and the node that it replicates
  // from.
  std::uint64_t source_version = 0;
  std::string source;
  bool waits = false;  // the sender is queued for a full resync from its source
  // How many full resyncs have broken off since the sender started.
  std::uint64_t copies_broken = 0;
  std::uint32_t copy_format = 0;    // the snapshot format of its Redis (server_release.h)
  std::uint32_t prefer_digest = 0;  // a hash of the sender's cluster.prefer setting
  bool reluctant = false;           // the sender asks not to lead; kReluctantText lists why
  std::uint32_t lease_ms = 0;       // how long the grant lasts; older releases send no value
  bool priority_zero = false;       // its Redis has replica-priority 0
  // As in the MembersState on its disk. It is 0 while a gap in the checkpoints is not saved yet.
  std::uint64_t quorum_epoch = kAnyEpoch;

  friend bool operator==(const Grant&, const Grant&) = default;
};

// Rejects a Renew, because the sender has already promised a later epoch.
struct Refuse {
  std::uint64_t epoch = 0;  // the epoch of the refused Renew
  std::uint64_t promised = 0;

  friend bool operator==(const Refuse&, const Refuse&) = default;
};

// Asks whether the receiver still honours a leader's lease. A Probe changes no state. Client nodes
// send it to learn why there is no leader.
struct Probe {
  std::uint64_t epoch = 0;  // the latest epoch that the sender knows
  // If the sender was the leader and has given up its lease, the epoch of that lease; otherwise 0.
  std::uint64_t released = 0;

  friend bool operator==(const Probe&, const Probe&) = default;
};

struct ProbeReply {
  std::uint64_t epoch = 0;     // repeats Probe::epoch
  std::uint64_t accepted = 0;  // the epoch that the sender follows or leads
  std::uint64_t promised = 0;
  // How long the sender still cannot vote, because of a lease, a recent start or another ballot.
  std::uint64_t busy_ms = 0;
  Position position;  // where the data of the sender's Redis ends; {} if unknown
  // True if the sender's Redis may hold cluster data at an unknown position, because it does not
  // answer or has lost its replication id.
  bool unplaced = false;
  // Why there is no leader. It is filled in only if the Probe came from a node without a vote.
  std::string why;
  bool forgetful = false;  // it has lost its saved state, and cannot vote
  std::uint32_t founding = 0;
  bool restarted = false;             // as in Promise
  Position leader_at = {};            // as in Promise
  std::uint64_t leader_heard_ms = 0;  // the age of `leader_at`
  // A lower bound on the position of the sender's data, normally the latest checkpoint in its
  // Redis. A Redis with neither a checkpoint nor keys reports its position here, and leaves
  // `position` empty.
  Position at_least = {};
  std::string why_codes = {};  // `why` as encode_reasons() writes it; older releases send none
  bool holds_nothing = false;  // as in DiskReport

  friend bool operator==(const ProbeReply&, const ProbeReply&) = default;
};

// An election's coordinator asks a voter to promise to ignore all epochs before `epoch`.
struct Prepare {
  std::uint64_t epoch = 0;
  std::uint64_t released = 0;  // the epoch whose lease the coordinator held and has given up
  bool forced = false;         // an operator has forced this election
  bool bootstrap = false;      // no cluster exists yet, and `electorate` is a proposal
  Electorate electorate;       // the voters as the coordinator knows them
  std::uint32_t founding = 0;
  // How often the coordinator has repeated the ballot in this epoch. A ballot is repeated, for
  // example, when a slow disk has delayed the answers.
  std::uint32_t round = 0;

  friend bool operator==(const Prepare&, const Prepare&) = default;
};

// What a voter knows of its data beyond the position. The defaults claim nothing.
struct DiskReport {
  bool complete =
      false;             // its Redis has restarted, but has loaded every write that it acknowledged
  bool emptied = false;  // its Redis has loaded data without an offset, and has no keys
  // Its Redis is as blank as a new one, or has ended and saves nothing.
  bool holds_nothing = false;
  bool diskless = false;  // as in MembersState
  bool from_aof = false;  // as in LoadedData; release 0.6.0 does not send it

  friend bool operator==(const DiskReport&, const DiskReport&) = default;
};

struct Promise {
  std::uint64_t epoch = 0;
  bool has_redis = false;
  bool alive = false;
  // True if the sender's Redis has no keys, possibly because it has lost its data. False if clients
  // are known to have deleted all keys.
  bool empty = false;
  bool intact = false;  // Redis has lost no acknowledged write, and `position` is final
  bool known = false;   // Redis's replication id is in the fork table
  // The position at which Redis's data ends. If `known` is false, the epoch is 0, and the offset is
  // that of the snapshot that Redis has loaded, if any.
  Position position;
  std::uint64_t led = 0;  // equals `accepted` if the sender led that epoch; otherwise 0
  std::uint64_t accepted = 0;
  // Why the sender's Redis cannot be the primary, or empty. That Redis's data counts in the
  // election anyway.
  std::string trouble;
  bool rested = false;  // the sender shut down cleanly as the leader of the epoch `led`
  // The sender asks not to be elected, because it is impaired, is shutting down, or has one of the
  // reasons in kReluctantText.
  bool reluctant = false;
  Position leader_at;             // the epoch and offset that a leader last reported to the sender
  Electorate electorate;          // set only if it is newer than the coordinator's
  std::uint32_t copy_format = 0;  // as in Grant
  // The sender's Redis has restarted and not synced since, so it has only the data from its disk.
  bool restarted = false;
  // If `known` is false: the latest checkpoint in Redis, which is a lower bound of its position.
  Position checkpoint;
  // Measures the writes that Redis took during a network split, which `position` leaves out. The
  // value is their size in bytes plus 1. It is 0 if the data does not end in a split's epoch.
  std::uint64_t apart = 0;
  bool restored = false;            // its Redis holds a backup that an operator is restoring
  Provenance provenance = {};       // where Redis's data came from; set only before the node joins
  Position counted_to = {};         // the last Renew::counted_to received; {} if unknown
  std::vector<Behind> behind = {};  // as in MembersState; omitted if it does not fit
  std::vector<VersionRange> committed = {};  // sent only with `electorate`, and only if it fits
  // The position at which the sender's Redis failed to apply a write, or {}. No later `quorum`
  // write relies on that Redis (I15).
  Position diverged_at = {};
  bool priority_zero = false;  // as in Grant
  // The sender's boot id. It is 0 if the datagram had no room for it.
  std::uint64_t boot = 0;
  std::uint32_t round = 0;               // repeats Prepare::round
  Position checkpoints_from = kNoLimit;  // as in MembersState
  WriteRecord writes = {};
  DiskReport disk = {};
  StaleRecord stale = {};  // omitted if it does not fit
  // This process has got or sent Renews of the epoch `accepted`, and all had `only_quorum`.
  bool only_quorum = false;

  friend bool operator==(const Promise&, const Promise&) = default;
};

enum class RejectReason : std::uint8_t {
  kPromised,    // the voter has promised this epoch to another coordinator, or a later epoch
  kLease,       // the voter still honours another leader's lease
  kWaiting,     // the voter has just started, and may have forgotten a lease that it granted
  kForgetful,   // the voter has lost its saved state
  kOtherGroup,  // a new cluster's ballot omits the voter, or the voter is in a cluster already
  kNotReady,    // its Redis has not answered yet
};

struct Reject {
  std::uint64_t epoch = 0;
  std::uint64_t promised = 0;
  std::string promised_to;
  RejectReason reason = RejectReason::kPromised;
  std::uint64_t wait_ms = 0;  // for kLease and kWaiting: how long to wait before asking again

  friend bool operator==(const Reject&, const Reject&) = default;
};

struct Elected {
  std::uint64_t epoch = 0;
  std::string winner;
  bool forced = false;
  Electorate electorate;
  std::uint32_t founding = 0;
  bool by_hand = false;    // an operator chose the winner, so cluster.prefer must not undo it
  std::uint64_t boot = 0;  // the winner's Promise::boot
  std::uint64_t lossless_from = 0;  // as in GroupView
  // The latest epoch that a voter of this ballot has followed or led. Older releases send 0.
  std::uint64_t last_accepted = 0;
  bool keeps_quorum = false;  // as in Choice; older releases send none
  // A majority of the voters has promised with `only_quorum` for the epoch `last_accepted`.
  bool only_quorum = false;

  friend bool operator==(const Elected&, const Elected&) = default;
};

// The coordinator tells the voters that its ballot has ended without electing a leader.
struct BallotOver {
  std::uint64_t epoch = 0;
  std::string why;
  std::string why_codes = {};  // `why` as encode_reasons() writes it; older releases send none

  friend bool operator==(const BallotOver&, const BallotOver&) = default;
};

// An operator's command. It is forwarded to the node that can carry it out, usually the leader.
struct Wish {
  // kRemove removes `node` from the cluster, and kAdd lets it back in. kRestore asks to elect the
  // sender, which has loaded a backup (RestoreProgress).
  //
  // For kMove, `node` names a region, which becomes the primary region. kMoveToFewer is the same,
  // but is allowed even if it leaves fewer voters. Both are done once a majority has saved the
  // region's name. kAwaitMove is done once the votes and the primary have moved to the region.
  // kResetRegion clears the primary region, so that cluster.voter decides again who votes.
  //
  // kLoseConfirmed declares nodes or regions lost for good. `node` lists their names, separated by
  // spaces. kLose is a dry run of the same. These two are handled locally, and are never sent.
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
  std::uint64_t id = 0;  // stays the same when a change of members is resent
  std::string node;      // the target; for a switchover, empty means the best successor
  // Whether an operator asked for the switchover. If so, cluster.prefer must not undo it.
  bool by_hand = true;  // never sent to peers
  // For kRemove: the sender remembers `node` as a member. A leader that joined later may not.
  bool is_member = false;

  bool is_about_region() const { return kind >= Kind::kMove && kind <= Kind::kResetRegion; }
  bool gives_up_voters() const { return kind == Kind::kLose || kind == Kind::kLoseConfirmed; }
  friend bool operator==(const Wish&, const Wish&) = default;
};

// The status of a Wish. For a switchover or an election, the answer only says whether it has begun,
// and GroupView shows the outcome. A change of members is answered when it is done or has failed.
enum class WishStanding : std::uint8_t {
  kTaken,    // the command is not a change of members; see WishResult::accepted
  kDone,     // a majority has saved the change
  kRefused,  // nothing was changed; WishResult::text says why
  kAlready,  // the requested state already held, so nothing was changed
  kNotYet,   // the command cannot be decided yet, so the caller should resend it
};

// The answer to a dry run (Wish::Kind::kLose) begins with this text if all checks pass. The rest of
// the answer says what the confirmed command would do.
inline constexpr std::string_view kNotConfirmed = "not confirmed, so nothing was changed: ";

struct WishResult {
  std::uint64_t id = 0;
  bool accepted = false;
  std::string text;  // the reason, if the command was not carried out
  WishStanding standing = WishStanding::kTaken;

  friend bool operator==(const WishResult&, const WishResult&) = default;
};

// Asks a voter to report its replication progress immediately for the next kTellCopiesMs, because
// clients of the leader are waiting for their writes to be replicated.
struct TellApplied {
  std::uint64_t epoch = 0;

  friend bool operator==(const TellApplied&, const TellApplied&) = default;
};

// Reports the position up to which the sender's Redis has applied writes (safe_offset.h).
struct HasApplied {
  Position position;

  friend bool operator==(const HasApplied&, const HasApplied&) = default;
};

// During a network split, a voter that cannot reach a majority offers to lead the nodes on its
// side.
struct Claim {
  std::uint64_t promised = 0;
  Position base;             // where the sender's data left the majority's history (splits.md)
  std::uint64_t offset = 0;  // the replication offset of the sender's Redis
  bool primary = false;      // its Redis needs no promotion
  std::uint32_t founding = 0;

  friend bool operator==(const Claim&, const Claim&) = default;
};

// The Renew of a leader that has no majority during a network split. It is a separate message type,
// so that an older release cannot mistake the sender for a leader with a majority.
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
  std::uint64_t asked_ms = 0;  // the send time on the sender's clock; HasOffset repeats it

  friend bool operator==(const AskOffset&, const AskOffset&) = default;
};

// Answers AskOffset. Every write made before that request arrived lies below `position`.
struct HasOffset {
  std::uint64_t asked_ms = 0;
  Position position;

  friend bool operator==(const HasOffset&, const HasOffset&) = default;
};

// Tells the receiver that its list of voters is obsolete. An operator has declared voters lost, and
// `electorate` has the new ones (lost_voters.md).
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

// Asks the leader for a read lease (health/replication/read_leases.h).
struct AskReadLease {
  std::uint64_t asked_ms = 0;  // the send time on the sender's clock; the answer repeats it
  Position applied;            // makes up for a lost HasApplied, but counts as no copy
  bool caught_up = false;      // see LeaseHolder::has_caught_up(); older releases never send it

  friend bool operator==(const AskReadLease&, const AskReadLease&) = default;
};

struct ReadLeaseAnswer {
  std::uint64_t asked_ms = 0;
  Position floor;  // the offset is 0 in a refusal
  bool granted = false;

  friend bool operator==(const ReadLeaseAnswer&, const ReadLeaseAnswer&) = default;
};

// A part of the sender's record of removed nodes (removals.h). Release 0.6.0 rejects it.
struct Removals {
  static constexpr std::size_t kEntriesMax = 12;
  std::uint32_t founding = 0;
  std::vector<Removal> entries;

  friend bool operator==(const Removals&, const Removals&) = default;
};

// Any of the messages above. New kinds can be appended: an older release rejects those messages,
// but still reads all others.
using GroupMessage =
    std::variant<Renew, Grant, Refuse, Probe, ProbeReply, Prepare, Promise, Reject, Elected, Wish,
                 WishResult, BallotOver, TellApplied, HasApplied, Claim, SplitRenew, Unreached,
                 AskOffset, HasOffset, NewEra, Saving, AskReadLease, ReadLeaseAnswer, Removals>;

std::string encode(const GroupMessage& message);
// Whether `message` fits into a datagram. A Renew with all of its optional parts may not.
bool fits(const GroupMessage& message);
// Drops optional parts until `renew` fits, which long node names can require. A later Renew then
// carries them.
void cut_to_fit(Renew& renew);
Result<GroupMessage> decode_group_message(std::string_view bytes);

}  // namespace azimuth
