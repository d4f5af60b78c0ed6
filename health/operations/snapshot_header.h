// Reads the fields at the start of an RDB file. Pure. Source: rdbSaveInfoAuxFields() in rdb.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/leadership/group_state.h"

namespace azimuth {

// The fields of SnapshotHeader lie within this many bytes from the file's start.
inline constexpr std::size_t kSnapshotHeaderBytes = 512;

struct SnapshotHeader {
  std::optional<std::int64_t> began_s = {};  // since 1970, by Redis's clock
  // The replication position. A Redis that has never replicated saves none.
  std::string replid = {};
  std::optional<std::uint64_t> offset = {};

  friend bool operator==(const SnapshotHeader&, const SnapshotHeader&) = default;
};

// Never fails. It stops at a field that is cut short, compressed or damaged, and returns the fields
// before that one.
SnapshotHeader read_snapshot_header(std::string_view bytes);

// Whether `forks` includes all writes of the snapshot. False if the header has no position.
bool is_in_history(const SnapshotHeader& header, const std::vector<Fork>& forks);

}  // namespace azimuth
