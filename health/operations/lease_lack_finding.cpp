#include "health/operations/lease_lack_finding.h"

namespace azimuth {

Finding lease_lack_finding(const std::string& node, const LeaseLack& lack) {
  const std::string trip =
      "its round trip to the primary takes " + std::to_string(lack.round_trip_ms) + " ms, ";
  const std::string late = "over " + std::to_string(kReportLateAfter.ms) + " ms";
  std::string why = "its Redis keeps getting writes " + late + " later than the other replicas";
  std::string step = "look for slow commands, a busy CPU or a full network link at " + node;
  if (lack.cause == LeaseLack::Cause::kTooFar) {
    why = trip + "and a lease covers " + std::to_string(kLeaseRoundTripMax.ms) + " ms";
  } else if (lack.cause == LeaseLack::Cause::kFarther) {
    why = trip + "so it gets writes " + late + " later than the other replicas";
  }
  if (lack.cause != LeaseLack::Cause::kTrails)
    step = "bring " + node + " and the primary closer together";
  return warning_of(kLeaseLackFinding, node,
                    "the primary answers many of " + node +
                        "'s reads on quorum connections, since " + node +
                        " has lacked a read lease for much of the last " +
                        std::to_string(kLeaseLackWindow.ms / 1000) + " s: " + why,
                    step +
                        "; if its readers may miss the last writes, let them send "
                        "`AZIMUTH CONSISTENCY bounded-staleness`, which needs no lease");
}

}  // namespace azimuth
