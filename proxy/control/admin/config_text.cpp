#include "proxy/control/admin/config_text.h"

#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "conf/limits.h"
#include "health/base/why.h"

namespace azimuth {
namespace {

constexpr const char* kOlderNodeAdvice =
    "Upgrade such a node, or write the values in its own file.\n";
// A longer value, such as a list of patterns, would push the last column off the screen.
constexpr std::size_t kValueColumnBytesMax = 32;

// `object` is the setting `key`, or one of its overrides. A size gets a unit if that is exact.
std::string shown_value(const std::string& key, const Json& object) {
  const Json& value = member(object, "value");
  if (value.is_null()) return "unset";
  if (key.find("_bytes") != std::string::npos && value.is_number_unsigned() && value != 0) {
    const auto bytes = value.get<std::uint64_t>();
    if (bytes % kMiB == 0) return std::to_string(bytes / kMiB) + " MiB";
    if (bytes % kKiB == 0) return std::to_string(bytes / kKiB) + " KiB";
  }
  return text_of(object, "value");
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

// Says whose overrides `document` lacks.
std::string notes_on_unknown(const Json& document) {
  std::string text;
  if (const auto silent = texts_of(document, "unknown"); !silent.empty())
    text += "\nOverrides at " + listed(silent) + " are not listed, for lack of news from there.\n";
  if (!is_true(document, "knows_client_nodes"))
    text += "\nOverrides at other client nodes are not listed. A member knows them.\n";
  return text;
}

// Says which nodes cannot use the cluster's values of `keys`.
std::string notes_on_skipping(const Json& document, const std::vector<std::string>& keys) {
  std::map<std::string, std::vector<std::string>> keys_by_node;
  for (const std::string& key : keys) {
    for (const std::string& node : texts_of(setting_named(document, key), "skipped_by"))
      keys_by_node[node].push_back(key);
  }
  std::string text;
  for (const auto& [node, skipped] : keys_by_node) {
    text += "\n" + node + " does not use the cluster's " + listed(skipped) +
            ".\nIts own settings or its release do not allow that.\n";
  }
  return text;
}

std::string change_line(const std::string& key, const Json& before, const Json& after) {
  const std::string was = shown_value(key, before), is = shown_value(key, after);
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
  std::vector<std::string> keys;
  std::string long_values;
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
    const std::string& key = keys.emplace_back(text_of(setting, "key"));
    add(key, shown_value(key, setting), source_in_words(setting));
    for (const Json& each : member(setting, "overrides")) {
      add("  at " + override_place(each), shown_value(key, each),
          "own settings: " + text_of(each, "setting"));
      is_overridden = true;
    }
  }
  std::string notes = notes_on_skipping(document, keys);
  if (const auto older = texts_of(document, "ignored_by"); !older.empty()) {
    notes += "\nAn older azimuth ignores the cluster's values at " + listed(older) + ".\n" +
             kOlderNodeAdvice;
  }
  const char* const advice =
      "\nA node's own settings win. To follow the cluster, delete the setting there, and reload.\n";
  return in_columns(rows) + long_values + (is_overridden ? advice : "") + notes +
         notes_on_unknown(document);
}

std::string config_change_text(const ClusterValues& change, const Json& before, const Json& after) {
  std::vector<std::string> keys;
  std::string text;
  TableRows overrides = {{"  AT", "KEEPS", "DELETE"}};
  for (const auto& [key, value] : change) {
    const Json& setting = setting_named(after, key);
    text += change_line(key, setting_named(before, key), setting);
    keys.push_back(key);
    for (const Json& each : member(setting, "overrides")) {
      overrides.push_back(
          {"  " + override_place(each), shown_value(key, each), text_of(each, "setting")});
    }
  }
  for (const std::string& each : texts_of(after, "remarks")) text += "note: " + each + "\n";
  // The remarks name the older nodes.
  if (!texts_of(after, "ignored_by").empty()) text += kOlderNodeAdvice;
  if (overrides.size() > 1) {
    text +=
        "\nOwn settings override this change:\n" + in_columns(overrides) +
        "Delete each from that node's file, flags or environment. A file needs only a reload.\n";
  }
  return text + notes_on_skipping(after, keys) + notes_on_unknown(after);
}

}  // namespace azimuth
