#include "health/replication/safe_offset.h"

#include <algorithm>

#include "conf/defects.h"
#include "health/base/lookup.h"

namespace azimuth {

void SafeOffset::set_rules(std::uint64_t epoch, std::size_t copies,
                           const std::vector<std::string>& counted) {
  if (epoch != epoch_) *this = SafeOffset();
  epoch_ = epoch;
  replicas_ = std::max<std::size_t>(copies, 1) - 1;
  // Drop the reports of nodes that no longer count. New nodes begin without a report.
  std::erase_if(applied_, [&](const auto& each) { return !is_in(each.first, counted); });
  for (const std::string& node : counted) applied_.try_emplace(node);
  look();
}

void SafeOffset::on_written(std::uint64_t offset) {
  written_ = std::max(written_, offset);
  if (replicas_ == 0) look();
}

void SafeOffset::on_applied(std::string_view node, Position applied) {
  if (applied.epoch != epoch_) return;
  auto found = applied_.find(node);
  if (found == applied_.end() && defective(Defect::kAllAcksCount)) {
    found = applied_.emplace(node, std::nullopt).first;
  }
  if (found == applied_.end() || applied.offset <= found->second) return;
  found->second = applied.offset;
  look();
}

void SafeOffset::forget(std::string_view node) {
  if (const auto found = applied_.find(node); found != applied_.end()) found->second.reset();
}

void SafeOffset::look() {
  std::optional<std::uint64_t> reached = written_;
  if (replicas_ != 0) {
    if (applied_.size() < replicas_) return;
    std::vector<std::optional<std::uint64_t>> offsets;
    offsets.reserve(applied_.size());
    for (const auto& [node, offset] : applied_) offsets.push_back(offset);
    const auto last = offsets.begin() + static_cast<std::ptrdiff_t>(replicas_) - 1;
    std::nth_element(offsets.begin(), last, offsets.end(), std::greater<>());
    reached = *last;
  }
  safe_ = std::max(safe_, reached);
}

}  // namespace azimuth
