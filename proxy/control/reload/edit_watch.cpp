#include "proxy/control/reload/edit_watch.h"

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <set>
#include <utility>

#include "health/operations/setup_findings.h"
#include "proxy/control/reload/reload.h"

namespace azimuth {

EditWatch::EditWatch(std::string file, std::vector<std::string> overrides)
    : file_(std::move(file)), overrides_(std::move(overrides)) {
  on_reloaded(read_regular_file(file_).value_or(""));
}

SettingsResult EditWatch::parse(const std::string& text) const {
  return parse_settings(text, file_, overrides_, host_name(), std::getenv);
}

void EditWatch::on_reloaded(const std::string& text) {
  std::error_code error;
  if (!std::filesystem::is_regular_file(file_, error)) return;
  if (SettingsResult parsed = parse(text); parsed.ok()) accepted_ = std::move(parsed.settings);
  unedited_at_.reset();
  look();
}

void EditWatch::look() {
  if (!accepted_) return;
  std::error_code error;
  const std::filesystem::file_time_type written_at = std::filesystem::last_write_time(file_, error);
  if (unedited_at_ == written_at) return;
  finding_ = compare();
  // A faulty file is read at each look, since chmod can mend it and leaves its time alone.
  unedited_at_ = finding_ ? std::nullopt : std::optional(written_at);
}

std::optional<Finding> EditWatch::compare() const {
  const Result<std::string> text = read_regular_file(file_);
  if (!text.ok()) return unusable_edit(text.error().message);
  const SettingsResult parsed = parse(*text);
  if (!parsed.ok()) return unusable_edit(to_string(parsed.errors.front()));
  std::set<std::string> keys;
  for (const SettingChange& change : diff(*accepted_, parsed.settings)) keys.insert(change.key);
  // A line that spells out a default still overrides the cluster's value.
  std::ranges::set_symmetric_difference(accepted_->written, parsed.settings.written,
                                        std::inserter(keys, keys.end()));
  // `azimuth init` and the chart change this key under a running node, which has no use for it.
  keys.erase("cluster.bootstrap_expect");
  if (keys.empty()) return std::nullopt;
  return awaits_reload({keys.begin(), keys.end()});
}

}  // namespace azimuth
