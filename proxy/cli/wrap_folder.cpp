// Chooses node.data_dir for `azimuth wrap`, which runs a redis-server behind azimuth.
#include "proxy/cli/wrap_folder.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <vector>

#include "conf/fnv.h"
#include "conf/limits.h"
#include "conf/quoted.h"
#include "proxy/base/log.h"
#include "proxy/control/redis/redis_data.h"

namespace azimuth::cli {
namespace {

namespace fs = std::filesystem;

constexpr const char* kWrapFolderPrefix = ".azimuth-";

bool is_own_folder(const fs::path& path) {
  struct stat facts{};
  return ::lstat(path.c_str(), &facts) == 0 && S_ISDIR(facts.st_mode) &&
         facts.st_uid == ::geteuid();
}

bool has_served_this_user(const fs::path& folder) {
  return is_own_folder(folder) && ::access((folder / "redis/redis.conf").c_str(), F_OK) == 0;
}

bool can_write_or_make(const fs::path& folder) {
  if (::access(folder.c_str(), W_OK | X_OK) == 0) return true;
  return errno == ENOENT && folder.has_relative_path() && can_write_or_make(folder.parent_path());
}

// Returns whether the current user can use `data_dir`. Outside a cluster, only the subfolder
// `redis` has to be writable. That subfolder may be a volume or a link with its own permissions.
bool is_meant_for_this_user(const fs::path& data_dir) {
  const fs::path redis = data_dir / "redis";
  return can_write_or_make(data_dir) || can_write_or_make(redis) || is_own_folder(redis);
}

bool make_own_folder(const fs::path& folder) {
  ::mkdir(folder.c_str(), 0700);
  return is_own_folder(folder) && can_write_or_make(folder);
}

// Lists the candidates for data_dir, best first. The first is inside Redis's data directory, so it
// survives as long as the data does, and does not depend on HOME. The others are in temporary
// directories, in case Redis's data directory is not writable.
std::vector<fs::path> wrap_folders(const RedisConf& conf, const Endpoint& listener) {
  std::error_code ignored;
  const fs::path data = fs::current_path(ignored) / data_directory(conf);
  const std::string name =
      std::to_string(listener.path.empty() ? listener.port : fnv1a(listener.path));
  std::vector<fs::path> folders = {data / (kWrapFolderPrefix + name)};
  const std::string unique = "azimuth-" + std::to_string(::geteuid()) + "-" +
                             std::to_string(fnv1a(folders.front().lexically_normal().native()));
  const char* const named = std::getenv("TMPDIR");
  for (const char* const parent : {named, "/tmp", "/dev/shm"}) {
    if (parent != nullptr && *parent == '/') folders.push_back(fs::path(parent) / unique);
  }
  return folders;
}

// Warns of each other folder that may have been this redis-server's data_dir, when the server ran
// on another port or as another user.
void warn_of_other_folders(const fs::path& chosen, const fs::path& usual, const fs::path& data) {
  const auto warn = [&](const fs::path& other) {
    if (other == chosen) return;
    log_warning(
        "data_dir_not_used",
        {{"dir", other.string()},
         {"advice", "if it holds this server's users and settings, set node.data_dir to it"}});
  };
  std::error_code error;
  if (fs::exists(usual, error)) warn(usual);
  for (fs::directory_iterator each(data, error), end; each != end; each.increment(error)) {
    if (each->path().filename().string().starts_with(kWrapFolderPrefix)) warn(each->path());
  }
}

// Returns the folder to use as data_dir, which is either the default (`usual`) or one of `folders`.
// An entry of `folders` that this user has used before comes first, then the default.
Result<fs::path> pick_wrap_folder(const fs::path& usual, const std::vector<fs::path>& folders) {
  const auto used = std::ranges::find_if(folders, has_served_this_user);
  if (used != folders.end()) return *used;
  const fs::path& beside_data = folders.front();
  fs::path chosen = usual;
  if (!is_meant_for_this_user(usual)) {
    if (::access(beside_data.c_str(), F_OK) == 0 && !is_own_folder(beside_data)) {
      return system_fault(printable(beside_data.string()) +
                          " is not a folder of this user, and may hold this server's users and "
                          "settings: run as its owner, or add --set node.data_dir=DIR");
    }
    const auto made = std::ranges::find_if(folders, make_own_folder);
    if (made == folders.end()) {
      return system_fault("azimuth needs a folder, and cannot write to " + usual.string() +
                          ", Redis's dir or /tmp: add --set node.data_dir=DIR");
    }
    chosen = *made;
  }
  warn_of_other_folders(chosen, usual, beside_data.parent_path());
  return chosen;
}

}  // namespace

Outcome choose_wrap_folder(const RedisConf& conf, SettingsArguments& arguments) {
  const SettingsResult given = parse_unchecked(arguments);
  const Settings& settings = given.settings;
  // Never choose a folder for a cluster member. Its data_dir records its votes in elections, so the
  // path must stay the same when a port or a permission changes.
  if (settings.cluster || given.file_positions.contains("node.data_dir")) return Done{};
  // Settings without a listener or a Redis are invalid. load_settings() reports that error later.
  if (settings.listen.empty() || !settings.redis) return Done{};
  const std::vector<fs::path> folders = wrap_folders(conf, settings.listen.front().address);
  const Result<fs::path> chosen = pick_wrap_folder(settings.node.data_dir, folders);
  if (!chosen.ok()) return chosen.error();
  if (*chosen == settings.node.data_dir) return Done{};
  log_info("data_dir_chosen", {{"dir", chosen->string()}});
  arguments.shorthands.push_back({"dir", "node.data_dir", azimuth::quoted(chosen->string())});

  // The path of a UNIX socket has a length limit, which a socket in the chosen folder may exceed.
  // In that case, keep the folder as data_dir, and put only the socket into a candidate folder with
  // a shorter path.
  const auto fits = [](const fs::path& socket) {
    return socket.native().size() <= kUnixPathBytesMax;
  };
  const bool is_named = settings.redis->address.path != redis_directory(settings) + "/redis.sock";
  if (is_named || fits(*chosen / "redis/redis.sock")) return Done{};
  for (const fs::path& folder : folders) {
    const fs::path socket = folder / "redis.sock";
    if (!fits(socket) || !make_own_folder(folder)) continue;
    arguments.shorthands.push_back(
        {"dir", "redis.address", azimuth::quoted("unix:" + socket.string())});
    break;
  }
  return Done{};
}

}  // namespace azimuth::cli
