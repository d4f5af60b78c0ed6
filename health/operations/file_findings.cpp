// Reports files that azimuth or Redis lacks the permission to use, with a shell command as the fix.
#include <algorithm>
#include <cstring>

#include "conf/letters.h"
#include "health/operations/findings.h"

namespace azimuth {
namespace {

// Whether it is safe to advise a chown of `path`. The path must contain the name of one of the
// `services`, because other paths, such as /etc/ssl/private, may be shared. The path must also need
// no quoting in a shell.
bool is_own_path(const std::string& path, std::initializer_list<std::string_view> services) {
  const auto is_named_after = [&](std::string_view name) { return path.find(name) != path.npos; };
  const auto is_plain = [](char c) {
    return is_letter(c) || is_digit(c) || std::strchr("/._-", c);
  };
  return std::ranges::any_of(services, is_named_after) && std::ranges::all_of(path, is_plain);
}

// Advises chown for a file that a setting names, because no group may read a key or a password. For
// other paths, advises chgrp.
std::string advice_for(const FileDenial& denial) {
  const std::string& path = denial.folder.empty() ? denial.path : denial.folder;
  if (!is_own_path(path, {"azimuth"})) {
    return "others may use " + path + " too, so give " + denial.user + " a copy of its own, in " +
           (denial.is_written ? "/var/lib/azimuth" : "/etc/azimuth");
  }
  if (!denial.folder.empty() || denial.setting.empty()) {
    return "run `sudo chgrp " + std::to_string(denial.group) + " " + path + " && sudo chmod g+rX " +
           path + "`";
  }
  return "run `sudo chown " + std::string(denial.is_written ? "-R " : "") + denial.user + " " +
         path + "`";
}

}  // namespace

Finding file_denied(const FileDenial& denial) {
  return {Finding::Level::kProblem, "file_denied", denial.path,
          "this node runs as " + denial.user + ", who may not " +
              (denial.is_written ? "write to " : "read ") + denial.path +
              (denial.setting.empty() ? "" : " (" + denial.setting + ")"),
          advice_for(denial)};
}

Finding cannot_save(const RedisSight& sight) {
  const std::string& folder = sight.denied_folder;
  return {Finding::Level::kProblem, "persistence", sight.address,
          "Redis at " + sight.address + " cannot save: it may not write to " + folder,
          is_own_path(folder, {"redis", "valkey", "azimuth"})
              ? "run `sudo chown -R " + std::to_string(sight.user) + " " + folder +
                    "`; if the folder is read-only for Redis, give it another `dir`"
              : "give Redis a folder of its own as `dir`"};
}

}  // namespace azimuth
