// The verdict that a member is impaired: alive, but slow to reach or losing packets (I17).
// health/impairment decides it at the member itself, and gossip takes it to all other nodes. Pure.
#pragma once

#include <cstdint>
#include <string>

namespace azimuth {

struct Impairment {
  // What has happened to most of the bad probes.
  enum class Cause : std::uint8_t { kLate, kLost, kLargeLost };

  // Two other voters each find at least this percentage of their probes to the member late or lost.
  // It is 0 if the member is not impaired.
  std::uint8_t percent = 0;
  Cause cause = Cause::kLate;
  // Whether the cluster acts on the verdict. False if the member is well, and if its
  // cluster.avoid_impaired is off: the verdict is then only shown.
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
