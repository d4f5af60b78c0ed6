// Reports file permissions that the node or its Redis lacks. Suggests commands that grant them.
#include <algorithm>
#include <cstring>

#include "conf/letters.h"
#include "health/operations/findings.h"

namespace azimuth {
namespace {

// Whether `path` is safe in a suggested chown or chgrp command: it needs no quotes and is not "/".
bool fits_command(const std::string& path) {
  const auto is_plain = [](char c) {
    return is_letter(c) || is_digit(c) || std::strchr("/._-", c);
  };
  return path.size() > 1 && std::ranges::all_of(path, is_plain);
}

// Advises how to give the node access. If the path is outside `own_paths`, other services may use
// it, so advise a private copy. For the settings file or a parent folder, advise chgrp.
// For anything else advise chown, since it may hold a secret that no Unix group should read.
std::string advice_for(const FileDenial& denial) {
  const std::string& path = denial.folder.empty() ? denial.path : denial.folder;
  const auto holds_path = [&](const std::string& own) {
    return !own.empty() && (path + "/").starts_with(own + "/");
  };
  if (!fits_command(path) || std::ranges::none_of(denial.own_paths, holds_path)) {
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
  return problem_of("file_denied", denial.path,
                    "this node runs as " + denial.user + ", who may not " +
                        (denial.is_written ? "write to " : "read ") + denial.path +
                        (denial.setting.empty() ? "" : " (" + denial.setting + ")"),
                    advice_for(denial));
}

Finding cannot_save(const RedisSight& sight) {
  const std::string& folder = sight.denied_folder;
  return problem_of("persistence", sight.address,
                    "Redis at " + sight.address + " cannot save: it may not write to " + folder,
                    !sight.folder_is_shared && fits_command(folder)
                        ? "run `sudo chown -R " + std::to_string(sight.user) + " " + folder +
                              "`; if the folder is read-only for Redis, give it another `dir`"
                        : "give Redis a folder of its own as `dir`");
}

}  // namespace azimuth
