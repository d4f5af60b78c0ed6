#include "proxy/control/admin/status_fields.h"

#include <algorithm>

#include "conf/text.h"

namespace azimuth {

std::string without_controls(std::string text) {
  for (char& c : text) {
    if (static_cast<unsigned char>(c) < ' ' || c == 0x7f) c = '?';
  }
  return text;
}

std::string one_line(const Json& value) {
  return value.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::string text_of(const Json& object, const char* key) {
  const Json& value = member(object, key);
  if (value.is_null() || value == "") return "-";
  if (value.is_string()) return without_controls(value.get<std::string>());
  return one_line(value);
}

const Json& member(const Json& object, const char* key) {
  static const Json nothing;
  const auto it = object.find(key);  // returns end() if `object` is not a JSON object
  return it == object.end() ? nothing : *it;
}

bool is_true(const Json& object, const char* key) { return member(object, key) == Json(true); }

double number_of(const Json& object, const char* key) {
  const Json& value = member(object, key);
  return value.is_number() ? value.get<double>() : 0;
}

void add_item(std::string& list, const std::string& item, const char* separator) {
  if (!list.empty()) list += separator;
  list += item;
}

std::string in_columns(const TableRows& rows) {
  std::vector<size_t> widths;
  for (const auto& row : rows) {
    widths.resize(std::max(widths.size(), row.size()));
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  std::string out;
  for (const auto& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) {
      out.append(row[i]);
      if (i + 1 < row.size()) out.append(widths[i] - row[i].size() + 2, ' ');
    }
    out += '\n';
  }
  return out;
}

std::vector<std::string> texts_of(const Json& object, const char* key) {
  std::vector<std::string> texts;
  const Json& list = member(object, key);
  for (const Json& each : list) {
    if (list.is_array() && each.is_string())
      texts.push_back(without_controls(each.get<std::string>()));
  }
  return texts;
}

std::string names_of(const Json& object, const char* key) {
  const std::string names = joined(texts_of(object, key));
  return names.empty() ? "-" : names;
}

Json findings_json(const Findings& findings) {
  Json list = Json::array();
  for (const Finding& each : findings) {
    list.push_back({{"level", to_string(each.level)},
                    {"name", each.name},
                    {"subject", each.subject},
                    {"text", each.text},
                    {"advice", each.advice}});
  }
  return list;
}

}  // namespace azimuth
