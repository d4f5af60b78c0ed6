// What ROLE and INFO replication say about positions and replicas. INFO takes the place of ROLE in
// a followed group, where no port identifies an epoch: it names the history that an offset belongs
// to, its replication id. Every `info` is a whole reply, RESP2 or RESP3. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "session/info_fields.h"

namespace azimuth {

// How far a primary has written; nothing for any other server, and for an error.
std::optional<std::uint64_t> written_offset(std::string_view info) noexcept;

// How much a replica has applied; nothing unless it is connected to a primary of history `replid`.
std::optional<std::uint64_t> applied_offset(std::string_view info,
                                            std::string_view replid) noexcept;

// What each online replica of a primary has acknowledged, which may be a second old. A replica that
// has acknowledged nothing is left out, unless the primary has written nothing.
std::vector<std::uint64_t> acknowledged_offsets(std::string_view info);

// --- ROLE ---------------------------------------------------------------------------------------
// What ROLE says, as far as reads depend on it: how far a primary has got, and whether a replica
// may be believed for what it answers right behind it.
//
// A replica names the port that it replicates from, and each epoch has a port of its own (the
// node's, for this epoch's tunnel). So one answer shows whose history it follows, that it was
// connected, and how much of that history it had applied, whatever anybody believed when it was
// asked. Redis 7.0, replication.c: roleCommand.

// A primary's offset; nothing if it says anything else. This and copies_at() also read the answer
// to INFO replication, which a followed group is asked instead.
std::optional<std::uint64_t> primary_offset(std::string_view role) noexcept;

// Of a primary's replicas, how many have acknowledged its stream up to `offset`.
std::int64_t copies_at(std::string_view role, std::uint64_t offset) noexcept;

struct ReplicaRole {
  std::int64_t port = 0;  // of its primary, here the tunnel's
  bool connected = false;
  std::int64_t offset = -1;  // applied
};
// Nothing if it is not a replica's.
std::optional<ReplicaRole> replica_role(std::string_view role) noexcept;

// What must be shown in front of a batch of reads: as much as the most demanding of them asks for.
struct ReadGate {
  std::uint64_t offset = 0;  // applied at least
  bool any = true;           // whatever state it shows will do
  // A replica of this epoch that has lost its link will do, too. Its ROLE names no offset then, so
  // its node vouches for that (Readiness::kDetached).
  bool detached = false;
  void require(std::uint64_t at_least, bool any_will_do, bool detached_will_do = false) noexcept;
};

struct GateVerdict {
  bool open = false;  // what was read behind it may be believed
  // Where the replica follows this epoch's primary and has applied enough: how much.
  std::optional<std::uint64_t> applied;
};
// `port`: that a follower of this epoch replicates from.
GateVerdict judge(std::string_view role, const ReadGate& gate, std::uint16_t port) noexcept;
// The same by INFO replication. `replid` names this epoch's history.
GateVerdict judge(std::string_view info, const ReadGate& gate, std::string_view replid) noexcept;

// --- the replicas that a client is shown --------------------------------------------------------
// The replicas that a primary names, without those that a client's WAIT does not count, such as
// azimuth's taps, which name port 0. Redisson waits for as many as are named.

struct CountedReplicas {
  std::ptrdiff_t most = PTRDIFF_MAX;
  bool filtered = false;  // the others acknowledge offset 0 (health/replication/ack_filter.h)
};

// Of the text of INFO: its slaveN lines, and what it counts.
std::string info_of_counted(std::string_view text, CountedReplicas counted);
// Of the whole reply to ROLE; any other comes back as it is.
std::string role_of_counted(const std::string& reply, CountedReplicas counted);

}  // namespace azimuth
