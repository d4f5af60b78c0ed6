#include "proxy/control/admin/status_fields.h"

namespace azimuth {

std::string without_controls(std::string text) {
  for (char& c : text) {
    if (static_cast<unsigned char>(c) < ' ' || c == 0x7f) c = '?';
  }
  return text;
}

std::string text_of(const Json& object, const char* key) {
  if (!object.is_object()) return "-";
  const auto it = object.find(key);
  if (it == object.end() || it->is_null()) return "-";
  if (it->is_string()) {
    const auto text = it->get<std::string>();
    return text.empty() ? "-" : without_controls(text);
  }
  return it->dump(-1, ' ', false, Json::error_handler_t::replace);
}

const Json& member(const Json& object, const char* key) {
  static const Json nothing;
  if (!object.is_object()) return nothing;
  const auto it = object.find(key);
  return it == object.end() ? nothing : *it;
}

bool is_true(const Json& object, const char* key) {
  const Json& value = member(object, key);
  return value.is_boolean() && value.get<bool>();
}

double number_of(const Json& object, const char* key) {
  const Json& value = member(object, key);
  return value.is_number() ? value.get<double>() : 0;
}

void add_item(std::string& list, const std::string& item, const char* separator) {
  if (!list.empty()) list += separator;
  list += item;
}

std::string names_of(const Json& object, const char* key) {
  std::string out;
  const Json& list = member(object, key);
  if (list.is_array()) {
    for (const Json& each : list) {
      if (each.is_string()) add_item(out, without_controls(each.get<std::string>()));
    }
  }
  return out.empty() ? "-" : out;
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
