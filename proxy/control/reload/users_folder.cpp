#include "proxy/control/reload/users_folder.h"

#include <filesystem>
#include <set>

#include "conf/quoted.h"
#include "proxy/control/reload/places.h"

namespace azimuth {
namespace {

constexpr std::size_t kUserFilesMax = 3000;

Result<std::set<std::string>> names_in(const std::string& folder) {
  std::set<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator each(folder, error), end; !error && each != end;
       each.increment(error)) {
    const std::string name = each->path().filename();
    if (!name.starts_with('.')) names.insert(name);
    if (names.size() <= kUserFilesMax) continue;
    return make_error(ErrorCode::kInvalid, Fault::kSelf,
                      printable(folder) + " has more than 3000 files");
  }
  if (!error) return names;
  return make_error(ErrorCode::kSystem, Fault::kSelf,
                    "cannot read " + printable(folder) + ": " + error.message());
}

}  // namespace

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

// A link that leads nowhere is a fault, not a file that has gone: its volume may be away.
Result<config::Folder> read_users_folder(const std::string& folder) {
  const Result<std::set<std::string>> names = names_in(folder);
  if (!names.ok()) return names.error();
  config::Folder files;
  for (const std::string& name : *names) {
    Result<std::string> bytes = read_regular_file(std::filesystem::path(folder) / name);
    if (bytes.ok() && bytes->size() > config::kUserFileBytesMax) {
      bytes = make_error(ErrorCode::kInvalid, Fault::kSelf, "it is longer than 16 KiB");
    }
    files.emplace(name, bytes);  // a copy has no spare capacity
  }
  return files;
}

}  // namespace azimuth
