// A URL as the value of a setting. Its address goes into that setting, and the rest of it (login,
// TLS, Sentinels) stands for other settings, so that nothing outside conf/ knows of URLs. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "conf/settings_document.h"
#include "conf/settings_table.h"

namespace azimuth {

// Whether the row's addresses may be written as URLs.
bool takes_url(const SettingRow& row);

// The address that the row gets from the URL. It is empty for sentinel:// and cluster://, which set
// a table instead. An error's message is a phrase that follows the key's name.
Result<Endpoint> address_in_url(const SettingRow& row, std::string_view text);

struct ImpliedSetting {
  const SettingRow* row;
  std::string value;  // as override_value() takes it, except that a text is never in quotes
};

// What the URLs in `value`, which the row has accepted, say about other settings. An empty value
// means that the URL needs that setting, and cannot give it.
std::vector<ImpliedSetting> implied_by(const SettingRow& row, const TomlValue& value);

}  // namespace azimuth
