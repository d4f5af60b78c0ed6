// Reports file permissions that the node or its Redis lacks. Suggests commands that grant them.
#include <algorithm>

#include "conf/quoted.h"
#include "health/operations/findings.h"

namespace azimuth {
namespace {

// Whether it is safe to suggest chown or chgrp for `path`. For "/" it is not.
bool is_below_root(const std::string& path) { return path.size() > 1; }

// Advises how to give the node access. If the path is outside `own_paths`, other services may use
// it, so advise a private copy. For the settings file or a parent folder, advise chgrp.
// For anything else advise chown, since it may hold a secret that no Unix group should read.
std::string advice_for(const FileDenial& denial) {
  const std::string& path = denial.folder.empty() ? denial.path : denial.folder;
  const auto holds_path = [&](const std::string& own) {
    return !own.empty() && (path + "/").starts_with(own + "/");
  };
  if (!is_below_root(path) || std::ranges::none_of(denial.own_paths, holds_path)) {
    return "others may use " + path + " too, so give " + denial.user + " a copy of its own, in " +
           (denial.is_written ? "/var/lib/azimuth" : "/etc/azimuth");
  }
  const std::string word = shell_word(path);
  if (!denial.folder.empty() || denial.setting.empty()) {
    return "run `sudo chgrp " + std::to_string(denial.group) + " " + word + " && sudo chmod g+rX " +
           word + "`";
  }
  return "run `sudo chown " + std::string(denial.is_written ? "-R " : "") +
         shell_word(denial.user) + " " + word + "`";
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
                    !sight.folder_is_shared && is_below_root(folder)
                        ? "run `sudo chown -R " + std::to_string(sight.user) + " " +
                              shell_word(folder) +
                              "`; if the folder is read-only for Redis, give it another `dir`"
                        : "give Redis a folder of its own as `dir`");
}

}  // namespace azimuth
