// Handles a URL as the value of a setting. The URL's address goes into that setting. Its other
// parts (login, TLS, Sentinels) become other settings, so no code outside conf/ deals with URLs. A
// "row" describes one setting in the settings table. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "conf/settings_document.h"
#include "conf/settings_table.h"

namespace azimuth {

// Returns true if the setting that `row` describes accepts a URL in place of an address.
bool takes_url(const SettingRow& row);

// Parses the URL `text`, and returns the address to store in the setting `row`. The address is
// empty for sentinel:// and cluster:// URLs, whose addresses go into [follow] or [shards] instead.
// An error's message is worded to be printed after the setting's name.
Result<Endpoint> address_in_url(const SettingRow& row, std::string_view text);

struct ImpliedSetting {
  const SettingRow* row;
  // The setting's value as text, in the format that override_value() parses. The one difference is
  // that strings are never quoted here.
  std::string value;
};

// Returns the other settings that the URLs in `value` imply. `value` must be valid for `row`. An
// empty ImpliedSetting::value means that the user must supply that setting, as with the certificate
// of a rediss:// listener.
std::vector<ImpliedSetting> implied_by(const SettingRow& row, const TomlValue& value);

}  // namespace azimuth
