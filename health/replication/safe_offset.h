// Computes the safe offset, up to which `quorum` writes may be acknowledged. Every later primary
// has the writes up to that offset (I3).
//
// Each voter reports the offset that its Redis has applied (HasApplied). An offset is safe once
// GroupView::quorum_copies members, including the primary, have reached it. A change of voters
// waits until enough of the new voters have the safe offset (Consensus::copies_are_there()).
//
// Invariants: within an epoch the safe offset only grows. A report is ignored unless the latest
// call of set_rules() listed its sender in `counted`. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/position.h"

namespace azimuth {

class SafeOffset {
 public:
  // `copies` is how many members must hold a write, including the primary (at least 1). `counted`
  // lists the nodes whose copies count. A new `epoch` resets all state.
  void set_rules(std::uint64_t epoch, std::size_t copies, const std::vector<std::string>& counted);
  // Call when the primary's own Redis has reached `offset`.
  void on_written(std::uint64_t offset);
  // Call when `node` reports that its Redis has reached `applied`. A report from another epoch is
  // ignored.
  void on_applied(std::string_view node, Position applied);
  // Discards the reports of `node`, whose Redis may have lost data. The safe offset does not fall.
  void forget(std::string_view node);

  std::uint64_t epoch() const { return epoch_; }
  // Returns the safe offset with its epoch, or Position{} until enough voters have reported in this
  // epoch. Even offset 0 needs those reports, because the primary may begin there with data that no
  // replica has yet, loaded from a backup or an AOF.
  Position get() const { return safe_ ? Position{epoch_, *safe_} : Position{}; }

 private:
  void look();

  std::uint64_t epoch_ = 0;
  std::size_t replicas_ = 0;  // how many replicas must hold a write
  std::uint64_t written_ = 0;
  // The last reported offset of each node that counts for `quorum` writes. A node that has not
  // reported has nullopt, which compares lower than any offset.
  std::map<std::string, std::optional<std::uint64_t>, std::less<>> applied_;
  std::optional<std::uint64_t> safe_;
};

}  // namespace azimuth
