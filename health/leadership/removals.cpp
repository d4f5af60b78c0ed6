// Looks up and merges the entries of the record of removed nodes.
#include "health/leadership/removals.h"

#include <algorithm>

namespace azimuth {

const Removal& removal_of(const std::vector<Removal>& record, std::string_view node) {
  static const Removal kUnknown{};
  const auto at = std::ranges::lower_bound(record, node, {}, &Removal::node);
  return at != record.end() && at->node == node ? *at : kUnknown;
}

bool note_removal(std::vector<Removal>& record, const Removal& entry) {
  if (entry.when() <= removal_of(record, entry.node).when()) return false;
  const auto at = std::ranges::lower_bound(record, entry.node, {}, &Removal::node);
  if (at != record.end() && at->node == entry.node) {
    *at = entry;
    return true;
  }
  record.insert(at, entry);
  if (record.size() <= kRemovalsMax) return true;
  const auto oldest = std::ranges::min_element(record, {}, &Removal::when);
  const bool stays = oldest->node != entry.node;
  record.erase(oldest);
  return stays;
}

}  // namespace azimuth
