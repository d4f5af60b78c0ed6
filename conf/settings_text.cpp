// What follows from the table of settings: the sample file, and what a reload changes.
#include <algorithm>
#include <charconv>
#include <type_traits>

#include "conf/quoted.h"
#include "conf/settings.h"
#include "conf/settings_table.h"
#include "conf/text.h"

namespace azimuth {
namespace {

constexpr std::size_t kSampleColumns = 92;
constexpr std::size_t kNameColumns = 28;

constexpr std::string_view kSampleTitle =
    "The settings of azimuth, with their defaults. As it is, this file runs one node in front of "
    "one Redis. To use a setting that is commented out, remove its #. A setting marked (example) "
    "or (required) has no fixed default, and shows an example. A change takes effect on SIGHUP, "
    "unless the setting is marked (restart). A cluster can keep those marked (cluster) for all of "
    "its nodes: see `azimuth config`. Sizes and times may have a unit: \"512 MiB\", "
    "\"5s\". `azimuth check FILE` finds the mistakes in a file.";

// The settings that most users need, in the order in which they meet them.
struct MainSetting {
  std::string_view section, key, purpose;
};
constexpr MainSetting kMainSettings[] = {
    {"node", "id", "this node's name"},
    {"node", "zone", "its zone; reads stay there"},
    {"node", "data_dir", "where it keeps its state"},
    {"node", "workers", "how many threads serve clients"},
    {"redis", "address", "where Redis is"},
    {"redis", "command", "or the redis-server that azimuth starts itself"},
    {"redis", "password_file", "the file with azimuth's password at Redis"},
    {"listen", "address", "where clients connect"},
    {"listen", "consistency", "how current their reads are"},
    {"listen", "durability", "whether their writes wait for a replica"},
    {"peer", "address", "where other nodes connect, by TCP and UDP"},
    {"peer", "advertise", "the address that they are told"},
    {"admin", "address", "where azimuth status, a browser and Prometheus ask"},
    {"admin", "password", "the password for that"},
    {"cluster", "name", "the cluster's name"},
    {"cluster", "seeds", "the addresses of some other nodes"},
    {"cluster", "bootstrap_expect", "how many members elect the first primary"},
    {"cluster", "key_file", "the secret that all nodes share"},
    {"cluster", "partition", "what a side without a majority does"},
    {"cluster", "prefer", "where the primary should be"},
};

// The place among kMainSettings of a key, or of a section's first one; behind them all otherwise.
std::size_t main_rank(std::string_view section, std::string_view key = {}) {
  const auto* found = std::ranges::find_if(kMainSettings, [&](const MainSetting& each) {
    return each.section == section && (key.empty() || each.key == key);
  });
  return static_cast<std::size_t>(found - std::begin(kMainSettings));
}

std::string endpoint_text(const Endpoint& endpoint) {
  return endpoint == Endpoint{} ? "" : quoted(to_string(endpoint));
}

std::string element_text(const Endpoint& endpoint) { return endpoint_text(endpoint); }
std::string element_text(std::string_view text) { return quoted(text); }
std::string element_text(const FollowedNode& node) {
  if (node.zone.empty()) return endpoint_text(node.address);
  return "{address = " + endpoint_text(node.address) + ", zone = " + element_text(node.zone) + "}";
}

template <class Element>
std::string list_text(const std::vector<Element>& list) {
  return "[" + joined(list, ", ", [](const Element& each) { return element_text(each); }) + "]";
}

// A comment of whole words in lines of at most kSampleColumns.
void add_comment(std::string& out, std::string_view text) {
  while (!text.empty()) {
    constexpr std::size_t kRoom = kSampleColumns - 2;
    std::size_t end = text.size();
    if (end > kRoom) {
      end = text.rfind(' ', kRoom);
      if (end == std::string_view::npos) end = std::min(text.find(' '), text.size());
    }
    out += "# ";
    out += text.substr(0, end);
    out += '\n';
    text.remove_prefix(std::min(end + 1, text.size()));
  }
}

// What a row says of itself beyond its sentence: the range, the names, the default, the restart.
// tests/tidy/reference.py reads these words to make the manual's tables.
std::string facts_of(const SettingRow& row) {
  Settings settings;
  find_section(row.section)->add(settings);
  const Field field = row.field(settings, 0);
  std::string facts;
  if (row.range.most != 0) {
    facts += " From " + number_text(row.range.least, row.octal) + " to " +
             number_text(row.range.most, row.octal) + ".";
  }
  if (const auto* choice = std::get_if<ChoiceField>(&field)) {
    facts += " One of " + joined(choice->names, ", ", [](auto name) { return quoted(name); }) + ".";
  }
  if (row.required) {
    facts += " (required)";
  } else if (example_text(row) != default_text(row)) {
    facts += " (example)";
  }
  if (row.needs_restart) facts += " (restart)";
  if (row.cluster_wide) facts += " (cluster)";
  return facts;
}

void add_setting(std::string& out, const SectionRow& section, const SettingRow& row) {
  add_comment(out, std::string(row.doc) + facts_of(row));
  // A sample that is no default is not in force, unless the table cannot do without the key.
  // Nor is a value that would override the cluster's.
  const bool active =
      section.active_in_sample && (row.sample.empty() || row.required) && !row.cluster_wide;
  if (!active) out += '#';
  out += row.key;
  out += " = ";
  out += example_text(row);
  out += '\n';
}

void copy_field(const Field& from, const Field& to) {
  std::visit(
      [&to](const auto& source) {
        using Pointer = std::decay_t<decltype(source)>;
        const auto* target = std::get_if<Pointer>(&to);
        if (target == nullptr) return;  // a section that is there in one of them only
        if constexpr (std::is_same_v<Pointer, ChoiceField>) {
          *target->index = *source.index;
        } else if constexpr (!std::is_same_v<Pointer, std::monostate>) {
          **target = *source;
        }
      },
      from);
}

// Whether a listener's setting `row` keeps its running value in a reload. All settings are kept if
// the listener's address has changed. The TLS settings are kept if the reload would turn TLS on or
// off, because that would break the listener's clients.
bool is_kept(const SettingRow& row, const ListenSettings& running, const ListenSettings& wanted) {
  const bool switches_tls = running.tls_cert_file.empty() != wanted.tls_cert_file.empty();
  return running.address != wanted.address || (switches_tls && row.key.starts_with("tls_"));
}

}  // namespace

std::string shown_text(const SettingRow& row, const Field& field) {
  const std::string text = value_text(row, field);
  return is_secret(row) && text.size() > 2 ? "***" : text;
}

const SectionRow* find_section(std::string_view name) {
  for (const SectionRow& row : section_rows()) {
    if (row.name == name) return &row;
  }
  return nullptr;
}

const SettingRow* find_setting(std::string_view section, std::string_view key) {
  for (const SettingRow& row : setting_rows()) {
    if (row.section == section && row.key == key) return &row;
  }
  return nullptr;
}

std::string in_brackets(const SectionRow& section) {
  const std::string name(section.name);
  return section.repeated ? "[[" + name + "]]" : "[" + name + "]";
}

std::string full_key(const SettingRow& row, std::size_t index) {
  if (!find_section(row.section)->repeated) return std::string(row.name);
  return std::string(row.section) + "." + std::to_string(index) + "." + std::string(row.key);
}

bool makes_section(const SettingRow& row) {
  Settings nothing;
  return std::holds_alternative<std::monostate>(row.field(nothing, 0));
}

std::string number_text(std::uint64_t value, bool octal) {
  char digits[24];
  char* const end = std::to_chars(digits, std::end(digits), value, octal ? 8 : 10).ptr;
  return (octal ? "0o" : "") + std::string(digits, end);
}

std::string value_text(const SettingRow& row, const Field& field) {
  return std::visit(
      Overloaded{
          [](std::monostate) { return std::string(); },
          [](const std::string* text) { return quoted(*text); },
          [&](const std::uint32_t* number) { return number_text(*number, row.octal); },
          [&](const std::uint64_t* number) { return number_text(*number, row.octal); },
          [&](const std::optional<std::uint32_t>* number) {
            return number->has_value() ? number_text(**number, row.octal) : std::string();
          },
          [](const bool* flag) { return std::string(*flag ? "true" : "false"); },
          [](const std::optional<bool>* flag) {
            return std::string(!flag->has_value() ? "" : **flag ? "true" : "false");
          },
          [](const Endpoint* endpoint) { return endpoint_text(*endpoint); },
          [](const std::optional<Endpoint>* endpoint) {
            return endpoint_text(endpoint->value_or(Endpoint{}));
          },
          []<class Element>(const std::vector<Element>* list) { return list_text(*list); },
          [](const std::optional<std::vector<std::string>>* list) {
            return list->has_value() ? list_text(**list) : std::string();
          },
          [](const ChoiceField& choice) { return quoted(choice.names[*choice.index]); },
      },
      field);
}

std::string default_text(const SettingRow& row) {
  Settings settings;
  find_section(row.section)->add(settings);
  return value_text(row, row.field(settings, 0));
}

std::string example_text(const SettingRow& row) {
  return row.sample.empty() ? default_text(row) : std::string(row.sample);
}

std::string annotated_defaults() {
  std::string out;
  add_comment(out, kSampleTitle);
  out += "\n# These " + std::to_string(std::size(kMainSettings)) +
         " settings matter most. Their tables come first below, and they come first in them.\n";
  for (const MainSetting& each : kMainSettings) {
    std::string name = std::string(each.section) + "." + std::string(each.key);
    name.resize(kNameColumns, ' ');
    out.append("#   ").append(name).append(each.purpose).append("\n");
  }
  std::vector<SectionRow> sections(section_rows().begin(), section_rows().end());
  std::ranges::stable_sort(sections, {}, [](const SectionRow& row) { return main_rank(row.name); });
  std::vector<SettingRow> rows(setting_rows().begin(), setting_rows().end());
  std::ranges::stable_sort(rows, {},
                           [](const SettingRow& row) { return main_rank(row.section, row.key); });
  for (const SectionRow& section : sections) {
    out += '\n';
    add_comment(out, section.doc);
    if (!section.active_in_sample) out += '#';
    out += in_brackets(section) + '\n';
    for (const SettingRow& row : rows) {
      if (row.section != section.name) continue;
      out += '\n';
      add_setting(out, section, row);
    }
  }
  return out;
}

std::vector<SettingChange> diff(const Settings& before, const Settings& after) {
  // The table's accessors take settings that may be written to.
  Settings old_settings = before;
  Settings new_settings = after;
  std::vector<SettingChange> changes;
  for (const SectionRow& section : section_rows()) {
    const std::size_t count =
        std::max<std::size_t>({section.count(before), section.count(after), 1});
    for (std::size_t index = 0; index < count; ++index) {
      for (const SettingRow& row : setting_rows()) {
        if (row.section != section.name) continue;
        const Field was = row.field(old_settings, index);
        const Field is = row.field(new_settings, index);
        if (value_text(row, was) == value_text(row, is)) continue;
        // A table that comes or goes is a matter of a restart, whatever its keys are.
        const bool came_or_went = (was.index() == 0) != (is.index() == 0);
        changes.push_back({full_key(row, index), shown_text(row, was), shown_text(row, is),
                           row.needs_restart || came_or_went});
      }
    }
  }
  return changes;
}

Settings without_restart(const Settings& running, const Settings& wanted) {
  Settings applied = running;
  applied.hold_suits_sentinels = wanted.hold_suits_sentinels;
  Settings source = wanted;  // the table hands out pointers that may be written through
  for (const SettingRow& row : setting_rows()) {
    if (row.needs_restart) continue;
    const SectionRow* section = find_section(row.section);
    const std::size_t count =
        section->repeated ? std::min(section->count(running), section->count(wanted)) : 1;
    for (std::size_t i = 0; i < count; ++i) {
      if (row.section == "listen" && is_kept(row, running.listen[i], wanted.listen[i])) continue;
      copy_field(row.field(source, i), row.field(applied, i));
      const std::string key = full_key(row, i);
      applied.written.erase(key);
      if (wanted.written.contains(key)) applied.written.insert(key);
    }
  }
  return applied;
}

}  // namespace azimuth
