// A primary's history, and what it makes of those who ask, for the tests of syncs. Values.
#pragma once

#include <cstdint>
#include <string>

#include "health/replication/sync_choice.h"

namespace azimuth {

inline const std::string kId(40, 'a'), kFormer(40, 'b'), kOther(40, 'c');

// Bytes 1000 to 1999 are in the backlog.
inline SyncHistory sample_history() {
  SyncHistory out;
  out.replid = kId;
  out.replid2 = kFormer;
  out.second_offset = 1500;
  out.backlog = true;
  out.first_byte = 1000;
  out.held_bytes = 1000;
  out.end = 1999;
  return out;
}

inline SyncChoice judged(const std::string& replid, std::int64_t offset) {
  return judge_sync({replid, offset}, sample_history());
}

inline SyncChoice first_copy() { return judged("?", -1); }

inline SyncChoice streamed(std::uint64_t missing) {
  return judged(kId, static_cast<std::int64_t>(2000 - missing));
}

}  // namespace azimuth
