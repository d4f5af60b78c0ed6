// A first pass over one side's replication stream, for what must be known before its commands can
// be understood: when they were written, and which database is selected where it begins.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "health/merge/timeline.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {

class Survey {
 public:
  // Takes the next command of the stream.
  void add(const Words& words);

  const Timeline& timeline() const { return timeline_; }
  // Returns the database that is selected where the stream begins, which is after `offset` in the
  // backlog of `server`. A clock record (timeline.h) before the first SELECT implies database 0.
  // Otherwise the backlog is searched for an earlier SELECT. Returns kUnknownDb if the answer does
  // not matter, because no write precedes the first SELECT. Returns nothing if the search fails.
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
