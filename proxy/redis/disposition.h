// Whether an interrupted request is sent again. This is I6 and I7 as one table, for a single data
// set and for shards. Pure.
//
//   the request                                        a read    a write
//   was not sent whole, or was refused                 resend    resend
//   may have run                                       resend    uncertain
//   is behind an uncertain write of its client         resend    fails
//   has no copy, or a later request has overtaken it   fails     fails
//
// A request that fails is uncertain if it may have run.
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

}  // namespace azimuth
