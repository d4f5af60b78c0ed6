// Decides whether an interrupted request is sent again. The table implements I6 and I7 of
// session/invariants.md, both for a single primary and for the shards of a Redis Cluster. Pure.
//
//   the request                                        a read    a write
//   was not sent whole, or was refused                 resend    resend
//   may have run                                       resend    uncertain
//   is behind an uncertain write of its client         resend    fails
//   has no copy, or a later request has overtaken it   fails     fails
//
// A request that fails is uncertain if it may have run. A read that has probably stalled its
// primary is not repeated, or it would take one server after the other out of service.
#pragma once

#include <cstdint>

namespace azimuth {

struct Interruption {
  bool may_have_run = false;  // a server was given all of it, and has not refused it
  bool repeatable = false;    // running it twice does no harm
  bool has_copy = true;
  bool overtaken = false;  // its client's later request may have run, and their order matters
  bool behind_uncertain = false;
};

enum class Disposition : uint8_t { kResend, kDidNotRun, kUncertain };

constexpr Disposition disposition_of(const Interruption& request) {
  const bool harmless = request.repeatable || !(request.may_have_run || request.behind_uncertain);
  if (harmless && request.has_copy && !request.overtaken) return Disposition::kResend;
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
