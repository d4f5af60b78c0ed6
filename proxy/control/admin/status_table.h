// Formats a node's /status JSON as the output of `azimuth status`. The node may be one release
// older or newer. Control characters in the JSON never reach the terminal. The functions are pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "conf/result.h"
#include "proxy/control/admin/status_fields.h"
#include "proxy/live/diagnosis.h"

namespace azimuth {

enum class StatusPart : std::uint8_t {
  kAll,         // a summary of the node's health, followed by all tables
  kMembers,     // only a cluster's members
  kLastResort,  // only the advice that the summary leaves out because it may lose data
};
// Fails if `document` is not the JSON of /status.
Result<std::string> status_table(std::string_view document, StatusPart part = StatusPart::kAll);

// Formats a summary of a node's health, with one line for each finding (the result of a health
// check) and one for its advice. `for_doctor` is false for `status`, which labels a difference
// between members "differs", and does not repeat the advice to start a missing node.
std::string diagnosis_text(const live::Diagnosis& diagnosis, bool for_doctor);

// Returns `text` for a terminal with colors: commands are highlighted, and lose their backticks.
std::string with_commands_highlighted(std::string text);

}  // namespace azimuth
