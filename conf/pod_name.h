// The names that Kubernetes gives to the pods of a StatefulSet: NAME-0, NAME-1 and so on. Pure.
#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace azimuth {

inline std::string pod_name(std::string_view set, std::uint32_t ordinal) {
  return std::string(set) + "-" + std::to_string(ordinal);
}

// Returns the number at the end of the pod name `node`, such as 2 for "redis-2". Returns nullopt if
// `node` is not a pod of the StatefulSet `set`, or if `set` is empty.
inline std::optional<std::uint32_t> pod_ordinal(std::string_view set, std::string_view node) {
  if (set.empty() || node.size() <= set.size()) return std::nullopt;
  std::uint32_t ordinal = 0;
  std::from_chars(node.data() + set.size() + 1, node.data() + node.size(), ordinal);
  return node == pod_name(set, ordinal) ? std::optional(ordinal) : std::nullopt;
}

}  // namespace azimuth
