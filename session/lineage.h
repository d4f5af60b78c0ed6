// Records past replication histories, and how much of each the current history contains. It is used
// in follow mode, where an external system such as Sentinel performs the failovers.
//
// Redis names a history by a replication id. A promoted replica takes a new id, and reports its
// previous id and the offset at which the two histories diverge. Each azimuth node numbers the
// primaries that it has seen, and calls these numbers epochs. A session's floor is the epoch and
// offset that its reads must see (floor.h). The recorded histories let a floor survive a failover.
//
// Invariant: a write that is not known to be in the present history counts as lost. Pure.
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
  // The most histories, and the most epochs, that are remembered.
  static constexpr std::size_t kKeptMax = 16;

  // Begins an epoch with a new primary, whose replication id is `replid`. `parent` is that server's
  // previous replication id, and the two histories are identical up to the offset `fork`. Either id
  // may be empty or all zeros.
  void begin(std::string_view replid, std::string_view parent, std::uint64_t fork);
  // Records that the primary took a new id at `offset` without losing data, as when its first
  // replica connects.
  void rename(std::string_view replid, std::uint64_t offset);

  // Returns the current replication id. Empty before begin(), or if the primary reports none.
  const std::string& replid() const { return replid_; }
  // Returns where each remembered epoch began, the current epoch last. Epochs count from 1.
  const std::vector<EpochStart>& starts() const { return starts_; }
  // Whether `replid` is a known history other than the current one.
  bool is_past(std::string_view replid) const;
  bool knows(std::string_view replid) const;

  // Returns the position for a client's read-your-writes token. Epoch numbers differ between nodes,
  // so a digest of the replication id replaces the epoch.
  Position to_token(std::uint64_t offset) const;
  // Converts the position in a client's token back to a floor in this node's epochs. Returns
  // nullopt if the token's replication id is unknown. If a failover has lost the token's writes,
  // returns a position that carry() in floor.h reports as lost.
  std::optional<Position> from_token(Position token) const;

  friend bool operator==(const Lineage&, const Lineage&) = default;

 private:
  struct Past {
    std::uint64_t digest = 0;
    std::uint64_t shared = 0;  // The current history equals this past one up to this offset.

    friend bool operator==(const Past&, const Past&) = default;
  };

  std::optional<std::uint64_t> shared_with(std::uint64_t digest) const;
  void remember(std::uint64_t digest, std::uint64_t shared);

  std::string replid_;
  std::vector<Past> past_;  // oldest first
  std::vector<EpochStart> starts_;
};

// Returns true if `text` names a replication id. Returns false if it is empty or all zeros, which
// is how Redis says that there is none.
bool is_replid(std::string_view text) noexcept;

}  // namespace azimuth
