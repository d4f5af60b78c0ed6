// Parses replication offsets and replica lists from ROLE and INFO replication. In follow mode, an
// external system such as Sentinel performs the failovers. That mode uses INFO, because only the
// replication id shows which history an offset belongs to. Every `info` is a complete reply in
// RESP2 or RESP3. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "session/info_fields.h"

namespace azimuth {

// Returns a primary's replication offset, or nullopt for any other server or an error.
std::optional<std::uint64_t> written_offset(std::string_view info) noexcept;

// Returns a replica's applied offset, or nullopt unless it is connected to a primary with `replid`.
std::optional<std::uint64_t> applied_offset(std::string_view info,
                                            std::string_view replid) noexcept;

// Returns the offset that each online replica has acknowledged, which may be a second old. A
// replica at offset 0 is left out, because it may still be loading its snapshot. It is included
// only if the primary's offset is 0 too.
std::vector<std::uint64_t> acknowledged_offsets(std::string_view info);

// --- ROLE ---------------------------------------------------------------------------------------
// ROLE gives a primary's offset, and shows whether the reads pipelined right after it at a replica
// can be trusted.
//
// A replica replicates through a loopback port of its azimuth node, the "tunnel port", and reports
// that port in ROLE. The node opens a different port for each epoch (the term of one primary). So
// one reply proves which epoch's primary the replica follows, that it is connected, and which
// offset it has applied. Source: roleCommand in Redis 7.0's replication.c.

// Returns a primary's offset, or nullopt for any other reply. This function and copies_at() also
// accept INFO replication, which follow mode uses instead of ROLE.
std::optional<std::uint64_t> primary_offset(std::string_view role) noexcept;

// Returns how many of the primary's replicas have acknowledged `offset`.
std::int64_t copies_at(std::string_view role, std::uint64_t offset) noexcept;

struct ReplicaRole {
  std::int64_t port = 0;  // The port that the replica replicates from, which is the tunnel's.
  bool connected = false;
  std::int64_t offset = -1;  // The applied replication offset.
};
// Parses a replica's reply to ROLE. Returns nullopt for any other reply.
std::optional<ReplicaRole> replica_role(std::string_view role) noexcept;

// The condition that a replica must meet for a batch of reads. It is the strictest requirement of
// any read in the batch.
struct ReadGate {
  std::uint64_t offset = 0;  // The replica must have applied at least this offset.
  bool any = true;           // Any replica is acceptable, whatever its offset and link state.
  // If true, a replica of this epoch's primary is acceptable even if its replication link is down.
  // ROLE then shows no offset, so the replica's node must guarantee the offset instead
  // (Readiness::kDetached).
  bool detached = false;
  void require(std::uint64_t at_least, bool any_will_do, bool detached_will_do = false) noexcept;
};

struct GateVerdict {
  bool open = false;  // The replies to the batch of reads can be trusted.
  // The replica's offset. Set only if it follows this epoch's primary and has applied enough.
  std::optional<std::uint64_t> applied;
};
// Checks a reply to ROLE against `gate`. `port` is the tunnel port of the current epoch.
GateVerdict judge(std::string_view role, const ReadGate& gate, std::uint16_t port) noexcept;
// Checks a reply to INFO replication against `gate`. `replid` is the current epoch's replication
// id.
GateVerdict judge(std::string_view info, const ReadGate& gate, std::string_view replid) noexcept;

// --- the replicas that a client is shown --------------------------------------------------------
// Clients are shown only the replicas that WAIT counts, because the Redisson library waits for as
// many replicas as are listed. For example, azimuth hides its own replication connections, which
// announce port 0.

struct CountedReplicas {
  std::ptrdiff_t most = PTRDIFF_MAX;
  // If true, replicas at offset 0 are hidden. A replica stays at that offset when azimuth filters
  // its acknowledgements so that WAIT does not count it (health/replication/ack_filter.h).
  bool filtered = false;
};

// Removes uncounted replicas from the text of INFO, and adjusts the counts of replicas.
std::string info_of_counted(std::string_view text, CountedReplicas counted);
// Removes uncounted replicas from a primary's complete reply to ROLE. Returns other replies
// unchanged.
std::string role_of_counted(const std::string& reply, CountedReplicas counted);

}  // namespace azimuth
