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
  // The first database of the stream, which began behind `offset` at `server`: by a time mark, or
  // by the last SELECT in the backlog before it. kUnknownDb if no write depends on it.
  std::optional<int> find_database(const Server& server, std::uint64_t offset) const;
  // If that fails: the only database that has any of the first keys.
  std::optional<int> guess_database(const Server& server) const;

 private:
  Timeline timeline_;
  bool selected_ = false;
  // Before the first SELECT.
  bool marked_ = false;
  std::set<std::string> keys_;
};

}  // namespace azimuth::merge
