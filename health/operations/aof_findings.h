// What a crash of all members could lose, and how to turn an append-only file (AOF) on so that the
// change survives a restart of Redis, and how to let azimuth read that file. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "health/operations/aof_access.h"
#include "health/operations/findings.h"

namespace azimuth {

// Returns the steps that give this Redis an AOF for good. They depend on where Redis takes its
// settings from.
std::string how_to_turn_aof_on(const RedisSight& sight);

// Says how many seconds of writes a member's Redis could lose in a crash of all members, and warns
// if it has only snapshots. `save`, `fsync` and `skips_on_rewrite` are the values of save,
// appendfsync and no-appendfsync-on-rewrite. Returns nullopt while Redis loads, if it keeps nothing
// on disk, and if the value that decides is unknown (empty).
std::optional<Finding> crash_loss_finding(const RedisSight& sight, std::string_view save,
                                          std::string_view fsync,
                                          std::string_view skips_on_rewrite);

// Turns a `difference`, the sentence of health/config, into a problem if it is about an AOF that a
// restart has ignored or would ignore. Returns nullopt for any other difference.
std::optional<Finding> aof_problem(const std::string& difference);

// Corrects the other findings if an aof_problem() is among them. It removes a reassuring figure for
// a crash, and keeps advice from overwriting an AOF that Redis has not loaded.
void heed_aof_problems(Findings& findings);

// How the node runs that has tried to read the AOF.
struct AofReader {
  std::uint32_t user = 0;
  bool is_service = false;  // systemd has started it
  bool in_pod = false;
  bool lacks_group = false;  // the group of Debian's package would let it into Redis's folder
};
// Warns that the member cannot read the AOF of its Redis at `address`, and advises the step that
// fits `reader`. Returns nullopt if `access` names no obstacle.
std::optional<Finding> aof_unreadable(const std::string& address, const AofAccess& access,
                                      const AofReader& reader);

}  // namespace azimuth
