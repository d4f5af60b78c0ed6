// The verdict that a member is impaired: alive, but slow to reach or losing packets (I17). Each
// member judges itself (health/impairment), and gossip spreads the verdict to all other nodes.
// Pure.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

struct Impairment {
  // The most common way in which the member's probes have failed. kLargeLost means that only large
  // packets are lost.
  enum class Cause : std::uint8_t { kLate, kLost, kLargeLost };

  // The percentage of probes to the member that are late or lost. Two other voters have each
  // measured at least this much. The value is 0 if the member is not impaired.
  std::uint8_t percent = 0;
  Cause cause = Cause::kLate;
  // Whether the cluster avoids the member. This is false for a healthy member. It is also false for
  // an impaired member that has cluster.avoid_impaired off, whose impairment is only reported.
  bool avoided = false;

  explicit operator bool() const { return percent != 0; }
  friend bool operator==(const Impairment&, const Impairment&) = default;
};

// The evidence as a clause for operators, such as "35 % of the probes to a1 are lost".
inline std::string evidence_of(const Impairment& impairment, const std::string& member) {
  if (impairment.cause == Impairment::Cause::kLargeLost)
    return "large packets to or from " + member + " vanish, while small ones arrive";
  return std::to_string(impairment.percent) + " % of the probes to " + member +
         (impairment.cause == Impairment::Cause::kLost ? " are lost" : " are answered late");
}

}  // namespace azimuth
