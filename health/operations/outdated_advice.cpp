#include "health/operations/outdated_advice.h"

#include <algorithm>
#include <format>
#include <string>
#include <vector>

namespace azimuth {
namespace {

bool matches_every_key(std::string_view pattern) {
  return !pattern.empty() && pattern.find_first_not_of('*') == std::string_view::npos;
}

// Whether `patterns` select each key that they do not exclude (selects() in conf/key_patterns.h).
bool selects_unnamed_keys(const std::vector<std::string>& patterns) {
  const auto excludes = [](std::string_view each) { return each.starts_with('!'); };
  const auto excludes_all = [&](std::string_view each) {
    return excludes(each) && matches_every_key(each.substr(1));
  };
  if (patterns.empty() || std::ranges::any_of(patterns, excludes_all)) return false;
  return std::ranges::all_of(patterns, excludes) ||
         std::ranges::any_of(patterns, matches_every_key);
}

}  // namespace

std::optional<Finding> lazy_eviction_finding(const RedisSight& sight, std::string_view value) {
  const ServerRelease release = sight.state.release();
  const bool is_default = release.kind == ServerRelease::Kind::kValkey && release.major >= 8;
  if (value != "yes" || is_default) return std::nullopt;
  const std::string text = std::format("Redis at {} has {} yes", sight.address, kLazyEvictionName);
  if (!sight.state.evicts) {
    return Finding{Finding::Level::kOk, "lazy_eviction", sight.address,
                   text + ", which does harm only with an eviction policy"};
  }
  // The cluster's record outlasts an edit of the file that restores an earlier value, so the
  // command is needed in any case.
  return warning_of("lazy_eviction", sight.address,
                    text + ", so a full cache of large keys can lose most of them at once",
                    std::format("send CONFIG SET {} no to any node, and remove that setting from "
                                "each member's redis.conf and arguments",
                                kLazyEvictionName));
}

std::optional<Finding> merge_keys_finding(const Settings& settings) {
  const bool is_member = settings.cluster && settings.redis;
  if (!is_member || settings.cluster->partition != Partition::kPause) return std::nullopt;
  const std::optional<std::vector<std::string>> keys = merged_keys(settings);
  if (!keys || !selects_unnamed_keys(*keys)) return std::nullopt;
  return warning_of("merge_keys", "merge.keys",
                    "merge.keys selects every key that it does not exclude, so a former primary's "
                    "writes can undo a logout or a cache's invalidation",
                    "in merge.keys, name only keys that are safe to merge, such as counters and "
                    "logs, or remove that setting");
}

}  // namespace azimuth
