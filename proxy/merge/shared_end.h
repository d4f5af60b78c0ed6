// Reads from a Redis's backlog what it takes to find a fork in an append-only file.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "health/merge/aof_tail.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {

// Describes the stream of `server` before the offset `fork`. Returns nothing if the backlog has no
// checkpoint within 64 MiB before that offset. Throws Failure if `server` does not answer, or if
// its replication id is not `replid`. Blocks.
std::optional<SharedEnd> read_shared_end(const Server& server, const std::string& replid,
                                         std::uint64_t fork);

}  // namespace azimuth::merge
