#include "router/route.h"

#include <algorithm>
#include <array>

#include "conf/names.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr std::array<std::string_view, 13> kReasonNames = {
    "only-node",   "primary-only",     "read-local",      "read-region",
    "not-ready",   "in-transaction",   "write-in-flight", "behind-floor",
    "stale-bound", "not-replica-safe", "no-permission",   "no-lease",
    "vacant"};
static_assert(name_of(kReasonNames, Reason::kVacant) == "vacant");

constexpr std::array<std::string_view, 3> kChannelNames = {"reads", "writes", "dedicated"};

// What the session's state or the command's own makes of the connection it runs on.
bool needs_own_connection(const SessionView& session, const CommandRow& row, bool blocks) noexcept {
  if (session.in_multi || session.watching || blocks) return true;
  switch (row.handling) {
    case Handling::kMulti:
    case Handling::kWatch:
    case Handling::kBlocking:
    case Handling::kWait:  // stops its whole connection
    case Handling::kSubscribe:
    case Handling::kUnsubscribe:  // one frame a channel, and in RESP3 pushes instead of a reply
    case Handling::kMonitor:
    case Handling::kSync:
    case Handling::kPinned:
      return true;
    case Handling::kForward:
    case Handling::kAuth:
    case Handling::kHello:
    case Handling::kClient:
    case Handling::kReset:
    case Handling::kQuit:
    case Handling::kPing:
    case Handling::kEcho:
    case Handling::kAzimuth:
    case Handling::kInfo:
    case Handling::kSelect:
    case Handling::kExec:
    case Handling::kDiscard:
    case Handling::kUnwatch:
    case Handling::kBlockingIfAsked:
    case Handling::kScriptLoad:
    case Handling::kScriptFlush:
    case Handling::kEval:
    case Handling::kEvalsha:
    case Handling::kScan:
    case Handling::kAclChange:
    case Handling::kUrgent:
    case Handling::kRefused:
      return false;
  }
  return false;
}

CommandRow anywhere(CommandId id) noexcept {
  CommandRow row = command_row(id);
  row.place = Place::kAnywhere;
  return row;
}

bool holds_history(const Topology& topology, const Member& member) noexcept {
  return member.readiness == Readiness::kReady ||
         (member.readiness == Readiness::kDetached && topology.cut_off());
}

// The gate for one replica: which check failed, or nothing when it may answer.
std::optional<Reason> gate(const Topology& topology, const SessionView& session,
                           const ReplicaSight& replica) noexcept {
  if (replica.member >= 0 && replica.denied) return Reason::kNoPermission;
  if (replica.member < 0 || !replica.reachable) return Reason::kNotReady;
  const Member& member = topology.members[static_cast<std::size_t>(replica.member)];
  if (topology.cut_off() && !needs_no_primary(session.consistency)) return Reason::kNotReady;
  if (!holds_history(topology, member) && session.consistency != Consistency::kEventual) {
    return Reason::kNotReady;
  }
  GateMarks marks{replica.applied, replica.current, replica.bound, std::nullopt};
  // A floor of another epoch says nothing here, until it is carried over (session/floor.h).
  const bool comparable = session.floor == Position{} || session.floor.epoch == topology.epoch;
  if (comparable && !session.untagged) marks.floor = session.floor.offset;
  if (const std::optional<Reason> failed = read_gate(session.consistency, marks)) return failed;
  return replica.lease.admits(replica.applied) ? std::nullopt : std::optional(Reason::kNoLease);
}

}  // namespace

std::optional<Reason> read_gate(Consistency level, const GateMarks& marks) noexcept {
  const auto lacks = [&](std::optional<std::uint64_t> mark) {
    return !mark || *mark > marks.reached;
  };
  if (level == Consistency::kEventual) return std::nullopt;
  if (level == Consistency::kBoundedStaleness) {
    return lacks(marks.bound) ? std::optional(Reason::kStaleBound) : std::nullopt;
  }
  if (lacks(marks.current)) return Reason::kNotReady;
  if (level == Consistency::kConsistentPrefix) return std::nullopt;
  if (!marks.floor) return Reason::kWriteInFlight;
  return lacks(marks.floor) ? std::optional(Reason::kBehindFloor) : std::nullopt;
}

Channel channel_of(const SessionView& session, const CommandRow* row, bool blocks) noexcept {
  if (row == nullptr) {
    return session.in_multi || session.watching ? Channel::kDedicated : Channel::kWrites;
  }
  if (needs_own_connection(session, *row, blocks)) return Channel::kDedicated;
  // A module's command that is not readonly may do anything, whatever its flags say.
  const bool may_be_postponed = (row->flags & (kWrite | kMayReplicate)) != 0 ||
                                (has_flag(*row, kExtra) && !has_flag(*row, kReadonly));
  return may_be_postponed ? Channel::kWrites : Channel::kReads;
}

const CommandRow& as_replica_read(const CommandRow& row,
                                  std::span<const std::string_view> args) noexcept {
  static const std::array<CommandRow, 3> kTwins = {
      anywhere(CommandId::kEvalRo), anywhere(CommandId::kEvalshaRo), anywhere(CommandId::kFcallRo)};
  const auto twin = std::ranges::find(kTwins, row.id, &CommandRow::id);
  if (twin == kTwins.end()) return row;
  return args.size() < 3 || parse_integer(args[2]).value_or(0) > 0 ? *twin : row;
}

Route decide(const Topology& topology, const SessionView& session, const CommandRow* row,
             const ReplicaSight& replica, bool blocks) noexcept {
  const bool in_transaction = session.in_multi || session.watching;
  // A blocking read on a replica is broken off whenever the replica's primary changes.
  const bool replica_may =
      row != nullptr && row->place == Place::kAnywhere && !blocks && !replica.too_long;

  const Reason near = replica.member == topology.local ? Reason::kReadLocal : Reason::kReadRegion;
  if (topology.vacant()) {
    if (replica_may && !in_transaction && !gate(topology, session, replica)) {
      return {replica.member, near};
    }
    return {-1, Reason::kVacant};
  }
  const auto primary_because = [&](Reason reason) { return Route{topology.primary, reason}; };
  if (topology.members.size() == 1) return primary_because(Reason::kOnlyNode);
  if (in_transaction) return primary_because(Reason::kInTransaction);
  if (!replica_may) {
    const bool reads = row != nullptr && has_flag(*row, kReadonly);
    return primary_because(reads ? Reason::kNotReplicaSafe : Reason::kPrimaryOnly);
  }
  if (session.consistency == Consistency::kStrong) return primary_because(Reason::kPrimaryOnly);
  if (topology.local == topology.primary) return primary_because(Reason::kReadLocal);
  if (const std::optional<Reason> failed = gate(topology, session, replica)) {
    return primary_because(*failed);
  }
  return {replica.member, near};
}

std::vector<int> replicas_for(const Topology& topology, std::string_view zone,
                              std::string_view region, std::size_t salt, int avoided) {
  const auto member = [&](int index) -> const Member& {
    return topology.members[static_cast<std::size_t>(index)];
  };
  const auto follows = [&](int index) {
    const Member& each = member(index);
    // Nothing says how far away the other servers of a followed group are.
    const bool near =
        topology.followed ? !zone.empty() && each.zone == zone : each.region == region;
    return index != topology.primary && each.alive && holds_history(topology, each) &&
           each.answers_alike && near;
  };
  // (While there is no primary nobody follows, and the one next door may still be asked.)
  const bool next_door = topology.local >= 0 && topology.local != topology.primary;
  if (next_door &&
      (topology.vacant() ? member(topology.local).answers_alike : follows(topology.local))) {
    return {topology.local};
  }
  if (topology.vacant() && (topology.followed || topology.local >= 0)) return {};
  if (!topology.vacant() && topology.local == topology.primary) return {};  // it answers all itself
  const auto replicas_where = [&](auto fits) {
    std::vector<int> found;
    for (int i = 0; i < static_cast<int>(topology.members.size()); ++i) {
      if (i != avoided && follows(i) && fits(member(i))) found.push_back(i);
    }
    return found;
  };
  std::vector<int> best =
      replicas_where([&](const Member& each) { return !each.impaired && each.zone == zone; });
  // The primary of this zone, before a replica of another one.
  const bool primary_is_near = !topology.cut_off() && !zone.empty() &&
                               member(topology.primary).zone == zone &&
                               !member(topology.primary).impaired;
  if (best.empty() && primary_is_near) return {};
  if (best.empty()) best = replicas_where([](const Member& each) { return !each.impaired; });
  if (best.empty() && topology.cut_off()) best = replicas_where([](const Member&) { return true; });
  std::vector<int> some;
  for (std::size_t i = 0; i < std::min(best.size(), kReplicasReadMax); ++i) {
    some.push_back(best[(salt + i) % best.size()]);
  }
  return some;
}

int replica_for(const Topology& topology, std::string_view zone, std::string_view region,
                std::size_t salt, int avoided) {
  const std::vector<int> all = replicas_for(topology, zone, region, salt, avoided);
  return all.empty() ? -1 : all.front();
}

std::string_view to_string(Reason reason) noexcept { return name_of(kReasonNames, reason); }

std::string_view to_string(Channel channel) noexcept { return name_of(kChannelNames, channel); }

// --- equal replicas -----------------------------------------------------------------------------

int least_outstanding(std::span<const Equal> equals, std::size_t home) noexcept {
  const auto better = [&](std::size_t at, std::size_t best) {
    const Equal& one = equals[at];
    const Equal& other = equals[best];
    if (one.open != other.open) return one.open;
    const bool late = best != home || other.batches > one.batches + kSpreadMargin;
    return late && one.outstanding < other.outstanding;
  };
  int best = -1;
  for (std::size_t i = 0; i < equals.size(); ++i) {
    const std::size_t at = (home + i) % equals.size();
    if (!equals[at].may) continue;
    if (best < 0 || better(at, static_cast<std::size_t>(best))) best = static_cast<int>(at);
  }
  return best;
}

}  // namespace azimuth
