// What `azimuth status` prints, from the /status of this release or a neighbouring one. What came
// from the node and is not printable does not reach the terminal. Pure.
#pragma once

#include <string>
#include <string_view>

#include "conf/result.h"
#include "proxy/control/admin/status_fields.h"
#include "proxy/live/diagnosis.h"

namespace azimuth {

// The diagnosis and the tables, or only the table of members. An error if `document` is no status.
Result<std::string> status_table(std::string_view document, bool only_members = false);

// As much of the node's report as live::diagnose() reads.
NodeReport report_in(const Json& status);

// `of_differences`: the label of a difference between members.
std::string diagnosis_text(const live::Diagnosis& diagnosis, std::string_view of_differences);

}  // namespace azimuth
