// Searches lists and maps without exposing iterators. A null pointer means not found. Pure.
#pragma once

#include <algorithm>

namespace azimuth {

bool is_in(const auto& value, const auto& list) {
  return std::ranges::find(list, value) != std::ranges::end(list);
}

void add_once(auto& list, const auto& value) {
  if (!is_in(value, list)) list.push_back(value);
}

// The value that `map` has for `key`.
auto* find_in(auto& map, const auto& key) {
  const auto found = map.find(key);
  return found == map.end() ? nullptr : &found->second;
}

// The first element of `list` whose member `field` equals `value`.
auto* find_by(auto& list, auto field, const auto& value) {
  const auto found = std::ranges::find(list, value, field);
  return found == list.end() ? nullptr : &*found;
}

}  // namespace azimuth
