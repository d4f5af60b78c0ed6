// Messages (notes) that tell a node how stale another member's replica is, without asking the
// primary. The member passes on its own proofs (session/freshness.h), each of which is the
// primary's offset at a known time. It sends their ages, and the asker subtracts these from the
// time of its question. So no clocks are compared.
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
  // The newest proof that the replica has reached, and the newest of all. Both use the asker's
  // clock.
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
