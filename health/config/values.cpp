#include "health/config/values.h"

#include <algorithm>

#include "conf/cluster_values.h"

namespace azimuth::config {
namespace {

// A node repeats a request only for some seconds, in which no operator makes this many changes.
constexpr std::size_t kValuesRequestsMax = 256;

// Whether the cluster has yet to hear of this edit of cluster.initial_durability.
bool is_new_edit(const RecordedValues& recorded, const ClusterValues& change,
                 const InitialChange& edit) {
  const std::string* const wanted = find_in(change, kDurabilityKey);
  const std::string* const present = find_in(recorded.values, kDurabilityKey);
  const bool was_unset = present != nullptr && present->empty();
  return wanted != nullptr && (*wanted != recorded.initial || was_unset) &&
         recorded.initial_count <= edit.initial_count;
}

bool has_merge(const ClusterValues& values) {
  return settings_under(values).cluster->partition == Partition::kMerge;
}

}  // namespace

void fields(auto& codec, MaybeConst<RecordedValues> auto& m) {
  values_field(codec, m.values), codec.list(m.requests, kAnyCount, codec);
  codec.text(m.initial, kValuesChangeBytesMax);
  codec(m.initial_count, m.durability_count, m.awaits_all);
  if (codec.more(m.is_merge_tentative)) codec(m.is_merge_tentative);
}

ClusterValues RecordedValues::usable() const {
  ClusterValues used = values;
  if (is_merge_tentative) used.erase(kPartitionKey);
  return used;
}

ClusterValues RecordedValues::due(std::uint64_t id, const ClusterValues& change,
                                  const std::optional<InitialChange>& edit) const {
  if (is_in(id, requests)) return {};
  if (!edit) return change;
  const bool is_overruled = edit->durability_count && *edit->durability_count < durability_count;
  return is_new_edit(*this, change, *edit) && !is_overruled ? change : ClusterValues();
}

void RecordedValues::take(std::uint64_t id, const ClusterValues& change,
                          const std::optional<InitialChange>& edit) {
  if (is_in(id, requests)) return;
  const ClusterValues set = due(id, change, edit);
  const bool used_merge = has_merge(usable());
  for (const auto& [key, value] : set) values[key] = value;
  is_merge_tentative = !used_merge && has_merge(values);
  if (set.contains(kDurabilityKey)) ++durability_count;
  // An overruled edit counts as taken too, or the next node of a rolling update would make it.
  if (edit && is_new_edit(*this, change, *edit)) {
    initial = change.at(kDurabilityKey);
    ++initial_count;
  }
  if (requests.size() >= kValuesRequestsMax) requests.erase(requests.begin());
  requests.push_back(id);
}

std::uint32_t KnownValues::stamp() const {
  if (version == RecordVersion{}) return 0;
  return std::max(static_cast<std::uint32_t>(hash_of(to_wire(*this))), 1U);
}

RecordedValues recorded_values(const Record& record) {
  return from_wire<RecordedValues>(record.text_of(values_name())).value_or(RecordedValues{});
}

std::string encode(const RecordedValues& recorded) { return to_wire(recorded); }

ClusterValues values_of(InitialDurability initial) {
  if (initial == InitialDurability::kNone) return {};
  const std::string_view name = kInitialDurabilityNames[static_cast<std::size_t>(initial)];
  return {{kDurabilityKey, *cluster_value(kDurabilityKey, name)}};
}

azimuth::Settings settings_under(const ClusterValues& values) {
  azimuth::Settings own;
  own.cluster.emplace();
  own.listen.emplace_back();
  return with_cluster_values(own, values);
}

}  // namespace azimuth::config
