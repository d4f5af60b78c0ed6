#include "proxy/control/admin/config_text.h"

#include <cstddef>
#include <utility>
#include <vector>

#include "health/base/why.h"

namespace azimuth {
namespace {

// A longer value, such as a list of patterns, would push the last column off the screen.
constexpr std::size_t kValueColumnBytesMax = 32;

std::string shown_value(const Json& object) {
  return member(object, "value").is_null() ? "(unset)" : text_of(object, "value");
}

std::string override_place(const Json& entry) {
  const std::string node = text_of(entry, "node");
  return member(entry, "port").is_string() ? node + ", port " + text_of(entry, "port") : node;
}

std::string source_in_words(const Json& setting) {
  const std::string source = text_of(setting, "source");
  return source == "initial" ? "cluster.initial_durability" : source;
}

const Json& setting_named(const Json& document, const std::string& key) {
  static const Json nothing;
  for (const Json& each : member(document, "settings")) {
    if (text_of(each, "key") == key) return each;
  }
  return nothing;
}

// Returns a paragraph for each group of nodes that may not follow the cluster.
std::string notes_on_nodes(const Json& document) {
  std::string text;
  if (const auto older = texts_of(document, "ignored_by"); !older.empty()) {
    text += "\nAn older azimuth ignores the cluster's values at " + listed(older) +
            ".\nUpgrade there, or write the values in the settings file.\n";
  }
  if (const auto silent = texts_of(document, "unknown"); !silent.empty())
    text += "\nOverrides at " + listed(silent) + " are not listed, for lack of news from there.\n";
  if (!is_true(document, "knows_client_nodes"))
    text += "\nOverrides at other client nodes are not listed. A member knows them.\n";
  return text;
}

std::string note_on_skipping(const Json& setting) {
  const std::vector<std::string> nodes = texts_of(setting, "skipped_by");
  if (nodes.empty()) return {};
  return "\nThe cluster's " + text_of(setting, "key") + " is not used at " + listed(nodes) +
         ", where it does not fit the own settings or the release.\n";
}

std::string change_line(const std::string& key, const Json& before, const Json& after) {
  const std::string was = shown_value(before), is = shown_value(after);
  const std::string source = text_of(after, "source");
  const std::string line =
      key + " is " + (was == is ? "" : "now ") + is + (source == "default" ? ", the default" : "");
  if (was != is) return line + " (was " + was + ")\n";
  return line + (source == text_of(before, "source") ? ", as before\n"
                 : source == "cluster"               ? ", now set in the cluster\n"
                                                     : "\n");
}

}  // namespace

std::string config_text(const Json& document) {
  TableRows rows = {{"SETTING", "VALUE", "FROM"}};
  std::string long_values, skipped;
  int marks = 0;
  const auto add = [&](const std::string& name, std::string value, const std::string& from) {
    if (value.size() > kValueColumnBytesMax) {
      const std::string mark = "[" + std::to_string(++marks) + "]";
      long_values += "\n" + mark + " " + std::exchange(value, "see " + mark) + "\n";
    }
    rows.push_back({name, value, from});
  };
  bool is_overridden = false;
  for (const Json& setting : member(document, "settings")) {
    add(text_of(setting, "key"), shown_value(setting), source_in_words(setting));
    skipped += note_on_skipping(setting);
    for (const Json& each : member(setting, "overrides")) {
      add("  at " + override_place(each), shown_value(each),
          "own settings: " + text_of(each, "setting"));
      is_overridden = true;
    }
  }
  const char* const advice =
      "\nA node's own settings win. To follow the cluster, delete the setting there, and reload.\n";
  return in_columns(rows) + long_values + (is_overridden ? advice : "") + skipped +
         notes_on_nodes(document);
}

std::string config_change_text(const ClusterValues& change, const Json& before, const Json& after) {
  std::string text, skipped;
  TableRows overrides = {{"  AT", "KEEPS", "DELETE"}};
  for (const auto& [key, value] : change) {
    const Json& setting = setting_named(after, key);
    text += change_line(key, setting_named(before, key), setting);
    skipped += note_on_skipping(setting);
    for (const Json& each : member(setting, "overrides")) {
      overrides.push_back(
          {"  " + override_place(each), shown_value(each), text_of(each, "setting")});
    }
  }
  for (const std::string& each : texts_of(after, "remarks")) text += each + "\n";
  if (overrides.size() > 1) {
    text +=
        "\nOwn settings override this change:\n" + in_columns(overrides) +
        "Delete each from that node's file, flags or environment. A file needs only a reload.\n";
  }
  return text + skipped + notes_on_nodes(after);
}

}  // namespace azimuth
