// Notices an edit of the settings file that no reload has put in force. The next start would apply
// such an edit by surprise, or fail on it.
//
// Invariant: an edit is only reported, never applied. Owned by the control thread.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "conf/settings.h"
#include "health/operations/findings.h"

namespace azimuth {

class EditWatch {
 public:
  // Takes the present text of `file` for the one in force. Watches nothing unless `file` is a
  // regular file. `overrides` are as for parse_settings().
  EditWatch(std::string file, std::vector<std::string> overrides);

  // Call when a reload has accepted `text`.
  void on_reloaded(const std::string& text);
  // Reads the file again if it has changed. Call once a second.
  void look();
  // Returns the warning `awaits_reload`, or nothing if the file has the accepted settings.
  const std::optional<Finding>& finding() const { return finding_; }

 private:
  SettingsResult parse(const std::string& text) const;
  std::optional<Finding> compare() const;

  const std::string file_;
  const std::vector<std::string> overrides_;
  std::optional<Settings> accepted_;  // unset if nothing is watched
  // The file's time when it was last found to have no edit.
  std::optional<std::filesystem::file_time_type> unedited_at_;
  std::optional<Finding> finding_;
};

}  // namespace azimuth
