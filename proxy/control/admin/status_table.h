// The output of `azimuth status`, made from the /status of this release or a neighbouring one.
// Control characters in the node's texts do not reach the terminal. Pure.
#pragma once

#include <string>
#include <string_view>

#include "conf/result.h"
#include "proxy/control/admin/status_fields.h"
#include "proxy/live/diagnosis.h"

namespace azimuth {

// The diagnosis and the tables, or only the table of members. An error if `document` is no status.
Result<std::string> status_table(std::string_view document, bool only_members = false);

// Rebuilds those fields of the node's report that live::diagnose() reads.
NodeReport report_in(const Json& status);

// A finding is labelled with its level, but a difference between members with `of_differences`.
std::string diagnosis_text(const live::Diagnosis& diagnosis, std::string_view of_differences);

}  // namespace azimuth
