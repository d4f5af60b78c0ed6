// A checkpoint is the primary's position, stored in its own data. So it reaches every replica and
// every file in the same order as the writes. health/replication/checkpoints.md has the design, and
// this file the two forms in which Redis stores it. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "conf/position.h"

namespace azimuth {

// The name of the function library that stores a checkpoint. The name of its only function is the
// checkpoint's text.
inline constexpr const char* kCheckpointLibrary = "azimuth_checkpoint";
// The string key that stores the checkpoint's text if Redis accepts no library. It is in the
// highest database that all members have, up to kCheckpointDatabaseMax.
inline constexpr const char* kCheckpointKey = "azimuth:checkpoint";
inline constexpr int kCheckpointDatabaseMax = 15;

// Data that contains a checkpoint has all writes of the history `replid` up to `offset`.
struct Checkpoint {
  std::uint32_t founding = 0;  // Identifies the cluster that wrote the checkpoint.
  // The position that elections compare. It is the epoch with `offset`, or the base position of a
  // split.
  Position position;
  std::string replid;
  std::uint64_t offset = 0;

  friend bool operator==(const Checkpoint&, const Checkpoint&) = default;
};

// "azimuth_FOUNDING_EPOCH_OFFSET_REPLID_OFFSET". A later release may append further parts.
std::string to_text(const Checkpoint& checkpoint);
// Parses the result of to_text(). Returns nullopt for any other text.
std::optional<Checkpoint> checkpoint_from(std::string_view text);

// The commands that store a checkpoint's `text`.
std::vector<std::string> load_checkpoint_library(const std::string& text);
std::vector<std::string> set_checkpoint_key(const std::string& text);
// Whether a command of a replication stream stores or deletes a checkpoint, and nothing else.
bool is_about_checkpoint(std::span<const std::string_view> command);

}  // namespace azimuth
