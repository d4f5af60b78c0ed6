// The order in which SCAN walks a cluster's primaries, and the cursor that names a place in it.
//
// A primary that gains a slot, by resharding or failover, takes the highest configuration epoch. So
// in a walk by ascending epoch a key can only move ahead, where the walk will meet it. The
// exception is a slot on its way, whose keys arrive before the epoch rises: importing primaries are
// therefore walked again at the end. A cursor holds all state, so it is valid at any azimuth.
// Pure; scan.cpp also has the command, which walks the route.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace azimuth::shards {

struct ScanStop {
  uint64_t epoch = 0;
  bool imports = false;  // `epoch` is then the highest
  uint64_t place = 0;    // from 1, among several stops that agree in the above; else 0

  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 mistakes the 0 of the comparison
  friend auto operator<=>(const ScanStop&, const ScanStop&) = default;
};

struct ScanCursor {
  uint64_t began = 0;  // ScanRoute::age() at the start
  ScanStop stop;
  uint64_t own = 0;  // the server's cursor

  // Any number is some cursor.
  static ScanCursor decode(uint64_t number);
  // Never 0; nothing if 64 bits are too few. `own` is shifted by 20 bits at most while epochs are
  // distinct and below 16,383 and no slot is on its way. JavaScript's 2^53 leaves it 33.
  std::optional<uint64_t> encode() const;
};

class ScanRoute {
 public:
  // `replies`: those of all primaries to CLUSTER NODES, in a row. Nothing if they name no primary.
  static std::optional<ScanRoute> read(std::string_view replies);

  // The server's id. Null if there is no such stop (any more).
  const std::string* server(const ScanStop& stop) const;
  // The ids of all servers that may hold keys.
  std::set<std::string> servers() const;
  ScanStop first() const { return stops_.begin()->first; }
  // Where a walk goes on when it has finished `stop`, or `stop` is gone. Nothing: it has ended.
  std::optional<ScanStop> after(const ScanStop& stop) const;

  // A few bits of the highest epoch.
  uint64_t age() const;
  // Slots have found more than 64 new owners in turn since then. A walk may never catch up.
  bool has_outrun(uint64_t began) const;

 private:
  uint64_t highest() const { return stops_.rbegin()->first.epoch; }

  std::map<ScanStop, std::string> stops_;
};

}  // namespace azimuth::shards
