// The value of Kind::kForgotten: a hash of each deleted user that the record has dropped, oldest
// first, and a hash of the stamp after each round. Pure.
#pragma once

#include <algorithm>
#include <set>
#include <string_view>
#include <unordered_map>

#include "health/config/record.h"

namespace azimuth::config {

inline constexpr std::size_t kForgottenHashBytes = 8, kForgottenBytesMax = 2 * kMiB;

// Stored, so it must stay the same function.
inline std::string forgotten_hash(const std::string& text) {
  std::string bytes(kForgottenHashBytes, '\0');
  const std::uint64_t hash = hash_of(text);
  for (std::size_t i = 0; i < bytes.size(); ++i) bytes[i] = static_cast<char>(hash >> (8 * i));
  return bytes;
}

// No user has a blank in its name.
inline std::string forgotten_hash(Stamp stamp) {
  return forgotten_hash(std::to_string(stamp.epoch) + ' ' + std::to_string(stamp.number));
}

// `list` after `names` were dropped at `stamp`. The oldest go if it is full.
inline std::string with_forgotten(std::string list, const std::set<Name>& names, Stamp stamp) {
  for (const Name& name : names) list += forgotten_hash(name.text);
  list += forgotten_hash(stamp);
  return list.substr(list.size() - std::min(list.size(), kForgottenBytesMax));
}

// Those of `users` that were dropped after `since`, or at any time if `list` lacks that stamp.
inline std::vector<std::string> forgotten_among(std::string_view list,
                                                const std::vector<std::string>& users,
                                                Stamp since) {
  std::unordered_map<std::string, std::string> by_hash;
  for (const std::string& user : users) by_hash[forgotten_hash(user)] = user;
  const std::string end = forgotten_hash(since);
  std::vector<std::string> found;
  for (; !by_hash.empty() && list.size() >= end.size() && !list.ends_with(end);
       list.remove_suffix(end.size())) {
    const auto each = by_hash.extract(std::string(list.substr(list.size() - end.size())));
    if (!each.empty()) found.push_back(each.mapped());
  }
  return found;
}

}  // namespace azimuth::config
