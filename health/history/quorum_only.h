// The former primary's half of the proof that a term had only `quorum` writes. The voters' half
// comes with the next election (Elected::only_quorum). quorum_only.md has the argument. Pure.
#pragma once

#include <cstdint>
#include <string>

#include "health/history/facts.h"

namespace azimuth::history {

// A former primary says that it has recorded no write of `term` that needed no quorum.
struct QuorumOnly {
  static constexpr std::uint8_t kTopic = 8;
  Term term = {};

  std::string key() const { return term.key(); }
};

void fields(auto& codec, MaybeConst<QuorumOnly> auto& m) { codec(m.term); }

// Whether the primary of `term` has said so. Alone that proves nothing, since its disk may have
// hung.
inline bool had_only_quorum_writes(const FactSet& facts, const Term& term) {
  return fact_at<QuorumOnly>(facts, term.key()).has_value();
}

}  // namespace azimuth::history
