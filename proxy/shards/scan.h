// The order in which SCAN walks a cluster's primaries (the "route"), and the cursor that names a
// position on the route. A "stop" is one visit to one primary.
//
// A primary that gains a slot, by resharding or failover, takes the highest configuration epoch. So
// in a walk by ascending epoch a key can only move ahead, where the walk will meet it. The
// exception is a migrating slot, whose keys arrive before the epoch rises: importing primaries are
// therefore walked again at the end. A cursor holds all state, so it is valid at any azimuth. Pure;
// scan.cpp also has the command, which walks the route.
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
  // This stop is the final visit to an importing primary. `epoch` is then the cluster's highest.
  bool imports = false;
  // Numbers the stops that share the same `epoch` and `imports`, from 1. It is 0 for a stop that
  // needs no such number.
  uint64_t place = 0;

  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 mistakes the 0 of the comparison
  friend auto operator<=>(const ScanStop&, const ScanStop&) = default;
};

struct ScanCursor {
  uint64_t began = 0;  // The value of ScanRoute::age() when the scan began.
  ScanStop stop;
  uint64_t own = 0;  // The cursor that the current stop's server has returned.

  // Never fails, because every number decodes to some cursor.
  static ScanCursor decode(uint64_t number);
  // Returns the client's cursor, which is never 0, or nullopt if the fields exceed 64 bits. `began`
  // and `stop` take at most 20 bits if epochs are distinct and below 16,383 and no slot is
  // migrating. That leaves 33 bits for `own` below JavaScript's limit of 2^53.
  std::optional<uint64_t> encode() const;
};

class ScanRoute {
 public:
  // Builds the route from all primaries' concatenated replies to CLUSTER NODES. Returns nullopt if
  // they name no primary.
  static std::optional<ScanRoute> read(std::string_view replies);

  // Returns the node id of the stop's server, or null if the route has no such stop.
  const std::string* server(const ScanStop& stop) const;
  // The ids of all servers that may hold keys.
  std::set<std::string> servers() const;
  ScanStop first() const { return stops_.begin()->first; }
  // Returns the stop that follows `stop`, even if `stop` no longer exists. Returns nullopt at the
  // end.
  std::optional<ScanStop> after(const ScanStop& stop) const;

  // Returns a few bits of the highest epoch, which a cursor stores for has_outrun().
  uint64_t age() const;
  // Whether the highest epoch has risen by more than 64 since age() was `began`. A scan might then
  // never finish.
  bool has_outrun(uint64_t began) const;

 private:
  uint64_t highest() const { return stops_.rbegin()->first.epoch; }

  std::map<ScanStop, std::string> stops_;
};

}  // namespace azimuth::shards
