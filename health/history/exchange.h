// Keeps this node's facts equal to those of the other nodes, outside consensus. An author sends a
// new fact to all members at once. Besides, each node regularly compares its set with a member's:
//
//   A -> B  kDigest   the only message while both agree
//   B -> A  kHashes   A answers with kFacts for the buckets that differ, and with kHashesBack
//   A -> B  kHashesBack, which B answers with kFacts
//
// Invariants: messages may be lost, late or repeated. Another cluster's facts are ignored. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/instant.h"
#include "health/history/fact_set.h"

namespace azimuth::history {

struct Message {
  enum class Type : std::uint8_t { kDigest, kHashes, kHashesBack, kFacts };
  Type type = Type::kDigest;
  std::uint32_t founding = 0;
  // `type` says which one of these is sent.
  std::uint64_t digest = 0;
  FactSet::Hashes hashes = {};
  std::vector<Fact> facts = {};
};

std::string encode(const Message& message);
// Returns nothing for malformed bytes.
std::optional<Message> decode_message(std::string_view bytes);

class Exchange {
 public:
  static constexpr Duration kCompareEvery = seconds(5);

  struct Send {
    std::string to, bytes;
  };

  // `random` chooses the first member to ask, so that many nodes do not all ask the same one.
  Exchange(Archive saved, std::uint64_t random) : archive_(std::move(saved)), turn_(random) {}

  // Names this node's cluster, or 0 if that is unknown. Another cluster's facts are dropped.
  void set_founding(std::uint32_t founding);
  // Adds a fact of facts.h, unless the set says the same already.
  template <class T>
  void state(std::int64_t unix_ms, const T& fact) {
    add_own({T::kTopic, fact.key(), unix_ms, to_wire(fact)});
  }
  // Brings the next comparison forward, because new facts are likely.
  void compare_soon(Instant now);

  bool is_due(Instant now) const { return !unsent_.empty() || now >= compare_at_; }
  // Call if is_due(). `peers` are the other live members and witnesses that keep a history.
  std::vector<Send> on_tick(Instant now, const std::vector<std::string>& peers);
  // Returns the answers to the sender. A malformed message is ignored.
  std::vector<std::string> on_message(Instant now, std::string_view bytes);

  const Archive& archive() const { return archive_; }
  const FactSet& facts() const { return archive_.facts; }

 private:
  void add_own(Fact fact);
  std::vector<Fact> facts_unlike(const FactSet::Hashes& theirs);
  std::vector<std::string> packed(const std::vector<Fact>& some) const;

  Archive archive_;
  std::vector<Fact> unsent_;
  Instant compare_at_{};
  std::uint64_t turn_;  // selects the next peer
  std::size_t next_bucket_ = 0;
};

}  // namespace azimuth::history
