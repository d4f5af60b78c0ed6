// Decides whether an interrupted request is sent again. The table implements I6 and I7 of
// session/invariants.md, both for a single primary and for the shards of a Redis Cluster. Pure.
//
//   the request                                        a read    a write
//   was not sent whole, or was refused                 resend    resend
//   may have run                                       resend    uncertain
//   is behind an uncertain write of its client         resend    fails
//   has no copy, or a later request has overtaken it   fails     fails
//   is a suspect for the second time                   fails     fails
//   has been repeated kRepeatsMax times                fails     fails
//
// A request that fails is uncertain if it may have run. A "suspect" may have caused the loss
// itself: by stalling or crashing Redis, or by a reply or request that is too large for Redis's
// limits. It would do the same to one connection or server after the other.
#pragma once

#include <cstdint>

namespace azimuth {

// How often a request is sent again after losses for which it is no suspect.
inline constexpr uint8_t kRepeatsMax = 7;

struct Interruption {
  bool may_have_run = false;  // a server was given all of it, and has not refused it
  bool repeatable = false;    // running it twice does no harm
  bool has_copy = true;
  bool overtaken = false;  // its client's later request may have run, and their order matters
  bool behind_uncertain = false;
  bool suspect = false;  // it may have caused this loss
  bool tried = false;    // as a suspect, it gets no further try
  uint8_t repeats = 0;   // earlier losses that it has survived; pass 0 if this loss does not count
};

enum class Disposition : uint8_t { kResend, kDidNotRun, kUncertain };

constexpr Disposition disposition_of(const Interruption& request) {
  const bool harmless = request.repeatable || !(request.may_have_run || request.behind_uncertain);
  const bool exhausted = (request.suspect && request.tried) || request.repeats >= kRepeatsMax;
  if (harmless && request.has_copy && !request.overtaken && !exhausted) return Disposition::kResend;
  return request.may_have_run ? Disposition::kUncertain : Disposition::kDidNotRun;
}

// The minimum of cluster.redis_silence_ms. No server is replaced after a shorter silence.
inline constexpr uint64_t kStallMsMin = 100;

// Whether a request that was sent `age_ms` ago may be why its connection has been silent for
// `silent_ms`. Redis runs a whole batch before it replies, so the oldest request is not the only
// suspect. A request that was sent well into the silence cannot have caused the silence.
constexpr bool may_have_stalled(uint64_t age_ms, uint64_t silent_ms) {
  return silent_ms >= kStallMsMin && age_ms + kStallMsMin >= silent_ms;
}

}  // namespace azimuth
