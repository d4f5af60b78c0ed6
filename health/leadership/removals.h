// The record of removed nodes (removed_nodes.md). Electorate::removed has room for only a few
// names. This record has their age, and the names that had to make room there.
//
// Invariants: a record is sorted by name, has each name once, and has at most kRemovalsMax entries.
// Of two entries for one name, the later one stays, in whichever order they arrive. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace azimuth {

// The last change to a node's place in Electorate::removed.
struct Removal {
  std::string node;
  std::uint64_t epoch = 0, version = 0;  // of the electorate that made the change
  // The name has left Electorate::removed to make room, so the node is still out. If this is false,
  // the electorate alone says whether the node is out.
  bool is_forgotten = false;

  std::pair<std::uint64_t, std::uint64_t> when() const { return {epoch, version}; }
  friend bool operator==(const Removal&, const Removal&) = default;
};

inline constexpr std::size_t kRemovalsMax = 256;

// Returns the entry for `node`. A node without one gets an entry that is older than all others.
const Removal& removal_of(const std::vector<Removal>& record, std::string_view node);
// Adds `entry`, unless `record` has a later one for that node. A full record drops its oldest
// entry. Returns whether `record` has changed.
bool note_removal(std::vector<Removal>& record, const Removal& entry);

}  // namespace azimuth
