// Where a command goes: which member, on which of its connections, and why.
//
// The decision, first match wins:
//
// clang-format off
//   if                                       then               reason
//   cut off, and the level needs no primary  the replica        read-local, or read-region
//   the group is vacant                      nobody: hold it    vacant
//   it has one member                        that one           only-node
//   in MULTI, or watching                    the primary        in-transaction
//   a read that no replica may serve         the primary        not-replica-safe
//   not a read                               the primary        primary-only
//   consistency `strong`                     the primary        primary-only
//   the local member is the primary          the primary        read-local
//   a right is missing for reading there     the primary        no-permission
//   there is no replica to read at           the primary        not-ready
//   the gate lets that replica answer        that replica       read-local, or read-region
//   else                                     the primary        the gate's check that failed
// clang-format on
//
// The replica is the one next door if it follows the primary, else one in the region (replica_for).
// The gate has three checks: (1) the replica is ready and nearly current, (2) the session has
// nothing under way that its floor does not cover yet, (3) the replica has applied the floor.
// Levels that promise less skip checks, and `quorum` adds one: the replica holds a read lease. An
// unknown command goes to the primary.
//
// Invariants: a write is never routed to anyone but the primary; with a vacant group no route but
// that of an eventual or bounded-staleness read names a member; the channel depends on the command
// and the session only, never on the topology. What the gate lets pass here is proved once more
// where it is read (proxy/data/replicas/replica.h). Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "conf/consistency.h"
#include "conf/limits.h"
#include "conf/position.h"
#include "conf/read_lease.h"
#include "router/command_table.h"
#include "router/topology.h"

namespace azimuth {

// The connections of a member. A command that CLIENT PAUSE WRITE would postpone stops its whole
// connection (BLOCKED_POSTPONE), so those have one of their own, and reads pass.
enum class Channel : std::uint8_t {
  kReads,      // shared; nothing on it can be postponed
  kWrites,     // shared; writes, what may replicate, and what we do not know
  kDedicated,  // this client's alone, for as long as its state lasts
};

enum class Reason : std::uint8_t {
  kOnlyNode,        // there is one member
  kPrimaryOnly,     // the command, or the level, wants the primary
  kReadLocal,       // the member next door may answer
  kReadRegion,      // ... or another one of the region
  kNotReady,        // gate 1: no replica, or it does not follow closely
  kInTransaction,   // gate 2: MULTI or WATCH
  kWriteInFlight,   // gate 2: what this session did, or one of its connections was shown, has no
                    // position yet
  kBehindFloor,     // gate 3: the session has seen more than was applied there
  kStaleBound,      // the staleness bound cannot be shown to hold there
  kNotReplicaSafe,  // a read that a replica may answer otherwise (SCAN, XPENDING, scripts...)
  kNoPermission,    // the replica refuses the user, or nobody may ask for the user's positions
  kNoLease,         // the replica lacks the read lease that a `quorum` session needs
  kVacant,          // no primary: held
};

// What a decision needs to know of a session.
struct SessionView {
  bool in_multi = false;
  bool watching = false;
  bool untagged = false;  // its floor does not cover yet all that it has done and seen
  Consistency consistency = Consistency::kCausal;
  Position floor = {};
};

// What is known at this moment of the replica that would be read.
struct ReplicaSight {
  int member = -1;                       // -1: there is none
  bool reachable = false;                // a connection to it stands
  bool too_long = false;                 // the request, to be repeated should the replica fail
  std::uint64_t applied = 0;             // of the topology's epoch, at least
  std::optional<std::uint64_t> current;  // the offset without which it is not nearly current
  // bounded-staleness: the offset that the session's bound asks for; none: nothing shows it.
  std::optional<std::uint64_t> bound;
  bool denied = false;   // it is not `reachable` for want of a right
  ReadLease lease = {};  // exempt if the session needs none
};

// What the gate compares, in one unit that grows as a replica catches up: replication offsets for
// one data set, times over shards. None: no value would do.
struct GateMarks {
  std::uint64_t reached = 0;
  std::optional<std::uint64_t> current;  // without which it is not nearly current
  std::optional<std::uint64_t> bound;    // that bounded-staleness asks for
  std::optional<std::uint64_t> floor;    // that covers all that the session has done and seen
};
// Whether a replica may answer at this level while there is no primary.
constexpr bool needs_no_primary(Consistency level) noexcept {
  return level == Consistency::kEventual || level == Consistency::kBoundedStaleness;
}
// The check that a ready replica fails at this level; nothing: it may answer.
std::optional<Reason> read_gate(Consistency level, const GateMarks& marks) noexcept;

struct Route {
  int member;  // index into Topology::members; -1: nobody, hold it
  Reason reason;

  friend bool operator==(const Route&, const Route&) = default;
};

// `row` is null for a command that is not known; `blocks` is asks_to_block's answer.
Route decide(const Topology& topology, const SessionView& session, const CommandRow* row,
             const ReplicaSight& replica = {}, bool blocks = false) noexcept;

// The members whose replicas a node in `zone` of `region` reads at. The one next door, if it
// follows; else those that do in the zone; else, unless the primary is in this zone, those of the
// region. At most kReplicasReadMax; nodes with different `salt` come to different ones. The primary
// is none of them where others are as near: it has the writes, and the reads that only it may
// answer. Its own node reads at no other. While the node is cut off, detached replicas count, too.
// An impaired replica counts only next door, or if the node is cut off and has no other. An
// impaired primary comes after the replicas of the region.
// `avoided`: not that one, if it is not next door; -1: any.
std::vector<int> replicas_for(const Topology& topology, std::string_view zone,
                              std::string_view region, std::size_t salt, int avoided = -1);

// The first of them; -1: there is none.
int replica_for(const Topology& topology, std::string_view zone, std::string_view region,
                std::size_t salt, int avoided = -1);

// EVAL and its kin, which may run for as long as they like.
inline bool is_script(const CommandRow& row) noexcept {
  return has_flag(row, kNoScript) && has_flag(row, kMovableKeys);
}

// For EVAL_RO, EVALSHA_RO and FCALL_RO that name keys: a twin of `row` whose place is kAnywhere,
// and which lives as long as the process. Otherwise `row` itself. `args` may be only the beginning
// of a long command: a script counts as naming keys until their number has come.
const CommandRow& as_replica_read(const CommandRow& row,
                                  std::span<const std::string_view> args) noexcept;

// The channel alone, which needs no topology.
Channel channel_of(const SessionView& session, const CommandRow* row, bool blocks = false) noexcept;

// "only-node", "in-transaction"...: as AZIMUTH ROUTE, /metrics and /status say them.
std::string_view to_string(Reason reason) noexcept;
std::string_view to_string(Channel channel) noexcept;

// --- equal replicas -----------------------------------------------------------------------------
// Which of several equal replicas answers a read.
//
// What is read in one turn of the loop leaves as one batch, with a question in front of it and one
// behind, and costs nearly the same whether it is one read or twenty: dealt out read by read, the
// same load costs half as much again. So each node has a home among them, another one for each
// node, by which many nodes load all alike; a batch that has begun is filled; and only what home
// does not get done in time goes where the fewest answers are owed. Home's delay is counted in
// batches, since each is a turn that has passed meanwhile.

struct Equal {
  bool may = false;         // it can answer this read, as far as is known
  bool open = false;        // a batch for it is being filled
  std::size_t batches = 0;  // whose first answer has not come
  std::size_t outstanding = 0;
};

// Index; -1: none may. One whose batch is open; else `home`, unless it owes over kSpreadMargin
// batches more than one that has fewer answers outstanding; else the one that has the fewest.
int least_outstanding(std::span<const Equal> equals, std::size_t home) noexcept;

}  // namespace azimuth
