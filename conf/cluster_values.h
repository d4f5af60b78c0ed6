// The settings that a cluster keeps for all of its nodes, and how they combine with a node's own.
// A node's own settings come from its file, its flags and its environment. health/config replicates
// the cluster's values.
//
// Invariants: an own value wins over the cluster's, which wins over the default. No value of the
// cluster needs a restart, or makes a node's settings invalid. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"

namespace azimuth {

inline constexpr const char* kDurabilityKey = "listen.durability";
inline constexpr const char* kConsistencyKey = "listen.consistency";
inline constexpr const char* kPartitionKey = "cluster.partition";

// Returns the keys that a cluster may have a value for, in the order of the sample file.
std::vector<std::string> cluster_keys();
// Returns the key that a user means by `typed`, which may lack its section, as in "durability". The
// error names the nearest key, or says that the setting belongs in each machine's file.
Result<std::string> cluster_key(std::string_view typed);
// Checks the type and range of `typed`, which is written as for --set. Returns the value as TOML.
// `key` comes from cluster_key().
Result<std::string> cluster_value(const std::string& key, std::string_view typed);
// Checks each of `values`, and how they go together with each other and with the defaults. Keys of
// a later release pass.
Outcome check_cluster_values(const ClusterValues& values);
// Returns the default of `key` as TOML, or "" if it is unset by default.
std::string default_value(const std::string& key);

// Returns the settings that a node uses. `own` is as parse_settings() returns it, and has a
// [cluster] section. Values that this release cannot use are skipped. So are those of a section
// whose own values contradict them. Settings::from_cluster lists the rest.
Settings with_cluster_values(const Settings& own, const ClusterValues& values);

enum class ValueSource : std::uint8_t {
  kDefault,
  kInitial,  // cluster.initial_durability, while the cluster has never had a durability
  kCluster,
  kOwn,
};
// Says where `settings`, a result of with_cluster_values(), have `key` from. `listener` is an index
// into Settings::listen, and matters only for a listener's keys.
ValueSource source_of(const Settings& settings, const std::string& key, std::size_t listener = 0);
// Returns the value of `key` in `settings` as TOML, or "" if it is unset.
std::string value_of(const Settings& settings, const std::string& key, std::size_t listener = 0);

}  // namespace azimuth
