// The errors with which a server refuses a command, without running it, for a reason that may pass.
// Both data paths wait them out by this one table, and count the wait by an Outage. Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace azimuth {

enum class Transient : std::uint8_t {
  kNone,         // an ordinary error, for the client
  kLoading,      // the server reads its data
  kNotPrimary,   // it has become a replica
  kNoReplicas,   // it has fewer replicas than min-replicas-to-write
  kClusterDown,  // a Redis Cluster serves no slot
  kUnserved,     // no server has the slot
  kTryAgain,     // the slot is moving, and the keys are on both sides
};

// `reply` is a whole reply, also that of a refused EXEC. A script that has run may return a similar
// error of its own, so with `of_script` only the servers' exact wordings count.
Transient transient_of(std::string_view reply, bool of_script) noexcept;

// How long a server has been refusing. The hold counts from the first refusal and not for each
// command anew, or every command would delay those behind it for a whole hold (I14).
class Outage {
 public:
  // Notes a refusal. True: it is not worth waiting out. Milliseconds of one monotonic clock.
  bool outlasts(std::uint64_t hold_ms, std::uint64_t now_ms) noexcept;
  // The last refusal is recent.
  bool lasts(std::uint64_t now_ms) const noexcept { return now_ms < ends_ms_; }

 private:
  std::uint64_t since_ms_ = 0;
  std::uint64_t ends_ms_ = 0;  // unless another refusal comes
};

}  // namespace azimuth
