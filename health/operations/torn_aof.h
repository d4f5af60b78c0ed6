// Finds the torn end that a power cut leaves in an append-only file (AOF): a part of the last
// write, zeros, or both. Redis cannot be left to handle that. It refuses a file with such zeros, or
// loads them as part of a value. It does drop an incomplete command, but leaves a preceding MULTI
// in the file. At the next load, later writes then count as part of that unfinished transaction.
//
// Invariants: no byte of an RDB preamble is ever cut off. A complete command is cut off only if it
// is inside an unfinished MULTI. A file with any other kind of damage is left as it is. Pure.
// Source: aof.c of Redis 6.0 to 8, and rdb.c of Redis 6.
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

// Returns the length to which an AOF of `bytes` bytes should be truncated. `drops_writes` is
// Redis's setting aof-load-truncated. If it is false, only trailing zeros are cut, and an
// incomplete command stays. If the file ends with a complete command, usually only its last block
// is read. Otherwise the whole file is read.
std::uint64_t aof_bytes_to_keep(std::uint64_t bytes, const ReadAt& read, bool drops_writes);

// Parses the AOF manifest of Redis 7 or later, and returns the names of the files of one type, the
// oldest first. "b" is the base file. Returns an empty list if the manifest is damaged.
std::vector<std::string> aof_files_in(std::string_view manifest, std::string_view wanted);
// Does the same for the incremental files.
std::vector<std::string> appended_files_in(std::string_view manifest);

}  // namespace azimuth
