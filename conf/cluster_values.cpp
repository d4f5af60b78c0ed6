#include "conf/cluster_values.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "conf/nearest.h"
#include "conf/quoted.h"
#include "conf/settings_assign.h"
#include "conf/settings_check.h"
#include "conf/settings_table.h"
#include "conf/text.h"

namespace azimuth {
namespace {

const SettingRow* cluster_row(std::string_view key) {
  const auto rows = setting_rows();
  const auto found = std::ranges::find(rows, key, &SettingRow::name);
  return found != rows.end() && found->cluster_wide ? &*found : nullptr;
}

Settings defaults_in_cluster() {
  Settings settings;
  settings.cluster.emplace();
  settings.listen.emplace_back();
  return settings;
}

Outcome assign_text(const SettingRow& row, const Field& field, std::string_view text) {
  std::string why = unclear_patterns(row, text);
  if (why.empty()) {
    const std::optional<DocumentError> wrong = assign(row, field, override_value(field, text));
    if (!wrong) return Done{};
    why = wrong->message;
  }
  return make_error(ErrorCode::kInvalid, Fault::kClient, std::move(why));
}

// Gives `text` to each table of the row's section that has no value of its own.
Outcome inherit(Settings& settings, const SettingRow& row, std::string_view text) {
  const std::size_t count = find_section(row.section)->count(settings);
  for (std::size_t i = 0; i < count; ++i) {
    if (settings.written.contains(full_key(row, i))) continue;
    if (Outcome set = assign_text(row, row.field(settings, i), text); !set.ok()) return set;
  }
  return Done{};
}

bool has_initial_durability(const Settings& settings) {
  return settings.cluster && settings.cluster->initial_durability != InitialDurability::kNone &&
         !settings.from_cluster.contains(kDurabilityKey);
}

}  // namespace

std::vector<std::string> cluster_keys() {
  std::vector<std::string> keys;
  for (const SettingRow& row : setting_rows()) {
    if (row.cluster_wide) keys.emplace_back(row.name);
  }
  return keys;
}

Result<std::string> cluster_key(std::string_view typed) {
  std::vector<std::string_view> spellings;
  const SettingRow* local = nullptr;
  for (const SettingRow& row : setting_rows()) {
    const bool matches = typed == row.name || typed == row.key;
    if (matches && row.cluster_wide) return std::string(row.name);
    if (matches) local = &row;
    if (row.cluster_wide) spellings.insert(spellings.end(), {row.name, row.key});
  }
  std::string why = "unknown setting " + quoted_in_error(typed) + ": ";
  const std::string_view meant = nearest(typed, spellings);
  if (local != nullptr) {
    why = std::string(typed) + " is not kept in the cluster: write it in each node's settings";
  } else if (!meant.empty()) {
    why += "write " + std::string(meant);
  } else {
    why += "the cluster keeps " + joined(cluster_keys());
  }
  return make_error(ErrorCode::kInvalid, Fault::kClient, std::move(why));
}

Result<std::string> cluster_value(const std::string& key, std::string_view typed) {
  const SettingRow* const row = cluster_row(key);
  AZIMUTH_CHECK(row != nullptr);
  Settings settings = defaults_in_cluster();
  const Field field = row->field(settings, 0);
  if (const Outcome set = assign_text(*row, field, typed); !set.ok()) return set.error();
  return value_text(*row, field);
}

Outcome check_cluster_values(const ClusterValues& values) {
  Settings settings = defaults_in_cluster();
  for (const auto& [key, text] : values) {
    const SettingRow* const row = cluster_row(key);
    if (row == nullptr || text.empty()) continue;
    if (Outcome set = inherit(settings, *row, text); !set.ok()) return set;
  }
  std::string why = why_no_ramp(settings.back_pressure);
  if (why.empty()) return Done{};
  return make_error(ErrorCode::kInvalid, Fault::kClient, std::move(why));
}

std::string default_value(const std::string& key) { return value_of(defaults_in_cluster(), key); }

Settings with_cluster_values(const Settings& own, const ClusterValues& values) {
  Settings settings = own;
  for (const auto& [key, text] : values) {
    const SettingRow* const row = cluster_row(key);
    if (row != nullptr && (text.empty() || inherit(settings, *row, text).ok()))
      settings.from_cluster.emplace(key, text);
  }
  if (has_initial_durability(settings)) {
    const auto initial = name_of(kInitialDurabilityNames, own.cluster->initial_durability);
    AZIMUTH_CHECK(inherit(settings, *cluster_row(kDurabilityKey), initial).ok());
  }
  if (!why_no_ramp(settings.back_pressure).empty()) {
    settings.back_pressure = own.back_pressure;
    std::erase_if(settings.from_cluster, [](const auto& each) {
      return cluster_row(each.first)->section == "back_pressure";
    });
  }
  return settings;
}

ValueSource source_of(const Settings& settings, const std::string& key, std::size_t listener) {
  const SettingRow* const row = cluster_row(key);
  AZIMUTH_CHECK(row != nullptr);
  if (settings.written.contains(full_key(*row, listener))) return ValueSource::kOwn;
  if (key == kDurabilityKey && has_initial_durability(settings)) return ValueSource::kInitial;
  const auto found = settings.from_cluster.find(key);
  const bool is_set = found != settings.from_cluster.end() && !found->second.empty();
  return is_set ? ValueSource::kCluster : ValueSource::kDefault;
}

std::string value_of(const Settings& settings, const std::string& key, std::size_t listener) {
  const SettingRow* const row = cluster_row(key);
  AZIMUTH_CHECK(row != nullptr);
  Settings copy = settings;  // the table hands out pointers that may be written through
  return value_text(*row, row->field(copy, listener));
}

}  // namespace azimuth
