// Finds settings that earlier releases have advised, and that can do harm. The findings are at most
// warnings, because such a setup works until the harm occurs. Pure.
#pragma once

#include <optional>
#include <string_view>

#include "health/operations/findings.h"

namespace azimuth {

inline constexpr const char* kLazyEvictionName = "lazyfree-lazy-eviction";

// `value` is Redis's kLazyEvictionName. Returns a finding if that is `yes`, except for a server
// whose own default that is. The finding is a warning if the server's policy evicts keys.
std::optional<Finding> lazy_eviction_finding(const RedisSight& sight, std::string_view value);

// Returns a warning if a member with partition = "pause" merges all keys, or all that merge.keys
// does not exclude.
std::optional<Finding> merge_keys_finding(const Settings& settings);

}  // namespace azimuth
