// Divides the process's limit on open files, so that clients cannot take the descriptors that the
// node needs to vote, to link to other nodes and to answer on its admin port.
//
// Linux always hands out the lowest free descriptor. A high number therefore shows that few
// descriptors are left. Each kind of use (FileUse) may keep only descriptors numbered below a
// ceiling, and the numbers above stay free for more important uses. Thread-safe.
#pragma once

#include <cstdint>

namespace azimuth {

// What a descriptor is for, from the least to the most important.
enum class FileUse : std::uint8_t {
  kClient,     // a new client
  kDedicated,  // a connection to Redis for one client, such as one that blocks or subscribes
  kShared,     // a connection to Redis that clients share, or a DNS client's connection
  kAdmin,      // a connection to the admin port
  kLink,       // a connection from another node
  kNode,       // the node's files and its own few connections, which may take the last descriptor
};

// Returns the ceiling for `use`: only descriptors with a lower number may be kept for that use.
// `limit` is the process's limit on open files.
int descriptor_ceiling(FileUse use, int limit, unsigned workers);

// Reads the process's current limit for may_keep(). Returns that limit if it has changed since the
// last call, and 0 otherwise.
int read_open_files_limit(unsigned workers);

// Whether the newly opened `fd` may stay open. Always true before read_open_files_limit().
bool may_keep(int fd, FileUse use);

}  // namespace azimuth
