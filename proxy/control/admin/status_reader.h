// Converts a node's /status JSON back to a NodeReport, so that `azimuth status` and `doctor` can
// diagnose the node. The node may be one release older or newer. Pure.
#pragma once

#include "proxy/control/admin/status_fields.h"
#include "proxy/group/status/report.h"

namespace azimuth {

// Builds a report from the /status document `status`. Only the fields that live::diagnose() and
// `azimuth doctor` read are filled in. Control characters in strings are replaced, so the strings
// are safe to print.
NodeReport report_in(const Json& status);
// Returns the members' long steps in `status`. An older release reports none.
StepsByMember steps_in(const Json& status);

}  // namespace azimuth
