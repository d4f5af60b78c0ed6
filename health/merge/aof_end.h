// Whether a former primary that has restarted from its append-only file (AOF) has a tail. Its
// checkpoint alone cannot tell, because writes may follow it. Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "session/checkpoint.h"

namespace azimuth::merge {

// A primary pings through its stream, and every write is longer than that.
inline constexpr std::uint64_t kPingBytes = 14;

struct AofEnd {
  Checkpoint checkpoint;        // the latest in the data that Redis has loaded
  std::string_view bytes = {};  // the file's last ones; empty if azimuth cannot read it
  bool verbatim = true;         // false for Redis 6, which appends some commands in longer forms
  bool has_expired = false;     // Redis has appended deletions since its restart
  std::uint64_t last_seen = 0;  // the offset at which this node saw the stream end, or 0
};

// Whether the file holds no write beyond the offset `fork` of its checkpoint's lineage. False if
// that is in doubt.
bool ends_by(const AofEnd& file, std::uint64_t fork);

}  // namespace azimuth::merge
