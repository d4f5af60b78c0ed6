// Reads the settings file, at start-up and at each reload. Also reads the values that the settings
// take from other files or from the environment: the zone and the region (conf/outside_values.h),
// the password, and the ACL users.
//
// Used by the thread that parses settings: the main thread at start-up, then the control thread.
#pragma once

#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/config/user_files.h"

namespace azimuth {

// Returns the file's text. Reading stops one byte past kSettingsBytesMax, so that parse_settings()
// can detect an oversized file. A pipe or /dev/stdin can be read only once, so its text is cached
// for later calls. Call only on the main thread.
Result<std::string> read_settings_file(const std::string& path);

// Returns the machine's host name, from which the default node id is made.
std::string host_name();

// Resolves node.zone and node.region if they refer to a file or an environment variable. Failures
// are added to result.errors. Does nothing if `result` already has errors.
void read_places(SettingsResult& result);
// Like read_settings_file(), but fails unless `path` is a regular file, so it never blocks on a
// pipe.
Result<std::string> read_regular_file(const std::string& path);
// Reads the password_file of [redis] and of [source] into their `password` settings. The listeners'
// password files are checked for validity, but their contents are not stored. Failures are added to
// result.errors. Does nothing if `result` already has errors.
void read_password_file(SettingsResult& result);

// --- ACL users from cluster.users_dir (health/config/user_files.h describes the files)
inline constexpr const char* kUsersSecret = "cluster.users_dir";

// Whether this node takes its ACL users from cluster.users_dir. Only a node with a Redis does.
bool follows_users_dir(const Settings& settings);
// Whether redis.password_file is one of the user files in cluster.users_dir. Such a file sets
// redis.password only at start-up. After that, it is treated like any other user file.
bool has_password_among_users(const Settings& settings);
// Returns the paths to watch for changes to ACL users: `folder` itself and the files in it.
std::vector<std::string> users_paths(const std::string& folder);
// Reads the files in `folder`. Fails if the folder cannot be listed, or has too many files.
Result<config::Folder> read_users_folder(const std::string& folder);

}  // namespace azimuth
