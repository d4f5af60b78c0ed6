// The document of /status, read as one that may hold anything: a field that is not there, or is of
// another kind, reads as "-". What is not printable does not reach the terminal. Pure.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "health/operations/findings.h"

namespace azimuth {

using Json = nlohmann::ordered_json;

std::string without_controls(std::string text);
// Returns compact JSON. Replaces invalid UTF-8 with U+FFFD, as text may come from a file or a peer.
std::string one_line(const Json& value);
// A member of an object as text: strings as they are, the rest as JSON; "-" if there is none.
std::string text_of(const Json& object, const char* key);
// Null if there is none; lives as long as the object.
const Json& member(const Json& object, const char* key);
bool is_true(const Json& object, const char* key);
// Whether the field `key` holds the enum `value`. /status writes enums with to_string().
template <class Enum>
bool says(const Json& object, const char* key, Enum value) {
  return text_of(object, key) == to_string(value);
}
// 0 if it is no number.
double number_of(const Json& object, const char* key);
// To what `list` has already, with a separator between.
void add_item(std::string& list, const std::string& item, const char* separator = ", ");
// The strings of a list; none if it is no list.
std::vector<std::string> texts_of(const Json& object, const char* key);
// The strings of a list, with commas between; "-" if there are none.
std::string names_of(const Json& object, const char* key);

// As /status and `azimuth doctor --json` write them.
Json findings_json(const Findings& findings);

}  // namespace azimuth
