// Reads the settings file, at the start and at each reload, and the values that it refers to but
// does not contain: the zone and the region (conf/outside_values.h), the password, and the users.
//
// Used by the thread that parses settings: the main thread at start-up, then the control thread.
#pragma once

#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/config/user_files.h"

namespace azimuth {

// The file as parse_settings wants it: of one that is too long, one byte more than may be.
// A pipe or /dev/stdin is read once, and gives the same text ever after. On the main thread only.
Result<std::string> read_settings_file(const std::string& path);

// What stands for the node's name where the file has none.
std::string host_name();

// Puts the names that are found into result.settings; what is wrong becomes an error at the place
// of the key. Where the settings have errors already, nothing is read.
void read_places(SettingsResult& result);
// The bytes of a file, up to a little more than kSettingsBytesMax. It never waits for a pipe.
Result<std::string> read_regular_file(const std::string& path);
// As read_places() for redis.password_file, whose content becomes redis.password. The
// listeners' files are only checked.
void read_password_file(SettingsResult& result);

// --- cluster.users_dir. The meaning of its files: health/config/user_files.h
inline constexpr const char* kUsersSecret = "cluster.users_dir";

// Whether this node takes its ACL users from cluster.users_dir. Only a node with a Redis does.
bool follows_users_dir(const Settings& settings);
// Whether redis.password_file is one of the user files in cluster.users_dir. Such a file sets
// redis.password only at start-up. After that, it is treated like any other user file.
bool has_password_among_users(const Settings& settings);
// The paths to watch for changes: the folder and its files.
std::vector<std::string> users_paths(const std::string& folder);
// Reads the files in `folder`. Fails if the folder cannot be listed, or has too many files.
Result<config::Folder> read_users_folder(const std::string& folder);

}  // namespace azimuth
