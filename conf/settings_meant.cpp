#include "conf/settings_meant.h"

#include <algorithm>

#include "conf/nearest.h"
#include "conf/plain_text.h"
#include "conf/quoted.h"
#include "conf/settings_assign.h"
#include "conf/text.h"
#include "conf/units.h"
#include "conf/url.h"

namespace azimuth {
namespace {

std::string_view switch_of(std::string_view typed) {
  const std::string word = lower_case(typed);
  for (const std::string_view yes : {"yes", "on", "true", "1", "y", "enabled"}) {
    if (word == yes) return "true";
  }
  for (const std::string_view no : {"no", "off", "false", "0", "n", "disabled"}) {
    if (word == no) return "false";
  }
  return {};
}

// The address, or what is missing of it: the host before a port, the port behind a host.
std::string address_of(const SettingRow& row, std::string_view typed) {
  const bool only_port = std::all_of(typed.begin(), typed.end(), is_digit);
  if (only_port) return "127.0.0.1:" + std::string(typed);
  const std::string port = ":" + std::to_string(usual_port(row));
  return std::string(typed) + (parse_endpoint(std::string(typed) + port).ok() ? port : "");
}

std::string list_of(const Field& field, std::string_view typed) {
  if (typed.starts_with('[')) typed.remove_prefix(1);
  if (typed.ends_with(']')) typed.remove_suffix(1);
  const auto item_text = [](const TomlValue& item) { return quoted(without_quotes(item.text)); };
  return "[" + joined(override_value(field, typed).list, ", ", item_text) + "]";
}

// As TOML; whether it would be taken is not looked at yet.
std::string meant(const SettingRow& row, const Field& field, std::string_view typed) {
  const std::string_view bare = without_quotes(trimmed(typed));
  const auto number = [&](auto*) {
    if (row.octal) return octal_of(bare);
    const auto count = count_of(row.key, bare);
    return count ? std::to_string(*count) : std::string();
  };
  const auto flag = [&](auto*) { return std::string(switch_of(bare)); };
  return std::visit(
      Overloaded{
          [](std::monostate) { return std::string(); },
          [&](std::string*) { return quoted(bare); },
          [&](std::uint32_t* out) { return number(out); },
          [&](std::uint64_t* out) { return number(out); },
          [&](bool* out) { return flag(out); },
          [&](std::optional<bool>* out) { return flag(out); },
          [&](Endpoint*) { return quoted(address_of(row, bare)); },
          [&](std::optional<Endpoint>*) { return quoted(address_of(row, bare)); },
          [&]<class Element>(std::vector<Element>*) { return list_of(field, trimmed(typed)); },
          [&](const ChoiceField& choice) { return quoted(nearest(bare, choice.names)); },
      },
      field);
}

bool takes_quotes(const SettingRow& row) {
  return example_text(row).find('"') != std::string::npos;
}

}  // namespace

std::string octal_of(std::string_view typed) {
  typed.remove_prefix(std::min(typed.find_first_not_of('0'), typed.size()));
  return "0o" + std::string(typed);
}

std::string write_instead(const SettingRow& row, std::string_view typed) {
  const std::string key = std::string(row.key) + " = ";
  if (!trimmed(typed).empty() && !is_secret(row) && !may_hold_password(typed)) {
    Settings settings;
    find_section(row.section)->add(settings);
    const Field field = row.field(settings, 0);
    const std::string text = meant(row, field, typed);
    const auto value = read_value(text);
    if (value && !assign(row, field, *value)) return "write " + key + text;
  }
  return "write one such as " + key + example_text(row);
}

std::string explain_value(std::string_view section, std::string_view key, std::string_view typed) {
  const SettingRow* row = find_setting(section, key);
  if (row == nullptr || is_secret(*row) || may_hold_password(typed)) return {};
  const std::string_view first =
      typed.substr(std::min(typed.find_first_not_of("[ "), typed.size()));
  const std::string_view fault = has_typographic_quotes(first) ? " has typographic quotes: "
                                 : takes_quotes(*row)          ? " has no quotes: "
                                                               : " is not valid TOML: ";
  return std::string(key) + " = " + printable(typed, kQuotedInErrorBytesMax) + std::string(fault) +
         write_instead(*row, typed);
}

}  // namespace azimuth
