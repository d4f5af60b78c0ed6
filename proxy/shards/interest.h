// An interest is one thing that a client listens to: a channel, a pattern, a shard channel, or all
// commands. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth::shards {

struct Interest {
  enum class Kind : uint8_t { kChannel, kPattern, kShard, kMonitor };
  static constexpr size_t kKinds = 4;

  Kind kind = Kind::kChannel;
  std::string name;  // empty for kMonitor

  // Bytes that it takes as an element of a set.
  size_t cost() const { return 96 + name.size(); }
  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 mistakes the 0 of the comparison
  friend auto operator<=>(const Interest&, const Interest&) = default;
};

// "subscribe", "punsubscribe" and so on: a command, and the first word of its confirmations.
inline std::string verb_of(Interest::Kind kind, bool subscribes) {
  const char* const prefix = kind == Interest::Kind::kPattern ? "p"
                             : kind == Interest::Kind::kShard ? "s"
                                                              : "";
  return std::string(prefix) + (subscribes ? "subscribe" : "unsubscribe");
}

inline constexpr std::string_view kKeyspacePrefix = "__keyspace@";
inline constexpr std::string_view kKeyeventPrefix = "__keyevent@";

// Keyspace events stay at the key's server, whereas PUBLISH reaches all servers.
inline bool is_event_channel(std::string_view channel) {
  return channel.starts_with(kKeyspacePrefix) || channel.starts_with(kKeyeventPrefix);
}

// Judges by the text in front of the first wildcard, so it errs only towards true.
inline bool may_match_events(std::string_view pattern) {
  const std::string_view fixed = pattern.substr(0, pattern.find_first_of("*?[\\"));
  return is_event_channel(fixed) || kKeyspacePrefix.starts_with(fixed) ||
         kKeyeventPrefix.starts_with(fixed);
}

}  // namespace azimuth::shards
