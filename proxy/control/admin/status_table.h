// Formats a node's /status JSON as the output of `azimuth status`. The JSON may come from the
// previous or the next release. Its control characters never reach the terminal. Pure.
#pragma once

#include <string>
#include <string_view>

#include "conf/result.h"
#include "proxy/control/admin/status_fields.h"
#include "proxy/live/diagnosis.h"

namespace azimuth {

// Formats the diagnosis and all tables (or `only_members`). Fails if `document` is not /status.
Result<std::string> status_table(std::string_view document, bool only_members = false);

// Converts /status JSON back to a NodeReport. Fills only the fields that live::diagnose() reads.
NodeReport report_in(const Json& status);

// Prefixes each finding with its level, but a "members_differ" finding with `of_differences`.
std::string diagnosis_text(const live::Diagnosis& diagnosis, std::string_view of_differences);

}  // namespace azimuth
