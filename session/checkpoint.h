// A checkpoint records the primary's replication position inside the primary's own data set. Like
// any write, it then reaches every replica, RDB file and AOF in order. This file defines the two
// ways to store a checkpoint: as a function library or as a key. See
// health/replication/checkpoints.md for the design. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/position.h"

namespace azimuth {

// The name of the function library that stores a checkpoint. The library has a single empty
// function, and the checkpoint's text is stored as that function's name.
inline constexpr const char* kCheckpointLibrary = "azimuth_checkpoint";
// If Redis does not accept the function library, the checkpoint's text is stored in this string key
// instead. The key is in the highest-numbered database that all members have, but at most in
// database kCheckpointDatabaseMax.
inline constexpr const char* kCheckpointKey = "azimuth:checkpoint";
inline constexpr int kCheckpointDatabaseMax = 15;

// A checkpoint proves that the data set which contains it has all writes of the replication id
// `replid` up to `offset`.
struct Checkpoint {
  std::uint32_t founding = 0;  // Identifies the cluster that wrote the checkpoint.
  // The position that elections compare. Normally this is the primary's epoch together with
  // `offset`. On the minority side of a network split, it is the position from which that side
  // branched off.
  Position position;
  std::string replid;
  std::uint64_t offset = 0;

  friend bool operator==(const Checkpoint&, const Checkpoint&) = default;
};

// Formats a checkpoint as "azimuth_FOUNDING_EPOCH_OFFSET_REPLID_OFFSET". The first OFFSET is
// `position.offset`, and the second is `offset`. A later release may append further parts.
std::string to_text(const Checkpoint& checkpoint);
// Parses the result of to_text(). Returns nullopt for any other text.
std::optional<Checkpoint> checkpoint_from(std::string_view text);

// The commands that store a checkpoint's `text`.
std::vector<std::string> load_checkpoint_library(const std::string& text);
std::vector<std::string> set_checkpoint_key(const std::string& text);
// Returns true if the only effect of `command`, taken from a replication stream, is to store or
// delete a checkpoint.
bool is_about_checkpoint(std::span<const std::string_view> command);

}  // namespace azimuth
