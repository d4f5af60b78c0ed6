// Decides whether a former primary that has restarted from its append-only file (AOF) holds
// unreplicated writes. Its last checkpoint (a replication offset stored in the data) cannot tell,
// because writes may follow the checkpoint. Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "session/checkpoint.h"

namespace azimuth::merge {

// The size of a PING in the replication stream. Every write is longer.
inline constexpr std::uint64_t kPingBytes = 14;

struct AofEnd {
  Checkpoint checkpoint;        // the latest checkpoint in the data that Redis has loaded
  std::string_view bytes = {};  // the end of the file; empty if azimuth cannot read it
  // True if the file holds each command exactly as it was replicated. This is false for Redis 6,
  // which appends some commands in longer forms.
  bool verbatim = true;
  // True if keys have expired since the restart, so that Redis has appended their deletions.
  bool has_expired = false;
  // The offset at which this node saw the replication stream end; 0 if unknown.
  std::uint64_t last_seen = 0;
};

// Returns true if the file holds no write beyond `fork`, the replication offset at which the new
// primary's history diverged. That offset refers to the checkpoint's replication id. Returns false
// if the file holds a later write, and also if the evidence is inconclusive.
bool ends_by(const AofEnd& file, std::uint64_t fork);

}  // namespace azimuth::merge
