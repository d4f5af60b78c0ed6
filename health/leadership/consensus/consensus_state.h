// The state of Consensus. Code outside this folder gets only a const reference to it, and so cannot
// change a promise, the lease or the voters. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/split_epoch.h"
#include "health/base/offset_trail.h"
#include "health/base/round_trip.h"
#include "health/leadership/choice.h"
#include "health/leadership/era.h"
#include "health/leadership/group_state.h"
#include "health/leadership/leadership_types.h"

namespace azimuth {

inline constexpr Instant kLongAgo{std::numeric_limits<std::int64_t>::min() / 2};

// Timeouts derived from the length of the lease. The waits for disks and Redis must not get too
// short, so they derive from `ballot`, which is at least kTimesFloor.
struct LeaseTimes {
  static constexpr Duration kTimesFloor = seconds(1);
  explicit LeaseTimes(Duration length) : lease(length) {}

  Duration lease;
  Duration grant{lease.ms * 11 / 10};  // how long a voter honours the lease: +10% for clock drift
  Duration renew{std::max<std::int64_t>(lease.ms / 5, 1)};  // the interval between lease renewals
  Duration again{std::max<std::int64_t>(lease.ms * 6 / 100, 1)};  // wait before resending a message
  Duration rank_step{std::max<std::int64_t>(lease.ms / 25, 1)};   // staggers the start of ballots
  // The time limit of a ballot (one attempt at an election). Votes that arrive later are ignored.
  Duration ballot = std::max(lease, kTimesFloor);
  // How long a ballot that has a majority still waits for the other voters' data positions.
  Duration grace{lease.ms * 4 / 10};
  // How long a ballot waits to hear from non-voters. They may hold a write that the voters lack.
  Duration hearing{ballot.ms * 8 / 10};
  // How long a voter waits for its Redis to stop taking writes and report its final offset.
  Duration fence_wait{ballot.ms * 3 / 10};
  // How long a leader waits for its Redis to be promoted and take writes.
  Duration promotion{ballot.ms * 2};
  // A voter that has lost its state waits at least this long to vote again. See readmit().
  Duration readmission{ballot.ms * 13 / 10};
  // A long timeout with many uses, such as how long elections avoid a node whose promotion failed.
  Duration patience{ballot.ms * 5};
  // How long one side of a network split waits for a majority before it picks a leader of its own.
  Duration split{lease.ms * 2};
  // During a network split, how long a node waits for a better candidate's offer to lead (a Claim)
  // before it takes the lead itself.
  Duration claims{lease.ms * 6 / 10};
};

// Tells a replica which node to replicate from. The leader issues these orders.
struct SourceOrder {
  std::uint64_t version = 0;  // rises with each order; 0 means no order
  std::string source = {};    // a node id; empty means the leader

  friend bool operator==(const SourceOrder&, const SourceOrder&) = default;
};

// A request for a hand-over (a switchover) to the member `to`.
struct Transfer {
  std::string to = {};
  bool named = false;     // `to` was requested by name, so no other member may take its place
  bool by_hand = false;   // an operator asked, so cluster.prefer must not undo the move
  bool restores = false;  // `to` takes over with a restored backup, so it need not catch up
  bool urgent = false;    // a client's slow request must not cancel the hand-over
  // Why the primary moves, in words for operators.
  std::string cause = {};
};

struct ConsensusState {
  ConsensusState(LeadershipSettings given, GroupState saved, Instant now)
      : settings(std::move(given)), state(std::move(saved)), last_now(now), resting_until(now) {}

  struct Peer {
    PeerFacts facts;
    Instant alive_since{};  // when gossip last reported the peer as new, returned or restarted
    // The fields from here to `refuses` track the peer's answers while this node is the leader.
    std::optional<Grant> grant;
    Instant granted{};                 // the send time of the last Renew that the peer granted
    Instant granted_until = kLongAgo;  // the leader may rely on that grant until this time
    Instant heard{};                   // the send time of the last Renew that the peer answered
    Instant in_sync_at{};              // when the peer last said that it was in sync
    std::optional<Instant> uncounted;  // when `quorum` writes stopped counting the peer's copy
    RoundTrip round_trip;
    std::int64_t unanswered = 0;  // Renews sent minus Grants received; grows on a lossy path
    Instant hastened = kLongAgo;  // when on_grant() last sent the peer an early Renew
    bool refuses = false;
    // A peer is forgetful if it has lost its saved state. The next two fields hold the boot id of
    // the process that reported this, and the time of its first report.
    std::uint64_t forgetful_boot = 0;
    Instant forgetful_since{};
    std::uint64_t readmitted = 0;  // the boot id of the peer process that may vote again, or 0
    bool forgetful = false;        // the peer's last ProbeReply said that it had lost its state
  };

  struct Lead {
    std::uint64_t epoch = 0;
    Instant since{};
    Instant balloted = kLongAgo;  // when the winning ballot began, if this node coordinated it
    Instant lease_until = kLongAgo;
    Instant without_since = kNever;  // since when the leader has had no lease, or kNever
    bool ready = false;
    std::string run_id;  // the run id of the Redis that won the election
    bool claimed = false;
    std::uint64_t lossless_from = 0;  // as in GroupView
    std::uint64_t last_accepted = 0;  // as in Elected
    bool keeps_quorum = false;        // as in Choice
    bool only_quorum = false;         // as in Elected, so about the epoch `last_accepted`
    bool forced = false;
    // The position of the winning Redis before its promotion.
    std::optional<Position> from;
    std::vector<Fork> history;  // the fork table (where each epoch began) that `from` refers to
    Instant promote_by = kNever;
    // The timeouts that set how often this leader sends Renews. They are derived from the shortest
    // lease that any node has reported.
    LeaseTimes pace{Duration{}};
    Instant round{}, next_round{}, next_again{};
    Instant refused_since = kNever;
    std::optional<Electorate> before;  // the voters before this leader last changed them
    // If an operator or a timeout forced this leader's election: why the cluster had no primary
    // until then. Otherwise empty.
    Why forced_while;
    bool invited = false;  // this node is no voter, and won only because it held the most data
    bool allows_quorum = false;  // as in GroupView
    Instant checkpoints_ceased = kLongAgo;
    Instant async_since = kNever;  // later Renews lack Renew::only_quorum
    OffsetTrail offsets;           // of the last kStaleLag
    OffsetTrail stored;            // LocalRedis::stored_checkpoint, over the same time
    OffsetTrail writes;            // the changes of LocalRedis::last_write, over kStaleSpan
  };

  // A proposed change of the electorate (the list of voters) that has not been saved yet.
  struct Change {
    Electorate next = {};
    std::string node = {};  // the voter to add or remove; empty if the voters stay the same
    Instant since{};
    // When the proxy was told to make `quorum` writes wait for the copies that `next` needs.
    std::optional<Instant> told_at = {};
    // The leader's offset, read after `told_at`. A voter at this offset has all earlier writes.
    std::optional<std::uint64_t> copied_at = {};
    Instant counted_from{};
  };

  enum class Stage : std::uint8_t { kDraining, kStanding, kDemoting };  // see hand_over.cpp
  struct HandOver : Transfer {
    Stage stage = Stage::kDraining;
    Instant stage_since{}, next_ask{};
    std::uint64_t target = 0;  // the offset that the successor must reach
    Instant work_until{};      // when to stop waiting for the clients' running requests
    bool awaits_work = true;
    std::string busy_client = {};  // the client whose request has been awaited longest, or empty
  };

  // What a follower remembers of the leader's last Renew, and of the Grant that it sent back.
  struct News {
    // A boot id that the leader had before a restart. SourceOrders that carry this boot id are
    // ignored before the time `until`.
    struct BootLeft {
      std::uint64_t boot = 0;
      Instant until{};
    };
    std::uint64_t epoch = 0;
    Instant valid_until{};
    bool ready = false;
    std::uint64_t lossless_from = 0;
    unsigned since_sync = 0;  // the number of Renews received since Redis got in sync
    std::uint64_t whole_at = 0;
    // `quorum` writes count this node's copy only up to this position. {} means no limit.
    Position counted_to;
    std::uint64_t leader_boot = 0, asked_ms = 0;
    std::uint64_t offset = 0;  // as in Renew
    std::size_t quorum_copies = 0;
    bool told_in_sync = false, told_intact = false, told_leaving = false;
    std::uint64_t told_offset_to_keep = 0;
    SourceOrder ordered;            // the replication source that the leader ordered last
    std::uint64_t source_boot = 0;  // the boot id of the leader process that sent `ordered`
    std::deque<BootLeft> boots_left;
    SourceOrder told_source;
  };

  struct Restore {
    std::string replid;       // the backup's replication id; empty until Redis has loaded it
    std::uint64_t epoch = 0;  // the epoch in which the backup became the primary's data, or 0
  };

  // A leader that this node refuses to follow. The two nodes remember different elections, because
  // the data_dir of one of them was put back from an old copy.
  struct PutBack {
    std::string node;
    Instant until = kLongAgo;
  };

  // Why this node has given up leading `epoch` of its own accord. Only the history reads this.
  struct Resignation {
    std::uint64_t epoch = 0;
    std::string cause = {};  // in words for operators
    bool hands_over = false, stops = false;
  };

  // Whether this process has heard of a write of `epoch` that needs no quorum. It is not saved, so
  // a restarted node can only repeat what the leader says afterwards.
  struct AsyncUse {
    std::uint64_t epoch = 0;
    bool heard = true;
    std::string own_run_id = {};  // the Redis process, if this node has led that epoch
  };

  LeadershipSettings settings;
  const LeaseTimes times{settings.lease};
  GroupState state;
  Instant last_now;
  Instant resting_until;  // this node does not vote before this time
  std::map<std::string, Peer, std::less<>> peers;
  // The running nodes for which is_forgotten() holds. They are not in `peers`, so they get no lease
  // renewal and no vote, and no election hears them.
  std::map<std::string, PeerFacts, std::less<>> returned;
  // Nodes known to be in another cluster of the same name.
  std::set<std::string, std::less<>> foreign;
  // The running members and witnesses that gossip refuses for their release. They look silent, but
  // may have a primary of their own, so nothing may go on as if they were gone.
  std::vector<std::string> refused;
  PutBack put_back;
  LocalRedis redis;
  std::optional<Lead> lead;
  std::optional<Change> change;
  std::optional<HandOver> hand_over;
  Resignation resignation;
  AsyncUse async_use;
  News news;
  std::optional<Restore> restore;
  std::uint64_t pledged_epoch = 0;  // the epoch in which this node agreed to `azimuth leave`, or 0
  bool leaving = false;
  Instant work_deadline = kNever;  // see set_work_deadline()
  bool impaired = false;           // this node is slow to reach, or loses packets
  Duration slow_save{};            // how long a save takes, if this node's disk is slow
  bool stays_out = false;  // Redis has data that the cluster lacks, so it must not replicate
  Why why;                 // why there is no primary, such as the last ballot's failure
  RedisOrder order;
  GroupView view;  // the view that publish() computed last

  // --- this node ---

  bool is_self(std::string_view node) const { return node == settings.node; }
  bool in_group() const { return state.electorate.version > 0; }
  bool removed() const { return state.electorate.removes(settings.node); }
  bool votes() const {
    return in_group() && !state.forgetful && state.electorate.has(settings.node);
  }
  bool ready_redis() const { return redis.alive && !redis.loading; }
  bool leading(Instant now) const { return lead && lead->lease_until > now; }
  // Whether this node leads and may begin a hand-over or a change of the electorate.
  bool leads_undisturbed(Instant now) const {
    return leading(now) && lead->ready && !hand_over && !in_split();
  }
  // Whether this node follows another node, and has received a Renew from it within about one lease
  // length.
  bool follows(Instant now) const {
    return state.promised == state.accepted && news.epoch == state.accepted &&
           now < news.valid_until;
  }
  bool in_sync() const;
  bool in_split() const { return is_split_epoch(state.accepted); }
  bool is_pledged() const { return pledged_epoch != 0 && pledged_epoch == state.promised; }
  bool is_restoring() const { return restore && restore->epoch == 0; }
  bool holds_backup() const;
  bool knows_only_quorum(std::uint64_t epoch) const {
    return async_use.epoch == epoch && !async_use.heard;
  }
  // Whether this node leads, and a majority of the voters has heard of on_async_write().
  bool has_told_async() const;
  const std::vector<Fork>& history() const { return history_of(state, redis); }
  std::optional<Position> own_position() const { return position_of(history(), redis); }
  const Fork* fork_of(std::uint64_t epoch) const;
  std::uint64_t era() const { return era_of(state.promised); }
  // Picks an era (a range of epochs, era.h) later than the epoch `after`. Returns its first epoch.
  std::uint64_t draw_era(std::uint64_t after) const;

  // --- the others ---

  const Peer& known_of(std::string_view node) const;  // returns a default Peer if `node` is unknown
  bool alive(std::string_view node) const { return is_self(node) || known_of(node).facts.alive; }
  bool has_redis(std::string_view node) const;              // false for an unknown node
  std::string_view region_of(std::string_view node) const;  // empty: none, or not known
  // Whether an operator has removed `node`, and its name has since left the electorate to make
  // room.
  bool is_forgotten(std::string_view node) const;
  bool is_out(std::string_view node) const {
    return state.electorate.removes(node) || is_forgotten(node);
  }
  // Whether `node` is a member with a Redis that an election waits for, even if it has no vote.
  bool remembers(std::string_view node) const {
    return std::ranges::binary_search(state.members.with_redis, node);
  }
  std::vector<std::string> silent_voters() const;
  bool hears_majority() const;
  // The live members whose Redis is reading its data, this one included; sorted.
  std::vector<std::string> loading_members() const;
  // Whether `node` has lost its saved state, and so needs the leader's permission to vote again.
  // The result is false unless `node` is a voter or is meant to become one (`is_to_vote`).
  bool has_forgotten(std::string_view node, const Peer& known, bool is_to_vote) const;
  std::string other_group(const std::vector<std::string>& nodes) const;
  std::string put_back_in_words() const;

  // --- the electorate ---

  std::vector<std::string> other_voters() const;
  // The voters that are known to have no Redis.
  std::vector<std::string> witnesses_of(const Electorate& electorate) const;
  std::size_t copies_for(const Electorate& electorate) const;
  std::size_t copies_beside(const Electorate& electorate) const;
  std::pair<const Electorate&, const Electorate&> electorates() const;
  std::size_t quorum_copies() const;
  std::vector<std::string> counted() const;
  bool committed() const;  // whether a majority of the voters has saved state.electorate
  bool may_propose() const;
};

}  // namespace azimuth
