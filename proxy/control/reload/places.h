// Reads the values that settings only point to: zone and region (conf/place.h), and the password.
//
// Owned by whoever parses settings: at the start, and the control thread at a reload.
#pragma once

#include "conf/settings.h"

namespace azimuth {

// Puts the names that are found into result.settings; what is wrong becomes an error at the place
// of the key. Where the settings have errors already, nothing is read.
void read_places(SettingsResult& result);
// The bytes of a file, up to a little more than kSettingsBytesMax. It never waits for a pipe.
Result<std::string> read_regular_file(const std::string& path);
// As read_places() for redis.password_file, whose content becomes redis.password. The
// listeners' files are only checked.
void read_password_file(SettingsResult& result);

}  // namespace azimuth
