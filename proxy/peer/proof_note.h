// With these messages ("notes"), node A asks member B how stale B's replica is, without involving
// the primary. B answers with its proofs (session/freshness.h). A proof is the primary's offset at
// a known time. B sends each proof's age instead of its time, and A subtracts that age from the
// time at which A asked. So the two nodes' clocks need not agree.
//
// Invariant: passing a proof on never makes it look newer. Older releases ignore the question.
// Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "conf/position.h"
#include "session/freshness.h"

namespace azimuth {

std::string proof_question(std::uint64_t now_ms);
// Returns the answer of a member whose replica is at `applied`. The result is empty if `note` is
// not a proof_question(), or if the replica has not reached any proof's offset.
std::string answer_proof_question(std::string_view note, const Freshness& freshness,
                                  Position applied, std::uint64_t now_ms);

struct PassedProofs {
  Position applied;
  // `reached` is the newest proof whose offset the replica has applied. `youngest` is the newest
  // proof that the member has, applied or not. The times in both are on the asking node's clock.
  Freshness::Proof reached, youngest;
};
// Returns nothing unless `note` answers a question that was asked at or before `now_ms`.
std::optional<PassedProofs> decode_proofs(std::string_view note, std::uint64_t now_ms);

// Encodes a note that a member sends unasked, when the primary has announced the position `floor`
// and the member's replica has not reached that position. Older releases ignore this note.
std::string floor_note(Position floor);
// Returns the position in a floor_note(), or nothing for any other note.
std::optional<Position> decode_floor(std::string_view note);

}  // namespace azimuth
