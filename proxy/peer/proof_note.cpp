#include "proxy/peer/proof_note.h"

#include <algorithm>

#include "health/base/wire.h"

namespace azimuth {
namespace {

constexpr std::string_view kProofQuestion = "proofs? ";
constexpr std::string_view kProofAnswer = "proofs: ";
constexpr std::string_view kFloorNote = "floor: ";

}  // namespace

std::string proof_question(std::uint64_t now_ms) { return to_wire(now_ms, kProofQuestion); }

std::string answer_proof_question(std::string_view note, const Freshness& freshness,
                                  Position applied, std::uint64_t now_ms) {
  const auto asked_ms = from_wire<std::uint64_t>(note, kProofQuestion);
  if (!asked_ms) return {};
  const std::optional<Freshness::Proof> reached = freshness.reached(applied);
  const std::optional<Freshness::Proof> youngest = freshness.reached({applied.epoch, UINT64_MAX});
  if (!reached || !youngest) return {};
  WireWriter out;
  out.raw(kProofAnswer);
  Encoder{out}(*asked_ms, applied);
  for (const Freshness::Proof& each : {*reached, *youngest}) {
    out.number(now_ms - std::min(now_ms, each.asked_ms));
    out.number(each.offset);
  }
  return out.take();
}

std::optional<PassedProofs> decode_proofs(std::string_view note, std::uint64_t now_ms) {
  if (!note.starts_with(kProofAnswer)) return std::nullopt;
  WireReader in(note.substr(kProofAnswer.size()));
  const std::uint64_t asked_ms = in.number(now_ms);
  PassedProofs passed;
  Decoder{in}(passed.applied);
  for (Freshness::Proof* each : {&passed.reached, &passed.youngest}) {
    each->asked_ms = asked_ms - in.number(asked_ms);
    each->offset = in.number();
  }
  return in.ok() ? std::optional(passed) : std::nullopt;
}

std::string floor_note(Position floor) { return to_wire(floor, kFloorNote); }

std::optional<Position> decode_floor(std::string_view note) {
  return from_wire<Position>(note, kFloorNote);
}

}  // namespace azimuth
