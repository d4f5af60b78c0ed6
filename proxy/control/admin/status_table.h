// Formats a node's /status JSON as the output of `azimuth status`. The node may be one release
// older or newer. Control characters in the JSON never reach the terminal. The functions are pure.
#pragma once

#include <string>
#include <string_view>

#include "conf/result.h"
#include "proxy/control/admin/status_fields.h"
#include "proxy/live/diagnosis.h"

namespace azimuth {

// Formats a summary of the node's health, followed by all status tables. With `only_members`,
// formats just a cluster's members. Fails if `document` is not the JSON of /status.
Result<std::string> status_table(std::string_view document, bool only_members = false);

// Formats a summary of a node's health, with one line for each finding (the result of a health
// check). A line normally starts with the finding's level, such as "warning". The line for a
// "members_differ" finding starts with the label `of_differences` instead.
std::string diagnosis_text(const live::Diagnosis& diagnosis, std::string_view of_differences);

}  // namespace azimuth
