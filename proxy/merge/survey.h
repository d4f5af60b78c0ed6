// A first pass over a replication stream that takes part in a merge. The pass finds two facts that
// are needed to interpret the commands: when each was written, and which database is selected at
// the start of the stream.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "health/merge/timeline.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {

// Returns up to `count` bytes of the backlog of `server` that end at `offset`. `info` is that
// server's latest INFO. Throws Failure if the server refuses.
std::string backlog_before(const Server& server, const Info& info, std::uint64_t offset,
                           std::uint64_t count);

class Survey {
 public:
  // Takes the next command of the stream.
  void add(const Words& words);

  const Timeline& timeline() const { return timeline_; }
  // Returns the database that is selected where the stream begins, which is after `offset` in the
  // backlog of `server`. Azimuth writes its timestamps (clock records, see timeline.h) in database
  // 0, so a clock record before the first SELECT gives the answer. Otherwise the backlog is
  // searched for an earlier SELECT. Returns kUnknownDb if the answer does not matter, because no
  // write precedes the first SELECT. Returns nothing if the search fails. `offset` is 0 for a
  // stream that is not in the backlog.
  std::optional<int> find_database(const Server& server, std::uint64_t offset) const;
  // A fallback for find_database(). Returns the only database that holds any of the stream's first
  // keys, or nothing if there is not exactly one.
  std::optional<int> guess_database(const Server& server) const;

 private:
  Timeline timeline_;
  bool selected_ = false;
  // Whether a clock record came before the first SELECT, and the keys written before that SELECT.
  bool has_clock_record_ = false;
  std::set<std::string> keys_;
};

}  // namespace azimuth::merge
