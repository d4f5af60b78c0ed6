// The notes by which a node that reads at another's replica learns how old that is, without a word
// to the primary. The member passes on proofs of its own (session/freshness.h). It gives their
// ages, which the asker counts back from the moment of its question, so no clocks are compared.
//
// Invariant: a proof that is passed on is never younger than it was. Older releases pass over the
// question. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "conf/position.h"
#include "session/freshness.h"

namespace azimuth {

std::string proof_question(std::uint64_t now_ms);
// The answer of a member whose replica has `applied` so much. Empty if `note` is no such question,
// or the replica has reached no proof.
std::string answer_proof_question(std::string_view note, const Freshness& freshness,
                                  Position applied, std::uint64_t now_ms);

struct PassedProofs {
  Position applied;
  // By the asker's clock: the youngest proof that the replica has reached, and the youngest of all.
  Freshness::Proof reached, youngest;
};
// Nothing if `note` is no answer to a question up to `now_ms`.
std::optional<PassedProofs> decode_proofs(std::string_view note, std::uint64_t now_ms);

// Unasked: the primary's node has announced `floor`, and the member's replica lacked it. Older
// releases pass over this, too.
std::string floor_note(Position floor);
// Nothing if `note` is no such note.
std::optional<Position> decode_floor(std::string_view note);

}  // namespace azimuth
