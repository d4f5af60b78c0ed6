// Reads the folder cluster.users_dir. What its files mean: health/config/user_files.h.
#pragma once

#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/config/user_files.h"

namespace azimuth {

inline constexpr const char* kUsersSecret = "cluster.users_dir";

// Only a member does.
bool follows_users_dir(const Settings& settings);
// redis.password_file is one of that folder's files. It is then read only at the start, and later
// passwords arrive with the user.
bool has_password_among_users(const Settings& settings);
// The folder and its files, for watching them.
std::vector<std::string> users_paths(const std::string& folder);
// An error: the folder cannot be listed, or has too many files.
Result<config::Folder> read_users_folder(const std::string& folder);

}  // namespace azimuth
