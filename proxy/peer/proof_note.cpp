#include "proxy/peer/proof_note.h"

#include <algorithm>

#include "health/base/wire.h"

namespace azimuth {
namespace {

constexpr std::string_view kProofQuestion = "proofs? ";
constexpr std::string_view kProofAnswer = "proofs: ";
constexpr std::string_view kFloorNote = "floor: ";

}  // namespace

std::string proof_question(std::uint64_t now_ms) {
  WireWriter out;
  out.raw(kProofQuestion);
  out.number(now_ms);
  return out.take();
}

std::string answer_proof_question(std::string_view note, const Freshness& freshness,
                                  Position applied, std::uint64_t now_ms) {
  if (!note.starts_with(kProofQuestion)) return {};
  WireReader in(note.substr(kProofQuestion.size()));
  const std::uint64_t asked_ms = in.number();
  const std::optional<Freshness::Proof> reached = freshness.reached(applied);
  const std::optional<Freshness::Proof> youngest = freshness.reached({applied.epoch, UINT64_MAX});
  if (!in.ok() || !reached || !youngest) return {};
  WireWriter out;
  out.raw(kProofAnswer);
  for (const std::uint64_t each : {asked_ms, applied.epoch, applied.offset}) out.number(each);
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
  passed.applied.epoch = in.number();
  passed.applied.offset = in.number();
  for (Freshness::Proof* each : {&passed.reached, &passed.youngest}) {
    each->asked_ms = asked_ms - in.number(asked_ms);
    each->offset = in.number();
  }
  return in.ok() ? std::optional(passed) : std::nullopt;
}

std::string floor_note(Position floor) {
  WireWriter out;
  out.raw(kFloorNote);
  for (const std::uint64_t each : {floor.epoch, floor.offset}) out.number(each);
  return out.take();
}

std::optional<Position> decode_floor(std::string_view note) {
  if (!note.starts_with(kFloorNote)) return std::nullopt;
  WireReader in(note.substr(kFloorNote.size()));
  const Position floor{in.number(), in.number()};
  return in.ok() ? std::optional(floor) : std::nullopt;
}

}  // namespace azimuth
