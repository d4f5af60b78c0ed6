// One value into one field: its type, its range, and what to write instead. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "conf/settings_document.h"
#include "conf/settings_table.h"

namespace azimuth {

// What is wrong with the value, for the field is then left as it was; nothing if it was taken.
// `field` must be there (not monostate).
std::optional<DocumentError> assign(const SettingRow& row, const Field& field,
                                    const TomlValue& value);

// Why a path would be taken as it is, and mean another file than the one that is there; empty: it
// would not.
std::string odd_path(const SettingRow& row, std::string_view text);

// What is wrong with a value that is no TOML, and what to write. Empty where the key is not known,
// or the value may be a secret.
std::string explain_value(std::string_view section, std::string_view key, std::string_view typed);

// The text as a value, whatever it looks like.
TomlValue text_value(std::string_view text);

// An override's value: TOML where it looks like it, a bare text where the field takes text, and
// addresses with commas between them where it takes a list.
TomlValue override_value(const Field& field, std::string_view text);

// Why an override's patterns may not be what was meant; empty if they are clear. Every text is a
// pattern, so no later check would notice a stray quote, or a pattern cut in two at its comma.
std::string unclear_patterns(const SettingRow& row, std::string_view text);

}  // namespace azimuth
