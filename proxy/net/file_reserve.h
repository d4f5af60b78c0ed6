// Fits the descriptors that open_files.h keeps from clients to the node's mode. Thread-safe.
#pragma once

namespace azimuth {

// Shrinks the reserves to the needs of a standalone node, which has no links to other nodes and
// connects to only one Redis.
void use_standalone_file_reserve();

}  // namespace azimuth
