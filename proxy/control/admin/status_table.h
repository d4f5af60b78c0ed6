// Formats a node's /status JSON as the output of `azimuth status`. The node may be one release
// older or newer. Control characters in the JSON never reach the terminal. The functions are pure.
#pragma once

#include <string>
#include <string_view>

#include "conf/result.h"
#include "proxy/control/admin/status_fields.h"
#include "proxy/live/diagnosis.h"

namespace azimuth {

// Formats the diagnosis and all tables. With `only_members`, formats just a cluster's members.
// Fails if `document` is not the JSON of /status.
Result<std::string> status_table(std::string_view document, bool only_members = false);

// Formats the diagnosis as text. Each finding's line starts with its level, such as "warning". The
// exception is a "members_differ" finding, whose line starts with the label that the caller passes
// as `of_differences`.
std::string diagnosis_text(const live::Diagnosis& diagnosis, std::string_view of_differences);

}  // namespace azimuth
