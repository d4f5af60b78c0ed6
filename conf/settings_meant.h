// What was meant by a value that is wrong, as far as that can be told: `no` is false, "2" is 2,
// an address without quotes gets them. It is for messages alone; nothing is taken but what was
// written. Pure.
#pragma once

#include <string>
#include <string_view>

#include "conf/settings_table.h"

namespace azimuth {

// `write workers = 2`, which would be taken; or `write one such as workers = 1`.
std::string write_instead(const SettingRow& row, std::string_view typed);

// What is wrong with a value that is no TOML, and what to write. Empty where the key is not known,
// or the value may be a secret.
std::string explain_value(std::string_view section, std::string_view key, std::string_view typed);

// An octal number as TOML has it, where "660" or "0660" was written.
std::string octal_of(std::string_view typed);

}  // namespace azimuth
