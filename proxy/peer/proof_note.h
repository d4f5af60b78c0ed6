// Messages (notes) that tell a node how stale another member's replica is, without asking the
// primary. The member passes on its own proofs (session/freshness.h), each of which is the
// primary's offset at a known time. The member sends each proof's age instead of its time, and the
// asking node subtracts that age from the time of its question. So the two nodes' clocks need not
// agree.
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
// and the member's replica has not reached it. Older releases ignore this note.
std::string floor_note(Position floor);
// Returns the position in a floor_note(), or nothing for any other note.
std::optional<Position> decode_floor(std::string_view note);

}  // namespace azimuth
