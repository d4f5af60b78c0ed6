// A change of the settings that a cluster keeps for all of its nodes (conf/cluster_values.h), and
// how the record (record.h) holds them. cluster_values.md describes the protocol. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "conf/instant.h"
#include "conf/settings.h"
#include "health/config/record.h"

namespace azimuth::config {

// The limit for one ValuesChange in a message.
inline constexpr std::size_t kValuesChangeBytesMax = 32 * kKiB;
// After a change is recorded, the leader waits this long for living nodes to use it.
inline constexpr Duration kValuesConfirmedWithin = seconds(3);

struct ValuesChange {
  ClusterValues values;  // only the keys to change; "" unsets one
  std::string who;       // for the history

  friend bool operator==(const ValuesChange&, const ValuesChange&) = default;
};

// Marks a ValuesChange that comes from an edit of cluster.initial_durability. The counts are those
// of RecordedValues, and show the leader whether something newer has happened since.
struct InitialChange {
  std::uint64_t initial_count = 0;                     // when the node noticed the edit
  std::optional<std::uint64_t> durability_count = {};  // when the change was first refused
};

// What a node remembers of its own cluster.initial_durability between restarts.
struct InitialMemory {
  InitialDurability value = InitialDurability::kNone;
  std::optional<InitialChange> owed = {};  // set until the leader has taken the edit
};

// The content of the record's item of Kind::kValues.
struct RecordedValues {
  ClusterValues values;
  std::vector<std::uint64_t> requests;  // the ids of the latest requests, oldest first
  std::string initial;  // the last cluster.initial_durability that the cluster has taken, as TOML
  std::uint64_t initial_count = 0;     // how often `initial` has changed
  std::uint64_t durability_count = 0;  // how often the durability was set or unset
  std::uint64_t awaits_all = 0;        // the id of the last request that every voter had to save
  // `values` has partition = "merge", but no node uses that until a majority is known to have it.
  bool is_merge_tentative = false;

  // Returns the keys of `change` that are still to be set, with their values. A request that was
  // repeated or overtaken sets none.
  ClusterValues due(std::uint64_t id, const ClusterValues& change,
                    const std::optional<InitialChange>& edit) const;
  // Returns the values that nodes use.
  ClusterValues usable() const;
  // Sets what due() returns, and remembers the request.
  void take(std::uint64_t id, const ClusterValues& change,
            const std::optional<InitialChange>& edit);
};

// The cluster's values as one node knows them.
struct KnownValues {
  RecordVersion version;  // of their item in the record; zero if the cluster never had values
  ClusterValues values;

  // Returns a hash for gossip, which is 0 if and only if `version` is zero. It covers the values
  // too, because a cluster that is founded anew repeats the versions.
  std::uint32_t stamp() const;
  friend bool operator==(const KnownValues&, const KnownValues&) = default;
};

// Returns an empty result if `record` has no values.
RecordedValues recorded_values(const Record& record);
std::string encode(const RecordedValues& recorded);
// Returns the change that `initial` asks for, which is empty for `none`.
ClusterValues values_of(InitialDurability initial);
// Returns the settings of a node that has one listener, and no values of its own.
azimuth::Settings settings_under(const ClusterValues& values);

void values_field(auto& codec, auto& values) {
  codec.list(values, kAnyCount, [&](auto& each) {
    codec.text(each.first, kValuesChangeBytesMax), codec.text(each.second, kValuesChangeBytesMax);
  });
}

void fields(auto& codec, MaybeConst<ValuesChange> auto& m) {
  values_field(codec, m.values), codec.clipped(m.who, kKiB);
}

void fields(auto& codec, MaybeConst<InitialChange> auto& m) {
  codec(m.initial_count);
  if (codec.has(m.durability_count)) codec(*m.durability_count);
}

void fields(auto& codec, MaybeConst<InitialMemory> auto& m) {
  codec.number(m.value, InitialDurability::kQuorum);
  if (codec.has(m.owed)) codec(*m.owed);
}

void fields(auto& codec, MaybeConst<KnownValues> auto& m) {
  codec(m.version), values_field(codec, m.values);
}

}  // namespace azimuth::config
