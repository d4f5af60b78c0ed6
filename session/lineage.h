// The histories that a followed group has had, and how much of each the present one contains.
//
// Redis names a history by a replication id. A promoted replica takes a new id, and reports the one
// that it came from and the offset of the fork. Each node numbers the primaries that it has seen
// as its own epochs, so that floors are carried as in a cluster (floor.h).
//
// Invariant: what is not known to be in the present history counts as lost. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/position.h"
#include "session/floor.h"

namespace azimuth {

class Lineage {
 public:
  // Histories and epochs that are remembered.
  static constexpr std::size_t kKeptMax = 16;

  // Begins an epoch, at a primary of history `replid` that holds `parent` up to offset `fork`.
  // Either id may be empty, or all zeros.
  void begin(std::string_view replid, std::string_view parent, std::uint64_t fork);
  // The primary has taken a new id at `offset` and lost nothing, as it does for its first replica.
  void rename(std::string_view replid, std::uint64_t offset);

  // Of the present history; empty before begin(), and if the primary names none.
  const std::string& replid() const { return replid_; }
  // The last one is the present epoch's; the first epoch is 1.
  const std::vector<EpochStart>& starts() const { return starts_; }
  // Whether the group has left this history behind.
  bool is_past(std::string_view replid) const;
  bool knows(std::string_view replid) const;

  // Epochs differ from node to node, so a token has a digest of the replication id in their place.
  Position to_token(std::uint64_t offset) const;
  // The floor that a token stands for; carry() finds it lost if it is. Nothing: unknown history.
  std::optional<Position> from_token(Position token) const;

  friend bool operator==(const Lineage&, const Lineage&) = default;

 private:
  struct Past {
    std::uint64_t digest = 0;
    std::uint64_t shared = 0;  // the present history equals it up to this offset

    friend bool operator==(const Past&, const Past&) = default;
  };

  std::optional<std::uint64_t> shared_with(std::uint64_t digest) const;
  void remember(std::uint64_t digest, std::uint64_t shared);

  std::string replid_;
  std::vector<Past> past_;  // oldest first
  std::vector<EpochStart> starts_;
};

// False for the empty text and for the zeros by which Redis says "none".
bool is_replid(std::string_view text) noexcept;

}  // namespace azimuth
