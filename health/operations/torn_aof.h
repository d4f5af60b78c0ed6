// Finds the torn end that a power cut leaves in an append-only file (AOF): a part of the last
// write, zeros, or both. Redis refuses zeros, or loads them as a value. It drops half a command by
// itself, but leaves the MULTI before it in the file, and that swallows later writes at the next
// load.
//
// Invariants: a torn end never includes a byte of an RDB part, or a whole command outside an
// unfinished MULTI. A file with any other damage has none. Pure. Source: aof.c of Redis 6.0 to 8,
// and rdb.c of Redis 6.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth {

// Returns `bytes` bytes from `offset` on, or fewer if they cannot be read.
using ReadAt = std::function<std::string(std::uint64_t offset, std::size_t bytes)>;

// Returns the length to truncate a file of `bytes` bytes to. Unless `drops_writes`
// (aof-load-truncated) is set, only trailing zeros are cut. Reads the whole file, unless its last
// block ends with a whole command.
std::uint64_t aof_bytes_to_keep(std::uint64_t bytes, const ReadAt& read, bool drops_writes);

// The names of the files that Redis 7 or later has appended to, the oldest first. Empty if the
// manifest is damaged.
std::vector<std::string> appended_files_in(std::string_view manifest);

}  // namespace azimuth
