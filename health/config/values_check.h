// Decides whether a change of the cluster's values is safe now. cluster_values.md gives the reasons
// for each rule. Pure.
#pragma once

#include <string>

#include "conf/settings.h"
#include "health/config/sight.h"

namespace azimuth::config {

struct ValuesCheck {
  std::string refusal = {};       // why the change is unsafe, and what to do; empty if it is safe
  bool is_lasting = false;        // the refusal does not depend on the state of the cluster
  bool needs_all_voters = false;  // the change holds only once every voter uses it
  std::string remark = {};        // for the operator, about a change that is safe
};

// Checks `change`, which has only the keys to set or unset, against the cluster's `present` values.
// `is_everywhere` says whether every voter is known to use those. `sight` is that of the leader.
ValuesCheck check_change(const ClusterValues& present, const ClusterValues& change,
                         bool is_everywhere, const Sight& sight);

}  // namespace azimuth::config
