// A bounded set of facts, of which every node keeps a copy. The set does not interpret a fact's
// body, so it also carries the topics and fields of a later release.
//
// Invariants: each topic keeps the latest fact of each key, and of those the latest kFactsPerTopic.
// The content depends only on which facts were added, not on their order or on repeats. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "health/base/wire.h"

namespace azimuth::history {

// These limits are part of the wire format: nodes with different limits would never agree.
inline constexpr std::size_t kTopics = 12, kFactsPerTopic = 128, kBuckets = 64;
inline constexpr std::size_t kFactKeyBytesMax = 160, kFactBodyBytesMax = 480;
inline constexpr std::int64_t kUnixMsMax = 253'402'300'799'999;  // the end of the year 9999

struct Fact {
  std::uint8_t topic = 0;
  std::string key = {};
  // Unix time in milliseconds, raised above the stamp of every fact that the author knew.
  std::int64_t stamp = 0;
  std::string body = {};

  friend bool operator==(const Fact&, const Fact&) = default;
};

void fields(auto& codec, MaybeConst<Fact> auto& m) {
  codec.byte(m.topic, kTopics - 1), codec.text(m.key, kFactKeyBytesMax);
  codec.number(m.stamp, kUnixMsMax), codec.text(m.body, kFactBodyBytesMax);
}

class FactSet {
 public:
  // Facts are spread over buckets by their keys. Each number is a hash of one bucket's facts.
  using Hashes = std::array<std::uint32_t, kBuckets>;

  // Returns whether the set has changed. `fact` must be within the limits above.
  bool add(const Fact& fact);

  // These pointers are valid until the next add(). find() returns null for an unknown key.
  const Fact* find(std::uint8_t topic, const std::string& key) const;
  std::vector<const Fact*> oldest_first(std::uint8_t topic) const;
  std::array<std::vector<const Fact*>, kBuckets> by_bucket() const;

  const Hashes& hashes() const { return hashes_; }
  std::uint64_t digest() const { return digest_; }  // a hash of all facts; 0 if there are none
  std::int64_t latest_stamp() const { return latest_stamp_; }

  friend bool operator==(const FactSet&, const FactSet&) = default;

 private:
  void toggle_hashes(const Fact& fact);

  std::array<std::map<std::string, Fact>, kTopics> topics_;
  Hashes hashes_{};
  std::uint64_t digest_ = 0;
  std::int64_t latest_stamp_ = 0;
};

// One cluster's facts, as the file in data_dir holds them.
struct Archive {
  std::uint32_t founding = 0;  // as in GroupState
  FactSet facts = {};
};

std::string encode(const Archive& archive);
// Returns nothing if `bytes` are truncated or altered.
std::optional<Archive> decode_archive(std::string_view bytes);

}  // namespace azimuth::history
