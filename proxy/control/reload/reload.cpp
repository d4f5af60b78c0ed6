#include "proxy/control/reload/reload.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <map>
#include <set>
#include <string_view>

#include "conf/limits.h"
#include "conf/outside_values.h"
#include "conf/quoted.h"
#include "proxy/control/reload/listener_secrets.h"
#include "proxy/net/files.h"

namespace azimuth {
namespace {

Result<std::string> look_up(const PlaceSource& source) {
  const std::string name(source.name);
  if (source.kind == PlaceSource::Kind::kFile) return read_regular_file(name);
  const char* const value = std::getenv(name.c_str());
  if (value != nullptr) return std::string(value);
  return system_fault("there is no such variable in the environment");
}

constexpr std::size_t kUserFilesMax = 3000;

Result<std::set<std::string>> names_in(const std::string& folder) {
  std::set<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator each(folder, error), end; !error && each != end;
       each.increment(error)) {
    const std::string name = each->path().filename();
    if (!name.starts_with('.')) names.insert(name);
    if (names.size() <= kUserFilesMax) continue;
    return system_fault(printable(folder) + " has more than 3000 files");
  }
  if (!error) return names;
  return system_fault("cannot read " + printable(folder) + ": " + error.message());
}

}  // namespace

Result<std::string> read_settings_file(const std::string& path) {
  static std::map<std::string, std::string> streams;
  if (const auto known = streams.find(path); known != streams.end()) return known->second;
  // Standard input is duplicated, because opening /dev/stdin fails if another user owns the pipe.
  const bool is_input = "/dev/stdin" == path;
  const OwnedFd file(is_input ? ::dup(STDIN_FILENO) : ::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  std::string text;
  if (file.fd >= 0 && read_up_to(file.fd, kSettingsBytesMax + 1, text)) {
    if (is_input || ::lseek(file.fd, 0, SEEK_CUR) < 0) streams[path] = text;
    return text;
  }
  const std::string why = std::strerror(errno);
  return system_fault("cannot read " + printable(path) + ": " + why);
}

std::string host_name() {
  char name[256] = {};
  return ::gethostname(name, sizeof(name) - 1) == 0 ? name : "localhost";
}

Result<std::string> read_regular_file(const std::string& path) {
  std::error_code error;
  const std::filesystem::file_status found = std::filesystem::status(path, error);
  // Refuse special files, because reading a pipe could block and a device may never end.
  if (!std::filesystem::exists(found) || std::filesystem::is_regular_file(found)) {
    return read_settings_file(path);
  }
  return system_fault("it is not a regular file");
}

void read_places(SettingsResult& result) {
  if (!result.ok()) return;
  NodeSettings& node = result.settings.node;
  for (const auto& [key, field] :
       {std::pair<std::string_view, std::string*>{"region", &node.region}, {"zone", &node.zone}}) {
    const std::string text = *field;
    const auto source = place_source(text);
    if (!source) continue;
    Result<std::string> name = look_up(*source);
    if (name.ok()) name = place_name(*name);
    if (name.ok()) {
      *field = *name;
    } else {
      result.errors.push_back(
          {result.file_positions["node." + std::string(key)],
           std::string(key) + " = " + quoted_in_error(text) + ": " + name.error().message});
    }
  }
}

void read_password_file(SettingsResult& result) {
  const auto refuse = [&result](const std::string& key, std::string_view path, const Error& error) {
    result.errors.push_back({result.file_positions[key + ".password_file"],
                             "password_file = " + quoted_in_error(path) + ": " + error.message});
  };
  for (const auto& [server, key] :
       {std::pair(&result.settings.redis, "redis"), std::pair(&result.settings.source, "source")}) {
    if (!result.ok() || !*server || (*server)->password_file.empty()) continue;
    const std::string& path = (*server)->password_file;
    Result<std::string> password = read_regular_file(path);
    if (password.ok()) password = password_in_file(*password);
    if (!password.ok()) return refuse(key, path, password.error());
    (*server)->password = *password;
  }
  for (size_t i = 0; result.ok() && i < result.settings.listen.size(); ++i) {
    const std::string& path = result.settings.listen[i].password_file;
    if (path.empty()) continue;
    const Result<std::string> secret = read_listener_secret(path);
    if (!secret.ok()) refuse("listen." + std::to_string(i), path, secret.error());
  }
}

bool follows_users_dir(const Settings& settings) {
  return settings.redis && settings.cluster && !settings.cluster->users_dir.empty();
}

bool has_password_among_users(const Settings& settings) {
  if (!follows_users_dir(settings)) return false;
  const std::filesystem::path file(settings.redis->password_file);
  const std::filesystem::path folder(settings.cluster->users_dir);
  return (folder / file.filename()).lexically_normal() == file.lexically_normal();
}

std::vector<std::string> users_paths(const std::string& folder) {
  std::vector<std::string> paths = {folder};
  if (const Result<std::set<std::string>> names = names_in(folder); names.ok()) {
    for (const std::string& name : *names) paths.push_back(std::filesystem::path(folder) / name);
  }
  return paths;
}

// A dangling symlink is reported as an unreadable file, because its target may soon be back.
// Skipping the link would make its ACL user look deleted.
Result<config::Folder> read_users_folder(const std::string& folder) {
  const Result<std::set<std::string>> names = names_in(folder);
  if (!names.ok()) return names.error();
  config::Folder files;
  for (const std::string& name : *names) {
    Result<std::string> bytes = read_regular_file(std::filesystem::path(folder) / name);
    if (bytes.ok() && bytes->size() > config::kUserFileBytesMax) {
      bytes = system_fault("it is longer than 16 KiB");
    }
    files.emplace(name, bytes);  // copy, as a move would keep the read buffer's spare capacity
  }
  return files;
}

}  // namespace azimuth
